using Raft.Core;
using Raft.Storage.Driver;
using Raft.Storage.Links;

namespace Raft.Storage.Limping;

/// <summary>
/// Finds members that limp. This class runs the rounds of measuring (<see cref="RunRound"/>).
/// <see cref="EchoSchedule"/> decides when, and <see cref="VerdictHandler"/> acts on the results. Used under the
/// consensus lock, unless documented otherwise.
/// </summary>
internal sealed class LimpDetector
{
    private readonly ReplicaOptions _options;
    private readonly EchoPeers _peers = new();
    private readonly List<MemberEvidence> _evidenceBuffer = [];

    // When to measure.
    private readonly EchoDemand _demand;
    private readonly EchoSchedule _schedule;

    // How to measure.
    private readonly EchoExchange _exchange;
    private readonly PeerComparison _comparison;
    private readonly SelfMonitor _self;

    // The handler, and the state that it updates with each verdict.
    private readonly VerdictHandler _handler;
    private readonly LimpingMembers _limping = new();
    private readonly RecoveringPeers _recovering = new();
    private readonly LeaderReplacement _replacement;

    private ClusterConfiguration? _configuration;
    private volatile bool _isReplacementEnabled = true;

    public LimpDetector(RaftReplica replica, IPeerLinks links, IRequestQueues queues, ReplicaOptions options)
    {
        _options = options;
        ProcessorUse processor = new(hasRealTime: options.TimeProvider is BootClock);
        RequestWaits waits = new();
        _comparison = new PeerComparison(_peers);
        _exchange = new EchoExchange(links, _peers, _comparison);
        _self = new SelfMonitor(replica, queues, _peers, processor, waits);

        _replacement = new LeaderReplacement(options.Logger);
        _handler = new VerdictHandler(replica, options, _peers, _limping, _recovering, _replacement, waits.History);

        Action<RaftServer> runRound = RunRound; // allocated once
        OneShotTimer timer = new(options.TimeProvider, () => replica.Step(runRound));
        _demand = new EchoDemand(_peers, _exchange, waits, _replacement);
        _schedule = new EchoSchedule(timer, processor, _demand, _recovering);
        replica.StateChanged += _handler.OnStateChanged;
    }

    /// <summary>Whether this member takes part in replacing a slow leader. Thread-safe.</summary>
    public bool IsReplacementEnabled
    {
        get => _isReplacementEnabled;
        set => _isReplacementEnabled = value;
    }

    /// <inheritdoc cref="EchoReport.TimeToEndLeaderWork"/>
    public Func<TimeSpan> TimeToEndLeaderWork { get; set; } = static () => TimeSpan.Zero;

    /// <summary>The members that limp, which may include this one. Thread-safe.</summary>
    public IReadOnlyList<LimpingMember> Members => _limping.Current;

    /// <inheritdoc cref="VerdictHandler.IsUnready"/>
    public bool IsUnready => _handler.IsUnready;

    /// <inheritdoc cref="VerdictHandler.IsHandOverDue"/>
    public bool IsHandOverDue => _handler.IsHandOverDue;

    private TimeSpan Now => _options.TimeProvider.Elapsed();

    /// <summary>Whether a member belongs to the majority that finds the leader slow, and could lead itself.</summary>
    public bool IsSuccessor(int node)
    {
        if (_peers.Find(node) is not { } peer || _limping.Contains(node))
            return false;

        return peer.Report.Has(EchoFlags.CanLead) && peer.Report.WantsToReplace(_replacement.Leader, _self.Report.Term);
    }

    /// <summary>Whether a member has limped, and the echoes have yet to show that it is healthy again.</summary>
    public bool IsRecovering(int node) => _peers.CanBeCompared && _recovering.Contains(node);

    /// <summary>Causes another round of echoes even in an idle cluster, by counting as a client's request.</summary>
    public void RequestEchoes() => _demand.OnRequests(Now);

    public void OnTick(RaftServer server)
    {
        Affinity.Require(ThreadRole.Consensus);
        TimeSpan now = Now;
        _limping.Expire(now);
        FollowConfiguration(server, now);
        if (!_peers.CanBeCompared)
            return;

        ResetIfIdle(now);
        RecordNewRequests(server, now);
        _schedule.OnTick(now);
    }

    public void OnFrame(int from, PeerFrame kind, int length)
    {
        EchoPeer? peer = _peers.Find(from);
        peer?.OnFrame(length, Now);
        if (kind == PeerFrame.SnapshotReply)
            peer?.CatchUp.OnSnapshotReply();
    }

    public void OnPartialFrame(int from, int length) => _peers.Find(from)?.OnPartialFrame(length, Now);

    /// <summary>Whether a member is a slow leader that is treated as dead, so that another is elected.</summary>
    public bool Ignores(int node) => _replacement.Ignores(node);

    /// <summary>Whether a frame may reach Raft.</summary>
    public bool Admits(int from, PeerFrame kind)
    {
        if (!Ignores(from))
            return true;

        // These frames would keep the ignored leader in its role.
        return kind is not (PeerFrame.AppendRequest or PeerFrame.SnapshotRequest or PeerFrame.ReadIndexReply
            or PeerFrame.VoteRequest);
    }

    /// <summary>Handles an echo, or the reply to one.</summary>
    /// <exception cref="FormatException">The frame is malformed.</exception>
    public void Receive(RaftServer server, int from, PeerFrame kind, ref ByteReader reader)
    {
        TimeSpan now = Now;
        Echo echo = _exchange.Receive(from, kind, ref reader, now);
        if (kind == PeerFrame.Echo)
            _exchange.Reply(from, echo, CurrentReport(server, now));

        if (_peers.Find(from) is { } peer)
            _schedule.OnPeerReport(peer.Report, now);
    }

    public void Stop()
    {
        _schedule.Stop();
        _handler.Stop();
    }

    private void RunRound(RaftServer server)
    {
        TimeSpan now = Now;
        _schedule.OnTimerFired(now);
        FollowConfiguration(server, now);

        // A replacement that has begun must reach its end, because the leader may be ignored until then.
        if (!_peers.CanBeCompared && !_replacement.IsAttemptRunning)
            return;

        // 1. Measure the peers and this member.
        _comparison.Judge(now);
        _peers.UpdateCatchUp(server.Cursors.Committed, now);
        _self.Measure(server, wasUnready: IsUnready, now);

        // 2. Reach a verdict from the reports of all members, including this one.
        LimpVerdict verdict = LimpVerdict.Of(CollectEvidence(server, now));

        // 3. Act on the verdict.
        _handler.Handle(server, verdict, now);

        // 4. Send the next echoes, whose replies a later round judges.
        RecordNewRequests(server, now);
        if (_demand.WantsEchoes(now))
            SendEchoes(server, now);

        bool hasWorkLeft = _comparison.HasEchoesInFlight || _replacement.IsAttemptRunning;
        _schedule.OnRoundEnded(hasWorkLeft, now);
    }

    private void RecordNewRequests(RaftServer server, TimeSpan now)
    {
        if (_self.PollNewRequests(server))
            _demand.OnRequests(now);
    }

    private Evidence CollectEvidence(RaftServer server, TimeSpan now)
    {
        int self = server.NodeId;
        _evidenceBuffer.Clear();
        _evidenceBuffer.Add(new MemberEvidence(self, CurrentReport(server, now)));
        foreach (EchoPeer peer in _peers.All)
            _evidenceBuffer.Add(MemberEvidence.Of(peer, now));

        return new Evidence
        {
            Members = _evidenceBuffer,
            Configuration = server.Configuration,
            Leader = _replacement.Leader,
            IsForcedElectionPending = _replacement.IsForcedElectionPending,
            IsSelfKnownToLimp = _limping.Contains(self),
            OldestProposalBytes = _self.OldestProposalBytes,
        };
    }

    private void SendEchoes(RaftServer server, TimeSpan now)
    {
        EchoReport report = CurrentReport(server, now, _demand.FlagsForPeers(now));
        _schedule.OnEchoSent(now);
        _exchange.Send(report, _replacement.Leader, selfLimps: _limping.Contains(server.NodeId), now);
    }

    /// <summary>This member's report as of now, which is valid until the next call.</summary>
    private EchoReport CurrentReport(RaftServer server, TimeSpan now, EchoFlags extraFlags = EchoFlags.None)
    {
        TimeSpan timeToEndLeaderWork = server.Role == RaftRole.Leader ? TimeToEndLeaderWork() : TimeSpan.Zero;
        bool mayReplaceLeader = _isReplacementEnabled && !_replacement.IsInCooldown;
        _self.UpdateReport(server, timeToEndLeaderWork, IsUnready, mayReplaceLeader, extraFlags, now);
        return _self.Report;
    }

    private void FollowConfiguration(RaftServer server, TimeSpan now)
    {
        if (ReferenceEquals(_configuration, server.Configuration))
            return;

        _configuration = server.Configuration;
        _peers.Configure(_configuration, server.NodeId);
        _recovering.ForgetRemoved(_configuration);
        _schedule.OnMembersChanged(now);
        ResetOwnState();
    }

    /// <summary>Findings go stale once the echoes have stopped.</summary>
    private void ResetIfIdle(TimeSpan now)
    {
        if (_schedule.IsIdle(now) && _self.Report.Findings.Count > 0)
        {
            _peers.All.ForEach(static peer => peer.Late.OnIdle());
            ResetOwnState();
        }
    }

    /// <summary>Until the next round, this member reports no findings, has no waits, and is ready.</summary>
    private void ResetOwnState()
    {
        _self.ForgetFindingsAndWaits();
        _handler.ResetReadiness();
    }
}
