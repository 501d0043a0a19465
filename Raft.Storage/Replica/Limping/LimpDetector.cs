using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Driver;
using Raft.Storage.Links;

namespace Raft.Storage.Limping;

/// <summary>
/// Finds members that limp, which means that they run but are slow. Members measure each other with pings, called
/// echoes. This class connects the parts of this folder to the node. Used under the consensus lock, unless documented
/// otherwise.
/// </summary>
/// <remarks>
/// Whenever the <see cref="EchoSchedule"/> says so, <see cref="RunRound"/> takes four steps.
/// <list type="number">
/// <item>It measures the peers (<see cref="PeerComparison"/>) and this member (<see cref="SelfMonitor"/>).</item>
/// <item>It turns the reports of all members into a <see cref="LimpVerdict"/>.</item>
/// <item>
/// It acts on the verdict: operators are warned, a follower whose requests wait stops being ready, and a slow leader is
/// replaced (<see cref="LeaderReplacement"/>).
/// </item>
/// <item>It sends the next echoes, which carry this member's report (<see cref="EchoExchange"/>).</item>
/// </list>
/// The first round is scheduled when there is an <see cref="EchoDemand"/>, as noticed at a tick or in a peer's echo.
/// Each round schedules the next, until it has neither echoes to judge nor a replacement to finish. The interval is
/// shorter while any member has a suspicion.
/// <para>
/// If a slow leader does not hand over, the followers ignore its messages and elect another. That does not bear on
/// safety, because to Raft it is a partition.
/// </para>
/// </remarks>
internal sealed class LimpDetector
{
    private readonly RaftReplica _replica;
    private readonly ReplicaOptions _options;

    // Measuring
    private readonly EchoPeers _peers = new();
    private readonly EchoDemand _demand;
    private readonly EchoSchedule _schedule;
    private readonly EchoExchange _exchange;
    private readonly PeerComparison _comparison;
    private readonly SelfMonitor _self;
    private readonly List<MemberEvidence> _evidenceBuffer = [];
    private ClusterConfiguration? _configuration;

    // Acting
    private readonly LimpingMembers _limping = new();
    private readonly RecoveringPeers _recovering = new();
    private readonly LeaderReplacement _replacement;

    // Shared with other threads
    private volatile bool _isUnready;
    private volatile bool _isHandOverDue;
    private volatile bool _replacesLeader = true;

    public LimpDetector(RaftReplica replica, IPeerLinks links, IRequestQueues queues, ReplicaOptions options)
    {
        _replica = replica;
        _options = options;
        Action<RaftServer> runRound = RunRound;
        ProcessorUse processor = new(hasRealTime: options.TimeProvider is BootClock);
        _schedule = new EchoSchedule(new OneShotTimer(options.TimeProvider, () => replica.Step(runRound)), processor);
        _comparison = new PeerComparison(_peers);
        _exchange = new EchoExchange(links, _peers, _comparison);
        _self = new SelfMonitor(replica, queues, _peers, processor);
        _replacement = new LeaderReplacement(options.Logger);
        _demand = new EchoDemand(_peers, _exchange, _self.Waits, _replacement);
        replica.StateChanged += OnStateChanged;
    }

    /// <summary>Whether this member takes part in replacing a slow leader. Thread-safe.</summary>
    public bool ReplacesLeader
    {
        get => _replacesLeader;
        set => _replacesLeader = value;
    }

    /// <inheritdoc cref="EchoReport.WorkLimit"/>
    public Func<TimeSpan> WorkLimit { get; set; } = static () => TimeSpan.Zero;

    /// <summary>The members that limp, which may include this one. Thread-safe.</summary>
    public IReadOnlyList<LimpingMember> Members => _limping.Current;

    /// <summary>
    /// Whether this member reports itself as unready, so that load balancers send its clients to faster members.
    /// UpdateReadiness decides this. Thread-safe.
    /// </summary>
    public bool IsUnready => _isUnready;

    /// <summary>Whether this member leads, and is to hand over. Thread-safe.</summary>
    public bool IsHandOverDue => _isHandOverDue;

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

        WithdrawFindingsIfIdle(now);
        RecordNewRequests(server, now);
        if (_demand.WantsEchoes(now))
            ScheduleRound(now);
    }

    /// <summary>Records a frame of any kind. Returns false if it is to be dropped.</summary>
    public bool Admit(int from, PeerFrame kind, int length)
    {
        EchoPeer? peer = _peers.Find(from);
        peer?.OnFrame(length, Now);
        if (kind == PeerFrame.SnapshotReply)
            peer?.CatchUp.OnSnapshotReply();

        if (!_replacement.Ignores(from))
            return true;

        // These frames would keep the ignored leader in its role.
        return kind is not (PeerFrame.AppendRequest or PeerFrame.SnapshotRequest or PeerFrame.ReadIndexReply
            or PeerFrame.VoteRequest);
    }

    /// <summary>Records the beginning of a frame. Returns false if it is not to count as contact.</summary>
    public bool AdmitPart(int from, int length)
    {
        _peers.Find(from)?.OnPartialFrame(length, Now);
        return !_replacement.Ignores(from);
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

        if (_peers.Find(from) is not { } peer)
            return;

        _demand.OnPeerReport(peer.Report, now);
        if (peer.Report.Has(EchoFlags.Suspects))
            _schedule.UseShortInterval(now);

        // OnTick would notice this demand too, but later.
        if (_demand.IsAskedByPeer)
            ScheduleRound(now);
    }

    public void Stop()
    {
        _schedule.Stop();
        _isUnready = false;
        _isHandOverDue = false;
    }

    private void RunRound(RaftServer server)
    {
        TimeSpan now = Now;
        _schedule.OnTimerFired(now);
        FollowConfiguration(server, now);

        // A replacement that has begun must reach its end, because the leader may be ignored until then.
        if (!_peers.CanBeCompared && !_replacement.IsUnderWay)
            return;

        _comparison.Judge(now);
        _self.Measure(server, wasUnready: _isUnready, now);

        UpdateOwnReport(server, now);
        LimpVerdict verdict = LimpVerdict.Of(CollectEvidence(server, now));

        RecordLimpingMembers(verdict, now);
        AdvanceReplacement(server, verdict, now);
        UpdateReadiness(server, verdict, now);

        RecordNewRequests(server, now);
        if (_demand.WantsEchoes(now))
            SendEchoes(server, now);

        bool needsFollowUp = _comparison.HasEchoesInFlight || _replacement.IsUnderWay;
        if (needsFollowUp)
            ScheduleRound(now);
    }

    private void RecordNewRequests(RaftServer server, TimeSpan now)
    {
        if (_self.PollNewRequests(server))
            _demand.OnRequests(now);
    }

    /// <summary>Does nothing if a round is scheduled already. Urgency only chooses the shorter interval.</summary>
    private void ScheduleRound(TimeSpan now) =>
        _schedule.StartTimer(isUrgent: _demand.HasSuspicion(now) || !_recovering.IsEmpty, now);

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
            Leader = _replacement.Leader,
            IsElectionForced = _replacement.IsElectionForced,
            IsSelfKnownToLimp = _limping.Contains(self),
            OldestProposalBytes = _self.OldestProposalBytes,
        };
    }

    private void RecordLimpingMembers(LimpVerdict verdict, TimeSpan now)
    {
        foreach (LimpingMember member in verdict.Limping)
            _limping.Add(member, now);

        _recovering.Update(verdict, _peers);
    }

    private void AdvanceReplacement(RaftServer server, LimpVerdict verdict, TimeSpan now)
    {
        int leader = _replacement.Leader;
        bool wasIgnored = _replacement.Ignores(leader);
        _replacement.Update(verdict, server.Term, server.Options.ElectionTimeout, now);

        // The slow leader tracks the stages of its own replacement too, but only the others force the election.
        bool isNewlyIgnored = !wasIgnored && _replacement.Ignores(leader);
        if (isNewlyIgnored && leader != server.NodeId)
            ForceElection(server, leader);

        _isHandOverDue = server.Role == RaftRole.Leader && _replacement.IsUnderWay;
    }

    /// <summary>Makes Raft act as if the connection to the leader had broken.</summary>
    private void ForceElection(RaftServer server, int leader)
    {
        _options.Logger.LogWarning(
            "Node {NodeId} is slow and has not handed over, so another leader is elected", leader);
        _replica.Steps.AdvanceTime(server); // timeouts that begin here must count from now
        server.PeerDisconnected(leader);
    }

    /// <summary>
    /// A verdict covers the waits of one round. The member turns unready only when they have been too long for seconds.
    /// </summary>
    private void UpdateReadiness(RaftServer server, LimpVerdict verdict, TimeSpan now)
    {
        if (SelfMonitor.ServesRequests(server))
            _self.Waits.OnVerdict(verdict.WaitsTooLong, now);

        // A load balancer may know only the leader, so a slow leader stays ready until an election is forced.
        bool mustStayReady = server.Role == RaftRole.Leader && !_replacement.IsElectionForced;
        bool hasLastingWaits = _self.Waits.IsTooSlow;
        _isUnready = hasLastingWaits && !mustStayReady;
    }

    private void SendEchoes(RaftServer server, TimeSpan now)
    {
        UpdateOwnReport(server, now);
        _self.AskPeersToMeasure(_demand.HasNewRequests, _demand.HasSuspicion(now));
        _demand.OnEchoSent();
        _schedule.OnEchoSent(now);
        _exchange.Send(_self.Report, _replacement.Leader, selfLimps: _limping.Contains(server.NodeId), now);
    }

    /// <summary>Brings this member's report up to date. Every verdict, echo and reply begins with this.</summary>
    private void UpdateOwnReport(RaftServer server, TimeSpan now)
    {
        TimeSpan workLimit = server.Role == RaftRole.Leader ? WorkLimit() : TimeSpan.Zero;
        bool mayReplaceLeader = _replacesLeader && !_replacement.IsInCooldown;
        _self.UpdateReport(server, workLimit, _isUnready, mayReplaceLeader, now);
    }

    private void OnStateChanged(RaftChange change)
    {
        _replacement.OnStateChanged(change.Term, change.Leader, Now);

        // A new leader is ready at once, and a former leader has nothing left to hand over.
        if (change.Role == RaftRole.Leader)
            _isUnready = false;
        else
            _isHandOverDue = false;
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
        _recovering.ForgetRemoved(_configuration);
        _schedule.UseShortInterval(now);
        WithdrawFindings();
    }

    /// <summary>Findings go stale once the echoes have stopped.</summary>
    private void WithdrawFindingsIfIdle(TimeSpan now)
    {
        if (_schedule.IsIdle(now) && _self.Report.Findings.Count > 0)
        {
            _peers.All.ForEach(static peer => peer.Late.OnIdle());
            WithdrawFindings();
        }
    }

    private void WithdrawFindings()
    {
        _self.ForgetFindings();
        _isUnready = false;
    }
}
