using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Effects;
using Redis.Server.Engine.Execution;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Values;
using Redis.Server.Tests.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Blocking;

/// <summary>What a blocked command pops is put back unless its client can still receive it.</summary>
internal sealed class ReservationTests
{
    private const string Pop = "BLPOP jobs 0", Push = "RPUSH jobs a b 3 d e", Range = "LRANGE jobs 0 -1";
    private const string Pushed = "[a, b, 3, d, e]";
    private const string Add = "ZADD jobs -inf a 0.1 b 3 c", Scores = "ZRANGE jobs 0 -1 WITHSCORES";
    private const string NoAck = "XREADGROUP GROUP g c COUNT 1 BLOCK 0 NOACK STREAMS s >";

    private static readonly Job[] Jobs =
    [
        new(Pop, Push, Range, Pushed),
        new("BRPOP other jobs 100", Push, Range, Pushed),
        new("BLMPOP 0 1 jobs LEFT COUNT 2", Push, Range, Pushed),
        new("BLMPOP 0 1 jobs RIGHT COUNT 2", Push, Range, Pushed),
        new("BZPOPMIN jobs 0", Add, Scores, "[a, -inf, b, 0.1, c, 3]"),
        new("BZMPOP 0 1 jobs MAX COUNT 2", Add, Scores, "[a, -inf, b, 0.1, c, 3]"),
        new(NoAck, "XADD s 1-1 f v", "XREADGROUP GROUP g d STREAMS s >", "[[s, [[1-1, [f, v]]]]]"),
    ];

    private SimulatedCluster _cluster = null!;

    [TearDown]
    public void Stop() => _cluster.Dispose();

    [Test]
    [LongInGate(DefaultCases = 5)]
    public void WorkersThatAreGone_TakeNothing([ValueSource(nameof(Jobs))] Job job, [Values] bool isNodeSilent)
    {
        Start();
        SimulatedClient[] workers = [Block(2, job.Wait), Block(2, job.Wait), Block(2, job.Wait)];
        _cluster.Network.Delay(2, 1, TimeSpan.FromMilliseconds(20)); // the push overtakes the news of the closes
        if (isNodeSilent)
            _cluster[2].Pause();
        else
            Array.ForEach(workers, worker => worker.Dispose());

        _cluster[1].Call(job.Push);
        Assert.That(Reserved(1), Is.Positive);
        AwaitNoWaiters();
        Assert.That(_cluster[3].Call(job.Read), Is.EqualTo(job.Content));
    }

    [Test]
    public void RequestsAfterThePush_SeeThePopAsDone()
    {
        Start();
        SimulatedClient first = Block(2, Pop), second = Block(3, Pop), third = Block(1, Pop);

        Assert.That(_cluster[1].Connect().Pipeline("RPUSH jobs a b", "LLEN jobs", "EXISTS jobs", "LPOP jobs",
            "RPUSH jobs c", "FLUSHALL"), Is.EqualTo(["2", "0", "0", "nil", "1", "OK"]));
        Assert.That(
            new[] { first.Read(), second.Read(), third.Read() }, Is.EqualTo(["[jobs, a]", "[jobs, b]", "[jobs, c]"]));
    }

    [Test]
    public void WorkersOfOneNode_AreAnsweredInTheOrderOfTheirRequests()
    {
        _cluster = SimulatedCluster.Start(new ClusterSettings { NetworkLatency = TimeSpan.Zero });
        List<string> received = [];
        for (int i = 0; i < 3; i++)
            Block(2, Pop).Received = reply => received.Add(reply.Elements[1].AsString);

        _cluster[1].Call(Push);
        _cluster.RunUntil(() => received.Count == 3);
        Assert.That(received, Is.EqualTo(["a", "b", "3"]));
    }

    [Test]
    public void ClaimsAndSubscriptions_DoNotCountAsChanges()
    {
        Start();
        for (int round = 0; round < 2; round++)
        {
            _cluster[1].Compact();
            _cluster[3].Connect().Call("SUBSCRIBE news");
            SimulatedClient worker = Block(2, Pop);
            _cluster[1].Call("RPUSH jobs a");
            Assert.That(worker.Read(), Is.EqualTo("[jobs, a]"));
            Assert.That(_cluster[1].Call("INFO persistence"), Does.Contain("rdb_changes_since_last_save:2\r"));
        }
    }

    [Test]
    public void AboveMaxmemory_AFollowerStillClaims()
    {
        Start();
        _cluster[1].Connect().Pipeline("RPUSH staged a", "SETRANGE big 900000 v", "CONFIG SET maxmemory 1");
        _cluster.RunFor(200);
        SimulatedClient worker = Block(2, Pop);

        Assert.That(_cluster[1].Call(Push), Does.StartWith("-OOM"));
        Assert.That(_cluster[1].Call("RENAME staged jobs"), Is.EqualTo("OK"));
        Assert.That(worker.Read(), Is.EqualTo("[jobs, a]"));
    }

    [Test]
    public void AServedClient_NeitherTimesOutNorCanBeUnblocked()
    {
        Start();
        SimulatedClient worker = _cluster[2].Connect();
        string id = worker.Call("CLIENT ID");
        worker.Send("BLPOP jobs 0.1");
        _cluster.RunFor(20);
        _cluster.Network.Delay(2, 1, TimeSpan.FromMilliseconds(300));
        _cluster[1].Call(Push);
        _cluster.RunUntil(() => Reserved(2) == 1);

        Assert.That(_cluster[2].Call($"CLIENT UNBLOCK {id}"), Is.EqualTo("0"));
        Assert.That(worker.Read(), Is.EqualTo("[jobs, a]"));
    }

    [Test]
    public void AnElementThatIsPutBack_GoesToTheNextWaiter_AsAnOrdinaryWrite()
    {
        Start("--notify-keyspace-events Kl");
        SimulatedClient listener = _cluster[3].Connect(), watcher = _cluster[3].Connect();
        listener.Call("SUBSCRIBE __keyspace@0__:jobs");
        ReserveAtSilentNode(Pop, "RPUSH jobs a");
        watcher.Call("WATCH jobs");

        Assert.That(_cluster[3].Call(Pop), Is.EqualTo("[jobs, a]"));
        Assert.That(watcher.Pipeline("MULTI", "SET k v", "EXEC")[2], Is.EqualTo("nil"));
        Assert.That(Enumerable.Range(0, 4).Select(_ => listener.ReadReply().Elements[2].AsString).ToArray(),
            Is.EqualTo(["rpush", "lpop", "lpush", "lpop"]));
    }

    [Test]
    public void RedisReplicas_GetThePopAndThePush()
    {
        _cluster = SimulatedCluster.Start();
        StringBuilder effects = new();
        EffectStream.Of(_cluster[3].Server.Context).EntryApplied += data =>
            effects.Append(Encoding.ASCII.GetString(data));
        ReserveAtSilentNode("BRPOP jobs 0", "LPUSH jobs a");
        AwaitNoWaiters();
        _cluster.RunFor(50);

        Assert.That(string.Join(' ', $"{effects}".Split("\r\n").Where(word => word is [not ('*' or '$'), ..])),
            Is.EqualTo("LPUSH jobs a RPOP jobs RPUSH jobs a"));
    }

    [TestCase("FLUSHALL", "EXISTS jobs", "0")]
    [TestCase("SET jobs text", "GET jobs", "text")]
    [TestCase("RPUSH jobs b", Range, "[a, b]")]
    [TestCase("RAFT.TRANSFER_LEADER 3", "EXPIRETIME jobs", "9000000000")]
    public void PuttingBack_RespectsWhatHappenedMeanwhile(string meanwhile, string read, string expected)
    {
        Start();
        ReserveAtSilentNode(
            Pop, "EVAL \"redis.call('rpush', 'jobs', 'a') redis.call('expireat', 'jobs', '9000000000')\" 0");
        _cluster[1].Call(meanwhile);
        AwaitNoWaiters();
        Assert.That(_cluster[3].Call(read), Is.EqualTo(expected));
    }

    [TestCase("EXPIREAT jobs 9000000000", "0 jobs [a] 9000000000")]
    [TestCase("EXPIREAT jobs 9000000000 XX", "0 jobs [a] -1")]
    [TestCase("EXPIREAT jobs 9000000000, EXPIREAT jobs 8000000000 GT", "0 jobs [a] 9000000000")]
    [TestCase("EXPIREAT jobs 9000000000, PERSIST jobs", "0 jobs [a] -1")]
    [TestCase("EXPIRE jobs -1, PERSIST jobs, RPUSH jobs b", "0 jobs [b] -1")]
    [TestCase("RPUSH jobs b, PEXPIRE jobs 1", "")]
    [TestCase("RPUSH jobs b, RENAME jobs batch", "0 batch [a, b] -1")]
    [TestCase("RPUSH jobs b, RENAMENX jobs batch, LPOP batch, MOVE batch 1", "1 batch [a] -1")]
    [TestCase("RENAME jobs batch", "0 jobs [a] -1")]
    [TestCase("RPUSH new b, RENAME new jobs", "0 jobs [b] -1")]
    [TestCase("RPUSH new 1, SORT new STORE jobs, DEL new", "0 jobs [1] -1")]
    [TestCase("SELECT 1, RPUSH new b, COPY new jobs DB 0 REPLACE, DEL new", "0 jobs [b] -1")]
    [TestCase("SELECT 1, RPUSH jobs b, SELECT 0, MOVE jobs 1", "0 jobs [a] -1; 1 jobs [b] -1")]
    [TestCase("SWAPDB 0 1, FLUSHDB", "1 jobs [a] -1")]
    [TestCase("SWAPDB 0 1, SELECT 1, FLUSHDB", "")]
    [TestCase("DEL jobs", "")]
    [TestCase("MULTI, UNLINK jobs, RPUSH jobs b, EXEC", "0 jobs [b] -1")]
    [LongInGate(DefaultCases = 7)]
    public void AReservedElement_FollowsItsKey_AlsoThroughASnapshot(string meanwhile, string expected)
    {
        Start();
        ReserveAtSilentNode(Pop, "RPUSH jobs a");
        _cluster[1].Connect().Pipeline(meanwhile.Split(", "));
        _cluster[3].Compact();
        _cluster[3].Restart();
        AwaitNoWaiters();

        SimulatedClient reader = _cluster[3].Connect();
        IEnumerable<string> lists =
            from database in Enumerable.Range(0, 2)
            from key in (string[])["batch", "jobs"]
            let replies = reader.Pipeline($"SELECT {database}", $"LRANGE {key} 0 -1", $"EXPIRETIME {key}")
            where replies[1] != "[]"
            select $"{database} {key} {replies[1]} {replies[2]}";
        Assert.That(string.Join("; ", lists), Is.EqualTo(expected));
    }

    [Test]
    public void InOlderLogs_AnElementIsPutBackUnderTheOldName()
    {
        _cluster = new SimulatedCluster(new ClusterSettings());
        _cluster.Form();
        ReserveAtSilentNode(Pop, "RPUSH jobs a");
        _cluster.ApplyAsOf(GroupVersion.Reservations);
        _cluster[1].Connect().Pipeline("DEL jobs", "SWAPDB 0 1");
        AwaitNoWaiters();
        Assert.That(_cluster[1].Call(Range), Is.EqualTo("[a]"));
    }

    [Test]
    public void AStreamEntry_BecomesPending_IfItsGroupHasReadOn()
    {
        Start();
        ReserveAtSilentNode(NoAck, "XADD s 1-1 f v");
        _cluster[1].Connect().Pipeline("XADD s 2-1 f v", NoAck);
        AwaitNoWaiters();
        Assert.That(_cluster[1].Call("XPENDING s g"), Is.EqualTo("[1, 1-1, 1-1, [[c, 1]]]"));
    }

    [Test]
    public void ARetryWithTheToken_GetsTheElementOnce([Values("reserved", "released", "claimed")] string state)
    {
        const string request = $"RAFT.ONCE token {Pop}";
        Start();
        ReserveAtSilentNode(request, Push);
        _cluster[2].Pause(state != "claimed");
        if (state != "reserved")
            AwaitNoWaiters();

        Assert.That(_cluster[3].Connect().Pipeline(request, request), Is.All.EqualTo("[jobs, a]"));
        AwaitNoWaiters();
        Assert.That(_cluster[3].Call(Range), Is.EqualTo("[b, 3, d, e]"));
    }

    [Test]
    public void AReservation_SurvivesASnapshotAndARestartOfAllNodes([ValueSource(nameof(Jobs))] Job job)
    {
        Start();
        ReserveAtSilentNode($"RAFT.ONCE token {job.Wait}", job.Push);
        _cluster[1].Compact();
        Assert.That(Reserved(1), Is.EqualTo(1));
        foreach (SimulatedNode node in _cluster.Nodes)
            node.Restart();

        _cluster.RunFor(4000);
        Assert.That(_cluster[1].Call(job.Read), Is.EqualTo(job.Content));
        _cluster.Converge();
        Assert.That(_cluster.Nodes.Select(node => node.Digest).Distinct().Count(), Is.EqualTo(1));
    }

    [Test]
    public void ABackup_HasTheReservedElements_AndADamagedFieldIsRefused()
    {
        Start();
        ReserveAtSilentNode(Pop, "RPUSH jobs a");
        RdbExtras saved = new(), damaged = new();
        new ReservationsPart(_cluster[1].Server.Context).Save(saved);
        damaged.Add("raft-reservations", saved.Find("raft-reservations")![..^1]);
        CommandContext restored = EngineState.Create();

        new ReservationsPart(restored).RestoreBackup(saved);

        Assert.That(((QuickList)restored.Keyspace.Peek("jobs"u8).Object!).At(ListEnd.Head).Element.EqualsText("a"u8));
        Assert.That(() => new ReservationsPart(restored).Restore(damaged), Throws.TypeOf<FormatException>());
    }

    [Test]
    public void WorkersAtASilentNodeOfAnotherGroup_TakeNothing_UntilItIsBack()
    {
        StartGroups();
        SimulatedClient[] workers = [Block(5, Pop), Block(5, Pop), Block(5, Pop)];
        _cluster[5].Pause();
        _cluster[1].Call("RPUSH jobs a");
        _cluster.RunFor(2000);
        Assert.That(_cluster[1].Call("RPUSH jobs b c"), Is.EqualTo("3"));

        _cluster[5].Pause(false);
        Assert.That(workers.Select(worker => worker.Read()).ToArray(),
            Is.EquivalentTo(["[jobs, a]", "[jobs, b]", "[jobs, c]"]));
    }

    [Test]
    public void AReservedElement_MovesWithItsSlot()
    {
        SimulatedShards shards = StartGroups();
        ReserveAtSilentNode(Pop, "RPUSH jobs a");
        Assert.That(shards.Reshard([KeySlot.Of("jobs"u8)], to: 1));
        Assert.That(shards[1].Call(Range), Is.EqualTo("[a]"));
    }

    private void Start(string options = "")
    {
        _cluster = SimulatedCluster.Start(new ClusterSettings { Options = options });
        _cluster[1].Call("XGROUP CREATE s g $ MKSTREAM");
    }

    /// <summary>Nodes 1 to 3 have the queue, and nodes 4 to 6 are another group.</summary>
    private SimulatedShards StartGroups()
    {
        SimulatedShards shards = new(new ClusterSettings(), "0:16000", "16001:16383");
        _cluster = shards.Cluster;
        shards.LinkAll();
        return shards;
    }

    private int Waiters => _cluster[1].Server.Host.ApplyLoop.WaiterCount;

    private int Reserved(int node) => _cluster[node].Server.Context.Databases.Blocked.Reservations.Count;

    private void AwaitNoWaiters() => _cluster.RunUntil(() => Waiters == 0, TimeSpan.FromSeconds(3));

    private SimulatedClient Block(int node, string command)
    {
        int before = Waiters;
        SimulatedClient worker = _cluster[node].Connect();
        worker.Send(command);
        _cluster.RunUntil(() => Waiters > before);
        _cluster.RunFor(5);
        return worker;
    }

    private void ReserveAtSilentNode(string wait, string push)
    {
        Block(2, wait);
        _cluster[2].Pause();
        _cluster[1].Call(push);
        Assert.That(Reserved(1), Is.EqualTo(1));
    }

    /// <summary>A blocking command, the write that serves it, and a read with its reply if nothing was taken.</summary>
    internal sealed record Job(string Wait, string Push, string Read, string Content)
    {
        public override string ToString() => Wait;
    }
}
