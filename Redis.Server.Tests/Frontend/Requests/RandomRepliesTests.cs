using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>
/// Only the client's node builds a reply, so the random numbers that it draws for the reply must not affect the data.
/// </summary>
[TestFixture]
internal sealed class RandomRepliesTests : FreshSimulation
{
    [TestCase("SRANDMEMBER", "set")]
    [TestCase("HRANDFIELD", "hash")]
    [TestCase("ZRANDMEMBER", "sorted")]
    public void ARandomReply_DoesNotChangeWhatIsPoppedAfterIt(string command, string key)
    {
        using SimulatedClient client = Cluster.Leader.Connect();
        string[] members = [.. Enumerable.Range(0, 200).Select(n => $"member:{n}")];
        client.Exchange([
            new Request(["SADD", "set", .. members]), new Request(["HSET", "hash", .. members]),
            new Request("ZADD", "sorted", "1", "a", "2", "b", "3", "c")]);
        for (int i = 1; i <= 10; i++)
        {
            Reply[] replies = client.Exchange(
                [new Request("MULTI"), new Request(command, key, $"-{i}"), new Request("SPOP", "set"),
                    new Request("EXEC")]);
            Assert.That(replies[^1].Elements[0].Elements, Has.Length.EqualTo(i));
        }

        AssertAlike();
    }
}
