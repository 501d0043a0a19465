using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>Commands about a node see the writes that were acknowledged, or had arrived, before them.</summary>
internal sealed class LocalCommandOrderTests() : FreshSimulation("--enable-debug-command yes")
{
    [Test]
    public void Unblock_EndsACommandThatHasOnlyArrived(
        [Range(1, 2)] int workerNode, [Range(1, 3)] int callerNode, [Values] bool isAfterTransaction)
    {
        using SimulatedClient worker = Cluster[workerNode].Connect(), caller = Cluster[callerNode].Connect();
        string id = worker.Call("CLIENT ID");
        SlowDownCommits();
        string[] before = isAfterTransaction ? ["MULTI", "INCR n", "EXEC"] : [];
        worker.Send([.. before, "BLPOP q 0"]);
        Cluster.RunFor(2);

        Assert.That(caller.Pipeline($"CLIENT UNBLOCK {id} ERROR", "RPUSH q job"), Is.EqualTo(new[] { "1", "1" }));

        Assert.That(worker.ReadReplies(before.Length + 1)[^1].AsString, Does.StartWith("UNBLOCKED"));
        Assert.That(caller.Call("LLEN q"), Is.EqualTo("1"));
    }

    [Test]
    public void Unblock_ReturnsZeroIfThatCommandFindsAnElement([Range(1, 2)] int node, [Values] bool isInTransaction)
    {
        using SimulatedClient worker = Cluster[node].Connect(), caller = Cluster[node].Connect();
        string unblock = $"CLIENT UNBLOCK {worker.Call("CLIENT ID")}";
        caller.Call("RPUSH q job");
        SlowDownCommits();
        foreach ((string count, string popped) in ((string, string)[])[("0", "[q, job]"), ("1", "nil")])
        {
            worker.Send("BLPOP q 0");
            Cluster.RunFor(2);

            string reply = isInTransaction ? caller.Pipeline("MULTI", unblock, "EXEC")[^1] : caller.Call(unblock);
            Assert.That((reply.Trim('[', ']'), worker.Read()), Is.EqualTo((count, popped)));
        }
    }

    [Test]
    public void Unblock_DoesNotWaitForAnIdleClient_OrForHalfARequest([Values("", "*2\r\n")] string input)
    {
        using SimulatedClient idle = Cluster[2].Connect(), caller = Cluster[2].Connect();
        string id = idle.Call("CLIENT ID");
        idle.SendBytes(System.Text.Encoding.ASCII.GetBytes($"PING\r\n{input}"));
        Cluster.RunFor(5);
        caller.Send($"CLIENT UNBLOCK {id}");

        Assert.That(caller.Read(TimeSpan.FromMilliseconds(5)), Is.EqualTo("0"));
    }

    [TestCase("SAVE")]
    [TestCase("BGSAVE")]
    [TestCase("BGREWRITEAOF")]
    [TestCase("MULTI", "BGSAVE", "EXEC")]
    [TestCase("SHUTDOWN SAVE")]
    public void ASnapshotAtAFollower_HasTheAcknowledgedWrite(params string[] save)
    {
        SimulatedNode follower = AcknowledgeAheadOfFollower("SET k acknowledged");

        follower.Connect().Send(save);
        Cluster.RunFor(2000);

        Assert.That(follower.ReadSnapshot().AsSpan().IndexOf("acknowledged"u8), Is.Positive);
    }

    [TestCase("SET k v", "INFO keyspace", "keys=1")]
    [TestCase("SET k v", "MEMORY STATS", "keys.count, 1")]
    [TestCase("SET k v", "DEBUG OBJECT k", "encoding")]
    [TestCase("ACL SETUSER worker", "ACL USERS", "worker")]
    [TestCase("ACL SETUSER worker", "ACL LIST", "worker")]
    [TestCase("ACL SETUSER worker", "ACL GETUSER worker", "flags")]
    [TestCase("ACL SETUSER worker +ping", "ACL DRYRUN worker PING", "OK")]
    public void AFollower_ShowsTheAcknowledgedWrite(string write, string query, string expected) =>
        Assert.That(AcknowledgeAheadOfFollower(write).Call(query), Does.Contain(expected));

    [Test]
    public void AFollowerThatLags_AnswersItsOperatorAtOnce(
        [Values("INFO", "INFO raft", "CLIENT LIST", "SLOWLOG GET", "CONFIG SET loglevel notice")] string query)
    {
        using SimulatedClient client = AcknowledgeAheadOfFollower("SET k v").Connect();
        client.Send(query);

        Assert.That(client.ReadReply(TimeSpan.FromMilliseconds(5)).Kind, Is.Not.EqualTo('-'));
    }

    [TestCase("", "SET k v", "INFO keyspace", "keys=1")]
    [TestCase("", "ACL SETUSER default >secret", "INFO keyspace", "# Keyspace")]
    [TestCase("AUTH app pw", "ACL SETUSER app -info", "INFO", "^-NOPERM")]
    [TestCase("AUTH app pw", "ACL DELUSER app", "INFO", "^$", "1")]
    [TestCase("HELLO 3;CLIENT TRACKING on BCAST PREFIX k", "SET k v", "PING", @"^\[invalidate, \[k\]\] PONG")]
    public void AQueryOnABusyConnection_FollowsTheAcknowledgedWrite(
        string setup, string write, string query, string expected, string replyToWrite = "OK")
    {
        StartWithUserForNodes();
        Cluster[1].Call("ACL SETUSER app on >pw ~* +@all");
        Cluster.RunFor(1000); // until the members have announced their files
        using SimulatedClient client = Cluster[2].Connect();
        client.Pipeline(["PING", .. setup.Split(';', StringSplitOptions.RemoveEmptyEntries)]);
        Cluster.Network.Delay(1, 2, TimeSpan.FromMilliseconds(100));
        client.Send("GET other");
        Cluster.RunFor(30);
        AcknowledgeAheadOfFollower(write, replyToWrite);

        client.Send(query, "INCR other");
        Cluster.RunFor(500);

        Assert.That(client.Read(), Is.EqualTo("nil"));
        Assert.That(string.Join(' ', client.ReadReplies(client.Available).Select(SimulatedClient.Format)),
            Does.Match(expected));
    }

    [Test]
    public void AQueryOnANewBusyConnection_NeedsTheAcknowledgedPassword()
    {
        StartWithUserForNodes();
        using SimulatedClient client = AcknowledgeAheadOfFollower("ACL SETUSER default >secret").Connect();

        Assert.That(client.Pipeline("GET k", "INFO keyspace"), Is.All.StartsWith("-NOAUTH"));
    }

    [TestCase("TIME")]
    [TestCase("TIME", "PING")]
    [TestCase("TIME", "SET k v")]
    [TestCase("GET k", "TIME")]
    public void Time_IsRefusedAtALaggingNode_OnceItIsRevoked(params string[] requests)
    {
        using SimulatedClient client = LogInAtFollower();
        AcknowledgeAheadOfFollower("ACL SETUSER app -time");

        Assert.That(client.Pipeline(requests).Select(reply => reply.StartsWith("-NOPERM", StringComparison.Ordinal)),
            Is.EqualTo(requests.Select(request => request == "TIME")));
    }

    [TestCase(3_000, "TIME")]
    [TestCase(12_000, "TIME", "PING")]
    public void Time_IsAnswered_IfItsBarrierFails(int milliseconds, params string[] requests)
    {
        using SimulatedClient client = LogInAtFollower();
        Cluster.Network.Isolate(2);

        client.Send(requests);
        Cluster.RunFor(milliseconds);

        Assert.That(client.Available, Is.EqualTo(requests.Length));
        Assert.That(client.Read(), Does.Match(@"^\[\d+, \d+\]$"));
    }

    [Test]
    public void APingOnABusyConnection_FlushesTheCache_IfItsBarrierFails()
    {
        using SimulatedClient client = Cluster[2].Connect();
        client.Pipeline("HELLO 3", "CLIENT TRACKING on");
        Cluster.Network.Cut(2, 1);

        client.Send("GET k", "PING");
        Cluster.RunFor(12_000);

        Assert.That(client.ReadReplies(client.Available).TakeLast(2).Select(SimulatedClient.Format),
            Is.EqualTo(["[invalidate, nil]", "PONG"]));
    }

    private void StartWithUserForNodes() => Cluster = SimulatedCluster.Start(
        new ClusterSettings { Options = "--raft.cluster-user nodes --raft.cluster-password other" });

    private SimulatedClient LogInAtFollower()
    {
        Cluster[1].Call("ACL SETUSER app on >pw ~* +@all");
        SimulatedClient client = Cluster[2].Connect();
        Assert.That(client.Call("AUTH app pw"), Is.EqualTo("OK"));
        return client;
    }

    private void SlowDownCommits()
    {
        foreach (SimulatedNode node in Cluster.Nodes)
            node.SyncDelay = TimeSpan.FromMilliseconds(50);
    }

    private SimulatedNode AcknowledgeAheadOfFollower(string write, string reply = "OK")
    {
        Cluster.Network.Delay(1, 2, TimeSpan.FromMilliseconds(100));
        Assert.That(Cluster[1].Call(write), Is.EqualTo(reply));
        return Cluster[2];
    }
}
