namespace Raft.Core;

/// <summary>The outcome of a proposal.</summary>
public enum ProposalFate
{
    /// <summary>The entry is committed and applied.</summary>
    Committed,

    /// <summary>The entry can never be committed, because another entry replaced it.</summary>
    Overwritten,

    /// <summary>The entry may or may not be committed, now or later. Do not report it as failed.</summary>
    Unknown,
}

/// <summary>
/// Tracks proposals until their outcome is known. They are matched by term and index, because another leader's entry
/// may be applied at the same index. Does not allocate in the steady state. Not thread-safe.
/// </summary>
/// <typeparam name="T">The host's state for a proposal, such as the client to reply to.</typeparam>
public sealed class PendingProposals<T>
{
    private readonly RingBuffer<(EntryId Id, T Item)> _pending = new();

    /// <summary>The number of pending proposals.</summary>
    public int Count => _pending.Count;

    /// <summary>Adds an accepted proposal. Proposals must be added in the order they were made.</summary>
    /// <param name="id">The id returned by <see cref="RaftServer.Propose"/>.</param>
    /// <param name="item">The state to return when the proposal is resolved.</param>
    /// <exception cref="ArgumentOutOfRangeException">
    /// The id is not greater than that of the last pending proposal.
    /// </exception>
    public void Add(EntryId id, T item)
    {
        if (_pending.Count > 0)
            ArgumentOutOfRangeException.ThrowIfLessThanOrEqual(id, _pending[_pending.Count - 1].Id);

        _pending.Add((id, item));
    }

    /// <summary>
    /// Removes the oldest proposal if the applied entry decides its outcome. Call it until it returns false.
    /// </summary>
    /// <param name="applied">Id of the applied entry, or of a snapshot's last entry.</param>
    /// <param name="item">The state that was added with the proposal.</param>
    /// <param name="fate">The outcome; unknown only if a snapshot skipped the proposal's entry.</param>
    public bool TryResolve(EntryId applied, out T item, out ProposalFate fate)
    {
        item = default!;
        fate = ProposalFate.Unknown;
        if (_pending.Count == 0)
            return false;

        EntryId oldest = _pending[0].Id;
        if (oldest == applied)
        {
            fate = ProposalFate.Committed;
        }
        else if (oldest.Index >= applied.Index)
        {
            bool mayStillCommit = oldest.Index > applied.Index && oldest.Term >= applied.Term;
            if (mayStillCommit)
                return false;

            // Another entry has the proposal's index, or an entry of a later term precedes it. Terms never decrease
            // along a log, so the proposal can no longer be committed.
            fate = ProposalFate.Overwritten;
        }

        // If neither branch was taken, a snapshot has skipped the proposal's index, and its fate stays unknown.
        item = _pending.Take().Item;
        return true;
    }

    /// <summary>
    /// Removes the oldest proposal without waiting for its outcome. Use it if the host replies to its waiting clients
    /// as soon as leadership ends.
    /// </summary>
    public bool TryAbandon(out T item) => TryAbandon(out _, out item);

    /// <inheritdoc cref="TryAbandon(out T)"/>
    public bool TryAbandon(out EntryId id, out T item)
    {
        if (_pending.Count == 0)
        {
            id = default;
            item = default!;
            return false;
        }

        (id, item) = _pending.Take();
        return true;
    }
}
