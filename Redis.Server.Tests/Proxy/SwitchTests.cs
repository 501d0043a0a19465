using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Proxy;

/// <summary>What RAFT.PROXY changes at a node, and only for its connection.</summary>
internal sealed class SwitchTests : ProxySimulation
{
    private const string Reads = "EVAL \"return redis.call('GET', KEYS[1])\" 1 n";

    [Test]
    public void TheFirstCallOfAScriptThatOnlyReads_GetsItsFirstReply_WhenItIsResent()
    {
        SimulatedClient client = Connect("SET n 0");
        SendAndCrash(client, Reads, "INCR n");
        Assert.That(Read(client, 2), Is.EqualTo(new[] { "0", "1" }));
    }

    [Test]
    public void ForOtherClients_SuchAScriptStillIgnoresItsToken() => Assert.That(
        new[] { $"RAFT.ONCE t {Reads}", "INCR n", $"RAFT.ONCE t {Reads}" }.Select(Cluster.Leader.Call),
        Is.EqualTo(new[] { "nil", "1", "1" }));

    [Test]
    public void TheSwitch_NeedsNoLogin_AndReportsThatOneIsNeeded()
    {
        Restart("--requirepass secret");
        Assert.That(Cluster.Leader.Call("RAFT.PROXY"), Does.Match("^[0-9a-f]{16} locked leader ready$"));
    }

    [Test]
    public void ANodeThatCannotServe_RunsNoLaterRequest_AndCloses()
    {
        Restart("--raft.follower-proxy no");
        SimulatedClient client = Cluster[2].Connect();
        Assert.That(client.Call("RAFT.PROXY"), Does.EndWith(" open follower unready redirecting"));
        client.Send("INCR n", "PUBLISH news x");
        AssertClosed(client);
        Assert.That(Cluster[2].Call("INCR n"), Does.StartWith("-MOVED"));
    }
}
