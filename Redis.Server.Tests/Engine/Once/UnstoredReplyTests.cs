using NUnit.Framework;
using Redis.Server.Tests.Proxy;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Engine.Once;

/// <summary>A reply that is too long to store needs no more memory for its client than one without a token.</summary>
internal sealed class UnstoredReplyTests : ProxySimulation
{
    private static readonly string[] Jobs = [.. Enumerable.Range(0, 200).Select(job => $"{job}".PadRight(10_000, 'j'))];

    [SetUp]
    public void StartWithLittleMemory() => Restart(new ClusterSettings { Memory = 24 << 20 });

    [TestCase("LRANGE jobs 0 -1,DEL jobs", "[[#], 1]")]
    [TestCase("LPOP jobs 200", "[[#]]")]
    [TestCase("ACL WHOAMI,LRANGE jobs 0 -1,CLIENT GETNAME,DEL jobs,PING", "[default, [#], nil, 1, PONG]")]
    public void ABatchThatATransactionTakes_ReachesItsClient(string commands, string expected)
    {
        SimulatedClient client = Connect([.. Jobs.Select(job => $"RPUSH jobs {job}")]);
        LeaveSpaceFor(bytes: 1_500_000);
        string[] calls = ["MULTI", .. commands.Split(','), "EXEC"];

        string reply = client.Pipeline(calls)[^1];

        Assert.That(reply.Replace(string.Join(", ", Jobs), "#", StringComparison.Ordinal), Is.EqualTo(expected));
        Assert.That(client.Pipeline("EXISTS jobs", "INCR n"), Is.EqualTo(["0", "1"]));
    }

    [Test]
    public void OneLongValue_ReachesItsClient_ButNotARetry()
    {
        SimulatedClient client = Connect([.. Jobs.Select(job => $"APPEND batch {job}")]);
        LeaveSpaceFor(bytes: 1_500_000);

        Assert.That(client.Call("RAFT.ONCE t GETDEL batch"), Is.EqualTo(string.Concat(Jobs)));
        Assert.That(client.Call("RAFT.ONCE t GETDEL batch"), Does.StartWith("-ERR it was done, but"));
    }

    [Test]
    public void WithoutSpaceForAnotherBlock_TheClientLearnsThatItWasDone()
    {
        SimulatedClient client = Connect([.. Jobs.Select(job => $"RPUSH jobs {job}")]);
        LeaveSpaceFor(bytes: 100_000);

        Assert.That(client.Call("LPOP jobs 200"), Does.StartWith("-ERR it was done, but"));
    }

    /// <summary>Simulated nodes share the test's heap, so this limits each request for memory instead.</summary>
    private void LeaveSpaceFor(long bytes) => Node.Server.Context.Reply.HasMemoryFor = needed => needed <= bytes;
}
