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
    public void AWriteWhoseOomWasLost_DoesNotRunAfterTheDeleteThatFollowedIt([Values(2, 3)] int protocol)
    {
        SimulatedClient client = Connect($"HELLO {protocol}", "SET k old", "CONFIG SET maxmemory 1");
        SendUnanswered(client, "SET k new", "MULTI", "SET k queued", "EXEC", "DEL k");
        Assert.That(Cluster.Leader.Call("CONFIG SET maxmemory 0"), Is.EqualTo("OK"));
        Node.Crash();

        Assert.That(Read(client, 5).Select(reply => reply.Split(' ')[0]),
            Is.EqualTo(["-OOM", "OK", "QUEUED", "-OOM", "1"]));
        Assert.That(client.Call("GET k"), Is.EqualTo("nil"));
    }

    [Test]
    public void AllErrorsOfALongPipeline_AreRecovered()
    {
        const int writes = 1000;
        SimulatedClient client = Connect("SET k old", "CONFIG SET maxmemory 1");
        SendUnanswered(client, [.. Enumerable.Range(0, writes).Select(i => $"SET k {i}"), "DEL k"]);
        Assert.That(Cluster.Leader.Call("CONFIG SET maxmemory 0"), Is.EqualTo("OK"));
        Node.Crash();

        Assert.That(Read(client, writes), Is.All.StartWith("-OOM"));
        Assert.That(client.Read(), Is.EqualTo("1"));
        Assert.That(client.Call("GET k"), Is.EqualTo("nil"));
    }

    /// <summary>A known limit: the next node cannot know an error that the lost one gave without a log entry.</summary>
    [Test]
    public void ATransactionThatWasRefusedOnArrival_RunsOnce_AfterTheWriteThatFollowedIt()
    {
        SimulatedClient client = Connect("SET n 5", "CONFIG SET maxmemory 1");
        SendUnanswered(client, "MULTI", "INCR n", "EXEC", "DEL n");
        Assert.That(Cluster.Leader.Call("CONFIG SET maxmemory 0"), Is.EqualTo("OK"));
        Node.Crash();

        Assert.That(Read(client, 4), Is.EqualTo(["OK", "QUEUED", "[1]", "1"]));
        Assert.That(client.Call("GET n"), Is.EqualTo("1"));
    }

    [Test]
    public void AScriptWhoseNoScriptWasLost_DoesNotRunAfterItsLoad([Values] bool isAtLeader)
    {
        const string source = "\"return redis.call('INCR', KEYS[1])\"";
        string digest = Cluster.Leader.Call($"SCRIPT LOAD {source}");
        Cluster.Leader.Call("ACL SETUSER app on nopass ~* +@scripting +@string");
        Proxy = new SimulatedProxy(Cluster, null, isAtLeader ? 1 : 2, 3);
        SimulatedClient client = Connect("AUTH app x", "SCRIPT FLUSH");
        SendAndCrash(client, "INCR m", $"EVALSHA {digest} 1 n", $"SCRIPT LOAD {source}", "SET n 5");

        Assert.That(Read(client, 4),
            Is.EqualTo(["1", "-NOSCRIPT No matching script. Please use EVAL.", digest, "OK"]));
        Assert.That(client.Call("GET n"), Is.EqualTo("5"));
    }

    [Test]
    public void AWriteWhoseErrorWasLost_Runs_IfNoWriteHasFollowedIt()
    {
        SimulatedClient client = Connect("CONFIG SET maxmemory 1");
        SendUnanswered(client, "INCR n");
        Cluster.Leader.Call("CONFIG SET maxmemory 0");
        Node.Crash();
        Assert.That(client.Read(), Is.EqualTo("1"));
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
