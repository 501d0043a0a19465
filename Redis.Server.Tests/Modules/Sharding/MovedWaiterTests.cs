using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>A blocked command outlives the memory of its entry, and follows its slot to another group.</summary>
internal sealed class MovedWaiterTests
{
    private const int SlotOfK = 7629;

    [TestCase("BLPOP k 0", "RPUSH k job", "[k, job]")]
    [TestCase("BZPOPMIN k 0", "ZADD k 1 job", "[k, job, 1]")]
    [LongInGate(DefaultCases = 1)]
    public void AWaiter_IsServedByTheNewOwner_AfterItsEntryHasLeftTheLog(string wait, string push, string expected)
    {
        ClusterSettings settings = new() { Nodes = 1, Options = "--raft.follower-proxy yes" };
        using SimulatedShards shards = new(settings, "0:9999", "10000:16383");
        shards.LinkAll();
        using SimulatedClient client = shards[0].Leader!.Connect();
        client.Send(wait);
        shards.Cluster.RunFor(50);
        for (int i = 0; i < 20; i++)
            Assert.That(shards[0].Call($"SET b {new string('x', 100_000)}"), Is.EqualTo("OK"));
        shards[0].Leader!.Compact();

        Assert.That(shards.Reshard([SlotOfK], to: 1), shards.ToolFailure);

        Assert.That((shards[1].Call(push), client.Read()), Is.EqualTo(("1", expected)));
    }
}
