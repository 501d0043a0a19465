using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Driver;
using Raft.Storage.Links;

namespace Raft.Storage.Limping;

/// <summary>
/// Finds members that run but are slow. While the cluster is in use, each member sends the others about ten echoes a
/// second, or fewer while all is well, and compares their answers (<see cref="PeerComparison"/>). Echoes and replies
/// carry the sender's findings, so every member knows what a majority finds. Used under the consensus lock, unless
/// documented otherwise.
/// </summary>
/// <remarks>
/// Three things follow from the findings: a slow leader is replaced (<see cref="LeaderReplacement"/>), a follower whose
/// requests wait stops being ready (<see cref="RequestWaits"/>), and operators are told (<see cref="LimpingMembers"/>).
/// None of them bears on safety, because to Raft an ignored leader is a partitioned one.
/// </remarks>
internal sealed class LimpDetector
{
    // About five and three seconds of echoes.
    private const int IgnoredUntilBroken = 50;
    private const int EchoesUntilRecovered = 30;

    // The others count as fast if this member's requests wait so many times as long.
    private const int WaitFactor = 4;

    // The intervals are spread evenly from 50 to 150 ms. A fixed one could keep step with a processor's quota.
    private const double GoldenRatio = 0.6180339887498949;

    private static readonly TimeSpan MeanInterval = TimeSpan.FromMilliseconds(100);

    // After this time without a suspicion, the intervals are longer, which saves a lightly used node most wake-ups.
    private static readonly TimeSpan CalmTime = TimeSpan.FromSeconds(20);
    private static readonly TimeSpan CalmInterval = TimeSpan.FromMilliseconds(400);

    // A suspicion keeps the echoes going for this long after the last request, so that light use reaches a verdict.
    private static readonly TimeSpan SuspicionLife = TimeSpan.FromSeconds(10);

    // Findings are withdrawn after this time without an echo.
    private static readonly TimeSpan FindingLife = TimeSpan.FromSeconds(3);

    // A member on a bad link hears from the others only now and then.
    private static readonly TimeSpan OldReportLife = TimeSpan.FromSeconds(10);

    // A shorter wait counts only at a member that is known to limp.
    private static readonly TimeSpan LongWait = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan LongWaitWhileLimping = TimeSpan.FromMilliseconds(200);

    private readonly RaftReplica _replica;
    private readonly IPeerLinks _links;
    private readonly IRequestQueues _queues;
    private readonly Func<bool> _allowsEchoes;
    private readonly TimeProvider _time;
    private readonly ILogger _logger;
    private readonly OneShotTimer _timer;
    private readonly ProcessorUse _processor;
    private readonly LimpingMembers _limping = new();
    private readonly PeerComparison _comparison = new();
    private readonly LeaderReplacement _replacement = new();
    private readonly RequestWaits _waits = new();
    private readonly EchoReport _own = new();
    private readonly EchoReport _ofStranger = new();

    // For each member that has limped, how many echoes it must yet answer well.
    private readonly Dictionary<int, int> _recovering = [];
    private ClusterConfiguration? _members;
    private QueuePositions _seen;
    private (TimeSpan At, TimeSpan Interval)? _timerSet;
    private TimeSpan _usedAt;
    private TimeSpan _echoedAt;
    private TimeSpan _calmSince;
    private double _phase;
    private bool _isUsed;
    private bool _isAsked;
    private bool _isAnyCatchingUp;
    private volatile bool _isTooSlow;
    private volatile bool _isHandOverDue;
    private volatile bool _replacesLeader = true;

    public LimpDetector(RaftReplica replica, IPeerLinks links, IRequestQueues queues, ReplicaOptions options)
    {
        (_replica, _links, _queues, _allowsEchoes) = (replica, links, queues, options.AllowsEchoes);
        (_time, _logger) = (options.TimeProvider, options.Logger);
        Action<RaftServer> onTimer = OnTimer;
        _timer = new OneShotTimer(_time, () => replica.Step(onTimer));
        _processor = new ProcessorUse(hasRealTime: _time is BootClock);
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

    /// <summary>Whether this member's requests wait much longer than those of the others. Thread-safe.</summary>
    public bool IsTooSlow => _isTooSlow;

    /// <summary>Whether this member leads, and is to hand over. Thread-safe.</summary>
    public bool IsHandOverDue => _isHandOverDue;

    /// <summary>Whether a member is of the majority that finds the leader slow, and could lead itself.</summary>
    public bool IsSuccessor(int node) => _comparison.Find(node) is { } peer && !_limping.Contains(node)
        && peer.Report.Has(EchoFlags.CanLead) && Complains(peer.Report);

    /// <summary>
    /// Whether a member has not limped, or has answered well since. If not, the echoes go on even in an idle cluster,
    /// for as long as the caller keeps asking.
    /// </summary>
    public bool HasRecovered(int node)
    {
        // Two voters do not measure, so the doubt would never end.
        bool isInDoubt = _comparison.Voters > 2 && _recovering.ContainsKey(node);
        if (isInDoubt)
            (_usedAt, _isUsed) = (_time.Elapsed(), true);

        return !isInDoubt;
    }

    public void OnTick(RaftServer server)
    {
        Affinity.Require(ThreadRole.Consensus);
        TimeSpan now = _time.Elapsed();
        _limping.Expire(now);
        if (!TryConfigure(server))
            return;

        if (now - _echoedAt > FindingLife && _own.Findings.Count > 0 && _timerSet is null)
        {
            _comparison.Peers.ForEach(static peer => peer.Late.OnIdle());
            WithdrawFindings();
        }

        if (IsEchoWanted(server, now))
            SetTimer(now);
    }

    /// <summary>Records a frame of any kind. Returns false if it is to be dropped.</summary>
    public bool Admit(int from, PeerFrame kind, int length)
    {
        EchoPeer? peer = _comparison.Find(from);
        peer?.OnFrame(length, _time.Elapsed());
        if (kind == PeerFrame.SnapshotReply)
            peer?.OnSnapshotReply();

        return !Ignores(from) || kind is not (PeerFrame.AppendRequest or PeerFrame.SnapshotRequest
            or PeerFrame.ReadIndexReply or PeerFrame.VoteRequest);
    }

    /// <summary>Records the beginning of a frame. Returns false if it is not to count as contact.</summary>
    public bool AdmitPart(int from, int length)
    {
        _comparison.Find(from)?.OnPartialFrame(length, _time.Elapsed());
        return !Ignores(from);
    }

    /// <summary>Handles an echo, or the reply to one.</summary>
    /// <exception cref="FormatException">The frame is malformed.</exception>
    public void Receive(RaftServer server, int from, PeerFrame kind, ref ByteReader reader)
    {
        TimeSpan now = _time.Elapsed();
        EchoPeer? peer = _comparison.Find(from);
        EchoReport report = peer?.Report ?? _ofStranger;
        Echo echo = EchoCodec.Read(ref reader, report);
        if (kind == PeerFrame.Echo && _links.LinkTo(from)?.Queue is { } queue)
        {
            EchoCodec.Write(
                queue, PeerFrame.EchoReply, echo with { Least = peer?.Least }, Describe(server, EchoFlags.None, now));
        }

        if (peer is null)
            return;

        (peer.ReportedAt, peer.TheirLeast) = (now, echo.Least);
        if (kind == PeerFrame.EchoReply)
            _comparison.OnReply(peer, echo, now);

        if (from == server.Leader && report.Term == server.Term)
            _replacement.Doublings = report.Doublings;

        // This member's next echo does not pass the request on, or the members would keep each other awake.
        _usedAt = report.Has(EchoFlags.InUse) ? now : _usedAt;
        _calmSince = report.Has(EchoFlags.Suspects) ? now : _calmSince;
        _isAsked |= report.Has(EchoFlags.InUse) || report.Has(EchoFlags.Suspects);
        if (_isAsked)
            SetTimer(now);
    }

    public void Stop()
    {
        _timer.Cancel();
        (_isTooSlow, _isHandOverDue) = (false, false);
    }

    private bool Ignores(int node) => _replacement.Stage == ReplacementStage.Election && node == _replacement.Leader;

    private void OnStateChanged(RaftChange change)
    {
        _replacement.OnStateChanged(change.Term, change.Leader, _time.Elapsed());
        _isHandOverDue &= change.Role == RaftRole.Leader;
        _isTooSlow &= change.Role != RaftRole.Leader;
    }

    /// <summary>Follows the configuration. Returns false if there is nothing to compare.</summary>
    private bool TryConfigure(RaftServer server)
    {
        if (!ReferenceEquals(_members, server.Configuration) && _allowsEchoes())
        {
            (_members, _calmSince) = (server.Configuration, _time.Elapsed());
            _comparison.Configure(_members, server.NodeId);
            _recovering.ForgetRemoved(_members);
            WithdrawFindings();
        }

        return _comparison.Voters > 2;
    }

    private void WithdrawFindings()
    {
        _own.Findings.Clear();
        _waits.Reset();
        _isTooSlow = false;
    }

    private bool IsEchoWanted(RaftServer server, TimeSpan now)
    {
        QueuePositions newest = _queues.Newest(server.Cursors.Last);
        if (newest != _seen)
            (_seen, _usedAt, _isUsed) = (newest, now, true);

        bool isWanted = _isUsed || _isAsked || Suspects(now);
        foreach (EchoPeer peer in _comparison.Peers)
            isWanted |= peer.FirstEchoes > 0 && _links.LinkTo(peer.Id)?.Queue is not null;

        return isWanted;
    }

    private bool Suspects(TimeSpan now)
    {
        bool suspects = !_waits.IsCalm || _replacement.IsPending;
        foreach (EchoPeer peer in _comparison.Peers)
            suspects |= peer.Late.SpellLength > 0 || peer.Finding >= Finding.OftenLate || peer.Ignored > 1;

        return suspects && now - _usedAt < SuspicionLife;
    }

    private void SetTimer(TimeSpan now)
    {
        if (_timerSet is not null)
            return;

        _phase = (_phase + GoldenRatio) % 1;
        _calmSince = Suspects(now) || _recovering.Count > 0 ? now : _calmSince;
        _timerSet = (now, (now - _calmSince > CalmTime ? CalmInterval : MeanInterval) * (0.5 + _phase));
        _timer.Set(_timerSet.Value.Interval);
    }

    private void OnTimer(RaftServer server)
    {
        TimeSpan now = _time.Elapsed();
        _timer.OnFired();
        if (_timerSet is var (setAt, interval))
            _processor.OnTimer(interval, now - setAt);

        _timerSet = null;
        if (!TryConfigure(server) && _replacement.Stage == ReplacementStage.None)
            return;

        _comparison.Judge(now);
        _isAnyCatchingUp = false;
        foreach (EchoPeer peer in _comparison.Peers)
        {
            _own.Findings[peer.Id] = peer.Finding;
            _isAnyCatchingUp |= peer.TrackCatchUp(server.Cursors.Committed, now);
        }

        JudgeWaits(server, now);
        Describe(server, EchoFlags.None, now);
        NameMembers(server, now);
        JudgeLeader(server, now);
        Publish(server);
        if (IsEchoWanted(server, now))
            SendEchoes(server, now);

        // An attempt that has begun must reach its end, because the leader is ignored until then.
        if (_comparison.HasUnjudged || _replacement.Stage != ReplacementStage.None)
            SetTimer(now);
    }

    private void SendEchoes(RaftServer server, TimeSpan now)
    {
        EchoReport report = Describe(server,
            (_isUsed ? EchoFlags.InUse : EchoFlags.None) | (Suspects(now) ? EchoFlags.Suspects : EchoFlags.None), now);
        (_isUsed, _isAsked, _echoedAt) = (false, false, now);
        int slot = _comparison.Begin(now, out bool isPadded);
        isPadded &= !_limping.Contains(server.NodeId);
        foreach (EchoPeer peer in _comparison.Peers)
        {
            IFrameQueue? queue = _links.LinkTo(peer.Id)?.Queue;
            peer.OnEcho(slot, queue is not null, peer.IsHeard(now) || IsAnsweringOthers(peer.Id, now));

            // The padding measures what a rival could deliver. It must not add to a backlog.
            bool isRival = peer.Member.IsVoter && peer.Late.ShareOf(1) == 0 && peer.Id != _replacement.Leader;
            if (queue is not null)
                EchoCodec.Write(queue, PeerFrame.Echo, new Echo(now, isPadded && isRival, peer.Least), report);
        }
    }

    private EchoReport Describe(RaftServer server, EchoFlags flags, TimeSpan now)
    {
        bool canLead = server.Configuration.Find(server.NodeId)?.CanLead() == true
            && !_replica.Disk.IsFull && !server.NeedsSnapshot && server.HeldAt == 0;
        (_own.Term, _own.Committed, _own.Wait) = (server.Term, server.Cursors.Committed, _waits.Current);
        (_own.Load, _own.Doublings) = (_processor.Load(now), (byte)_replacement.Doublings);
        _own.WorkLimit = server.Role == RaftRole.Leader ? WorkLimit() : TimeSpan.Zero;
        _own.Flags = flags | (_replacesLeader ? EchoFlags.ReplacesLeader : 0) | (canLead ? EchoFlags.CanLead : 0)
            | (_processor.IsStarved ? EchoFlags.IsStarved : 0) | (_isTooSlow ? EchoFlags.IsUnready : 0);

        // Raft's send window keeps that queue well below a second, and it does not delay the leader's own timers.
        if (_isAnyCatchingUp && server.Role == RaftRole.Leader && _waits.Current < LongWait && !_processor.IsStarved)
            _own.Flags |= EchoFlags.SendsCatchUp;

        return _own;
    }

    private void Publish(RaftServer server)
    {
        bool leads = server.Role == RaftRole.Leader;
        _isHandOverDue = leads && _replacement.Stage != ReplacementStage.None;

        // A balancer may know no other node than the leader, so that stays ready until it is replaced.
        _isTooSlow = _waits.IsTooSlow && (!leads || _replacement.IsOverruled);
    }

    private void JudgeWaits(RaftServer server, TimeSpan now)
    {
        if (server.Configuration.Find(server.NodeId) is not { Role: not MemberRole.Witness })
            return;

        // A leader's wait includes the time to commit, so a load that all share shows there even without clients.
        // An unready member has few clients left, and goes by how far it lags.
        long index = server.Role == RaftRole.Leader ? server.Cursors.Last : server.Cursors.Committed;
        foreach (EchoPeer peer in _comparison.Peers)
            index = _isTooSlow && peer.HasCurrentReport(now) ? Math.Max(index, peer.Report.Committed) : index;

        _waits.Sample(_queues.Completed(_replica.Loop.AppliedIndex), _queues.Newest(index), now);
        _waits.Judge(WaitsLongerThanOthers(server, now), now);
    }

    private bool WaitsLongerThanOthers(RaftServer server, TimeSpan now)
    {
        // The others' reports, and the news of a successor, may be many seconds away behind this member's backlog.
        bool limps = _limping.Contains(server.NodeId);
        bool isLong = _waits.Current.TotalMilliseconds >= StallTimer.Limit(LongWait, _queues.OldestProposalBytes);
        if (_replacement.Leader == server.NodeId)
            return isLong && _replacement.IsOverruled;

        if (isLong && limps)
            return true;

        if (_comparison.Find(_replacement.Leader) is not { } leader || now - leader.ReportedAt > OldReportLife
            || !IsFast(leader.Report))
        {
            return false;
        }

        // Only a minority may turn unready. A voter that is not heard counts as fast, because the leader commits.
        int fast = 0;
        foreach (EchoPeer peer in _comparison.Peers)
            fast += peer.Member.IsVoter && (!peer.HasCurrentReport(now) || IsFast(peer.Report)) ? 1 : 0;

        TimeSpan limit = limps ? LongWaitWhileLimping : LongWait;
        return fast >= _comparison.Majority && _waits.Current.TotalMilliseconds
            >= StallTimer.Limit(limit + (WaitFactor * leader.Usual), _queues.OldestProposalBytes);

        bool IsFast(EchoReport other) => !other.Has(EchoFlags.IsUnready) && WaitFactor * other.Wait <= _waits.Current;
    }

    private void NameMembers(RaftServer server, TimeSpan now)
    {
        if (IsFound(server, server.NodeId, Finding.OftenLate, now))
            _limping.Add(new LimpingMember(server.NodeId, CauseIn(_own)), now);

        foreach (EchoPeer peer in _comparison.Peers)
        {
            bool limps = IsFound(server, peer.Id, Finding.OftenLate, now);
            if (limps || (peer.Ignored >= IgnoredUntilBroken && !_limping.Contains(server.NodeId)))
                _limping.Add(new LimpingMember(peer.Id, limps ? CauseIn(peer.Report) : LimpCause.Link), now);

            bool answersWell = !peer.IsUnanswered && peer.Late.SpellLength == 0;
            if (limps)
                _recovering[peer.Id] = EchoesUntilRecovered;
            else if (answersWell && _recovering.Remove(peer.Id, out int left) && left > 1)
                _recovering[peer.Id] = left - 1;
        }

        static LimpCause CauseIn(EchoReport report) =>
            report.Has(EchoFlags.IsStarved) ? LimpCause.Processor : LimpCause.Network;
    }

    private void JudgeLeader(RaftServer server, TimeSpan now)
    {
        int leader = _replacement.Leader;
        EchoReport? ofLeader = leader == server.NodeId ? _own : _comparison.Find(leader)?.Report;
        bool isComplaining = IsVoter(server) && Complains(_own);
        (int complaints, bool hasSuccessor) = isComplaining ? (1, _own.Has(EchoFlags.CanLead)) : (0, false);

        // A witness may have acknowledged entries that only the leader has. No other member can then win.
        bool hasWitness = server.Configuration.Find(server.NodeId) is { Role: MemberRole.Witness };
        foreach (EchoPeer peer in _comparison.Peers)
        {
            bool complains = peer.Member.IsVoter && peer.HasCurrentReport(now) && Complains(peer.Report);
            complaints += complains ? 1 : 0;
            hasSuccessor |= complains && peer.Report.Has(EchoFlags.CanLead);
            hasWitness |= peer.Member.Role == MemberRole.Witness;
        }

        bool isSlow = complaints >= _comparison.Majority && hasSuccessor
            && ofLeader?.Has(EchoFlags.ReplacesLeader) == true;
        bool wasIgnored = Ignores(leader);
        _replacement.Update(
            new LeaderVerdict(server.Term, isSlow, IsFound(server, _replacement.Deposed, Finding.Slow, now),
                MayElect: (isComplaining || ofLeader == _own) && !hasWitness, ofLeader?.WorkLimit ?? TimeSpan.Zero),
            server.Options.ElectionTimeout, now);
        if (Ignores(leader) && !wasIgnored && leader != server.NodeId)
        {
            _logger.LogWarning("Node {NodeId} is slow and has not handed over, so another leader is elected", leader);
            _replica.Steps.AdvanceTime(server); // timeouts that begin here must count from now
            server.PeerDisconnected(leader);
        }
    }

    private bool Complains(EchoReport report) => report.Term == _own.Term && report.Has(EchoFlags.ReplacesLeader)
        && report.About(_replacement.Leader) == Finding.Slow;

    private static bool IsVoter(RaftServer server) => server.Configuration.Find(server.NodeId) is { IsVoter: true };

    /// <summary>Whether a majority of the voters has at least this finding about a member.</summary>
    private bool IsFound(RaftServer server, int node, Finding least, TimeSpan now)
    {
        int count = IsVoter(server) && _own.About(node) >= least ? 1 : 0;
        foreach (EchoPeer peer in _comparison.Peers)
            count += peer.Member.IsVoter && peer.HasCurrentReport(now) && peer.Report.About(node) >= least ? 1 : 0;

        return count >= _comparison.Majority;
    }

    private bool IsAnsweringOthers(int node, TimeSpan now)
    {
        foreach (EchoPeer peer in _comparison.Peers)
        {
            if (peer.HasCurrentReport(now) && peer.Report.About(node) is not (null or Finding.Unanswered))
                return true;
        }

        return false;
    }
}

/// <summary>The queues in which a member's requests wait. Used under the consensus lock.</summary>
internal interface IRequestQueues
{
    /// <summary>The size of the oldest proposal that is being forwarded; 0 if there is none.</summary>
    int OldestProposalBytes { get; }

    /// <summary>The last requests that have entered the queues, with the given index.</summary>
    QueuePositions Newest(long index);

    /// <summary>The last requests that have left them, with the given index.</summary>
    QueuePositions Completed(long index);
}
