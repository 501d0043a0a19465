using NUnit.Framework;
using Redis.Server.Engine.Entries;
using Redis.Server.Tests.Simulation;
using Redis.Server.Tools.Log;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>Pipelined writes share a log entry, and clients cannot tell. Node 1 leads.</summary>
internal sealed class WriteRunTests
{
    private const string Increment = "EVAL \"return redis.call('incr', 'n')\" 0";

    // It waits for the leader's reply to INFO, which is a later entry.
    private const string AskingScript = "EVAL \"redis.call('info', 'keyspace') return redis.call('incr', 'n')\" 0";

    private SimulatedCluster _cluster = null!;

    [SetUp]
    public void Start() => _cluster = SimulatedCluster.Start();

    [TearDown]
    public void Stop() => _cluster.Dispose();

    [TestCase("SET k v EX 600|HSET h a b|ZADD z 1 a|XADD x 1-1 a b", "OK|1|1|1-1", 1)]
    [TestCase("SET k v|INCR k|INCR n", "OK|-ERR value is not an integer or out of range|1", 1)]
    [TestCase("INCR n|SADD s a|SUNIONSTORE t s|INCR n", "1|1|1|2", 1)]
    [TestCase($"{Increment}|{Increment}", "1|2", 1)]
    [TestCase($"{AskingScript}|{AskingScript}", "1|2", 3)]
    [TestCase("RAFT.ONCE a INCR n|RAFT.ONCE b INCR n|RAFT.ONCE a INCR n|RAFT.ONCE c INCR n", "1|2|1|3", 1)]
    [TestCase("GET n|INCR n|INCR n|GET n|INCR n|INCR n", "nil|1|2|2|3|4", 2)]
    [TestCase("INCR n|INCR n|SELECT 1|INCR n|INCR n", "1|2|OK|1|2", 2)]
    [TestCase("DEL a|DEL b|FLUSHALL|DEL c", "0|0|OK|0", 3)]
    [TestCase("LPOP q|LPOP q|BLPOP q x", "nil|nil|-ERR timeout is not a float or out of range", 2)]
    [LongInGate(DefaultCases = 4)]
    public void ConsecutiveWrites_ShareAnEntry_AtLeaderAndFollower(string commands, string replies, int entries)
    {
        for (int node = 1; node <= 2; node++)
        {
            _cluster[1].Call("FLUSHALL");
            long before = _cluster[1].LastIndex;

            Assert.That(Run(node, commands), Is.EqualTo(replies));
            Assert.That(_cluster[1].LastIndex - before, Is.EqualTo(entries));
            AssertReplicasAgree();
        }
    }

    [TestCase(1, PipelinePayload.MaxRequests + 1, 2)]
    [TestCase(PipelinePayload.MaxLength / 3, 4, 2)]
    [TestCase(PipelinePayload.MaxLength, 2, 2)]
    public void ARun_IsLimitedInCountAndLength(int bytes, int count, int leastEntries)
    {
        long before = _cluster[1].LastIndex;
        _cluster[1].Connect().Pipeline([.. Enumerable.Repeat($"APPEND k {new string('x', bytes)}", count)]);

        Assert.That(_cluster[1].LastIndex - before, Is.AtLeast(leastEntries));
        Assert.That(_cluster[2].Call("STRLEN k"), Is.EqualTo($"{bytes * count}"));
    }

    [Test]
    public void EachWrite_HasItsOwnRandomNumbers_AlsoInAReplay()
    {
        const string draw = "EVAL \"return redis.call('sadd', 's', math.random(1000000000))\" 0";
        Assert.That(Run(2, $"{draw}|{draw}|{draw}"), Is.EqualTo("1|1|1"));
        _cluster[3].Restart();
        AssertReplicasAgree();
    }

    [Test]
    public void ABlockedClient_IsServedBetweenTwoWrites()
    {
        SimulatedClient worker = _cluster[3].Connect();
        worker.Send("BLPOP q 0");
        _cluster.RunFor(50);

        Assert.That(Run(2, "LPUSH q a|LPUSH q b"), Is.EqualTo("1|1"));
        Assert.That(worker.Read(), Is.EqualTo("[q, a]"));
    }

    [Test]
    public void FullDisks_RefuseOnlyTheWritesThatAddData([Values(1, 2)] int node)
    {
        foreach (SimulatedNode each in _cluster.Nodes)
            each.FillDisk(600_000);

        _cluster.RunFor(2000);
        SimulatedClient client = _cluster[node].Connect();
        client.Send("SET a 1", "SET b 1", "DEL a", "DEL b", Increment, Increment);

        Assert.That(FirstWords(client, 6), Is.EqualTo("-MISCONF|-MISCONF|0|0|-MISCONF|-MISCONF"));
    }

    [Test]
    [LongInGate(DefaultCases = 2)]
    public void ARun_IsAppliedOnce_AcrossAChangeOfLeader([Values(1, 2)] int node, [Values] bool isReplicated)
    {
        SimulatedClient client = _cluster[node].Connect();
        client.Call("GET n");
        long before = _cluster[3].LastIndex;
        client.Send("INCR n", "INCR n", "INCR n");
        _cluster.RunUntil(() => !isReplicated || _cluster[3].LastIndex > before);
        _cluster.Network.Partition(1);
        _cluster.RunUntil(() => _cluster.CurrentLeader is { Id: not 1 });
        _cluster.Network.Heal();

        Assert.That(FirstWords(client, 3), Is.EqualTo("1|2|3"));
        Assert.That(client.Call("GET n"), Is.EqualTo("3"));
    }

    [Test]
    public void AnUnknownOutcome_IsReportedForEachWrite()
    {
        SimulatedClient client = _cluster[1].Connect();
        _cluster.Network.Partition(1);
        client.Send("INCR n", "INCR n", "INCR n", "PING");

        Assert.That(FirstWords(client, 4), Is.EqualTo("-TIMEOUT|-TIMEOUT|-TIMEOUT|PONG"));
    }

    [Test]
    public void ASnapshotInTheMiddleOfARun_BringsTheRepliesOfItsRemainingScripts()
    {
        SimulatedClient client = _cluster[2].Connect();
        _cluster[1].StallApply(); // so that node 2 gets the run, but not the leader's answer
        client.Send(Increment, AskingScript, Increment);
        _cluster.RunUntil(() => _cluster[2].HasBlockedThread && _cluster[2].Server.Host.ApplyLoop.IsWithinEntry);
        _cluster.Network.Partition(2);
        _cluster[1].StallApply(false);
        _cluster[1].Call("SET k v");
        _cluster[1].Compact();
        _cluster.Network.Reset(1, 2);
        _cluster.Network.Heal();

        Assert.That(FirstWords(client, 3), Is.EqualTo("1|2|3"));
        AssertReplicasAgree();
        Assert.That(Run(2, "INCR n|INCR n"), Is.EqualTo("4|5"));
    }

    [Test]
    public void ALongRunOfShortWrites_LeavesAllNodesReady()
    {
        // Each script waits for a commit. All links are equally slow, so that no other leader would be better.
        foreach ((int from, int to) in ((int, int)[])[(1, 2), (1, 3), (2, 3)])
            _cluster.Network.Delay(from, to, TimeSpan.FromMilliseconds(250));

        _cluster[1].Connect().Send([.. Enumerable.Repeat(AskingScript, PipelinePayload.MaxRequests)]);
        _cluster.RunFor(7000);

        Assert.That(_cluster.Nodes.Select(node => node.Call("RAFT.HEALTH")).ToArray(), Has.All.EndsWith(" ready"));
        Assert.That(_cluster.Nodes.Select(node => node.Server.Host.ApplyLoop.IsWithinEntry), Has.All.True);
    }

    [Test]
    public void ClientReplySkip_DropsOnlyTheFirstReply()
    {
        SimulatedClient client = _cluster[2].Connect();
        client.Send("CLIENT REPLY SKIP", "INCR n", "INCR n", "INCR n");

        Assert.That(FirstWords(client, 2), Is.EqualTo("2|3"));
    }

    [Test]
    public void StatisticsAndMonitors_SeeEachWrite()
    {
        SimulatedClient monitor = _cluster[1].Connect();
        _cluster[1].Compact();
        monitor.Call("MONITOR");
        Run(1, "INCR a|INCR b");

        Assert.That(monitor.Read(), Does.EndWith("\"a\""));
        Assert.That(monitor.Read(), Does.EndWith("\"b\""));
        Assert.That(_cluster[1].Call("INFO everything"),
            Does.Contain("rdb_changes_since_last_save:2\r").And.Contain("cmdstat_incr:calls=2,"));
    }

    [TestCase("", "(pipeline of 2) [db 1] SET a 1; [db 1] INCR b")]
    [TestCase("incr", "(pipeline of 2) [db 1] INCR b")]
    [TestCase("del", null)]
    public void TheLogTools_ShowTheMatchingWrites(string command, string? line)
    {
        Run(2, "SELECT 1|SET a 1|INCR b");
        byte[] payload = _cluster[1].Server.Host.Consensus.Read<byte[]>(
            static (_, log) => log.Slice(log.Last.Index, 1, long.MaxValue).Span[0].Payload.ToArray(), []);

        Assert.That(new EntryText(command, []).Describe(payload), Is.EqualTo(line));
    }

    private static string FirstWords(SimulatedClient client, int count) =>
        string.Join('|', Enumerable.Range(0, count).Select(_ => client.Read().Split(' ')[0]));

    private string Run(int node, string commands) =>
        string.Join('|', _cluster[node].Connect().Pipeline(commands.Split('|')));

    private void AssertReplicasAgree()
    {
        _cluster.Converge();
        Assert.That(_cluster.Nodes.Select(node => node.Digest), Has.All.EqualTo(_cluster[1].Digest));
    }
}
