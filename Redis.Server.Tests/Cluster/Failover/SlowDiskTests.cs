using NUnit.Framework;
using Redis.Server.Runtime;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.Failover;

/// <summary>What clients see while disks are slow or hang, with the default timeouts.</summary>
public sealed class SlowDiskTests
{
    private static readonly TimeSpan Hangs = Timeout.InfiniteTimeSpan;
    private static readonly TimeSpan Usual = TimeSpan.FromMilliseconds(15);

    private SimulatedCluster _cluster = null!;

    [TearDown]
    public void StopCluster() => _cluster.Dispose();

    [TestCase(600, 600)]
    [TestCase(1200, 1200)]
    [TestCase(3000, 3000)]
    [TestCase(0, 3000)]
    public void TheSurvivors_ElectALeaderInOneTerm(int second, int third)
    {
        Start();
        SetSyncTimes(0, second, third);
        Assert.That(_cluster[1].Call("SET k v"), Is.EqualTo("OK"));
        long term = _cluster[1].Term;

        _cluster[1].Crash();
        _cluster.RunUntil(
            () => _cluster.CurrentLeader is not null && _cluster[2].KnowsLeader && _cluster[3].KnowsLeader,
            Milliseconds(2000 + (6 * third)));

        Assert.That(_cluster[2].Call("GET k"), Is.EqualTo("v"));
        Assert.That(_cluster[3].Call("SET k w"), Is.EqualTo("OK"));
        Assert.That(_cluster.Leader.Term, Is.EqualTo(term + 1));
    }

    [Test]
    [Category("Long")]
    public void AnyMixOfSlowDisks_ElectsALeaderThatStays([Range(1, 40)] int seed)
    {
        Random random = new(seed);
        int nodes = seed % 2 == 0 ? 3 : 5;
        Start(new ClusterSettings { Seed = seed, Nodes = nodes });
        int[] choices = seed % 4 < 2 ? [3000] : [0, 300, 1200, 3000];
        SetSyncTimes([.. Enumerable.Range(0, nodes).Select(_ => choices[random.Next(choices.Length)])]);
        Assert.That(_cluster[1].Call("SET k v"), Is.EqualTo("OK"));

        // The leader's machine fails silently, alone or with another, or all nodes start again.
        _cluster[1].Crash(CrashKind.Lost);
        if (seed % 3 == 0)
            _cluster.Nodes.ToList().ForEach(node => node.Restart());
        else if (seed % 3 == 1 && nodes == 5)
            _cluster[2].Crash();

        _cluster.RunUntil(() => _cluster.CurrentLeader is not null, TimeSpan.FromSeconds(30));
        _cluster.RunFor(10_000);
        long term = _cluster.Leader.Term;
        Assert.That(_cluster.Leader.Call("APPEND k w"), Is.EqualTo("2"));
        _cluster.RunFor(10_000);
        Assert.That(_cluster.Leader.Term, Is.EqualTo(term));
    }

    [Test]
    public void AnOrdinaryFailover_TakesAFewMilliseconds([Range(1, 3)] int seed)
    {
        Start(new ClusterSettings { Seed = seed });
        _cluster[1].Crash();

        Assert.That(TimeOf(_cluster[2], "INCR c"), Is.LessThan(Milliseconds(60)));
    }

    [Test]
    public void EquallySlowDisks_DeposeNobody_AndDelayNoRead([Values(1200, 3000, 7000)] int syncTime)
    {
        Start(new ClusterSettings { Options = "--raft.proxy-response-timeout 30000" });
        long term = _cluster[1].Term;
        SetSyncTimes(syncTime, syncTime, syncTime);
        SimulatedClient writer = _cluster[2].Connect();
        for (int i = 0; i < 12; i++)
        {
            writer.Send("INCR c");
            _cluster.RunFor(syncTime / 4);
            Assert.That(TimeOf(_cluster[1 + (i % 3)], "GET k"), Is.LessThan(Usual));
        }

        _cluster.RunUntil(() => writer.Available == 12);
        Assert.That(_cluster.Nodes.Select(node => node.Term), Is.All.EqualTo(term));
    }

    [Test]
    public void AStallOfThreeSeconds_CostsNoClientAnything([Range(1, 2)] int stalled)
    {
        Start();
        long term = _cluster[1].Term;
        _cluster[stalled].SyncTime = Hangs;

        AssertAllAreFast(TimeSpan.FromSeconds(3));
        _cluster[stalled].SyncTime = TimeSpan.Zero;
        _cluster.RunFor(3000);

        Assert.That(_cluster.Nodes.Select(node => node.Term), Is.All.EqualTo(term));
    }

    [Test]
    public void AFollowerWithASlowDisk_ServesAsFastAsTheOthers(
        [Values(50, 900)] int syncTime, [Values("yes", "lease")] string reads)
    {
        Start(new ClusterSettings { Options = $"--raft.quorum-reads {reads}" });
        _cluster[2].SyncTime = Milliseconds(syncTime);

        AssertAllAreFast(TimeSpan.FromSeconds(2));
    }

    [Test]
    public void AFollowerWhoseDiskHangs_IsSentOnlyWhatItCanHold()
    {
        const int limit = 100_000;
        Start(new ClusterSettings { QueueBytes = limit });
        _cluster[2].SyncTime = Hangs;
        long before = _cluster.Network.BytesSent(1, 2);
        for (int i = 0; i < 40; i++)
        {
            Assert.That(_cluster[1].Call($"SET k {new string('v', 10_000)}"), Is.EqualTo("OK"));
            _cluster.RunFor(20);
        }

        Assert.That(_cluster.Network.BytesSent(1, 2) - before, Is.InRange(limit, 1.5 * limit));
        Assert.That(_cluster[2].Call("STRLEN k"), Does.StartWith("-TIMEOUT"));
    }

    [Test]
    public void ALeaderWhoseDiskHangs_StepsDownAfterFiveSeconds_AndEveryWaitThereEnds()
    {
        Start();
        _cluster[1].SyncTime = Hangs;
        TimeSpan began = _cluster.Now;
        Assert.That(_cluster[2].Call("SET k v"), Is.EqualTo("OK"));

        _cluster.RunUntil(() => _cluster.CurrentLeader is { Id: not 1 });
        Assert.That((_cluster.Now - began).TotalSeconds, Is.InRange(5, 5.5));
        Assert.That(TimeOf(_cluster[2], "SET k w"), Is.LessThan(Usual));

        AssertEveryWaitEnds(_cluster[1]);
    }

    [Test]
    public void AFollowerWhoseDiskHangsInAnElection_EndsEveryWait()
    {
        Start();
        _cluster[3].SyncTime = Hangs;
        Assert.That(_cluster[1].Call("RAFT.TRANSFER_LEADER 2"), Is.EqualTo("OK"));
        Assert.That(_cluster[2].Call("SET k w"), Is.EqualTo("OK"));

        AssertEveryWaitEnds(_cluster[3]);
    }

    [Test]
    public void ALeaderThatTheMajorityNeeds_StaysAndServesReadsWhileItsDiskHangs()
    {
        Start();
        _cluster[3].Crash();
        _cluster[1].SyncTime = Hangs;
        SimulatedClient writer = _cluster[2].Connect();
        writer.Send("SET k v");
        _cluster.RunFor(8000);

        Assert.That((writer.Available, _cluster[1].IsLeader), Is.EqualTo((0, true)));
        Assert.That(_cluster[2].Call("GET k"), Is.EqualTo("nil"));
        _cluster[1].SyncTime = TimeSpan.Zero;
        Assert.That(writer.Read(), Is.EqualTo("OK"));
    }

    [Test]
    public void ALeaderThatCannotHoldItsUnsyncedEntries_StepsDownAfterOneSecond()
    {
        Start(new ClusterSettings { QueueBytes = 50_000 });
        _cluster[1].SyncTime = Hangs;
        for (int i = 0; i < 10; i++)
            Assert.That(_cluster[1].Call($"SET k {new string('v', 10_000)}"), Is.EqualTo("OK"));

        _cluster.RunUntil(() => !_cluster[1].IsLeader, Milliseconds(1500));
    }

    [Test]
    public void ALoneClientAtAStalledFollower_GetsEveryReply([Values(0, 5)] int syncTimeBefore)
    {
        Start();
        _cluster[2].SyncTime = Milliseconds(syncTimeBefore);
        for (int i = 0; i < 5; i++)
            _cluster[2].Call("INCR c");

        _cluster[2].SyncTime = Hangs;
        for (int i = 0; i < 5; i++)
            Assert.That(TimeOf(_cluster[2], "INCR c"), Is.LessThan(Milliseconds(500)));
    }

    /// <summary>At the lower rate, a write at the slow leader itself can time out (see docs/limits.md).</summary>
    [LongInGate]
    [TestCase(1, 1, 500_000)]
    [TestCase(1, 3, 500_000)]
    [TestCase(2, 1, 500_000)]
    [TestCase(2, 3, 500_000)]
    [TestCase(1, 3, 150_000)]
    [TestCase(2, 3, 150_000)]
    public void ADiskSlowerThanTheClients_DoesNotFillTheHeap(int slow, int writer, int rate)
    {
        Start(new ClusterSettings { QueueBytes = 500_000 });
        _cluster[slow].DiskRate = rate;
        string write = $"SET k {new string('v', 50_000)}";
        for (int i = 0; i < 120; i++)
        {
            Assert.That(_cluster[writer].Call(write), Is.EqualTo("OK"));
            Assert.That(_cluster[slow].Server.Host.Replica.Files!.Log!.UnwrittenBytes, Is.LessThan(2_500_000));
            _cluster.RunFor(10);
        }

        bool givesWay = slow == 1 && rate == 150_000;
        Assert.That(_cluster[1].IsLeader, Is.EqualTo(!givesWay));
    }

    /// <summary>Node 2 is told to campaign, and can reach only node 3.</summary>
    [Test]
    public void AVote_LeavesOnlyOnceItIsDurable([Values(2, 3)] int hung)
    {
        Start();
        long term = _cluster[1].Term;
        _cluster.Network.Partition(1);
        _cluster[hung].SyncTime = Hangs;

        _cluster[2].Call("RAFT.TIMEOUT_NOW");
        _cluster.RunFor(5000);
        Assert.That((_cluster.CurrentLeader is null, SavedTerm(_cluster[hung])), Is.EqualTo((true, term)));
        Assert.That(_cluster[3].Term, Is.EqualTo(hung == 2 ? term : term + 1), "the request needs its own vote");

        _cluster[hung].SyncTime = TimeSpan.Zero;
        _cluster.RunUntil(() => _cluster[2].IsLeader, Usual);
    }

    [Test]
    public void ATermThatIsNotSaved_LeavesNoEntryOrSnapshotOnTheDisk([Values] bool needsSnapshot)
    {
        Start();
        _cluster[3].HeldThreads.Add(Raft.Storage.Driver.TermWriter.ThreadName);
        _cluster[3].SyncTime = Milliseconds(1);
        long last = _cluster[3].LastIndex;
        Assert.That(_cluster[1].Call("RAFT.TRANSFER_LEADER 2"), Is.EqualTo("OK"));
        Assert.That(_cluster[2].Call("SET k v"), Is.EqualTo("OK"));
        if (needsSnapshot)
        {
            _cluster[2].Compact();
            _cluster[2].Post(() => _cluster[2].Server.Host.Replica.Step(server => server.SendSnapshot(3)));
        }

        _cluster.RunFor(1000);
        Assert.That((_cluster[3].Term, _cluster[3].LastIndex), Is.EqualTo((_cluster[2].Term, last)));

        _cluster[3].HeldThreads.Clear();
        _cluster[3].Restart(CrashKind.Lost);
        _cluster.Converge();
        Assert.That(_cluster[3].Call("GET k"), Is.EqualTo("v"));
    }

    [Test]
    public void ANodeThatCannotSaveItsVote_StopsWithoutSendingIt()
    {
        Start();
        _cluster[3].MayFailOnDisk = true;
        _cluster[3].Disk.FailAt = _cluster[3].Disk.Steps + 1;
        _cluster[1].Crash();

        _cluster.RunFor(3000);

        Assert.That((_cluster[3].IsUp, _cluster[2].IsLeader), Is.EqualTo((false, false)));
    }

    [Test]
    public void TheWatchdog_EndsOnlyANodeThatIsBlockedOrCannotClose()
    {
        Start();
        TimeSpan stopTime = TimeSpan.FromSeconds(10);
        _cluster[2].SyncTime = Hangs;
        _cluster[1].Call("SET k v");
        using HangWatchdog running = new(), blocked = new(), closing = new(), closingSlowly = new();
        closing.OnStopping();
        closingSlowly.OnStopping();
        Node node = _cluster[2].Server;

        Assert.That(SecondsUntilExit(() => blocked.Check(0, TimeSpan.Zero, stopTime)), Is.EqualTo(60));
        Assert.That(SecondsUntilExit(() => closing.Check(0, TimeSpan.FromMinutes(1), stopTime)), Is.EqualTo(12));
        Assert.That(SecondsUntilExit(() => closingSlowly.Check(0, Milliseconds(3000), stopTime)), Is.EqualTo(60));
        Assert.That(SecondsUntilExit(() =>
        {
            _cluster.RunFor(200);
            return running.Check(node.Ticks, TimeSpan.FromMinutes(1), stopTime);
        }), Is.Zero);

        static double SecondsUntilExit(Func<string?> check) =>
            Enumerable.Range(1, 40).FirstOrDefault(_ => check() is not null) * HangWatchdog.Interval.TotalSeconds;
    }

    private static TimeSpan Milliseconds(int count) => TimeSpan.FromMilliseconds(count);

    private static long SavedTerm(SimulatedNode node) => node.Server.Host.Replica.Files!.Identity.Term;

    private void Start(ClusterSettings? settings = null) => _cluster = SimulatedCluster.Start(settings);

    private void SetSyncTimes(params int[] milliseconds)
    {
        foreach ((SimulatedNode node, int time) in _cluster.Nodes.Zip(milliseconds))
            node.SyncTime = Milliseconds(time);
    }

    private TimeSpan TimeOf(SimulatedNode node, string command)
    {
        TimeSpan began = _cluster.Now;
        Assert.That(node.Call(command), Does.Not.StartWith("-"));
        return _cluster.Now - began;
    }

    /// <summary>The leader needs a heartbeat interval to notice a follower's slow disk.</summary>
    private void AssertAllAreFast(TimeSpan duration)
    {
        TimeSpan end = _cluster.Now + duration;
        _cluster[1].Call("INCR c");
        _cluster.RunFor(250);
        while (_cluster.Now < end)
        {
            foreach (SimulatedNode node in _cluster.Nodes)
            {
                Assert.That(TimeOf(node, "INCR c"), Is.LessThan(Usual), $"a write at n{node.Id}");
                Assert.That(TimeOf(_cluster[1 + (node.Id % 3)], "GET c"), Is.LessThan(Usual), "a read at the next");
            }

            _cluster.RunFor(40);
        }
    }

    private void AssertEveryWaitEnds(SimulatedNode hung)
    {
        SimulatedClient reader = hung.Connect(), writer = hung.Connect(), worker = hung.Connect();
        reader.Send("GET k");
        writer.Send("SET other 1");
        worker.Send("MULTI", "INCR c", "EXEC");
        Assert.That(TimeOf(hung, "INFO"), Is.LessThan(Usual));

        _cluster.RunUntil(() => reader.Available > 0 && writer.Available > 0 && worker.IsClosed, Milliseconds(21_000));
        Assert.That(new[] { reader.Read(), writer.Read() }, Is.All.StartWith("-"));
        Assert.That(hung.Call("RAFT.HEALTH"), Does.Contain("starting"));

        hung.SyncTime = TimeSpan.Zero;
        _cluster.RunFor(2000);
        Assert.That((hung.Call("GET k"), hung.Call("RAFT.HEALTH")), Is.EqualTo(("w", "follower ready")));
    }
}
