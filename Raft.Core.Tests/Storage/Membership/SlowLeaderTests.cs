using Microsoft.Extensions.Diagnostics.HealthChecks;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Links;

namespace Raft.Core.Tests.Storage.Membership;

/// <summary>A slow leader among whole <see cref="RaftNode{TResult}"/>s. Node 1 leads at first.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
internal sealed class SlowLeaderTests : IDisposable
{
    private const string Long = "Long";

    // With 14 requests a second at each node, 100 kB are written.
    private readonly byte[] _entry = new byte[5000];
    private SimulatedNodes<byte[]> _cluster = null!;
    private OpenLoad _load = null!;
    private long _firstTerm;

    private long Elections => _cluster.Nodes.Max(node => node.Node.Member.State.Term) - _firstTerm;

    public void Dispose() => _cluster.Dispose();

    [TestCase("delay 100")]
    [TestCase("narrow 800", Category = Long)]
    [TestCase("pauses 80 20", Category = Long)]
    [TestCase("pauses 600 1400", Category = Long)]
    [TestCase("loss 10", Category = Long)]
    public void ASlowLeader_IsReplacedInOneElection(string fault)
    {
        Start();
        _cluster.Limp(_cluster[1], fault);
        _cluster.RunFor(10_000);

        Dictionary<int, TimeSpan> waits = _load.LongestWaits(TimeSpan.FromSeconds(3));
        Assert.That((Elections, _cluster[1].IsLeader), Is.EqualTo((1, false)));
        Assert.That((TimeSpan[])[waits[2], waits[3]], Is.All.LessThan(TimeSpan.FromMilliseconds(25)));
        Assert.That(_load.FailuresAt(2) + _load.FailuresAt(3), Is.Zero);
    }

    [TestCase("delay 100")]
    [TestCase("narrow 800")]
    public void ItsLeaderWork_EndsBeforeAnotherNodeLeads(string fault)
    {
        Start();
        TimeSpan? endedAt = null;
        using CancellationTokenSource stop = new();
        _ = _cluster[1].Begin(node => node.Member.Leadership.Work.RunAsync(WorkAsync, stop));
        _cluster.Limp(_cluster[1], fault);
        _cluster.RunUntil(() => _cluster[2].IsLeader || _cluster[3].IsLeader, TimeSpan.FromSeconds(15));

        Assert.That(endedAt, Is.LessThan(_cluster.Now));
        Assert.That(Elections, Is.EqualTo(1));

        async Task WorkAsync()
        {
            await Platform.Delay(TimeSpan.FromHours(1), stop.Token)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await Platform.Delay(TimeSpan.FromSeconds(4)).ConfigureAwait(false);
            endedAt = _cluster.Now;
        }
    }

    [TestCase("pauses 75 25")]
    [TestCase("pauses 50 50", Category = Long)]
    [TestCase("pauses 95 5", Category = Long)]
    [TestCase("pauses 600 1400", Category = Long)]
    public void AStarvedLeader_StaysUntilItsWorkHasEnded(string fault)
    {
        Start();
        _load.PerSecond = 1;
        using CancellationTokenSource stop = new();
        Task work = BeginWork(TimeSpan.FromSeconds(25), stop);
        _cluster.Limp(_cluster[1], fault);
        _cluster.RunUntil(() => work.IsCompleted, TimeSpan.FromSeconds(30));
        Assert.That((work.Status, Elections), Is.EqualTo((TaskStatus.RanToCompletion, 0)));

        _cluster.RunUntil(() => !_cluster[1].IsLeader, TimeSpan.FromSeconds(10));
    }

    [Test]
    public void ALeaderThatOnlyItsWorkHasStarved_StaysAfterThatWork()
    {
        Start();
        _load.PerSecond = 1;
        using CancellationTokenSource stop = new();
        Task work = BeginWork(TimeSpan.FromSeconds(8), stop);
        _cluster.Limp(_cluster[1], "pauses 75 25");
        _cluster.RunUntil(() => work.IsCompleted);
        _cluster.EndLimps();
        _cluster.RunFor(8000);

        Assert.That(Elections, Is.Zero, "the next leader would do the work again");
    }

    [TestCase("delay 30")]
    [TestCase("loss 10")]
    [TestCase("pauses 75 25", "delay 300")]
    [Category(Long)]
    public void ABadNetwork_ReplacesTheLeader_AlthoughItHasWork(params string[] faults)
    {
        Start();
        using CancellationTokenSource stop = new();
        Task work = BeginWork(TimeSpan.FromHours(1), stop);
        foreach (string fault in faults)
            _cluster.Limp(_cluster[1], fault);

        _cluster.RunUntil(() => !_cluster[1].IsLeader, TimeSpan.FromSeconds(15));

        Assert.That(work.IsCanceled);
    }

    [Test]
    public void WithTheOptionOff_ItStaysAndTheHealthCheckNamesIt()
    {
        Start(options => options with { ReplaceSlowLeader = false });
        _cluster.Limp(_cluster[1], "delay 100");
        _cluster.RunFor(9000);

        HealthCheckResult health =
            _cluster[2].Call(node => new RaftHealthCheck<byte[]>(node).CheckHealthAsync(new HealthCheckContext()));
        Assert.That((Elections, health.Status), Is.EqualTo((0, HealthStatus.Degraded)));
        Assert.That(health.Description, Does.Contain("node 1 answers later than the others: its network"));
    }

    [Test]
    public void AnIdleCluster_SendsNoEchoes()
    {
        Start();
        Assert.That(BytesBetweenFollowers(500), Is.Positive);

        _load.Stop();
        _cluster.RunFor(1000);
        Assert.That(BytesBetweenFollowers(20_000), Is.Zero);
    }

    [TestCase("delay 100")]
    [TestCase("pauses 80 20")]
    [TestCase("pauses 600 1400")]
    [TestCase("loss 10")]
    [Category(Long)]
    public void WithAWitness_TheOtherVoterTakesOver(string fault)
    {
        Start(options => options.Address.StartsWith("10.0.0.3", StringComparison.Ordinal)
            ? options with { Role = MemberRole.Witness, Members = [.. options.Members.Take(2)] }
            : options with { Members = [.. options.Members.Take(2)] });
        _load.Spared.Add(3);
        _cluster.Limp(_cluster[1], fault);
        _cluster.RunUntil(() => _cluster[2].IsLeader, TimeSpan.FromSeconds(15));

        Assert.That(Elections, Is.EqualTo(1));
    }

    [Test]
    [Category(Long)]
    public void AFollowerWhoseCallsWait_IsNotReady()
    {
        Start();
        _cluster.Limp(_cluster[3], "narrow 500");
        _cluster.RunFor(8000);

        Assert.That(_cluster.Nodes.Select(node => node.Begin(own => own.IsReady)),
            Is.EqualTo((bool[])[true, true, false]));
        Assert.That(Elections, Is.Zero);
    }

    [Test]
    public void AReplacedLeaderThatLeadsAgain_DoesItsWork_AndEndsItBeforeItIsReplacedAgain()
    {
        Start();
        RaftOptions? options = OptionsOfRaft();
        _cluster.Limp(_cluster[1], "delay 100");
        _cluster.RunUntil(() => !_cluster[1].IsLeader);
        _cluster.Network.Heal();
        _cluster.RunFor(10_000);
        _cluster[1].Call(node => node.HandOverToAsync(node.NodeId));

        using CancellationTokenSource stop = new();
        Task work = _cluster[1].Begin(node => node.Member.Leadership.Work.RunAsync(
            () => Platform.Delay(Timeout.InfiniteTimeSpan, stop.Token), stop));
        _cluster.RunFor(1000);
        Assert.That(_cluster[1].Node.Member.Leadership.Work.IsRunning);
        Assert.That(OptionsOfRaft(), Is.EqualTo(options), "the longer time limit was only for that transfer");

        _cluster.Limp(_cluster[1], "delay 100");
        _cluster.RunUntil(() => !_cluster[1].IsLeader, TimeSpan.FromMinutes(3));
        Assert.That(work.IsCanceled);

        RaftOptions? OptionsOfRaft() => _cluster[1].Node.Member.Inspect<RaftOptions?>(server => server.Options, null);
    }

    /// <summary>A member that has restarted learns of the others' cooldowns only from their echoes.</summary>
    [Test]
    public void AMemberInACooldown_DoesNotOfferToReplaceTheLeader()
    {
        Start();
        _load.PerSecond = 2;
        _cluster.Limp(_cluster[1], "delay 100");
        _cluster.RunUntil(() => !_cluster[1].IsLeader);
        _cluster.EndLimps();
        SimulatedRaftNode<byte[]> leader = _cluster.Leader;
        SimulatedRaftNode<byte[]> other = _cluster[leader.Id == 2 ? 3 : 2];
        _cluster.Limp(leader, "delay 100");
        _cluster.RunUntil(() => other.Messages[^1].Contains("has not helped", StringComparison.Ordinal));
        _cluster.RunFor(1000);

        RaftReplica replica = leader.Node.Member.Replica;
        Assert.That(replica.Read(_ => replica.Limping.IsSuccessor(other.Node.NodeId), true), Is.False);
        Assert.That(Elections, Is.EqualTo(1));
    }

    [Test]
    public void AStrangerOrAVoterThatAcceptsTheLeader_IsNoSuccessor([Values(2, 9)] int id)
    {
        Start();
        Assert.That(IsSuccessor(id), Is.False);
    }

    [Test]
    [LongInGate]
    public void AnIgnoredLeader_CannotAssertItsRole_ButStillVotes()
    {
        Start();
        _cluster.Limp(_cluster[1], "narrow 800");
        _cluster.RunUntil(
            () => _cluster[2].Messages[^1].Contains("has not handed over", StringComparison.Ordinal),
            TimeSpan.FromSeconds(15));

        RaftReplica follower = _cluster[2].Node.Member.Replica;
        PeerFrame[] dropped =
            [PeerFrame.AppendRequest, PeerFrame.SnapshotRequest, PeerFrame.ReadIndexReply, PeerFrame.VoteRequest];
        Assert.That(dropped.Where(IsAdmitted), Is.Empty);
        Assert.That(IsAdmitted(PeerFrame.VoteReply));
        Assert.That(follower.Read(_ => follower.Limping.Ignores(1), false), Is.True);

        bool IsAdmitted(PeerFrame kind) => follower.Read(_ => follower.Limping.Admits(1, kind), false);
    }

    [Test]
    [LongInGate]
    public void ALeaderThatRecoversWhileItsWorkEnds_Stays_AndWorksAgainOnlyAfterTheAttempt()
    {
        Completion ended = StartWithPendingHandOver();
        _cluster.EndLimps();
        _cluster.RunUntil(() => !IsSuccessor(2) && !IsSuccessor(3));
        _cluster[1].Run(ended.SetResult);

        using CancellationTokenSource stop = new();
        Task next = BeginWork(TimeSpan.FromMilliseconds(1), stop);
        _cluster.RunFor(500);
        Assert.That(next.IsCompleted, Is.False);

        _cluster.Await(next);
        Assert.That((next.Status, Elections), Is.EqualTo((TaskStatus.RanToCompletion, 0)));
    }

    [Test]
    [LongInGate]
    public void ALeaderThatIsDeposedWhileItsWorkEnds_EndsThePause_WithoutAnotherElection()
    {
        Completion ended = StartWithPendingHandOver();
        _cluster[1].Run(() => _cluster[1].Node.Member.Step(static server => server.TransferLeadership(2)));
        _cluster.RunFor(1500);
        _cluster[1].Run(ended.SetResult);

        using CancellationTokenSource stop = new();
        Task next = BeginWork(TimeSpan.FromMilliseconds(1), stop);
        _cluster.RunFor(1000);
        Assert.That((next.Status, Elections), Is.EqualTo((TaskStatus.RanToCompletion, 1)));
    }

    [TestCase(2, 3)]
    [TestCase(3, 2)]
    [LongInGate]
    public void AWipedVoter_IsPassedOver(int wiped, int successor)
    {
        Completion ended = StartWithPendingHandOver();
        _cluster[1].Run(() => _cluster[1].Node.Member.Step(
            server => server.Receive(wiped, new AppendReply(server.Term, false, 0, default, 0, StoreId: 99))));
        _cluster[1].Run(ended.SetResult);
        _cluster.RunFor(1500);

        Assert.That(_cluster.Leader.Node.NodeId, Is.EqualTo(successor));
    }

    [Test]
    [LongInGate]
    public void VotersThatHaveLostEntries_GetNoTransfer([Values] bool haveLostEntries)
    {
        Completion ended = StartWithPendingHandOver();
        if (haveLostEntries)
            _cluster[1].Run(() => _cluster[1].Node.Member.Step(RejectAcknowledgedEntries));

        _cluster[1].Run(ended.SetResult);
        _cluster.RunFor(1500);

        Assert.That(_cluster[1].IsLeader, Is.EqualTo(haveLostEntries));

        void RejectAcknowledgedEntries(RaftServer server)
        {
            foreach (PeerStatus peer in server.Status().Peers)
            {
                long store = _cluster.Nodes.Single(node => node.Node.NodeId == peer.Id).OpenFiles!.Identity.StoreId;
                EntryId last = new(server.Term, peer.Match - 1);
                server.Receive(
                    peer.Id, new AppendReply(server.Term, false, peer.Match, last, peer.AnsweredRound + 1, store));
            }
        }
    }

    [Test]
    [LongInGate]
    public void AVoterThatHasJustLimped_IsNoSuccessor([Values(2, 3)] int slow)
    {
        Start();
        RaftReplica leader = _cluster[1].Node.Member.Replica;
        _cluster.Limp(_cluster[slow], "delay 30");
        _cluster.RunUntil(() => leader.Limping.Members.Count > 0);
        _cluster.EndLimps();
        _cluster.Limp(_cluster[1], "delay 100");
        _cluster.RunUntil(() => leader.Limping.IsHandOverDue);
        Assert.That(IsSuccessor(_cluster[slow].Node.NodeId), Is.False);

        _cluster.RunFor(1500);
        Assert.That(_cluster.Leader.Id, Is.Not.AnyOf(1, slow));
    }

    [Test]
    [LongInGate]
    public void StoppingTheMembership_EndsThePauseOfAPendingHandOver()
    {
        Completion ended = StartWithPendingHandOver();
        _cluster.EndLimps();
        _cluster.RunUntil(() => !IsSuccessor(2) && !IsSuccessor(3));
        _cluster[1].Run(ended.SetResult);
        using CancellationTokenSource stop = new();
        Task next = BeginWork(TimeSpan.Zero, stop);
        _cluster.RunFor(200);
        Assert.That(next.IsCompleted, Is.False);

        _cluster[1].Run(_cluster[1].Node.Membership.Dispose);
        _cluster.RunFor(200);

        Assert.That(next.IsCompletedSuccessfully);
        Assert.That(_cluster[1].Node.Member.Replica.Limping.IsHandOverDue);
    }

    [Test]
    [LongInGate]
    public void AWitnessThatFindsTheLeaderSlow_IsNoSuccessor()
    {
        StartWithPendingHandOver(options => options with
        {
            Role = options.Address == options.Members[2] ? MemberRole.Witness : MemberRole.Voter,
            Members = [.. options.Members.Take(2)],
        });

        Assert.That(_cluster.Nodes.Select(node => IsSuccessor(node.Node.NodeId)), Is.EqualTo([false, true, false]));
    }

    [Test]
    [LongInGate]
    public void ASlowPreferredLeader_TakesOver_OnlyWithTheOptionOff([Values] bool replacesSlowLeader)
    {
        Start(options => options with { ReplaceSlowLeader = replacesSlowLeader });
        _cluster.Limp(_cluster[3], "delay 30");
        RaftNode<byte[]> leader = _cluster[1].Node;
        _cluster.RunUntil(() => leader.Member.Replica.Limping.Members.Count > 0);
        leader.Membership.Options = leader.Membership.Options with { PreferredLeader = _cluster[3].Address };
        _cluster.RunFor(6000);

        Assert.That(Elections, Is.EqualTo(replacesSlowLeader ? 0 : 1));
    }

    [Test]
    [LongInGate]
    public void TheStartOfALongFrame_IsNoContactWithAnIgnoredLeader([Values] bool isIgnored)
    {
        // Without leases, Raft itself disregards a suspected leader.
        Start(options => options with { Raft = options.Raft with { LeaseReads = true } });
        if (isIgnored)
        {
            _cluster.Limp(_cluster[1], "narrow 800");
            _cluster.RunUntil(() => _cluster[2].Messages[^1].Contains("has not handed over", StringComparison.Ordinal));
            _cluster.RunFor(200);
        }

        RaftReplica follower = _cluster[2].Node.Member.Replica;
        byte[] start = new byte[PeerCodec.HeaderSize + sizeof(long)];
        PeerCodec.Begin(start, PeerFrame.AppendRequest).Put(_firstTerm).End();
        _cluster[2].Run(() => follower.Receiving(1, start));

        TimeSpan silence = follower.Read(static server => server.Status().LeaderSilence, TimeSpan.Zero);
        Assert.That(silence > TimeSpan.Zero, Is.EqualTo(isIgnored));
    }

    /// <summary>Slows node 1 down until it is to hand over. Its work goes on until the result is completed.</summary>
    private Completion StartWithPendingHandOver(Func<RaftNodeOptions, RaftNodeOptions>? options = null)
    {
        Start(options);
        Completion ended = _cluster[1].Begin(_ => new Completion());
        _ = _cluster[1].Begin(async node =>
        {
            using CancellationTokenSource stop = new();
            await node.Member.Leadership.Work.RunAsync(() => ended.Task, stop).ConfigureAwait(false);
        });
        _cluster.Limp(_cluster[1], "delay 100");
        _cluster.RunUntil(() => _cluster[1].Node.Member.Replica.Limping.IsHandOverDue);
        _cluster.RunFor(300);
        return ended;
    }

    private bool IsSuccessor(int id)
    {
        RaftReplica leader = _cluster[1].Node.Member.Replica;
        return leader.Read(_ => leader.Limping.IsSuccessor(id), true);
    }

    private void Start(Func<RaftNodeOptions, RaftNodeOptions>? options = null)
    {
        _cluster = SimulatedNodes.Start(3, _ => new ScriptedMachine { OnApply = _ => [] }, options);
        _load = new OpenLoad(_cluster, 14, (machine, isWrite, done) => machine.Post(
            () => _ = CallAsync(_cluster[machine.Id].Node, isWrite, done)));
        _cluster.RunFor(1000);
        Assert.That(_cluster.Leader.Id, Is.EqualTo(1));
        _firstTerm = _cluster[1].Node.Member.State.Term;
    }

    private Task BeginWork(TimeSpan duration, CancellationTokenSource stop) => _cluster[1].Begin(
        node => node.Member.Leadership.Work.RunAsync(() => Platform.Delay(duration, stop.Token), stop));

    private async Task CallAsync(RaftNode<byte[]> node, bool isWrite, Action<bool> done)
    {
        Task call = isWrite ? node.ProposeAsync(_entry) : node.ReadAsync(static () => true);
        await call.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        done(call.IsCompletedSuccessfully);
    }

    /// <summary>Followers send each other nothing but echoes.</summary>
    private long BytesBetweenFollowers(int milliseconds)
    {
        long before = _cluster.Network.BytesSent(2, 3) + _cluster.Network.BytesSent(3, 2);
        _cluster.RunFor(milliseconds);
        return _cluster.Network.BytesSent(2, 3) + _cluster.Network.BytesSent(3, 2) - before;
    }
}
