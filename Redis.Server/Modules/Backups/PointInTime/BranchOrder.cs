namespace Redis.Server.Modules.Backups;

/// <summary>Decides which of several ranges supplies an entry. The greatest one does.</summary>
/// <remarks>
/// A group that starts from a shortened log, or from older copies of its files, uses indexes again. Its archive then
/// has two branches, and every file of the abandoned branch ends before any file of the new one. The range that ends
/// latest is therefore in the newest branch. Within one branch, it is also the range that reaches furthest.
/// </remarks>
/// <param name="horizon">Ranges that end after this time are the last choice, as they may be of a later branch.</param>
internal sealed class BranchOrder(long horizon) : IComparer<LogRange>
{
    /// <summary>Prefers the branch that the group was writing at a time.</summary>
    public static BranchOrder At(long time, IEnumerable<LogRange> ranges) => new(time == long.MaxValue ? time
        : ranges.Where(range => !range.IsNodeLog && range.To >= time).Min(range => (long?)range.To) ?? time);

    /// <summary>Whether a range is archived, and is not of a later branch than the preferred one.</summary>
    public bool Includes(LogRange range) => !range.IsNodeLog && range.To <= horizon;

    public int Compare(LogRange? x, LogRange? y) => RankOf(x!).CompareTo(RankOf(y!));

    // Archived entries are known to be committed, whereas a node's log may end with uncommitted ones.
    private (int Kind, long Time, long Index) RankOf(LogRange range) =>
        range.IsNodeLog ? (0, 0, range.Last) : (Includes(range) ? 2 : 1, range.To, range.Last);
}
