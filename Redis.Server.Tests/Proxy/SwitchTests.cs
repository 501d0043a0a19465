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
    public void AScriptThatOnlyReads_GetsNoReplyThatIsStoredForAnotherRequest(
        [Values("GETDEL n", "EVAL \"return redis.call('GETDEL', KEYS[1])\" 1 n")] string other)
    {
        Cluster.Leader.Call("SET n secret");
        Assert.That(Cluster.Leader.Call($"RAFT.ONCE t {other}"), Is.EqualTo("secret"));
        Assert.That(Connect(Reads, Reads).Call($"RAFT.ONCE t {Reads}"), Is.EqualTo("nil"));
    }

    /// <summary>Logged rules and scripts keep the results that they had before these commands existed.</summary>
    [Test]
    public void TheCommandsOfTheProxy_AreUnknownToRulesAndScripts([Values("raft.proxy", "raft.fence")] string name)
    {
        SimulatedNode node = Cluster.Leader;
        Assert.That(node.Call($"ACL SETUSER app +{name}"), Does.Contain("Unknown command"));
        Assert.That(node.Call("ACL CAT connection"), Does.Not.Contain(name));
        Assert.That(node.Call("EVAL \"return redis.call('COMMAND', 'LIST')\" 0"),
            Does.Contain("raft.health").And.Not.Contain(name));
        Assert.That(node.Call($"EVAL \"return redis.call('{name}', 't')\" 0"), Does.Contain("Unknown Redis command"));
    }

    [Test]
    public void AProxyOfTheFirstRevision_IsToldToUpgrade_AndItsConnectionStaysOrdinary([Values] bool needsLogin)
    {
        const string Advice = "-ERR this proxy or package is too old for the cluster: upgrade it to release 0.15.0";
        if (needsLogin)
            Restart("--requirepass secret");

        SimulatedClient client = Cluster.Leader.Connect();
        Assert.That(client.Call("RAFT.PROXY"), Does.StartWith(Advice));
        Assert.That(client.Pipeline("AUTH default secret", "RAFT.PROXY", "CONFIG SET requirepass secret"),
            Is.EqualTo(["OK", $"{Advice} or later", "OK"]));
    }

    [Test]
    public void ForOtherClients_SuchAScriptStillIgnoresItsToken() => Assert.That(
        new[] { $"RAFT.ONCE t {Reads}", "INCR n", $"RAFT.ONCE t {Reads}" }.Select(Cluster.Leader.Call),
        Is.EqualTo(new[] { "nil", "1", "1" }));

    [Test]
    public void TheSwitch_NeedsNoLogin_AndReportsThatOneIsNeeded()
    {
        Restart("--requirepass secret");
        Assert.That(Cluster.Leader.Call("RAFT.PROXY 2"), Does.Match("^[0-9a-f]{16} locked .* leader ready$"));
    }

    [Test]
    public void ANodeThatCannotServe_RunsNoLaterRequest_AndCloses()
    {
        Restart("--raft.follower-proxy no");
        SimulatedClient client = Cluster[2].Connect();
        Assert.That(client.Call("RAFT.PROXY 2"), Does.Match(" open .* follower unready redirecting$"));
        client.Send("INCR n", "PUBLISH news x");
        AssertClosed(client);
        Assert.That(Cluster[2].Call("INCR n"), Does.StartWith("-MOVED"));
    }
}
