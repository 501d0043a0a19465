namespace Raft.Core;

/// <summary>
/// Finds where two logs diverge with one round trip per term instead of one per entry (Raft paper, end of section 5.3).
/// Terms never decrease along a log, so both sides can skip entries that cannot match.
/// </summary>
internal static class ConflictHint
{
    /// <summary>
    /// On the follower, after rejecting <paramref name="previous"/>: returns the last entry that may still match the
    /// leader's log. The leader's entries before <paramref name="previous"/> have at most its term, so the follower's
    /// entries of later terms cannot match.
    /// </summary>
    public static EntryId ForRejection(IRaftLog log, EntryId previous)
    {
        long index = Math.Min(previous.Index - 1, log.Last.Index);
        while (index > log.Base.Index && log.TermAt(index) > previous.Term)
            index--;

        return new EntryId(log.TermAt(index), index);
    }

    /// <summary>
    /// On the leader: returns the index to send next. The follower's entries up to the hint have at most the hint's
    /// term, so the leader's entries of later terms cannot match. A result at or below the log's base (the last
    /// compacted entry) means that the follower needs a snapshot.
    /// </summary>
    public static long NextToSend(IRaftLog log, EntryId hint)
    {
        long index = Math.Min(hint.Index, log.Last.Index);
        while (index >= log.Base.Index && log.TermAt(index) > hint.Term)
            index--;

        return index + 1;
    }
}
