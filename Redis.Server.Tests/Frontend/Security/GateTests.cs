using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>What the state of a connection or a node refuses, holds back or lets pass on arrival.</summary>
internal sealed class GateTests() : FreshSimulation("--raft.ignored-commands strlen")
{
    [TestCase("RAFT RAFT NOPE k", "-ERR unknown command 'NOPE'")]
    [TestCase("RAFT.ONCE token NOPE k", "-ERR unknown command 'NOPE'")]
    [TestCase("RAFT.ONCE token SET k", "-ERR wrong number of arguments for 'set' command")]
    [TestCase("RAFT.ONCE token STRLEN k", "3")]
    public void AWrappedCommandThatIsInvalidOrIgnored_StaysOutOfTheLog(string request, string reply)
    {
        Cluster[2].Call("SET k abc");
        long index = SettledIndex();

        Assert.That(Cluster[2].Call(request), Does.StartWith(reply));
        Assert.That(SettledIndex(), Is.EqualTo(index));
    }

    [Test]
    public void AnIgnoredScript_StillObeysTheRulesOfItsUser()
    {
        Cluster[1].Configure("raft.ignored-commands", "eval_ro");
        SimulatedClient client = Cluster[1].Connect();
        client.Pipeline("MSET mine 1 secret 2", "ACL SETUSER ann on nopass ~mine +@all", "AUTH ann x");

        Assert.That(client.Call("EVAL_RO \"return redis.call('get', 'mine')\" 0"), Is.EqualTo("1"));
        Assert.That(client.Call("EVAL_RO \"return redis.call('get', 'secret')\" 0"), Does.Contain("ACL failure"));
    }

    [TestCase("MULTI;SET k v", "EXEC", "[OK]", true)]
    [TestCase("MULTI;GET k", "EXEC", "[nil]", false)]
    [TestCase("PING", "EVAL 'return 1' 0", "1", true)]
    [TestCase("PING", "EVAL \"#!lua flags=no-writes\\nreturn 1\" 0", "1", false)]
    [TestCase("PING", "SET k", "-ERR wrong number of arguments for 'set' command", false)]
    [TestCase("PING", "NOPE", "-ERR unknown command 'NOPE'", false)]
    [LongInGate(DefaultCases = 2)]
    public void APauseOfWrites_HoldsOnlyWhatMayWrite(string before, string request, string reply, bool isHeld)
    {
        SimulatedClient client = Cluster[1].Connect();
        client.Pipeline(before.Split(';'));
        Cluster[1].Call("CLIENT PAUSE 500 WRITE");
        client.Send(request);
        Cluster.RunFor(200);

        Assert.That(client.Available, Is.EqualTo(isHeld ? 0 : 1));
        Assert.That(client.Read(), Does.StartWith(reply));
    }

    [TestCase("SET k v", "EXEC", "[OK]", true)]
    [TestCase("GET k", "EXEC", "[nil]", true)]
    [TestCase("SCRIPT FLUSH", "EXEC", "[OK]", true)]
    [TestCase("ECHO a", "EXEC NX k", "[a]", true)]
    [TestCase("ECHO a", "EXEC", "[a]", false)]
    public void WithoutALeader_CommandsAreQueued_AndOnlyExecWaits(string queued, string exec, string reply, bool isHeld)
    {
        SimulatedClient client = Cluster[2].Connect();
        client.Call("MULTI");
        Cluster.Network.Partition(2);
        Cluster.RunUntil(() => !Cluster[2].KnowsLeader);
        Cluster.RunFor(200);
        client.Send(queued, exec);
        SimulatedClient waiter = Cluster[2].Connect();
        waiter.Send("WAIT 0 0");
        Cluster.RunFor(200);

        Assert.That((client.Available, waiter.Available), Is.EqualTo((1, 1)));
        Assert.That(Cluster[2].Call("INFO clients"), Does.Contain($"blocked_clients:{(isHeld ? 1 : 0)}\r"));
        Cluster.Network.Heal();
        Assert.That((client.Read(), client.Read()), Is.EqualTo(("QUEUED", reply)));
    }

    [Test]
    public void AMonitor_MayNotTouchTheData()
    {
        SimulatedClient monitor = Cluster[1].Connect();
        monitor.Call("MONITOR");

        Assert.That(monitor.Pipeline("SET k v", "GET k"),
            Is.All.EqualTo("-ERR Replica can't interact with the keyspace"));
        Assert.That(monitor.Call("RESET"), Is.EqualTo("RESET"));
        Assert.That(monitor.Call("GET k"), Is.EqualTo("nil"));
    }

    [Test]
    public void AStartingNode_RefusesPingAndLinks_UntilItHasLoaded()
    {
        string handshake = Handshake("9 1 10.0.0.9:6379");
        Cluster[1].Call("MSET a 1 b 2");
        Cluster[1].Compact();
        Cluster[1].Options = "--key-load-delay 500000";
        Cluster[1].Restart();
        Cluster.RunFor(100);

        Assert.That(Cluster[1].Call("PING"), Does.StartWith("-LOADING"));
        Assert.That(Cluster[1].Call(handshake), Is.EqualTo("-ERR this node is loading its data"));
        Cluster.RunUntil(() => Cluster[1].IsLoaded);
        Assert.That(Cluster[1].Call("PING"), Is.EqualTo("PONG"));
    }

    [TestCase("x 1 10.0.0.9:6379", "-ERR malformed handshake between nodes")]
    [TestCase("0 x 10.0.0.9:6379", "-ERR malformed handshake between nodes")]
    [TestCase("9 1 10.0.0.9:6379 OTHER",
        "-ERR connections for OTHER are not known here: run the same version on all nodes")]
    public void AnInvalidHandshake_IsRefusedInOrder_AndEndsTheConnection(string rest, string refusal)
    {
        SimulatedClient link = Cluster[1].Connect();

        Assert.That(link.Pipeline("ECHO a", Handshake(rest)), Is.EqualTo(new[] { "a", refusal }));
        Cluster.RunUntil(() => link.IsClosed);
    }

    [Test]
    public void AHandshake_NeedsItsPermission()
    {
        string[] replies = Cluster[1].Connect()
            .Pipeline("ACL SETUSER ann on nopass +@all -raft.peer", "AUTH ann x", Handshake("9 1 10.0.0.9:6379"));

        Assert.That(replies[2], Is.EqualTo("-NOPERM User ann has no permissions to run the 'raft.peer' command"));
        Assert.That(Cluster[1].Warnings, Has.One.Contains("its user 'ann' may not run raft.peer"));
    }

    [TestCase(false, false, "optional", "^-ERR nodes of this cluster talk over TLS: set tls-cluster on all of them$")]
    [TestCase(true, false, "optional", "^-ERR a node has to show a certificate$")]
    [TestCase(true, false, "no", "^[^-]")]
    [TestCase(true, true, "optional", "^[^-]")]
    [LongInGate(DefaultCases = 2)]
    public void WithTlsBetweenNodes_ALinkNeedsTlsAndACertificate(
        bool isEncrypted, bool hasCertificate, string authClients, string reply)
    {
        using TestAuthority authority = new("nodes");
        StartAlone(["--tls-cluster", "yes", "--tls-port", "6380", .. authority.ServerOptions("node"),
            "--tls-auth-clients", authClients]);
        SimulatedClient link = Cluster[1].Connect();
        link.Socket!.Peer.Tls = (isEncrypted, hasCertificate);

        Assert.That(link.Call(Handshake("9 1 10.0.0.9:6379")), Does.Match(reply));
    }

    [Test]
    public void SentinelAnonymous_OpensOnlyDiscovery([Values("yes", "no")] string anonymous)
    {
        const string noAuth = "-NOAUTH Authentication required.";

        // Every simulated connection arrives at the same port, so the regular port moves away.
        StartAlone("--port", "7000", "--sentinel-port", $"{SimulatedNode.Port}", "--sentinel-anonymous", anonymous,
            "--user", "default", "on", ">pw", "-@all");

        Assert.That(Cluster[1].Connect().Pipeline("CLIENT SETNAME app", "CLIENT CAPA redirect"),
            Is.All.EqualTo(anonymous == "yes" ? "OK" : noAuth));
        Assert.That(Cluster[1].Connect().Pipeline("ACL LIST", "CLIENT LIST", "SENTINEL FAILOVER mymaster"),
            Is.All.EqualTo(noAuth));
    }

    [TestCase("maxmemory lots")]
    [TestCase("tls-cluster yes tls-port 6380")]
    public void ARefusedConfigSet_LeavesThePasswordsOfTheDefaultUser(string refused)
    {
        StartAlone("--user", "default", "on", ">pw", "+@all");

        Assert.That(Cluster[1].Connect().Pipeline("AUTH pw", $"CONFIG SET requirepass other {refused}")[1],
            Does.StartWith("-ERR CONFIG SET failed"));
        Assert.That(Cluster[1].Connect().Pipeline("PING", "AUTH pw"),
            Is.EqualTo(["-NOAUTH Authentication required.", "OK"]));
    }

    [Test]
    public void ANodeIdBeyond32Bits_NamesNoMember()
    {
        const long likeTwo = (1L << 32) + 2;
        Cluster[1].Compact();

        using IDisposable all = Assert.EnterMultipleScope();
        Assert.That(Cluster[1].Call($"RAFT.DEBUG NODECFG {likeTwo} +voting"), Is.EqualTo("-ERR invalid node id"));
        Assert.That(Cluster[1].Call($"RAFT.DEBUG SENDSNAPSHOT {likeTwo}"), Is.EqualTo("-ERR invalid node id"));
        Assert.That(Cluster[1].Call(Handshake($"{likeTwo} 1 {Cluster[2].Address}")), Does.StartWith("-ERR malformed"));
    }

    private string Handshake(string rest) =>
        $"RAFT.PEER {GroupVersion.Newest} {Cluster[1].Server.Host.Self.ClusterId} {rest}";

    private void StartAlone(params string[] arguments)
    {
        Cluster = new SimulatedCluster(
            new ClusterSettings { Nodes = 1, Formation = Formation.ByHand, Options = "--raft.standalone yes" });
        Cluster[1].Arguments = arguments;
        Cluster.Form();
    }
}
