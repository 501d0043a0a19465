namespace Redis.Server.Modules.Backups;

/// <summary>A snapshot from which a replay can begin.</summary>
/// <param name="Name">Its name in messages.</param>
/// <param name="Index">The index of its last entry.</param>
/// <param name="Time">The timestamp of that entry.</param>
/// <param name="CopyTo">Copies and verifies the RDB file; null for the empty state before the first entry.</param>
internal sealed record ReplayBase(string Name, long Index, long Time, Action<Stream>? CopyTo);

/// <summary>Consecutive entries of a group that can be read: an archived segment, or a node's log.</summary>
/// <param name="Name">Its name in messages.</param>
/// <param name="Group">The group's short id.</param>
/// <param name="First">The index of the first entry.</param>
/// <param name="Last">The index of the last entry.</param>
/// <param name="From">The timestamp of the first entry.</param>
/// <param name="To">The timestamp of the last entry.</param>
/// <param name="Read">Reads and verifies the entries.</param>
internal sealed record LogRange(
    string Name, string Group, long First, long Last, long From, long To, Func<LogExcerpt> Read)
{
    /// <summary>
    /// Whether this is a node's log, which has the newest entries, but may end with uncommitted ones.
    /// </summary>
    public bool IsNodeLog { get; init; }
}

/// <summary>A place that holds snapshots and log entries of some groups.</summary>
internal interface IHistorySource : IDisposable
{
    /// <summary>Lists the entries that are available now.</summary>
    /// <exception cref="IOException">The place cannot be read.</exception>
    IEnumerable<LogRange> ListRanges();

    /// <summary>A group's snapshots that are not later than the target. Old ones may be omitted.</summary>
    IEnumerable<ReplayBase> FindBases(string group, RecoveryTarget target);
}
