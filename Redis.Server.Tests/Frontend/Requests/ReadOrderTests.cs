using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>
/// A read gets one reply, from the complete state at its place in the pipeline, and its failure answers no write.
/// </summary>
internal sealed class ReadOrderTests
{
    private const string Reading = "FUNCTION LOAD \"#!lua name=lib\\nredis.register_function{function_name='f', "
        + "callback=function() return 0 end, flags={'no-writes'}}\"";

    private const string Writing = "FUNCTION LOAD REPLACE \"#!lua name=lib\\n"
        + "redis.register_function('f', function() return redis.call('INCR', 'n') end)\"";

    private static readonly ClusterSettings WithDebug = new() { Options = "--enable-debug-command yes" };

    [TestCase("PFCOUNT h", "3")]
    [TestCase("EXISTS expiring", "0")]
    public void AReadWhoseEntryIsLost_IsAnswered_AndLaterWritesGetTheirOwnReplies(string read, string reply)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(WithDebug);
        SimulatedClient client = cluster[1].Connect();
        client.Pipeline("DEBUG SET-ACTIVE-EXPIRE 0", "PFADD h x y z", "SET expiring v PX 50");
        cluster[1].StallApply();
        cluster.RunFor(100);
        client.Send(read, "SET a 1");
        cluster.RunFor(20);
        cluster.Network.Partition(1);
        cluster[1].StallApply(false);
        Assert.That(new[] { client.Read(), client.Read() }, Is.EqualTo(new[] { reply, "OK" }));

        client.Send("INCRBY b 100", "INCRBY c 7");
        cluster.RunUntil(() => cluster.CurrentLeader is { Id: not 1 } && !cluster[1].IsLeader);
        cluster.Network.Heal();

        Assert.That(new[] { client.Read(), client.Read() }, Is.EqualTo(new[] { "100", "7" }));
    }

    /// <summary>A later write of the same client would answer the read before it proposes anything.</summary>
    [Test]
    public void ALoneReadWhoseEntryIsLost_IsAnswered()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        SimulatedClient client = cluster[1].Connect();
        client.Call("PFADD h x y z");
        cluster[1].StallApply();
        cluster.RunFor(10);
        client.Send("PFCOUNT h");
        cluster.RunFor(20);
        cluster.Network.Isolate(1);
        long last = cluster[1].LastIndex;
        cluster[1].StallApply(false);
        cluster.RunUntil(() => cluster[1].LastIndex > last);
        cluster.RunUntil(() => cluster.CurrentLeader is { Id: not 1 });
        cluster.Network.Heal();

        Assert.That(client.Read(), Is.EqualTo("3"));
    }

    [Test]
    public void AReadThatNeedsAnEntry_IsAnsweredAtADeposedLeader()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        SimulatedClient client = cluster[1].Connect();
        client.Call("PFADD h x");
        cluster[1].StallApply();
        cluster.RunFor(10);
        client.Send("PFCOUNT h");
        cluster.RunFor(20);
        cluster.Network.Partition(1);
        cluster.RunUntil(() => !cluster[1].IsLeader);
        cluster[1].StallApply(false);

        Assert.That(client.Read(), Is.EqualTo("1"));
    }

    [Test]
    public void ALostRead_DoesNotAnswerThePublishBeforeIt()
    {
        using SimulatedCluster cluster =
            SimulatedCluster.Start(new ClusterSettings { Options = "--raft.follower-proxy no" });
        SimulatedClient client = cluster[2].Connect();
        client.Call("READONLY");
        cluster[1].Pause();
        client.Send("PUBLISH c m");
        cluster.RunFor(10);
        client.Send("GET k");

        Assert.That(client.Read(), Is.EqualTo("0"));
        Assert.That(client.Read(), Does.StartWith("-TIMEOUT"));
        Assert.That(client.Call("PING"), Is.EqualTo("PONG"));
    }

    [Test]
    public void AReadBetweenTwoWritesThatASnapshotHolds_Fails()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        SimulatedClient client = cluster[2].Connect();
        client.Call("SET k 0");
        cluster.Network.Hold(1, 2);
        client.Send("SET k 1", "GET k", "SET k 2");
        cluster.RunFor(20);
        Assert.That(cluster[1].Call("GET k"), Is.EqualTo("2"));
        SendSnapshotToNode2(cluster);

        Assert.That(new[] { client.Read(), client.Read(), client.Read() }, Has.All.StartsWith("-TIMEOUT"));
        Assert.That(client.Call("GET k"), Is.EqualTo("2"));
    }

    [TestCase("BLMOVE jobs taken LEFT LEFT 0", "closed")]
    [TestCase("BLPOP jobs 0", "[jobs, a]")]
    public void ABlockedCommandThatASnapshotHasServed_IsAnswered(string command, string reply)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        SimulatedClient client = cluster[2].Connect();
        client.Send(command);
        cluster.RunFor(50);
        cluster.Network.Hold(1, 2);
        cluster[1].Call("RPUSH jobs a");
        SendSnapshotToNode2(cluster);

        cluster.RunUntil(() => client.Available > 0 || client.IsClosed);
        Assert.That(client.Available > 0 ? client.Read() : "closed", Is.EqualTo(reply));
    }

    [Test]
    public void AScriptThatASnapshotInterrupts_IsAnswered()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        SimulatedClient client = cluster[2].Connect();
        client.Send("EVAL \"redis.call('INCR', 'n') for i = 1, 5100000 do end return redis.call('INCR', 'n')\" 0");
        cluster.RunUntil(() => cluster[2].HasBlockedThread); // it waits for the leader's verdict
        cluster.Network.Hold(1, 2);
        cluster[1].Call("SET other 1");
        SendSnapshotToNode2(cluster);

        Assert.That(client.Read(), Is.EqualTo("2"));
        Assert.That(client.Call("GET n"), Is.EqualTo("2"));
    }

    [Test]
    public void AScriptWithATokenThatASnapshotInterrupts_TimesOutAtOnce_AndItsRetryGetsTheReply()
    {
        const string request = "RAFT.ONCE t EVAL \"redis.call('INCR', 'n') for i = 1, 5100000 do end return 7\" 0";
        using SimulatedCluster cluster = SimulatedCluster.Start();
        SimulatedClient client = cluster[2].Connect();
        client.Send(request);
        cluster.RunUntil(() => cluster[2].HasBlockedThread);
        cluster.Network.Hold(1, 2);
        cluster[1].Call("SET other 1");
        SendSnapshotToNode2(cluster);

        Assert.That(client.Read(TimeSpan.FromSeconds(3)), Does.StartWith("-TIMEOUT"));
        Assert.That((client.Call(request), client.Call("GET n")), Is.EqualTo(("7", "1")));
    }

    [Test]
    public void ReadsThatWaitedForTheirClient_DoNotSeeAHalfLoadedSnapshot()
    {
        const int reads = 60;
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster[1].Call("SETRANGE big 900000 v");
        SimulatedClient client = cluster[2].Connect();
        List<char> kinds = [];
        client.Received = reply => kinds.Add(reply.IsNull ? '_' : reply.Kind);
        client.PauseReading();
        client.Send(Enumerable.Repeat("GET big", reads));
        cluster.RunFor(50);
        cluster.Network.Hold(1, 2);
        cluster[1].Call("SET other 1");
        cluster[2].StallSnapshotLoading();
        SendSnapshotToNode2(cluster);
        cluster.RunUntil(() => cluster[2].IsInstallingSnapshot && cluster[2].Server.Context.Databases.Count == 0);
        client.PauseReading(false);
        cluster.RunUntil(() => kinds.Count == reads);

        Assert.That(kinds.Distinct(), Is.EqualTo("$-"), "values, then LOADING, and never nil");
    }

    [Test]
    public void AFunctionThatNowWrites_RunsAsAWriteAtALaggingNode([Values(1, 2)] int node)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster[3].Call(Reading);
        SimulatedClient client = cluster[node].Connect();
        Assert.That(client.Call("FCALL f 0"), Is.EqualTo("0"));
        cluster[node].WithholdEntries();
        Assert.That(cluster[3].Call(Writing), Is.EqualTo("lib"));
        client.Send("FCALL f 0", "GET n", "FCALL f 0", "INCRBY n 10", "FCALL f 0");
        cluster.RunFor(100);
        cluster[node].WithholdEntries(false);

        Assert.That(Enumerable.Range(0, 5).Select(_ => client.Read()).ToList(),
            Is.EqualTo(new[] { "1", "1", "2", "12", "13" }));
    }

    [Test]
    public void AFollowersWrongClock_ChangesNoAnswer([Values(-1, 1)] int hours)
    {
        const string time = "EVAL \"local t = redis.call('TIME') return t[1] * 1000 + t[2] / 1000\" 0";
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster[2].ClockSkew = TimeSpan.FromHours(hours);
        cluster[1].Connect().Pipeline("SET lease mine EX 600", time);
        cluster.RunFor(20_000);

        Assert.That(cluster[2].Call("TTL lease"), Is.EqualTo("580"));
        Assert.That(new[] { cluster[1].Call(time), cluster[2].Call(time), cluster[1].Call(time) }, Is.Ordered);
        Assert.That(cluster[2].Connect().Pipeline("WATCH lease", "MULTI", "GET lease", "EXEC")[^1], Is.EqualTo("[mine]"));
    }

    [Test]
    public void AKeyThatIsDueByTheLeadersClock_IsGoneAtEveryNode([Values(1, 2)] int node)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(WithDebug);
        cluster[1].Connect().Pipeline("DEBUG SET-ACTIVE-EXPIRE 0", "SET k v PX 500");
        cluster.RunFor(600);

        Assert.That(cluster[node].Call("GET k"), Is.EqualTo("nil"));
    }

    [TestCase("PFCOUNT h", "1")]
    [TestCase("EXISTS expiring", "0")]
    public void AReadOnlyTransaction_RunsALocalCommandOnce(string read, string reply)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(WithDebug);
        string victim = cluster[1].Connect().Call("CLIENT ID");
        SimulatedClient client = cluster[1].Connect();
        client.Pipeline("DEBUG SET-ACTIVE-EXPIRE 0", "PFADD h x", "SET expiring v PX 50");
        cluster.RunFor(100);

        Assert.That(client.Pipeline("MULTI", $"CLIENT KILL ID {victim}", read, "EXEC")[^1], Is.EqualTo($"[1, {reply}]"));
    }

    [Test]
    public void AScriptThatDoesNotCompile_CostsAReadOnlyTransactionOneEntry([Values("PING", "READONLY")] string first)
    {
        // After READONLY, a node that does not forward writes runs the transaction as a read.
        using SimulatedCluster cluster =
            SimulatedCluster.Start(new ClusterSettings { Options = "--raft.follower-proxy no" });
        long before = cluster[1].LastIndex;

        Assert.That(cluster[1].Connect().Pipeline(first, "MULTI", "EVAL_RO \"retrun 1\" 0", "EXEC")[^1],
            Does.StartWith("[-ERR Error compiling script"));
        cluster.RunFor(1000);
        Assert.That(cluster[1].LastIndex, Is.EqualTo(before + 1));
    }

    [Test]
    public void AScriptOfAReadOnlyTransaction_IsCachedEverywhere_AndThenNeedsNoEntry(
        [Values(1, 2)] int node, [Values("PING", "READONLY", "WATCH w")] string first,
        [Values("GET k", "CLIENT ID")] string beside)
    {
        const string byDigest = "EVALSHA_RO 59b6ab2fbe0ee4b25733de0f62e6cda4899ef8e9 0";
        using SimulatedCluster cluster = SimulatedCluster.Start();
        string[] lines = [first, "MULTI", beside, "EVAL_RO \"return 7\" 0", "EXEC", byDigest];

        Assert.That(cluster[node].Connect().Pipeline(lines)[^1], Is.EqualTo("7"));
        Assert.That(cluster[3].Call(byDigest), Is.EqualTo("7"));

        long before = cluster[1].LastIndex;
        Assert.That(cluster[node].Connect().Pipeline(lines)[^2], Does.EndWith(", 7]"));
        Assert.That(cluster[1].LastIndex, Is.EqualTo(before));
    }

    [Test]
    public void AFollowerThatDoesNotForward_StillServesAReadOnlyTransactionWithANewScript()
    {
        using SimulatedCluster cluster =
            SimulatedCluster.Start(new ClusterSettings { Options = "--raft.follower-proxy no" });

        Assert.That(cluster[2].Connect().Pipeline("READONLY", "MULTI", "EVAL_RO \"return 7\" 0", "EXEC")[^1],
            Is.EqualTo("[7]"));
    }

    /// <summary>Drops what the leader has sent on its held connections, and compacts its log.</summary>
    private static void SendSnapshotToNode2(SimulatedCluster cluster)
    {
        cluster[1].Compact();
        cluster.Network.Reset(1, 2);
        cluster.Network.Heal();
    }
}
