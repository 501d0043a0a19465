using System.Globalization;
using NUnit.Framework;
using Raft.Storage.Limping;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.Failover;

/// <summary>
/// A slow leader is replaced, after one election, and nothing else causes one. Node 1 leads at first. Together the
/// clients write about 100 kB a second.
/// </summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
internal sealed class LimpingNodeTests : IDisposable
{
    private const string Long = "Long";
    private const string PrefersFirst = "--raft.preferred-leader 10.0.0.1:6379";
    private const int RequestsPerSecond = 14;

    private static readonly TimeSpan UsualWait = TimeSpan.FromMilliseconds(25);

    private readonly Dictionary<int, Stack<SimulatedClient>> _idle = [];
    private SimulatedCluster _cluster = null!;
    private OpenLoad _load = null!;
    private Request _write = new("RPUSH", "list", new string('v', 5000));
    private long _firstTerm;

    private long Elections => _cluster.Nodes.Where(node => node.IsUp).Max(node => node.Term) - _firstTerm;

    private int HandOvers => _cluster.Nodes.SelectMany(node => node.Warnings)
        .Count(warning => warning.Contains("A majority finds", StringComparison.Ordinal));

    public void Dispose() => _cluster.Dispose();

    [TestCase("delay 100")]
    [TestCase("narrow 800")]
    [TestCase("pauses 80 20", Category = Long)]
    [TestCase("pauses 50 50", Category = Long)]
    [TestCase("pauses 600 1400", Category = Long)]
    [TestCase("pauses 300 1200", Category = Long)]
    [TestCase("loss 10", Category = Long)]
    [TestCase("delay 30", Category = Long)]
    [TestCase("delay 500", Category = Long)]
    [TestCase("narrow 1200", Category = Long)]
    [TestCase("delay 100", 5, Category = Long)]
    [TestCase("narrow 1600", 5, Category = Long)]
    [TestCase("delay 100", 4, Category = Long)]
    [TestCase("delay 100", 3, "--raft.quorum-reads lease", Category = Long)]
    [TestCase("narrow 800", 3, "--raft.quorum-reads lease", Category = Long)]
    public void ASlowLeader_IsReplacedInOneElection(string fault, int nodes = 3, string options = "")
    {
        Start(options, nodes);
        _cluster.Limp(_cluster[1], fault);
        _cluster.RunFor(10_000);

        Dictionary<int, TimeSpan> waits = _load.LongestWaits(TimeSpan.FromSeconds(3));
        Assert.That((Elections, _cluster[1].IsLeader), Is.EqualTo((1, false)));
        Assert.That(waits.Where(node => node.Key != 1).Select(node => node.Value), Is.All.LessThan(UsualWait));
        Assert.That(Enumerable.Range(2, nodes - 1).Select(_load.FailuresAt), Is.All.Zero);
        if (fault == "narrow 800")
            Assert.That(_cluster[1].Call("RAFT.HEALTH"), Does.StartWith("follower starting"), "it cannot keep up");

        AssertThatNoWriteIsLostOrRepeated();
    }

    [TestCase("delay 100")]
    [TestCase("narrow 800")]
    [TestCase("pauses 80 20")]
    [TestCase("pauses 600 1400")]
    [TestCase("loss 10")]
    [Category(Long)]
    public void AfterALongCalm_EchoesAreRarer_AndASlowLeaderIsStillReplaced(string fault)
    {
        Start();
        long atFirst = EchoesWithin(5000);
        _cluster.RunFor(17_000);
        Assert.That(EchoesWithin(5000), Is.InRange(1, atFirst / 3));

        _cluster.Limp(_cluster[1], fault);
        Assert.That(SecondsUntilReplaced(_cluster[1]), Is.LessThan(12));
        Assert.That(Elections, Is.EqualTo(1));
    }

    [TestCase("loss 10", LimpCause.Network)]
    [TestCase("pauses 80 20", LimpCause.Processor, Category = Long)]
    [TestCase("pauses 600 1400", LimpCause.Processor, Category = Long)]
    [TestCase("delay 100", LimpCause.Network, Category = Long)]
    [TestCase("narrow 600", LimpCause.Network, Category = Long)]
    public void ALimpingFollower_IsNamed_AndCausesNoElection(string fault, LimpCause cause)
    {
        Start();
        _cluster.Limp(_cluster[3], fault);

        Dictionary<int, TimeSpan> waits = _load.LongestWaits(TimeSpan.FromSeconds(12));
        Assert.That(Elections, Is.Zero);
        Assert.That((TimeSpan[])[waits[1], waits[2]], Is.All.LessThan(UsualWait));
        Assert.That(_cluster.Nodes.Select(NamedBy), Is.All.EqualTo(new[] { new LimpingMember(3, cause) }));
    }

    [TestCase("delay 100")]
    [TestCase("pauses 80 20")]
    [TestCase("pauses 600 1400")]
    [TestCase("narrow 1200")]
    [Category(Long)]
    public void AFaultThatAllShare_CausesNoElection_AndAllStayReady(string fault)
    {
        Start();
        ShareFault(fault);

        AssertThatNobodyIsFoundSlow(seconds: 40);
    }

    /// <summary>Losses are random, so for some seconds they may hit only one node's links.</summary>
    [TestCase("loss 2")]
    [TestCase("loss 10")]
    [Category(Long)]
    public void ALossThatAllShare_RarelySinglesOutANode_AndNeverTwo(string fault)
    {
        const int Seeds = 20;
        int unluckySeeds = 0;
        for (int seed = 1; seed <= Seeds; seed++)
        {
            _cluster?.Dispose();
            _idle.Clear();
            Start(seed: seed);
            ShareFault(fault);
            int unready = MostUnreadyNodesWithin(seconds: 40);
            Assert.That(unready, Is.AtMost(1), $"seed {seed}");
            Assert.That(HandOvers, Is.AtMost(1), $"seed {seed}");
            if (unready > 0 || Elections > 0 || HandOvers > 0)
                unluckySeeds++;
        }

        // Between 3 and 10 percent are usual.
        Assert.That(unluckySeeds, Is.AtMost(Seeds / 4));
    }

    [Test]
    [Category(Long)]
    public void ALoadThatSaturatesAllDisks_LeavesAllReady_EvenIfOneNodeHasAllClients()
    {
        Start();
        _load.Spared.UnionWith([1, 2]);
        foreach (SimulatedNode node in _cluster.Nodes)
            node.SyncTime = TimeSpan.FromMilliseconds(900);

        AssertThatNobodyIsFoundSlow(seconds: 20);
    }

    [Test]
    [Category(Long)]
    public void LargeValues_CauseNoElection()
    {
        _write = new Request("SET", "large", new string('v', 200_000));
        Start();
        _load.PerSecond = 4;
        foreach (SimulatedNode node in _cluster.Nodes)
            _cluster.Limp(node, "narrow 24000");

        AssertThatNobodyIsFoundSlow(seconds: 20);
    }

    [Test]
    [Category(Long)]
    public void ASnapshotForAFollower_CausesNoElection()
    {
        Start();
        _cluster[3].Crash();
        _cluster.RunFor(20_000);
        _cluster[1].Compact();
        _load.PerSecond = 2;
        foreach (SimulatedNode node in _cluster.Nodes)
            _cluster.Limp(node, "narrow 1200");

        _cluster[3].Start();
        _cluster.RunFor(25_000);

        Assert.That(Elections, Is.Zero);
        Assert.That(_cluster[3].Server.Host.Replica.Read((_, log) => log.Base.Index, 0L), Is.Positive, "a snapshot");
    }

    [TestCase(true, true)]
    [TestCase(false, false)]
    [TestCase(true, false, Category = Long)]
    [TestCase(false, true, Category = Long)]
    public void AMemberThatCatchesUp_MayFillTheLeadersLink(bool isNew, bool needsSnapshot)
    {
        _write = new Request("SET", "k", "v");
        Start(nodes: isNew ? 3 : 5);
        _load.PerSecond = 2;
        SimulatedNode behind = isNew ? _cluster.AddNode() : _cluster[5];
        if (!isNew)
            behind.Crash();

        Random random = new(1);
        for (int i = 0; i < 100; i++)
            _cluster[1].Call($"SET k{i} {random.GetHexString(4000)}");

        _cluster.RunFor(isNew ? 0 : 3500);
        if (needsSnapshot)
            _cluster[1].Compact();

        _cluster.Network.Throttle(1, behind.Id, 20_000);
        behind.Start();
        _cluster.RunFor(500);

        // Simulated connections share no queue. On a real link, the others' messages wait behind the transfer.
        _cluster.Limp(_cluster[1], "delay 150");
        _cluster.RunFor(8000);
        Assert.That(Elections, Is.Zero);
        Assert.That(behind.AppliedIndex, Is.LessThan(100), "it is still catching up");

        // A delay that outlasts the transfer is the leader's own.
        _cluster.Network.Throttle(1, behind.Id, 0);
        if (!isNew)
            Assert.That(SecondsUntilReplaced(_cluster[1]), Is.LessThan(12));
    }

    [Test]
    [Category(Long)]
    public void ALeaderWhoseApplyLoopIsBusy_AsInALongScript_Stays()
    {
        Start();
        _cluster[1].StallApply();
        _cluster.RunFor(15_000);

        Assert.That(Elections, Is.Zero);
    }

    [Test]
    public void OccasionalPauses_AsInFullCollections_CauseNoElection()
    {
        Start();
        _cluster.Limp(_cluster[1], "pauses 700 3500");
        _cluster.RunFor(14_000);

        Assert.That(Elections, Is.Zero);
    }

    [TestCase(10, 80, 90, "", Category = Long)]
    [TestCase(90, 80, 10, "", Category = Long)]
    [TestCase(150, 160, 2, PrefersFirst)]
    public void ALeader_IsNotDeposedForItsUsualDistance_ButForMore(int second, int third, int between, string options)
    {
        Start(options, distances: [(1, 2, second), (1, 3, third), (2, 3, between)]);
        AssertThatNobodyIsFoundSlow(seconds: 9);

        _cluster.SetDistance(1, 2, second + 300);
        _cluster.SetDistance(1, 3, third + 300);
        _cluster.RunUntil(() => _cluster.CurrentLeader is { Id: not 1 }, TimeSpan.FromSeconds(10));
    }

    [TestCase("pauses 75 25", 3, 0)]
    [TestCase("pauses 50 50", 3, 0)]
    [TestCase("pauses 75 25", 5, 0)]
    [TestCase("pauses 75 25", 3, 15)]
    [TestCase("delay 100", 3, 0)]
    [Category(Long)]
    public void AFaultThatFollowsTheLeader_CausesOneElection(string fault, int nodes, int secondsUntilItFollows)
    {
        Start(nodes: nodes);
        _load.PerSecond = 2;
        MoveFaultToLeader(fault);
        SecondsUntilReplaced(_cluster[1]);
        _cluster.RunFor(1000 * secondsUntilItFollows);

        MoveFaultToLeader(fault);
        _cluster.RunFor(45_000);
        Assert.That(_cluster.Leader.Warnings, Has.One.Contains("has not helped"));

        _cluster.EndLimps();
        _cluster.RunFor(20_000);
        Assert.That(Elections, Is.EqualTo(1));
    }

    [TestCase("pauses 75 25", "delay 100")]
    [TestCase("delay 100", "pauses 75 25")]
    [Category(Long)]
    public void AChangeThatHasNotHelped_IsRememberedAcrossRestartsAndTransfers_ButOnlyForItsCause(
        string fault, string otherFault)
    {
        Start();
        _load.PerSecond = 2;
        MoveFaultToLeader(fault);
        SecondsUntilReplaced(_cluster[1]);
        MoveFaultToLeader(fault);
        _cluster.RunFor(9000);
        _cluster.EndLimps();
        _cluster[1].Restart();
        _cluster.RunFor(20_000);
        Assert.That(_cluster.Leader.Call("RAFT.TRANSFER_LEADER 1"), Is.EqualTo("OK"));
        _cluster.RunFor(1000);

        MoveFaultToLeader(fault);
        _cluster.RunFor(30_000);
        Assert.That(Elections, Is.EqualTo(2));

        MoveFaultToLeader(otherFault);
        Assert.That(SecondsUntilReplaced(_cluster[1]), Is.LessThan(20));
    }

    [Test]
    [Category(Long)]
    public void ALoadThatFollowsTheLeader_LeavesThePreferredOneInPlace_OnceItHasReturned()
    {
        Start(PrefersFirst);
        _load.PerSecond = 2;
        for (int second = 0; second < 90; second++)
        {
            if (_cluster.CurrentLeader is not null)
                MoveFaultToLeader("pauses 75 25");

            _cluster.RunFor(1000);
        }

        Assert.That((Elections, _cluster.Leader.Id), Is.EqualTo((2, 1)));
    }

    [Test]
    [Category(Long)]
    public void APreferredLeaderThatLimpsOnlyWhileItLeads_ReturnsOnce_AndThenAfterAnHour()
    {
        _write = new Request("SET", "k", "v");
        Start(PrefersFirst);
        _load.PerSecond = 2;
        for (int second = 0; second < 150; second++)
        {
            _cluster.EndLimps();
            if (_cluster[1].IsLeader)
                _cluster.Limp(_cluster[1], "pauses 75 25");

            _cluster.RunFor(1000);
        }

        Assert.That(Elections, Is.EqualTo(3));

        _load.Stop();
        _cluster.RunFor(55 * 60_000);
        Assert.That(Elections, Is.EqualTo(3));
        _cluster.RunUntil(() => _cluster[1].IsLeader, TimeSpan.FromMinutes(5));
    }

    [Test]
    [Category(Long)]
    public void AfterAChangeThatHasHelped_TheNextIsAsQuick()
    {
        Start();
        for (int i = 0; i < 3; i++)
        {
            SimulatedNode leader = _cluster.Leader;
            _cluster.Limp(leader, "delay 100");
            Assert.That(SecondsUntilReplaced(leader), Is.InRange(5, 7), $"fault {i}");
            _cluster.RunFor(14_000);
            _cluster.EndLimps();
            _cluster.RunFor(15_000);
        }
    }

    [TestCase(false)]
    [TestCase(true)]
    [Category(Long)]
    public void ThePreferredLeader_ReturnsOnlyOnceItHasRecovered(bool isIdle)
    {
        Start(PrefersFirst);
        _cluster.Limp(_cluster[1], "delay 100");
        SecondsUntilReplaced(_cluster[1]);
        if (isIdle)
            _load.Stop();

        _cluster.RunFor(60_000);
        Assert.That(Elections, Is.EqualTo(1));

        _cluster.EndLimps();
        _cluster.RunUntil(() => _cluster[1].IsLeader, TimeSpan.FromSeconds(40));
        _cluster.RunFor(15_000);
        Assert.That(Elections, Is.EqualTo(2));
    }

    [Test]
    public void ThePreferredLeader_Returns_IfTooFewVotersRemainToMeasureIt()
    {
        _write = new Request("SET", "k", "v");
        Start(PrefersFirst);
        _cluster.Limp(_cluster[1], "delay 100");
        SecondsUntilReplaced(_cluster[1]);
        _load.Stop();
        _cluster.RunFor(1000);
        SimulatedNode third = _cluster.Followers.Single(node => node.Id != 1);
        Assert.That(_cluster.Leader.Call($"RAFT.NODE REMOVE {third.MemberId}"), Is.EqualTo("OK"));

        _cluster.EndLimps();
        _cluster.RunUntil(() => _cluster[1].IsLeader, TimeSpan.FromSeconds(15));
    }

    [Test]
    [Category(Long)]
    public void ASlowLeader_DoesNotPauseWrites_ForASuccessorWhoseDiskHangs()
    {
        _write = new Request("SET", "k", "v");
        Start();
        _load.PerSecond = 2;
        _cluster[2].FillDisk(freeBytes: 800_000);
        _cluster[3].SyncTime = Timeout.InfiniteTimeSpan;
        _cluster.RunFor(5000);
        _cluster.Limp(_cluster[1], "delay 100");

        Assert.That(_load.LongestWaits(TimeSpan.FromSeconds(15))[1].TotalSeconds, Is.LessThan(1));
        Assert.That((HandOvers, Elections), Is.EqualTo((0, 0)));

        _cluster[3].SyncTime = TimeSpan.Zero;
        Assert.That(SecondsUntilReplaced(_cluster[1]), Is.LessThan(12));
    }

    [Test]
    public void LightUse_IsEnoughToReplaceASlowLeader()
    {
        Start();
        (_load.PerSecond, _write) = (0.5, new Request("PING"));
        _load.Spared.UnionWith([1, 3]);
        _cluster.Limp(_cluster[1], "delay 100");

        Assert.That(SecondsUntilReplaced(_cluster[1]), Is.LessThan(12));
    }

    [TestCase("")]
    [TestCase("delay 100")]
    public void AnIdleCluster_SendsNoEchoes(string fault)
    {
        Start();
        if (fault.Length > 0)
            _cluster.Limp(_cluster[3], fault);

        _cluster.RunFor(1000);
        _load.Stop();
        _cluster.RunFor(fault.Length > 0 ? 11_000 : 1000);

        Assert.That(EchoesWithin(5000), Is.Zero);
    }

    [Test]
    [Category(Long)]
    public void AVerdict_DoesNotOutlastAnIdleTime()
    {
        Start("--raft.replace-slow-leader no");
        _cluster.Limp(_cluster[1], "delay 100");
        _cluster.RunFor(8000);
        _load.Stop();
        _cluster.RunFor(30_000);
        _cluster.EndLimps();
        foreach (SimulatedNode node in _cluster.Nodes)
            node.Configure("raft.replace-slow-leader", "yes");

        _load.Spared.Clear();
        AssertThatNobodyIsFoundSlow(seconds: 10);
    }

    [TestCase(1, 2, 3)]
    [TestCase(1, Category = Long)]
    [TestCase(2, Category = Long)]
    public void WithTheOptionOff_TheSlowLeaderStays_AndIsNamed(params int[] nodes)
    {
        Start();
        foreach (int id in nodes)
            _cluster[id].Configure("raft.replace-slow-leader", "no");

        _cluster.Limp(_cluster[1], "delay 100");
        _cluster.RunFor(10_000);

        Assert.That(Elections, Is.Zero);
        Assert.That(NamedBy(_cluster[2]), Is.EqualTo(new[] { new LimpingMember(1, LimpCause.Network) }));
        Assert.That(_cluster[1].Call("RAFT.HEALTH"), Is.EqualTo("leader ready"));
    }

    [Test]
    [Category(Long)]
    public void AFollowerWhoseRequestsWait_IsNotReady_UntilItHasCaughtUp()
    {
        Start();
        _cluster.Limp(_cluster[3], "narrow 500");
        AwaitReadiness(_cluster[3], isReady: false, 10_000);
        Assert.That(_cluster[3].Call("RAFT.HEALTH"), Is.EqualTo("follower starting slow"));

        // A balancer sends its clients elsewhere, and it still cannot keep up.
        _load.Spared.Add(3);
        for (int i = 0; i < 30; i++)
        {
            _cluster.RunFor(500);
            Assert.That(_cluster.Nodes.Select(IsReady), Is.EqualTo((bool[])[true, true, false]));
        }

        _cluster.EndLimps();
        AwaitReadiness(_cluster[3], isReady: true, 30_000);
        Assert.That(Elections, Is.Zero);
    }

    [Test]
    public void AfterAPartition_AFollowerIsReadyAsSoonAsItHasCaughtUp()
    {
        Start();
        _cluster.Network.Partition(3);
        _cluster.RunFor(6000);
        _cluster.Network.Heal();
        _cluster.RunUntil(() => _cluster[3].AppliedIndex == _cluster[1].LastIndex);

        AwaitReadiness(_cluster[3], isReady: true, 500);
    }

    [Test]
    public void ABrokenLink_IsNamed_ButADeadNodeIsNot()
    {
        Start();
        _cluster.Network.Cut(2, 3);
        _cluster.Network.Cut(3, 2);
        _cluster.RunFor(7000);
        Assert.That(NamedBy(_cluster[2]), Is.EqualTo(new[] { new LimpingMember(3, LimpCause.Link) }));
        Assert.That(NamedBy(_cluster[1]), Is.Empty);

        _cluster[3].Crash(CrashKind.Lost);
        _cluster.RunFor(15_000);
        Assert.That(NamedBy(_cluster[1]).Concat(NamedBy(_cluster[2])), Is.Empty);
    }

    private static IReadOnlyList<LimpingMember> NamedBy(SimulatedNode node) => node.Server.Host.Replica.Limping.Members;

    private static bool IsReady(SimulatedNode node) =>
        node.Call("RAFT.HEALTH").EndsWith(" ready", StringComparison.Ordinal);

    private void AwaitReadiness(SimulatedNode node, bool isReady, int milliseconds)
    {
        for (int waited = 0; IsReady(node) != isReady; waited += 100)
        {
            Assert.That(waited, Is.LessThan(milliseconds), node.Call("RAFT.HEALTH"));
            _cluster.RunFor(100);
        }
    }

    private void Start(string options = "", int nodes = 3, (int, int, int)[]? distances = null, int seed = 1)
    {
        _cluster = new SimulatedCluster(new ClusterSettings { Nodes = nodes, Options = options, Seed = seed });
        foreach ((int one, int other, int roundTrip) in distances ?? [])
            _cluster.SetDistance(one, other, roundTrip);

        _cluster.Form();
        _load = new OpenLoad(_cluster, RequestsPerSecond, Send);
        _cluster.RunFor(1000);
        Assert.That(_cluster.Leader.Id, Is.EqualTo(1));
        _firstTerm = _cluster[1].Term;
    }

    /// <summary>Each request has a connection to itself, so that none waits for another's reply.</summary>
    private void Send(SimulatedMachine machine, bool isWrite, Action<bool> done)
    {
        Stack<SimulatedClient> idle = _idle.TryGetValue(machine.Id, out Stack<SimulatedClient>? known)
            ? known : _idle[machine.Id] = new Stack<SimulatedClient>();
        SimulatedClient client = idle.TryPop(out SimulatedClient? used) && !used.IsClosed
            ? used : _cluster[machine.Id].Connect();
        client.Received = reply =>
        {
            idle.Push(client);
            done(reply.Kind != '-');
        };
        client.Send(isWrite ? _write : new Request("LLEN", "list"));
    }

    private void MoveFaultToLeader(string fault)
    {
        _cluster.EndLimps();
        _cluster.Limp(_cluster.Leader, fault);
    }

    private void ShareFault(string fault)
    {
        foreach (SimulatedNode node in _cluster.Nodes)
        {
            _cluster.Limp(node, fault);
            _cluster.RunFor(230);
        }
    }

    private double SecondsUntilReplaced(SimulatedNode leader)
    {
        TimeSpan began = _cluster.Now;
        _cluster.RunUntil(() => _cluster.CurrentLeader is { } next && next != leader, TimeSpan.FromSeconds(100));
        return (_cluster.Now - began).TotalSeconds;
    }

    /// <summary>Followers send each other nothing else.</summary>
    private long EchoesWithin(int milliseconds)
    {
        long before = _cluster.Network.BytesSent(2, 3) + _cluster.Network.BytesSent(3, 2);
        _cluster.RunFor(milliseconds);
        return _cluster.Network.BytesSent(2, 3) + _cluster.Network.BytesSent(3, 2) - before;
    }

    private void AssertThatNobodyIsFoundSlow(int seconds)
    {
        Assert.That(MostUnreadyNodesWithin(seconds), Is.Zero);
        Assert.That((HandOvers, Elections), Is.EqualTo((0, 0)));
    }

    private int MostUnreadyNodesWithin(int seconds)
    {
        int most = 0;
        for (int i = 0; i < 4 * seconds; i++)
        {
            _cluster.RunFor(250);
            most = Math.Max(most, _cluster.Nodes.Count(node => node.Server.Host.Replica.Limping.IsUnready));
        }

        return most;
    }

    private void AssertThatNoWriteIsLostOrRepeated()
    {
        _load.Stop();
        _cluster.EndLimps();
        Assert.That(int.Parse(_cluster[2].Call("LLEN list"), CultureInfo.InvariantCulture),
            Is.InRange(_load.AcknowledgedWrites, _load.SentWrites));
    }
}
