using Raft.Core;
using Raft.Storage.Driver;
using Raft.Storage.Links;

namespace Raft.Storage.Limping;

/// <summary>
/// Finds members that limp, which means that they run but are slow. Members measure each other with pings, called
/// echoes. This class runs the rounds of measuring (<see cref="RunRound"/>). <see cref="EchoSchedule"/> decides when,
/// and <see cref="VerdictHandler"/> acts on the results. Used under the consensus lock, unless documented otherwise.
/// </summary>
/// <remarks>
/// A finding is what one member concludes about one peer (<see cref="Finding"/>). A report holds a member's findings
/// and its own state, and travels in its echoes and replies (<see cref="EchoReport"/>). A verdict is what a member
/// concludes from the reports of all members (<see cref="LimpVerdict"/>).
/// </remarks>
internal sealed class LimpDetector
{
    private readonly ReplicaOptions _options;
    private readonly EchoPeers _peers = new();
    private readonly EchoDemand _demand;
    private readonly EchoSchedule _schedule;
    private readonly EchoExchange _exchange;
    private readonly PeerComparison _comparison;
    private readonly SelfMonitor _self;
    private readonly VerdictHandler _handler;
    private readonly List<MemberEvidence> _evidenceBuffer = [];
    private ClusterConfiguration? _configuration;
    private volatile bool _isReplacementEnabled = true;

    public LimpDetector(RaftReplica replica, IPeerLinks links, IRequestQueues queues, ReplicaOptions options)
    {
        _options = options;
        Action<RaftServer> runRound = RunRound;
        ProcessorUse processor = new(hasRealTime: options.TimeProvider is BootClock);
        OneShotTimer timer = new(options.TimeProvider, () => replica.Step(runRound));
        _comparison = new PeerComparison(_peers);
        _exchange = new EchoExchange(links, _peers, _comparison);
        _self = new SelfMonitor(replica, queues, _peers, processor);
        _handler = new VerdictHandler(replica, options, _peers, _self.Waits.History);
        _demand = new EchoDemand(_peers, _exchange, _self.Waits, Replacement);
        _schedule = new EchoSchedule(timer, processor, _demand, _handler.Recovering);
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
    public IReadOnlyList<LimpingMember> Members => _handler.Limping.Current;

    /// <inheritdoc cref="VerdictHandler.IsUnready"/>
    public bool IsUnready => _handler.IsUnready;

    /// <inheritdoc cref="VerdictHandler.IsHandOverDue"/>
    public bool IsHandOverDue => _handler.IsHandOverDue;

    private LeaderReplacement Replacement => _handler.Replacement;

    private TimeSpan Now => _options.TimeProvider.Elapsed();

    /// <summary>Whether a member belongs to the majority that finds the leader slow, and could lead itself.</summary>
    public bool IsSuccessor(int node)
    {
        if (_peers.Find(node) is not { } peer || _handler.Limping.Contains(node))
            return false;

        return peer.Report.Has(EchoFlags.CanLead) && peer.Report.WantsToReplace(Replacement.Leader, _self.Report.Term);
    }

    /// <summary>Whether a member has limped, and the echoes have yet to show that it is healthy again.</summary>
    public bool IsRecovering(int node) => _peers.CanBeCompared && _handler.Recovering.Contains(node);

    /// <summary>Causes another round of echoes even in an idle cluster, by counting as a client's request.</summary>
    public void RequestEchoes() => _demand.OnRequests(Now);

    public void OnTick(RaftServer server)
    {
        Affinity.Require(ThreadRole.Consensus);
        TimeSpan now = Now;
        _handler.Limping.Expire(now);
        FollowConfiguration(server, now);
        if (!_peers.CanBeCompared)
            return;

        ResetIfIdle(now);
        RecordNewRequests(server, now);
        _schedule.OnTick(now);
    }

    /// <summary>Records that a frame of any kind has arrived.</summary>
    public void OnFrame(int from, PeerFrame kind, int length)
    {
        EchoPeer? peer = _peers.Find(from);
        peer?.OnFrame(length, Now);
        if (kind == PeerFrame.SnapshotReply)
            peer?.CatchUp.OnSnapshotReply();
    }

    /// <summary>Records that the beginning of a frame has arrived.</summary>
    public void OnPartialFrame(int from, int length) => _peers.Find(from)?.OnPartialFrame(length, Now);

    /// <summary>Whether a member is a slow leader that is treated as dead, so that another is elected.</summary>
    public bool Ignores(int node) => Replacement.Ignores(node);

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
        {
            UpdateOwnReport(server, now);
            _exchange.Reply(from, echo, _self.Report);
        }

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
        if (!_peers.CanBeCompared && !Replacement.IsAttemptRunning)
            return;

        // 1. Measure the peers and this member.
        _comparison.Judge(now);
        _self.Measure(server, wasUnready: IsUnready, now);

        // 2. Reach a verdict from the reports of all members, including this one.
        UpdateOwnReport(server, now);
        LimpVerdict verdict = LimpVerdict.Of(CollectEvidence(server, now));

        // 3. Act on the verdict.
        _handler.Handle(server, verdict, now);

        // 4. Send the next echoes, whose replies a later round judges.
        RecordNewRequests(server, now);
        if (_demand.WantsEchoes(now))
            SendEchoes(server, now);

        bool hasWorkLeft = _comparison.HasEchoesInFlight || Replacement.IsAttemptRunning;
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
        _evidenceBuffer.Add(new MemberEvidence(self, _self.Report));
        foreach (EchoPeer peer in _peers.All)
            _evidenceBuffer.Add(MemberEvidence.Of(peer, now));

        return new Evidence
        {
            Members = _evidenceBuffer,
            Configuration = server.Configuration,
            Leader = Replacement.Leader,
            WasElectionForcedRecently = Replacement.WasElectionForcedRecently,
            IsSelfKnownToLimp = _handler.Limping.Contains(self),
            OldestProposalBytes = _self.OldestProposalBytes,
        };
    }

    private void SendEchoes(RaftServer server, TimeSpan now)
    {
        // Update the report again, because acting on the verdict may have changed the readiness or the cooldown.
        UpdateOwnReport(server, now);

        // Only these echoes carry the request. The next update removes it from the report, so replies do not.
        _self.AskPeersToMeasure(_demand.HasNewRequests, _demand.HasSuspicion(now));
        _schedule.OnEchoSent(now);
        _exchange.Send(_self.Report, Replacement.Leader, selfLimps: _handler.Limping.Contains(server.NodeId), now);
    }

    /// <summary>Brings this member's report up to date. Every verdict, echo and reply begins with this.</summary>
    private void UpdateOwnReport(RaftServer server, TimeSpan now)
    {
        TimeSpan timeToEndLeaderWork = server.Role == RaftRole.Leader ? TimeToEndLeaderWork() : TimeSpan.Zero;
        bool mayReplaceLeader = _isReplacementEnabled && !Replacement.IsInCooldown;
        _self.UpdateReport(server, timeToEndLeaderWork, IsUnready, mayReplaceLeader, now);
    }

    private void FollowConfiguration(RaftServer server, TimeSpan now)
    {
        if (ReferenceEquals(_configuration, server.Configuration))
            return;

        // Members of older releases do not know echoes. Until echoes are allowed, the list of peers stays empty, which
        // keeps CanBeCompared false and so prevents all rounds.
        if (!_options.AllowsEchoes())
            return;

        _configuration = server.Configuration;
        _peers.Configure(_configuration, server.NodeId);
        _handler.Recovering.ForgetRemoved(_configuration);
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
