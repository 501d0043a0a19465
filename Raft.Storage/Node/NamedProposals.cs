using Raft.Core;

namespace Raft.Storage;

/// <summary>A proposal on its way into the log.</summary>
/// <param name="Number">Its name, which the entry carries; 0 before it is sent.</param>
/// <param name="Entry">The entry that this member appended for it while it led; none otherwise.</param>
/// <param name="Payload">What is proposed.</param>
/// <param name="Waiter">Who waits for it.</param>
internal readonly record struct NamedProposal<T>(long Number, EntryId Entry, ReadOnlyMemory<byte> Payload, T Waiter);

/// <summary>
/// What a member proposes through whoever else leads. Each proposal is sent under a number that its entry carries, so
/// the member knows its own when it applies them, whatever was lost on the way. A leader takes a number once. What an
/// earlier leader got is proposed again once an entry of a later term is applied and it was not: terms never fall along
/// a log, so behind that entry it cannot come any more. So each takes effect once, and in order.
/// </summary>
/// <remarks>Under the lock of consensus.</remarks>
internal sealed class NamedProposals<T>
{
    // By number: a refusal that was lost is repeated after later ones have arrived.
    private readonly PriorityQueue<byte, long> _refusals = new();
    private Queue<NamedProposal<T>> _sent = new();
    private Queue<NamedProposal<T>> _waiting = new();
    private long _numbers;
    private long _sentIn;
    private long _appliedTerm;

    /// <summary>Proposals whose fate is not known.</summary>
    public int Count => _sent.Count + _waiting.Count;

    /// <summary>Bytes of them.</summary>
    public long Bytes { get; private set; }

    /// <summary>Whether there are any: what this member proposes now has to stand behind them, also if it leads.</summary>
    public bool IsAny => Count > 0;

    /// <summary>Whether the fate of some that were sent is not known.</summary>
    public bool AnySent => _sent.Count > 0;

    /// <summary>The name of the oldest one that was sent.</summary>
    public long OldestNumber => _sent.TryPeek(out NamedProposal<T> oldest) ? oldest.Number : 0;

    /// <summary>Bytes of the oldest proposal; 0 if there is none.</summary>
    public int OldestLength => Count > 0 ? Oldest.Payload.Length : 0;

    /// <summary>How many proposals have left the queue.</summary>
    public long Completed { get; private set; }

    /// <summary>Whether some proposals are not sent yet, or have to be sent again.</summary>
    public bool AnyUnsent => _waiting.Count > 0;

    /// <summary>Whether some proposals went to the leader of another term than this one.</summary>
    public bool AnySentBefore(long term) => _sentIn != 0 && _sentIn != term;

    /// <summary>Adds a proposal. Its payload is retained until its fate is known.</summary>
    public void Add(ReadOnlyMemory<byte> payload, T waiter)
    {
        PayloadBlock.Retain(payload);
        Bytes += payload.Length;
        _waiting.Enqueue(new NamedProposal<T>(0, EntryId.None, payload, waiter));
    }

    /// <summary>
    /// Adds what this member has appended itself, as the leader of a term that ends: it may be committed yet.
    /// </summary>
    /// <param name="entry">The entry.</param>
    /// <param name="payload">To propose it again; a copy.</param>
    /// <param name="waiter">Who waits.</param>
    public void AddAppended(EntryId entry, ReadOnlyMemory<byte> payload, T waiter)
    {
        Bytes += payload.Length;
        _sent.Enqueue(new NamedProposal<T>(0, entry, payload, waiter));
        _sentIn = entry.Term;
    }

    /// <summary>
    /// The next proposal for the leader of a term; false when there is none, or when it is not known yet what became of
    /// those that an earlier leader got.
    /// </summary>
    public bool TryPeek(long term, out NamedProposal<T> next)
    {
        if (_sentIn != 0 && _sentIn != term && _appliedTerm > _sentIn)
        {
            Rewind();
            _sentIn = 0;

            // All get new numbers. One that this member has appended meanwhile does in any case, and a leader takes a
            // lower one behind that for one that it has had.
            for (int left = _waiting.Count; left > 0; left--)
                _waiting.Enqueue(_waiting.Dequeue() with { Number = 0 });
        }

        next = default;
        return (_sentIn == 0 || _sentIn == term) && _waiting.TryPeek(out next);
    }

    /// <summary>The proposal that <see cref="TryPeek"/> gave goes to the leader of a term.</summary>
    /// <returns>Its number, which its payload must carry.</returns>
    public long Send(long term)
    {
        NamedProposal<T> next = _waiting.Dequeue();
        long number = next.Number > 0 ? next.Number : ++_numbers;
        _sent.Enqueue(next with { Number = number });
        _sentIn = term;
        return number;
    }

    /// <summary>The proposal that <see cref="TryPeek"/> gave does not go this way.</summary>
    public void Drop() => Forget(_waiting.Dequeue());

    /// <summary>
    /// What was sent may be lost, and is to be sent again: to the same leader, which knows what it has taken.
    /// </summary>
    public void Rewind()
    {
        if (_sent.Count == 0)
            return;

        foreach (NamedProposal<T> later in _waiting)
            _sent.Enqueue(later);

        (_sent, _waiting) = (_waiting, _sent);
        _sent.Clear();
    }

    /// <summary>The leader will never take a proposal.</summary>
    public void Refused(long number, byte reason) => _refusals.Enqueue(reason, number);

    /// <summary>
    /// The oldest proposal, if it was refused: in their order, so that nobody is answered before who asked earlier.
    /// </summary>
    /// <param name="applied">
    /// A later one that is applied, which proves that the leader did not take what stands before it; 0: none.
    /// </param>
    /// <param name="waiter">Who waits.</param>
    /// <param name="reason">What the leader said; 0 when that has not come.</param>
    public bool TryTakeRefused(long applied, out T waiter, out byte reason)
    {
        waiter = default!;
        reason = 0;
        long oldest = Count == 0 ? 0 : Oldest.Number;
        if (oldest == 0)
            return false;

        while (_refusals.TryPeek(out _, out long stale) && stale < oldest)
            _refusals.Dequeue();

        bool isRefused = _refusals.TryPeek(out byte given, out long number) && number == oldest;
        if (!isRefused && oldest >= applied)
            return false;

        reason = isRefused ? given : (byte)0;
        waiter = TakeOldest();
        return true;
    }

    /// <summary>An entry is applied: gives who waits for it, if it is this member's.</summary>
    /// <param name="applied">Its id.</param>
    /// <param name="number">Its name, if it has one of this member's; otherwise 0.</param>
    /// <param name="waiter">Who.</param>
    public bool TryResolve(EntryId applied, long number, out T waiter)
    {
        _appliedTerm = applied.Term;
        waiter = default!;
        if (Count == 0)
            return false;

        NamedProposal<T> oldest = Oldest;
        if (applied != oldest.Entry && (number == 0 || number != oldest.Number))
            return false;

        waiter = TakeOldest();
        return true;
    }

    /// <summary>
    /// A snapshot up to an entry is the state: gives up the oldest proposal if the snapshot may hold it. Call until it
    /// answers false.
    /// </summary>
    /// <param name="last">The snapshot's last entry.</param>
    /// <param name="applied">The latest number that it holds.</param>
    /// <param name="waiter">Who waits.</param>
    public bool TryTakeHeld(EntryId last, long applied, out T waiter)
    {
        _appliedTerm = last.Term;
        bool mayBeHeld = MayOldestHappen
            && (Oldest.Number > 0 ? Oldest.Number <= applied : Oldest.Entry.Index <= last.Index);
        waiter = mayBeHeld ? TakeOldest() : default!;
        return mayBeHeld;
    }

    /// <summary>Gives up the oldest proposal.</summary>
    /// <param name="waiter">Who waits.</param>
    /// <param name="mayHappen">Whether it was sent, and may take effect yet.</param>
    public bool TryAbandon(out T waiter, out bool mayHappen)
    {
        mayHappen = MayOldestHappen;
        bool any = Count > 0;
        waiter = any ? TakeOldest() : default!;
        return any;
    }

    private NamedProposal<T> Oldest => _sent.Count > 0 ? _sent.Peek() : _waiting.Peek();

    /// <summary>Whether a leader may have it, and can still commit it.</summary>
    private bool MayOldestHappen =>
        Count > 0 && _sentIn != 0 && (Oldest.Number > 0 || Oldest.Entry != EntryId.None);

    private T TakeOldest()
    {
        NamedProposal<T> oldest = _sent.Count > 0 ? _sent.Dequeue() : _waiting.Dequeue();
        Forget(oldest);
        return oldest.Waiter;
    }

    private void Forget(in NamedProposal<T> proposal)
    {
        PayloadBlock.Release(proposal.Payload);
        Bytes -= proposal.Payload.Length;
        Completed++;
        if (Count == 0)
            _sentIn = 0;
    }
}
