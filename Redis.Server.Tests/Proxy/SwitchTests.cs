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

    /// <summary>A member of release 0.12.0 computes the same rules and runs the same scripts without them.</summary>
    [Test]
    public void TheCommandsOfTheProxy_AreUnknownToRulesAndScripts([Values("raft.proxy", "raft.errors")] string name)
    {
        SimulatedNode node = Cluster.Leader;
        Assert.That(node.Call($"ACL SETUSER app +{name}"), Does.Contain("Unknown command"));
        Assert.That(node.Call("ACL CAT connection"), Does.Not.Contain(name));
        Assert.That(node.Call("EVAL \"return redis.call('COMMAND', 'LIST')\" 0"),
            Does.Contain("raft.health").And.Not.Contain(name));
        Assert.That(node.Call($"EVAL \"return redis.call('{name}', 't')\" 0"), Does.Contain("Unknown Redis command"));
    }

    [Test]
    public void TheErrorsOfTokens_NeedALogin_ButNoPermission()
    {
        Restart("--requirepass secret");
        SimulatedClient client = Cluster.Leader.Connect();
        Assert.That(client.Call("RAFT.ERRORS t"), Does.StartWith("-NOAUTH"));
        client.Pipeline("AUTH secret", "RAFT.ONCE t EVALSHA 0 0", "RAFT.ONCE u INCR n", "ACL SETUSER app on nopass");
        Assert.That(client.Pipeline("AUTH app x", "RAFT.ERRORS u t"),
            Is.EqualTo(["OK", "[nil, NOSCRIPT No matching script. Please use EVAL.]"]));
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
