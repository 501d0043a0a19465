using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>EXEC aborts if a watched key has changed or the node cannot know, and runs otherwise.</summary>
internal sealed class WatchInLogOrderTests
{
    private SimulatedCluster _cluster = null!;

    [SetUp]
    public void Start()
    {
        _cluster = SimulatedCluster.Start();
        BeginRecording();
    }

    [TearDown]
    public void Stop() => _cluster.Dispose();

    [Test]
    public void OnAQuietCluster_ATransactionIsOneEntry([Values(1, 2)] int node)
    {
        SimulatedClient client = Watch(node, "k");
        long before = _cluster.Leader.LastIndex;

        Assert.That(Exec(client), Is.EqualTo("[1]"));
        Assert.That(_cluster.Leader.LastIndex, Is.EqualTo(before + 1));
    }

    [Test]
    public void UnappliedWritesOfOtherKeys_DoNotAbort([Values(1, 2)] int node,
        [Values("SET other 1", "EVAL \"return redis.call('INCR', 'other')\" 0", "LPUSH src x", "SWAPDB 3 4", "DEL k")]
        string before)
    {
        _cluster[3].Connect().Send("BLMOVE src dst LEFT LEFT 0");
        _cluster.RunFor(100);
        SimulatedClient client = Watch(node, "k");

        Assert.That(Exec(client, before), Is.EqualTo("[1]"));
        AssertRuns(1);
        Assert.That(_cluster.Nodes.Select(each => each.Server.Context.State.ReplicatedWatches.Count), Has.All.Zero);
    }

    [Test]
    public void UnappliedWritesOfTheKey_Abort([Values(1, 2)] int node,
        [Values("LPUSH dst x", "EVAL \"return redis.call('SET', 'dst', 1)\" 0", "LPUSH src x")] string before)
    {
        _cluster[3].Connect().Send("BLMOVE src dst LEFT LEFT 0");
        _cluster.RunFor(100);
        SimulatedClient client = Watch(node, "dst");

        Assert.That(Exec(client, before), Is.EqualTo("nil"));
        AssertRuns(0);
    }

    [Test]
    public void AfterAnUnappliedWriteOfAnotherKey_ATransactionIsOneEntry([Values(1, 2)] int node)
    {
        SimulatedClient client = Watch(node, "k");
        long before = _cluster.Leader.LastIndex;

        Assert.That(Exec(client, "SET other 1"), Is.EqualTo("[1]"));
        Assert.That(_cluster.Leader.LastIndex, Is.EqualTo(before + 2));
    }

    [TestCase("SETNX k w;DEL absent", "[1]", 1)]
    [TestCase("SELECT 1;SET k w", "[1]", 1)]
    [TestCase("SET k v", "nil", 1)]
    [TestCase("DEL k;SET k v", "nil", 1)]
    [TestCase("SET absent v;DEL absent", "nil", 1)]
    [TestCase("SET other v;RENAME other absent", "nil", 1)]
    [TestCase("SELECT 1;SET absent v;MOVE absent 0", "nil", 1)]
    [TestCase("EXPIRE k 100", "nil", 1)]
    [TestCase("RAFT.ONCE new SET k v", "nil", 1)]
    [TestCase("RAFT.ONCE used SET k v", "[1]", 1)]
    [TestCase("FLUSHALL", "nil", 1)]
    [TestCase("SWAPDB 1 0;SWAPDB 1 0", "nil", 1)]
    [TestCase("SELECT 1;FLUSHDB", "[1]", 2)]
    public void WritesThatItsNodeHasNotSeen_DecideATransactionExactly(string writes, string reply, long entries)
    {
        _cluster[1].Call("RAFT.ONCE used SET k v");

        Assert.That(ExecAfter(Watch(2, "k absent"), writes.Split(';')), Is.EqualTo((reply, entries)));
        AssertRuns(reply == "nil" ? 0 : 1);
    }

    [TestCase("other", 40_000, "[1]", 1)]
    [TestCase("other", 70_000, "[1]", 2)]
    [TestCase("k", 70_000, "nil", 1)]
    [LongInGate(DefaultCases = 1)]
    public void MoreChangesThanAreKept_CostOnlyASecondEntry(string first, int changes, string reply, long entries)
    {
        string many = "MSET" + string.Concat(Enumerable.Repeat(" a 1", changes));

        Assert.That(ExecAfter(Watch(2, "k"), $"SET {first} v", many), Is.EqualTo((reply, entries)));
        AssertRuns(reply == "nil" ? 0 : 1);
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void ANodeThatLoadsASnapshotBeforeTheEntry_DecidesAlike(
        [Values("k", "other")] string written, [Values] bool isFromLeader)
    {
        _cluster.Dispose();
        _cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 5 });
        BeginRecording();
        SimulatedClient client = Watch(2, "k");
        _cluster[2].StallApply(true);
        if (isFromLeader)
            _cluster.Network.Partition(3);

        _cluster[1].Call($"SET {written} v");
        _cluster.RunFor(50);
        _cluster[isFromLeader ? 1 : 3].Compact();
        _cluster[3].Restart();
        _cluster.Network.Heal();
        client.Send("MULTI", "INCR runs", "EXEC");
        _cluster.RunFor(50);
        _cluster[2].StallApply(false);

        Assert.That(new[] { client.Read(), client.Read(), client.Read() },
            Is.EqualTo(new[] { "OK", "QUEUED", written == "k" ? "nil" : "[1]" }));
        AssertRuns(written == "k" ? 0 : 1);
        Assert.That(_cluster[3].Call("INFO raft"), Does.Contain($"raft_snapshots_received:{(isFromLeader ? 1 : 0)}"));
    }

    [Test]
    public void AnExecInTheMiddleOfAPipelinesEntry_SeesItsRemainingWrites([Values("k", "other")] string written)
    {
        SimulatedClient client = Watch(2, "k"), writer = _cluster[3].Connect();
        client.Pipeline("MULTI", "INCR runs");
        _cluster[1].StallApply(); // the second script waits for the leader's reply to INFO
        writer.Send("EVAL \"redis.call('incr', 'n')\" 0",
            $"EVAL \"redis.call('info', 'keyspace') redis.call('set', '{written}', 1)\" 0");
        _cluster.RunUntil(() => _cluster[2].HasBlockedThread && _cluster[2].Server.Host.ApplyLoop.IsWithinEntry);
        long pipeline = _cluster[1].LastIndex;
        client.Send("EXEC");
        _cluster.RunUntil(() => _cluster[1].LastIndex > pipeline);
        _cluster[1].StallApply(false);

        Assert.That(client.Read(), Is.EqualTo(written == "k" ? "nil" : "[1]"));
        AssertRuns(written == "k" ? 0 : 1);
    }

    [Test]
    [LongInGate]
    public void ASnapshotWithExpiredFieldsAndANearlyFullRecord_LeadsToTheSameChanges()
    {
        _cluster.Dispose();
        _cluster = SimulatedCluster.Start(new ClusterSettings { Options = "--enable-debug-command yes" });
        BeginRecording();
        SimulatedClient client = _cluster[1].Connect();
        Assert.That(client.Call("DEBUG SET-ACTIVE-EXPIRE 0"), Is.EqualTo("OK"));
        client.Pipeline([.. Enumerable.Range(0, 100).SelectMany(i => new[]
        {
            $"HSETEX h{i} PX {20 + (i % 7)} FIELDS 2 a 1 b 1", $"HSET h{i / 2} a 2", $"SET s{i} v PX 20",
        })]);
        _cluster.RunFor(50);
        client.Call("MSET" + string.Concat(Enumerable.Repeat(" a 1", 65_000)));
        _cluster.Converge();
        _cluster[3].Compact();
        _cluster[3].Restart();
        Assert.That(client.Call("DBSIZE"), Is.EqualTo("201"));
        client.Pipeline("HSET h1 c 1", "HSET h99 c 1", "DEBUG SET-ACTIVE-EXPIRE 1");
        _cluster.RunUntil(() => _cluster[3].IsLoaded && _cluster[3].Server.Context.Databases.Count == 52);
        _cluster.Converge();

        Assert.That(_cluster.Nodes.Select(node => StateDigest.Of(node.Server.Context)),
            Has.All.EqualTo(StateDigest.Of(_cluster[1].Server.Context)));
    }

    [TestCase("SET k theirs", "nil")]
    [TestCase("SET other 2", "[1]")]
    public void AWriteBetweenTwoAttempts_Counts_AlsoAtANodeThatStartsFromASnapshot(string between, string reply)
    {
        SimulatedClient client = BeginUndecidedAtNode2();
        _cluster[3].Compact();
        _cluster[3].Restart();
        _cluster[1].Call(between);
        _cluster[2].WithholdEntries(false);

        Assert.That(client.Read(), Is.EqualTo(reply));
        AssertRuns(reply == "nil" ? 0 : 1);
    }

    [Test]
    public void AReplicatedWatchThatHasExpired_IsRenewed()
    {
        SimulatedClient client = BeginUndecidedAtNode2("--raft.proxy-response-timeout 60000");
        _cluster.RunFor((int)ReplicatedWatches.Lifetime + 100);
        _cluster[1].Call("SET other 2");
        Assert.That(_cluster[1].Server.Context.State.ReplicatedWatches.Count, Is.Zero);
        _cluster[2].WithholdEntries(false);

        Assert.That(client.Read(), Is.EqualTo("[1]"));
        AssertRuns(1);
    }

    [Test]
    public void ReplicatedWatches_AreNotCountedAsClients()
    {
        BeginUndecidedAtNode2();

        Assert.That(_cluster[1].Call("INFO clients"),
            Does.Contain("watching_clients:0").And.Contain("total_watched_keys:0"));
    }

    [Test]
    public void AKeyThatHasExpired_Aborts([Values(1, 2)] int node, [Values("INCR runs", "GET k")] string queued)
    {
        _cluster[1].Call("SET k v PX 500");
        SimulatedClient client = Watch(node, "k");
        _cluster.RunFor(501);

        Assert.That(client.Pipeline("MULTI", queued, "EXEC")[^1], Is.EqualTo("nil"));
    }

    [Test]
    public void AWatchThatFailed_AbortsTheNextExecOnly([Values("INCR runs", "GET k")] string queued)
    {
        SimulatedClient client = _cluster[2].Connect();
        Assert.That(client.Call("PING"), Is.EqualTo("PONG"));
        _cluster.Network.Partition(2);
        Assert.That(client.Call("WATCH k"), Does.StartWith("-"));
        _cluster.Network.Heal();
        _cluster.Converge();
        Assert.That(client.Call("WATCH another"), Is.EqualTo("OK"));

        Assert.That(client.Pipeline("MULTI", queued, "EXEC")[^1], Is.EqualTo("nil"));
        Assert.That(Exec(client), Is.EqualTo("[1]"));
    }

    [Test]
    public void AChangeThatASnapshotHides_Aborts()
    {
        SimulatedClient client = Watch(2, "lock");
        _cluster.Network.Partition(2);
        _cluster[1].Connect().Pipeline("SET lock other", "DEL lock");
        _cluster[1].Compact();
        _cluster.Network.Reset(1, 2);
        _cluster.Network.Heal();
        _cluster.Converge();
        Assert.That(_cluster[2].Call("INFO raft"), Does.Contain("raft_snapshots_received:1"));

        Assert.That(Exec(client), Is.EqualTo("nil"));
    }

    [TestCase("k", "nil")]
    [TestCase("other", "[1]")]
    public void AnExecAppendedByADeposedLeader_SeesWritesOfItsSuccessor(string written, string reply)
    {
        SimulatedClient client = Watch(1, "k");
        client.Pipeline("MULTI", "INCR runs");
        _cluster.Network.Partition(1);
        client.Send("EXEC");
        _cluster.RunUntil(() => _cluster.CurrentLeader is { Id: not 1 });
        Assert.That(_cluster.Leader.Call($"SET {written} theirs"), Is.EqualTo("OK"));
        _cluster.Network.Heal();

        Assert.That(client.Read(), Is.EqualTo(reply));
        AssertRuns(reply == "nil" ? 0 : 1);
    }

    /// <summary>
    /// The snapshot is from before the EXEC, and hides which keys have changed. The leader has committed the
    /// transaction's first attempt, so the null reply is true only if that attempt did nothing.
    /// </summary>
    [Test]
    public void AnExecThatAFollowerAbortsAfterLoadingASnapshot_HasNotRun()
    {
        SimulatedClient client = Watch(2, "k");
        client.Pipeline("MULTI", "INCR runs");
        _cluster.Network.Cut(1, 2);
        _cluster[1].Call("SWAPDB 3 4"); // after which the recent changes prove nothing
        _cluster[1].Compact();
        client.Send("EXEC");
        _cluster.RunUntil(() => _cluster[1].Server.Context.State.ReplicatedWatches.Count == 1);
        _cluster.Network.Reset(1, 2);
        _cluster.Network.Heal();

        Assert.That(client.Read(), Is.EqualTo("nil"));
        AssertRuns(0);
        Assert.That(_cluster[2].Call("INFO raft"), Does.Contain("raft_snapshots_received:1"));
    }

    private static string Exec(SimulatedClient client, params string[] before) =>
        client.Pipeline([.. before, "MULTI", "INCR runs", "EXEC"])[^1];

    /// <summary>A group records its changes from its first transaction with WATCH on.</summary>
    private void BeginRecording() => Watch(1, "first").Pipeline("MULTI", "DEL first", "EXEC");

    /// <summary>Runs a transaction directly after some writes, and counts its entries.</summary>
    private (string Reply, long Entries) ExecAfter(SimulatedClient client, params string[] writes)
    {
        client.Node.WithholdEntries();
        _cluster[1].Connect().Pipeline(writes);
        return ExecWhileLagging(client);
    }

    private (string Reply, long Entries) ExecWhileLagging(SimulatedClient client)
    {
        client.Pipeline("MULTI", "INCR runs");
        long before = _cluster[1].LastIndex;
        client.Send("EXEC");
        _cluster.RunUntil(() => _cluster[1].AppliedIndex > before);
        client.Node.WithholdEntries(false);
        return (client.Read(), _cluster[1].LastIndex - before);
    }

    private SimulatedClient Watch(int node, string key)
    {
        SimulatedClient client = _cluster[node].Connect();
        Assert.That(client.Call($"WATCH {key}"), Is.EqualTo("OK"));
        return client;
    }

    /// <summary>The first attempt is applied at nodes 1 and 3. The client's node has not seen it yet.</summary>
    private SimulatedClient BeginUndecidedAtNode2(string? options = null)
    {
        if (options is not null)
        {
            _cluster.Dispose();
            _cluster = SimulatedCluster.Start(new ClusterSettings { Options = options });
        }

        SimulatedClient client = Watch(2, "k");
        _cluster[2].WithholdEntries();
        _cluster[1].Call("SWAPDB 3 4"); // after which the recent changes prove nothing
        Assert.That(client.Pipeline("MULTI", "INCR runs"), Is.EqualTo(new[] { "OK", "QUEUED" }));
        client.Send("EXEC");
        _cluster.RunUntil(() => _cluster[3].Server.Context.State.ReplicatedWatches.Count == 1);
        return client;
    }

    private void AssertRuns(int count)
    {
        _cluster.Converge();
        Assert.That(_cluster.Nodes.Select(node => node.Call("GET runs")).ToList(),
            Has.All.EqualTo(count == 0 ? "nil" : $"{count}"));
    }
}
