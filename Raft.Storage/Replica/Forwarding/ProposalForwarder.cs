using Raft.Core;
using Raft.Storage.Links;

namespace Raft.Storage.Driver;

/// <summary>
/// Sends this member's proposals to the leader, and resolves them when this member applies their entries. Used under
/// the consensus lock.
/// </summary>
/// <remarks>
/// Each proposal carries an id, which also appears in its log entry. Frames can be lost with a connection, so
/// unresolved proposals are resent from the oldest on, and the leader drops duplicates
/// (<see cref="ProposalDeduplicator"/>). Unresolved proposals go to a new leader only after this member has applied an
/// entry of a later term. That entry proves that any copies of those proposals in the old leader's log will never
/// commit (<see cref="OutstandingProposals{T}"/>). So a change of leader is only a pause, and each proposal is applied
/// at most once and in order.
/// <para>
/// A deposed leader uses the same mechanism to resolve the entries that it had appended. A leader also queues new
/// proposals here if it cannot append them at once, or if proposals that it forwarded as a follower are still
/// unresolved.
/// </para>
/// <para>
/// A proposal that fails is either refused, and certainly has no effect, or lost, and has an unknown outcome. One that
/// has timed out, but whose outcome the host still awaits, stays queued as "overdue".
/// </para>
/// </remarks>
internal sealed class ProposalForwarder<TWaiter>(
    IPeerLinks links, ProposalHeader header, IProposalAdmission<TWaiter> admission, IReplicaHost<TWaiter> host,
    TimeProvider time)
{
    // The target size of a frame. A single proposal may be larger.
    private const int FrameBytes = 256 * 1024;

    // Milliseconds before resending a proposal that the leader has deferred (asked to be retried later).
    private const int DeferralDelay = 10;

    private readonly OutstandingProposals<TWaiter> _proposals = new();
    private readonly List<ForwardedEntry> _frame = [];
    private readonly LargeProposalLane _lane = new();
    private readonly StallTimer _deadlines = new(time);
    private readonly ResendPolicy _resends = new(initialWindowBytes: FrameBytes);

    // If the connection or the term differs from that of the last frame, sending starts over.
    private IFrameQueue? _lastFrameQueue;
    private long _lastFrameTerm;

    // Whether queued proposals have had to wait, for example for a new leader.
    private bool _haveProposalsWaited;
    private volatile bool _reachesLeader = true;
    private long _leaderSeenAt = time.Milliseconds();
    private long _reportedOutcomes; // to the host or to the driver; counted only for an invariant
    private long _deferredUntil;

    /// <summary>The first part of this node's proposal ids.</summary>
    public long Session { get; private set; }

    /// <summary>Whether any proposal is unresolved. New proposals must then queue after it.</summary>
    public bool HasProposals => _proposals.HasProposals;

    /// <summary>Whether a proposal keeps waiting beyond its timeout. The host is asked about it at each tick.</summary>
    public bool IsAnyOverdue => _proposals.Overdue > 0;

    public long Bytes => _proposals.Bytes;

    /// <summary>The size of the oldest unresolved proposal; 0 if there is none.</summary>
    public int OldestLength => _proposals.OldestLength;

    /// <summary>How many proposals have ever been queued.</summary>
    public long Newest => _proposals.Completed + _proposals.Count;

    /// <summary>How many of those are no longer queued.</summary>
    public long Completed => _proposals.Completed;

    /// <summary>Whether this node led, or had a connection to a leader, at the last tick. Thread-safe.</summary>
    public bool ReachesLeader => _reachesLeader;

    /// <summary>
    /// Whether each proposal waits for its whole timeout, even if there has been no leader for longer than that.
    /// </summary>
    public bool WaitsThroughOutages { get; set; }

    /// <summary>
    /// Called for a proposal that may have been applied already. Returns true if applying it again is harmless; the
    /// host must then treat a later refusal as an unknown outcome.
    /// </summary>
    public Func<TWaiter, bool>? TryRepeat { get; set; }

    /// <summary>
    /// Called on the apply loop with the proposals that an installed snapshot may include (cover). The second argument
    /// tells whether those that <c>TryRepeat</c> accepts stay queued, to be sent again.
    /// </summary>
    public Action<IEnumerable<TWaiter>, bool>? OnCovered { get; set; }

    /// <summary>Selects the proposals that fail instead of being resent, even if their outcome is unknown.</summary>
    public Predicate<TWaiter>? IsOutdated { get; set; }

    public void Begin(int nodeId) => Session = ProposalHeader.NewSession(nodeId);

    /// <summary>Queues a proposal whose payload begins with a <see cref="ProposalHeader"/>.</summary>
    public void Add(ReadOnlyMemory<byte> payload, in TWaiter waiter)
    {
        Affinity.Require(ThreadRole.Consensus);
        _proposals.Add(payload, waiter);
    }

    /// <summary>
    /// Takes over an entry that this member appended before it was deposed. The entry may still be committed; if it is
    /// not, it is proposed again.
    /// </summary>
    public void AddAppended(EntryId entry, ReadOnlySpan<byte> payload, in TWaiter waiter)
    {
        host.OnProposalRequeued(waiter);
        _proposals.AddAppended(entry, header.Wrap(Session, header.Unwrap(payload)), waiter);
    }

    /// <summary>
    /// Called after each call into the Raft server. Reports refusals, then sends the queued proposals to the leader. If
    /// this member leads, it appends them instead, and moves their waiters to <c>pending</c> to await the commit.
    /// </summary>
    public void Forward(RaftServer server, RaftLog log, PendingProposals<TWaiter> pending)
    {
        Affinity.Require(ThreadRole.Consensus);
        Invariant.Check(
            _reportedOutcomes == _proposals.Completed, "a proposal leaves the queue with exactly one outcome");
        if (_proposals.Count == 0)
        {
            _haveProposalsWaited = false;
            return;
        }

        _haveProposalsWaited |= _proposals.AnySentToOtherLeader(server.Term);
        ReportRefusals(appliedSequence: 0); // one may have arrived, or a refused proposal may now be the oldest
        if (server.Role == RaftRole.Leader)
            AppendAsLeader(server, log, pending);
        else if (server.Leader != 0 && links.LinkTo(server.Leader) is { Queue: { } queue } link)
            Send(link, queue, server.Term, server.Options.MaxEntryBytes);

        _haveProposalsWaited = _proposals.AnyUnsent;
    }

    /// <summary>Finds the waiter of a committed entry, if it is one of these proposals.</summary>
    /// <param name="entry">The id of the entry.</param>
    /// <param name="sequence">The entry's sequence number if it belongs to this session, otherwise 0.</param>
    /// <param name="waiter">The request that awaits the entry.</param>
    public bool TryResolve(EntryId entry, long sequence, out TWaiter waiter)
    {
        waiter = default!;
        if (!_proposals.HasProposals)
            return false;

        ReportRefusals(sequence);
        if (!_proposals.TryResolve(entry, sequence, out waiter))
            return false;

        _resends.OnResolved();
        _reportedOutcomes++;
        return true;
    }

    public void Receive(ref ByteReader reader)
    {
        (long session, long sequence, ProposalRefusal reason) = ForwardingCodec.ReadRefusal(ref reader);
        if (session != Session)
            return;

        if (reason == ProposalRefusal.Deferred)
        {
            ResendFromOldest();
            _deferredUntil = time.Milliseconds() + DeferralDelay;
        }
        else
        {
            _proposals.RecordRefusal(sequence, (byte)reason);
        }
    }

    /// <summary>Whether a leader is reachable, or was within the request timeout.</summary>
    public bool ExpectsLeader => time.Milliseconds() - _leaderSeenAt <= host.RequestTimeout.TotalMilliseconds;

    /// <summary>
    /// Schedules a resend if nothing has been resolved for a while, and fails all proposals if no leader was reachable
    /// for too long.
    /// </summary>
    public void OnTick(RaftServer server)
    {
        Affinity.Require(ThreadRole.Consensus);
        long now = time.Milliseconds();
        _reachesLeader = server.Role == RaftRole.Leader
            || (server.Leader != 0 && links.LinkTo(server.Leader)?.Queue is not null);
        if (_reachesLeader)
            _leaderSeenAt = now;
        else if (!ExpectsLeader && !WaitsThroughOutages)
            FailUnlessAwaited(_proposals.Count);

        _resends.OnTick(now, HasProposals);

        // A refusal travels on another connection and may be lost. Resending is safe, because the leader deduplicates.
        double resendTimeout = ResendTimeout();
        if (_proposals.AnySent && _resends.SilenceAt(now) > resendTimeout)
        {
            ResendFromOldest();
            _resends.OnTimedOut(now);
        }
    }

    /// <summary>
    /// Fails the proposals whose deadline has passed; true if there were any. Time does not count while
    /// <paramref name="isPaused"/> is true. <paramref name="uncommittedBytes"/> extends the timeout, because a large
    /// backlog takes longer to replicate.
    /// </summary>
    public bool Expire(TimeSpan timeout, bool isPaused, long uncommittedBytes)
    {
        Affinity.Require(ThreadRole.Consensus);

        // The timer numbers the proposals from 1: first the completed ones, then the overdue ones, then all others.
        long lastHandled = Completed + _proposals.Overdue;
        long lastExpired = _deadlines.Sample(lastHandled, Newest, timeout, isPaused, uncommittedBytes + OldestLength);
        bool hasExpired = lastExpired > lastHandled;
        if (hasExpired || IsAnyOverdue)
            FailUnlessAwaited((int)(lastExpired - Completed));

        return hasExpired;
    }

    /// <summary>Fails all proposals. The outcome of those that a leader may have received is unknown.</summary>
    public void FailAll() => Fail(_proposals.Abandon(_proposals.Count, keepsWaiting: static (_, _) => false));

    /// <summary>
    /// Fails the proposals that an installed snapshot may already include. This member never applies their entries, so
    /// it cannot compute their results. The other proposals stay queued. <c>appliedSequence</c> is the highest sequence
    /// number of this session that the snapshot includes.
    /// </summary>
    public void FailCoveredBySnapshot(EntryId last, long appliedSequence)
    {
        Affinity.Require(ThreadRole.Consensus);

        // Proposals that went to an earlier leader will all be resent, so the idempotent ones can keep their place.
        bool willAllBeResent = _proposals.WereSentBeforeTermOf(last);
        OnCovered?.Invoke(_proposals.CoveredBy(last, appliedSequence), willAllBeResent);
        if (TryRepeat is { } tryRepeat && willAllBeResent)
        {
            foreach (TWaiter lost in _proposals.TakeUnrepeatable(last, appliedSequence, tryRepeat))
                Lose(lost);

            return;
        }

        while (_proposals.TryTakeCoveredBySnapshot(last, appliedSequence, out OutstandingProposal<TWaiter> covered))
        {
            _reportedOutcomes++;
            host.OnCoveredBySnapshot(covered.Waiter, new ProposalId(Session, covered.Sequence), covered.Entry);
        }
    }

    /// <summary>
    /// The milliseconds of silence after which to resend. A large proposal is costly to resend, so it gets half of the
    /// request timeout. StallTimer.Limit extends either timeout in proportion to the oldest proposal's size.
    /// </summary>
    private double ResendTimeout() => _lane.IsBusy
        ? StallTimer.Limit(host.RequestTimeout, _proposals.OldestLength) / 2
        : StallTimer.Limit(_resends.SilenceLimit, _proposals.OldestLength);

    /// <summary>Forgets the connection, so that the next Send takes it for a new one and starts over.</summary>
    private void ResendFromOldest() => _lastFrameQueue = null;

    /// <summary>Fails the oldest proposals. Those whose outcome the host still awaits become overdue instead.</summary>
    private void FailUnlessAwaited(int count) => Fail(_proposals.Abandon(count, keepsWaiting: IsAwaited));

    private bool IsAwaited(OutstandingProposal<TWaiter> proposal, bool mayCommit) =>
        host.AwaitsOutcome(proposal.Waiter, header.Unwrap(proposal.Payload.Span), mayCommit);

    private void Fail(List<(TWaiter Waiter, bool MayCommit)> abandoned)
    {
        // Stop sending a large proposal, unless the host may still await it.
        if (_proposals.Overdue == 0)
            _lane.Close();

        foreach ((TWaiter waiter, bool mayCommit) in abandoned)
        {
            if (mayCommit)
                Lose(waiter);
            else
                Refuse(waiter, ProposalRefusal.Unspecified);
        }
    }

    /// <summary>On a leader: appends the queued proposals to its own log, until one has to wait.</summary>
    private void AppendAsLeader(RaftServer server, RaftLog log, PendingProposals<TWaiter> pending)
    {
        while (_proposals.TryPrepareNext(server.Term, out OutstandingProposal<TWaiter> next))
        {
            ProposalRefusal reason = Admit(server, log, next);
            if (reason == ProposalRefusal.None)
                reason = Propose(server, next, pending);

            if (reason == ProposalRefusal.Deferred)
                break;

            if (reason != ProposalRefusal.None)
                Refuse(next.Waiter, reason);

            _proposals.Drop();
        }

        server.Replicate();
    }

    /// <summary>
    /// Lets the host refuse a proposal, or returns None. Its payload is checked first, like that of a follower's
    /// proposal, and then its waiter.
    /// </summary>
    private ProposalRefusal Admit(RaftServer server, RaftLog log, in OutstandingProposal<TWaiter> proposal)
    {
        if (IsWithdrawn(proposal.Waiter))
            return ProposalRefusal.Withdrawn;

        ProposalRefusal reason = admission.Admit(server, log, condition: null, header.Unwrap(proposal.Payload.Span));
        return reason == ProposalRefusal.None ? admission.Admit(server, log, proposal.Waiter) : reason;
    }

    /// <summary>Whether the host no longer wants a proposal. It is asked only if proposals have had to wait.</summary>
    private bool IsWithdrawn(in TWaiter waiter) => _haveProposalsWaited && host.IsWithdrawn(waiter);

    private ProposalRefusal Propose(
        RaftServer server, in OutstandingProposal<TWaiter> proposal, PendingProposals<TWaiter> pending)
    {
        header.SetSequence(proposal.Payload, 0); // the entry's id identifies it from here on
        admission.Prepare(header.UnwrapForChange(proposal.Payload));
        ProposeResult result = server.Propose(proposal.Payload, out EntryId id);
        if (result != ProposeResult.Accepted)
            return result == ProposeResult.TooLarge ? ProposalRefusal.TooLarge : ProposalRefusal.Deferred;

        _reportedOutcomes++;
        pending.Add(id, proposal.Waiter);
        return ProposalRefusal.None;
    }

    private bool HasConnectionOrTermChanged(IFrameQueue queue, long term) =>
        queue != _lastFrameQueue || term != _lastFrameTerm;

    /// <summary>Prepares to send again from the oldest proposal, because frames may have been lost.</summary>
    private void StartOver(long term)
    {
        // In a new term, TryPrepareNext rewinds once that is safe.
        if (term == _lastFrameTerm)
            _proposals.Rewind();

        _lane.MarkIdle();
        _resends.ResetWindow();
        if (IsOutdated is not null && _proposals.AbandonWhere(IsOutdated) is { Count: > 0 } outdated)
            Fail(outdated);
    }

    private void OnNothingInFlight()
    {
        _lane.MarkIdle();
        if (_resends.IsWindowUsedUp)
            _resends.DoubleWindow();
    }

    /// <summary>
    /// Returns why a proposal must not be sent, or None. The host may attach a condition, which the leader checks
    /// before appending. A proposal that was sent before is not refused here, because it may be in the log.
    /// </summary>
    private ProposalRefusal CheckBeforeSending(
        in OutstandingProposal<TWaiter> proposal, long maxEntryBytes, out IProposalCondition? condition)
    {
        condition = null;
        bool wasSent = proposal.HasSequence;
        if (!wasSent && IsWithdrawn(proposal.Waiter))
            return ProposalRefusal.Withdrawn;

        // The leader could not even refuse a proposal that exceeds a frame: it would close the connection.
        if (!wasSent && proposal.Payload.Length > maxEntryBytes)
            return ProposalRefusal.TooLarge;

        bool isWanted = admission.TryGetCondition(proposal.Waiter, wasSent, out condition);
        return isWanted ? ProposalRefusal.None : ProposalRefusal.Aborted;
    }

    private void Send(IPeerLink link, IFrameQueue queue, long term, long maxEntryBytes)
    {
        if (_lane.MayHaveLostProposal || HasConnectionOrTermChanged(queue, term))
        {
            if (time.Milliseconds() < _deferredUntil)
                return;

            StartOver(term);
        }
        else if (!_proposals.AnySent)
        {
            OnNothingInFlight();
        }

        SendQueued(link, queue, term, maxEntryBytes);
    }

    /// <summary>Packs the queued proposals into frames and sends those, until a proposal has to wait.</summary>
    private void SendQueued(IPeerLink link, IFrameQueue queue, long term, long maxEntryBytes)
    {
        int frameLength = 0;
        while (!_lane.IsBusy && _proposals.TryPrepareNext(term, out OutstandingProposal<TWaiter> next))
        {
            bool wasSent = next.HasSequence;
            if (wasSent && _resends.IsWindowUsedUp)
                break;

            ProposalRefusal reason = CheckBeforeSending(next, maxEntryBytes, out IProposalCondition? condition);
            if (reason != ProposalRefusal.None)
            {
                Refuse(next.Waiter, reason);
                _proposals.Drop();
                continue;
            }

            ForwardedEntry entry = new(next.Payload, condition);
            bool isLarge = entry.Payload.Length > link.LargeProposalBytes;
            if (isLarge && _proposals.AnySent)
                break; // a large proposal uses a separate connection, and must not overtake those in flight

            if (frameLength > 0 && frameLength + ForwardingCodec.LengthOf(entry) > FrameBytes)
            {
                SendFrame(queue, term);
                frameLength = 0;
            }

            if (wasSent)
                _resends.OnResent(entry.Payload.Length);

            header.SetSequence(next.Payload, _proposals.MarkSent(term));
            if (isLarge)
            {
                SendLarge(link, queue, term, entry);
                break;
            }

            frameLength += ForwardingCodec.LengthOf(entry);
            _frame.Add(entry);
        }

        if (frameLength > 0)
            SendFrame(queue, term);
    }

    private void SendLarge(IPeerLink link, IFrameQueue queue, long term, in ForwardedEntry entry)
    {
        if (!_lane.TryOpen(link))
        {
            _frame.Add(entry);
            SendFrame(queue, term);
            return;
        }

        ForwardingFrameInfo head = new(term, Session, _proposals.OldestSequence, StartsAtOldest: true);
        _lane.Send(head, entry);
        OnFrameSent(queue, term);
    }

    private void SendFrame(IFrameQueue queue, long term)
    {
        // After deferring a proposal, the leader drops this session's frames until one is marked as starting at the
        // oldest proposal. Also set the mark if the earlier proposals were abandoned, since they will never be resent.
        bool startsAtOldest = HasConnectionOrTermChanged(queue, term)
            || header.SequenceOf(_frame[0].Payload.Span) == _proposals.OldestSequence;
        ForwardingCodec.Write(
            queue, new ForwardingFrameInfo(term, Session, _proposals.OldestSequence, startsAtOldest), _frame);
        _frame.Clear();
        OnFrameSent(queue, term);
    }

    private void OnFrameSent(IFrameQueue queue, long term)
    {
        long now = time.Milliseconds();
        _resends.OnFrameSent(now);
        _leaderSeenAt = now;
        _lastFrameQueue = queue;
        _lastFrameTerm = term;
    }

    /// <summary>
    /// Reports refused proposals to the host, in order. <paramref name="appliedSequence"/> is the sequence number of
    /// the proposal being applied, or 0. Any earlier proposal that is still queued must have been refused.
    /// </summary>
    private void ReportRefusals(long appliedSequence)
    {
        while (_proposals.TryTakeRefused(appliedSequence, out TWaiter waiter, out byte reason))
            Refuse(waiter, reason == 0 ? ProposalRefusal.Unspecified : (ProposalRefusal)reason);
    }

    private void Refuse(in TWaiter waiter, ProposalRefusal reason)
    {
        _reportedOutcomes++;
        host.OnRefused(waiter, reason);
    }

    private void Lose(in TWaiter waiter)
    {
        _reportedOutcomes++;
        host.OnLost(waiter, ProposalFate.Unknown);
    }
}
