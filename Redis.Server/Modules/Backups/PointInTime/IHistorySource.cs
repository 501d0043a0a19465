namespace Redis.Server.Modules.Backups;

/// <summary>A snapshot from which a point-in-time restore can begin to replay the log.</summary>
/// <param name="Name">Its name in messages.</param>
/// <param name="Index">The index of its last entry.</param>
/// <param name="Time">The timestamp of that entry.</param>
/// <param name="CopyTo">Copies and verifies the RDB file; null for the empty state before the first entry.</param>
internal sealed record ReplayBase(string Name, long Index, long Time, Action<Stream>? CopyTo);

/// <summary>A range of consecutive log entries of one Raft group: an archived segment, or a node's log.</summary>
/// <param name="Name">Its name in messages.</param>
/// <param name="Group">The first 8 characters of the Raft group's id.</param>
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

    /// <summary>The term of the leader that archived it.</summary>
    public long Term { get; init; }
}

/// <summary>
/// The log ranges of one source, with queries by group. A log archive has very many, so its subclass overrides the
/// queries and creates the ranges on demand.
/// </summary>
/// <param name="ranges">The ranges, sorted by group, then by first index, and then by last index.</param>
internal class RangeListing(IEnumerable<LogRange> ranges)
{
    public IEnumerable<LogRange> All => ranges;

    public virtual IEnumerable<LogRange> Of(string group) => ranges.Where(range => range.Group == group);

    public virtual IEnumerable<LogRange> Descending(string group) => Of(group).Reverse();

    public virtual IEnumerable<LogRange> Overlapping(string group, long first, long last) =>
        Of(group).Where(range => range.First <= last && range.Last >= first);
}

/// <summary>A file that a source lists, but has failed to deliver. Its contents may be intact.</summary>
/// <param name="Name">Its name in messages.</param>
/// <param name="Group">The short id of its group; null if that is unknown.</param>
/// <param name="Time">The time up to which it has writes.</param>
/// <param name="Reason">The error.</param>
internal sealed record FailedDownload(string Name, string? Group, long Time, string Reason);

/// <summary>
/// Supplies the snapshots and log entries for a point-in-time restore: a backup store or a node's data directory.
/// </summary>
internal interface IHistorySource : IDisposable
{
    /// <summary>Lists the entries that are available now.</summary>
    /// <exception cref="IOException">The source cannot be read.</exception>
    RangeListing ListRanges();

    /// <summary>
    /// The entries of a Raft group, or single commands in them, that an operator has told the group to skip because
    /// they could not be applied. A replay must skip them too.
    /// </summary>
    IEnumerable<EntryPart> FindSkips(string group);

    /// <summary>The clusters that have backups here.</summary>
    IEnumerable<ClusterFacts> ListBackedUpClusters() => [];

    /// <summary>The backups that <see cref="FindBases"/> left out because they could not be fetched.</summary>
    IEnumerable<FailedDownload> FailedBackups => [];

    /// <summary>
    /// A Raft group's snapshots at or before the point to restore. Old snapshots may be omitted. Call ListRanges first:
    /// a backup store answers this and FindSkips from the listing that it fetched then.
    /// </summary>
    IEnumerable<ReplayBase> FindBases(string group, RecoveryTarget target);
}
