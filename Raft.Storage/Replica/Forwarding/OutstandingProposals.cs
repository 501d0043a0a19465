using Raft.Core;

namespace Raft.Storage.Driver;

/// <summary>A proposal whose outcome is not known yet.</summary>
/// <param name="Sequence">Its sequence number; 0 until it is first sent, and reset for a new leader.</param>
/// <param name="Entry">The entry that this member appended for it as the leader, if any.</param>
/// <param name="Payload">The payload, including the header that carries the sequence number.</param>
/// <param name="Waiter">The host's handle for the request that awaits the outcome.</param>
internal readonly record struct OutstandingProposal<T>(
    long Sequence, EntryId Entry, ReadOnlyMemory<byte> Payload, T Waiter)
{
    public bool HasSequence => Sequence > 0;

    public bool WasAppended => Entry != EntryId.None;
}

/// <summary>
/// The proposals that this member forwards to the leader, from their submission until their outcome is known. The queue
/// decides when a proposal may be sent again. Used under the consensus lock.
/// </summary>
/// <remarks>
/// Resending to the same leader is always safe, because a leader accepts each sequence number only once. Resending to a
/// new leader is not safe: that leader may have inherited the proposal's entry, and would then commit the proposal
/// twice. So the queue waits until an entry of a later term is applied. Terms never decrease along a log, so an old
/// entry that has not been applied by then never will be, and its proposal can be sent again. Each proposal thus takes
/// effect at most once, and in order.
/// </remarks>
internal sealed class OutstandingProposals<T>
{
    // The leader's reasons for refusals, ordered by sequence number. Refusals can arrive out of order: if one is lost,
    // the leader may send later refusals before it repeats the lost one.
    private readonly PriorityQueue<byte, long> _refusals = new();

    // The proposals in order: first those in flight, then those to be sent. Rewind moves the former back, so a leader
    // may already have a proposal that is in _toSend (see MayCommit).
    private Queue<OutstandingProposal<T>> _inFlight = new();
    private Queue<OutstandingProposal<T>> _toSend = new();
    private long _lastSequence;

    // The term of the leader that may have received the queued proposals; 0 if none has.
    private long _sentInTerm;

    private long _appliedTerm;

    public int Count => _inFlight.Count + _toSend.Count;

    /// <summary>The size of their payloads.</summary>
    public long Bytes { get; private set; }

    /// <summary>
    /// Whether any proposals are outstanding. To keep the order, new proposals must then queue after them, even on a
    /// leader.
    /// </summary>
    public bool HasProposals => Count > 0;

    public bool AnySent => _inFlight.Count > 0;

    /// <summary>The sequence number of the oldest proposal in flight; 0 if there is none.</summary>
    public long OldestSequence => _inFlight.TryPeek(out OutstandingProposal<T> oldest) ? oldest.Sequence : 0;

    /// <summary>Bytes of the oldest proposal; 0 if there is none.</summary>
    public int OldestLength => Count > 0 ? Oldest.Payload.Length : 0;

    /// <summary>How many proposals have left the queue.</summary>
    public long Completed { get; private set; }

    /// <summary>How many of the oldest proposals have stayed in the queue beyond their timeout.</summary>
    public int Overdue { get; private set; }

    /// <summary>Whether some proposals are not sent yet, or have to be sent again.</summary>
    public bool AnyUnsent => _toSend.Count > 0;

    public bool AnySentToOtherLeader(long term) => MayLeaderHaveAny && _sentInTerm != term;

    /// <summary>Queues a proposal, and retains its payload until it leaves the queue.</summary>
    public void Add(ReadOnlyMemory<byte> payload, T waiter)
    {
        PayloadBlock.Retain(payload);
        Bytes += payload.Length;
        _toSend.Enqueue(new OutstandingProposal<T>(Sequence: 0, EntryId.None, payload, waiter));
    }

    /// <summary>
    /// Adds a proposal that this member appended to its own log as the leader, before it was deposed. The proposal
    /// counts as sent in the entry's term.
    /// </summary>
    /// <param name="entry">The id of the entry.</param>
    /// <param name="payload">A copy of its payload, for proposing it again.</param>
    /// <param name="waiter">The proposal's waiter.</param>
    public void AddAppended(EntryId entry, ReadOnlyMemory<byte> payload, T waiter)
    {
        Bytes += payload.Length;
        _inFlight.Enqueue(new OutstandingProposal<T>(Sequence: 0, entry, payload, waiter));
        _sentInTerm = entry.Term;
    }

    /// <summary>
    /// The next proposal for the leader of a term. False if there is none, or while the outcome of the proposals sent
    /// to an earlier leader is unknown. Once those can no longer commit, this call first marks them as unsent.
    /// </summary>
    public bool TryPrepareNext(long term, out OutstandingProposal<T> next)
    {
        // Once the leader has changed and an entry of a later term has been applied, it is safe to resend.
        if (AnySentToOtherLeader(term) && _appliedTerm > _sentInTerm)
            PrepareForNewLeader();

        next = default;
        return !AnySentToOtherLeader(term) && _toSend.TryPeek(out next);
    }

    /// <summary>Marks the proposal from <see cref="TryPrepareNext"/> as sent to the leader of a term.</summary>
    /// <returns>The sequence number that its header must carry.</returns>
    public long MarkSent(long term)
    {
        Invariant.Check(!AnySentToOtherLeader(term), "proposals are in flight to one leader at a time");
        OutstandingProposal<T> next = _toSend.Dequeue();
        long sequence = next.HasSequence ? next.Sequence : ++_lastSequence;
        _inFlight.Enqueue(next with { Sequence = sequence });
        _sentInTerm = term;
        return sequence;
    }

    /// <summary>Removes the proposal that <see cref="TryPrepareNext"/> returned.</summary>
    public void Drop() => OnRemoved(_toSend.Dequeue());

    /// <summary>
    /// Marks all proposals as unsent, as after a lost connection. They keep their sequence numbers, by which the same
    /// leader recognizes duplicates.
    /// </summary>
    public void Rewind()
    {
        if (_inFlight.Count == 0)
            return;

        // A queue cannot be added to at its front. So collect all proposals in _inFlight, and then swap the two queues.
        foreach (OutstandingProposal<T> later in _toSend)
            _inFlight.Enqueue(later);

        (_inFlight, _toSend) = (_toSend, _inFlight);
        _inFlight.Clear();
    }

    /// <summary>Records that the leader has refused a proposal permanently.</summary>
    public void RecordRefusal(long sequence, byte reason) => _refusals.Enqueue(reason, sequence);

    /// <summary>
    /// Removes the oldest proposal if it was refused. Refusals are reported in the order of the proposals.
    /// </summary>
    /// <param name="appliedSequence">
    /// The sequence number of a proposal that is being applied, or 0. Proposals are applied in order, so any earlier
    /// proposal that is still queued must have been refused.
    /// </param>
    /// <param name="waiter">The proposal's waiter.</param>
    /// <param name="reason">The leader's reason; 0 if that has not arrived.</param>
    public bool TryTakeRefused(long appliedSequence, out T waiter, out byte reason)
    {
        waiter = default!;
        reason = 0;
        long oldest = Count == 0 ? 0 : Oldest.Sequence;
        if (oldest == 0)
            return false;

        while (_refusals.TryPeek(out _, out long stale) && stale < oldest)
            _refusals.Dequeue();

        bool isRefused = _refusals.TryPeek(out byte given, out long refused) && refused == oldest;
        bool isOvertaken = oldest < appliedSequence;
        if (!isRefused && !isOvertaken)
            return false;

        reason = isRefused ? given : (byte)0;
        waiter = TakeOldest();
        return true;
    }

    /// <summary>
    /// Removes the oldest proposal if the committed entry carries that proposal. Called for every entry.
    /// </summary>
    /// <param name="entry">The id of the entry.</param>
    /// <param name="sequence">The entry's sequence number if this process proposed it, otherwise 0.</param>
    /// <param name="waiter">The proposal's waiter.</param>
    public bool TryResolve(EntryId entry, long sequence, out T waiter)
    {
        _appliedTerm = entry.Term;
        waiter = default!;
        if (Count == 0)
            return false;

        OutstandingProposal<T> oldest = Oldest;
        bool isItsAppendedEntry = entry == oldest.Entry;
        bool hasItsSequence = sequence != 0 && sequence == oldest.Sequence;
        if (!isItsAppendedEntry && !hasItsSequence)
            return false;

        waiter = TakeOldest();
        return true;
    }

    /// <summary>
    /// Removes the oldest proposal if an installed snapshot may already include its effect. Call until it returns
    /// false.
    /// </summary>
    /// <param name="last">The snapshot's last entry.</param>
    /// <param name="appliedSequence">
    /// The highest sequence number of this process's proposals that the snapshot includes.
    /// </param>
    /// <param name="covered">The proposal, whose payload is no longer valid.</param>
    public bool TryTakeCoveredBySnapshot(EntryId last, long appliedSequence, out OutstandingProposal<T> covered)
    {
        _appliedTerm = last.Term;
        covered = default;
        if (Count == 0 || !MayCommit(Oldest) || !MayBeCovered(Oldest, last, appliedSequence))
            return false;

        covered = Oldest;
        TakeOldest();
        return true;
    }

    /// <summary>The waiters of the proposals whose outcome a snapshot may hide.</summary>
    public IEnumerable<T> CoveredBy(EntryId last, long appliedSequence) => _inFlight.Concat(_toSend)
        .Where(proposal => MayBeCovered(proposal, last, appliedSequence)).Select(proposal => proposal.Waiter);

    /// <summary>
    /// Whether the proposals went to the leader of a term before this entry's. Once the entry is applied, those that
    /// remain can no longer commit, and will all be resent.
    /// </summary>
    public bool WereSentBeforeTermOf(EntryId entry) => MayLeaderHaveAny && _sentInTerm < entry.Term;

    /// <summary>
    /// Removes the proposals whose effect an installed snapshot may include, and returns their waiters. A proposal
    /// keeps its place if tryRepeat returns true for it, which means that applying it twice is harmless.
    /// Call it only if WereSentBeforeTermOf(last), because it marks all remaining proposals as unsent.
    /// </summary>
    public List<T> TakeUnrepeatable(EntryId last, long appliedSequence, Func<T, bool> tryRepeat)
    {
        _appliedTerm = last.Term;
        List<T> taken = [];

        // Gather all proposals in _toSend, and rotate that queue once, so that those that stay keep their order.
        Rewind();
        for (int left = _toSend.Count; left > 0; left--)
        {
            OutstandingProposal<T> next = _toSend.Dequeue();
            if (MayBeCovered(next, last, appliedSequence) && !tryRepeat(next.Waiter))
            {
                OnRemoved(next);
                taken.Add(next.Waiter);
            }
            else
            {
                _toSend.Enqueue(next);
            }
        }

        return taken;
    }

    /// <summary>Removes the oldest proposals, whatever their outcome, except those that are to keep waiting.</summary>
    /// <param name="count">How many proposals to consider.</param>
    /// <param name="keepsWaiting">
    /// Is given a proposal, and whether it was sent and may still take effect. Returns true to keep the proposal, which
    /// then counts as overdue.
    /// </param>
    /// <returns>The waiters of the removed proposals, in order.</returns>
    public List<(T Waiter, bool MayCommit)> Abandon(int count, Func<OutstandingProposal<T>, bool, bool> keepsWaiting)
    {
        List<(T Waiter, bool MayCommit)> abandoned = [];
        int seen = 0;
        AbandonIn(_inFlight);
        AbandonIn(_toSend);
        Overdue = Math.Min(count, seen) - abandoned.Count;
        return abandoned;

        // The queue is rotated once, so that the proposals that stay keep their order.
        void AbandonIn(Queue<OutstandingProposal<T>> queue)
        {
            for (int left = queue.Count; left > 0; left--)
            {
                OutstandingProposal<T> next = queue.Dequeue();
                bool mayCommit = MayCommit(next);
                seen++;
                if (seen > count || keepsWaiting(next, mayCommit))
                {
                    queue.Enqueue(next);
                    continue;
                }

                OnRemoved(next);
                abandoned.Add((next.Waiter, mayCommit));
            }
        }
    }

    /// <summary>Removes the proposals of some waiters, whatever their outcome. No other becomes overdue.</summary>
    public List<(T Waiter, bool MayCommit)> AbandonWhere(Predicate<T> matches)
    {
        int overdue = _inFlight.Concat(_toSend).Take(Overdue).Count(proposal => !matches(proposal.Waiter));
        List<(T Waiter, bool MayCommit)> abandoned = Abandon(Count, (proposal, _) => !matches(proposal.Waiter));
        Overdue = Math.Min(overdue, Count);
        return abandoned;
    }

    private bool MayLeaderHaveAny => _sentInTerm != 0;

    private OutstandingProposal<T> Oldest => _inFlight.Count > 0 ? _inFlight.Peek() : _toSend.Peek();

    /// <summary>Whether a leader may have received a proposal, so that it can still be committed.</summary>
    private bool MayCommit(in OutstandingProposal<T> proposal) =>
        MayLeaderHaveAny && (proposal.HasSequence || proposal.WasAppended);

    private static bool MayBeCovered(in OutstandingProposal<T> proposal, EntryId last, long appliedSequence)
    {
        if (proposal.HasSequence)
            return proposal.Sequence <= appliedSequence;

        return proposal.WasAppended && proposal.Entry.Index <= last.Index;
    }

    private void PrepareForNewLeader()
    {
        Rewind();
        _sentInTerm = 0;

        // Clear the sequence numbers, so that MarkSent gives new ones. A proposal that this member appended as leader
        // has none yet and gets a high one. If the proposals after it kept their lower numbers, the leader would drop
        // them as duplicates. Also clear the entry ids: those entries were overwritten, so no snapshot covers them.
        for (int left = _toSend.Count; left > 0; left--)
            _toSend.Enqueue(_toSend.Dequeue() with { Sequence = 0, Entry = EntryId.None });
    }

    private T TakeOldest()
    {
        OutstandingProposal<T> oldest = _inFlight.Count > 0 ? _inFlight.Dequeue() : _toSend.Dequeue();
        OnRemoved(oldest);
        return oldest.Waiter;
    }

    private void OnRemoved(in OutstandingProposal<T> proposal)
    {
        PayloadBlock.Release(proposal.Payload);
        Bytes -= proposal.Payload.Length;
        Completed++;
        Overdue = Math.Max(0, Overdue - 1);
        Invariant.Check(Count > 0 ? Bytes >= 0 : Bytes == 0, "a proposal's bytes are released once");
        if (Count == 0)
            _sentInTerm = 0;
    }
}
