using Raft.Core;
using Raft.Storage.Driver;

namespace Raft.Storage.Node;

/// <summary>The entries that a starting node has after its snapshot.</summary>
/// <remarks>
/// A node that stops under load has entries that it has never applied. To apply them is no replay: they are like those
/// that the leader sends later. The files do not always show where they begin, so the methods WasInFlight… gather the
/// evidence, and answer false in doubt.
/// </remarks>
/// <param name="files">The node's files, with an open log.</param>
/// <param name="snapshot">The snapshot that was loaded, if any.</param>
/// <param name="options">The node's settings.</param>
internal sealed class ReplayTail(ReplicaFiles files, RaftSnapshot? snapshot, RaftNodeOptions options)
{
    private const int EntriesPerSlice = 1024;
    private const int BytesPerSlice = 1024 * 1024;

    // The log is closed just after raft.stopped is written. A new process needs longer to start and take a command.
    private static readonly TimeSpan TimeToClose = TimeSpan.FromMilliseconds(200);

    public ReplicaFiles Files => files;

    public SnapshotId Snapshot => snapshot?.Id ?? default;

    public long SnapshotIndex => Snapshot.Last.Index;

    public EntryId End => Log.Last;

    private RaftLog Log => files.Log!;

    /// <summary>Whether the entries lead from the snapshot to this one. A recovery may have replaced it.</summary>
    public bool Reaches(EntryId entry) =>
        FollowsSnapshot() && SnapshotIndex < entry.Index && entry.Index <= End.Index
        && Log.TermAt(entry.Index) == entry.Term;

    /// <summary>The entries as the apply loop gets them, in memory of their own.</summary>
    public IEnumerable<LogEntry> Read(long after, long last)
    {
        for (long next = after + 1; next <= last;)
        {
            ReadOnlyMemory<LogEntry> slice =
                Log.Slice(next, (int)Math.Min(EntriesPerSlice, last - next + 1), BytesPerSlice);
            Invariant.Check(!slice.IsEmpty, "the log holds the entries after the snapshot");
            next += slice.Length;
            for (int i = 0; i < slice.Length; i++)
            {
                LogEntry entry = slice.Span[i];
                yield return entry with { Payload = ProposalEntries.Header.Unwrap(entry.Payload.Span).ToArray() };
            }
        }
    }

    /// <summary>Whether one of these entries would reach the program's Apply.</summary>
    public bool HasCommands(long after, long last) => FollowsSnapshot() && Read(after, last).Any(entry =>
        entry.Type == EntryType.Application && TokenEntry.VersionOf(entry.Payload.Span) is null
        && !options.SkippedEntries.Contains(entry.Index));

    /// <summary>Discards the entries that the snapshot covers, which the log has kept for other members.</summary>
    public void DiscardEarlierEntries()
    {
        bool hasLast = Log.Base.Index < SnapshotIndex && SnapshotIndex <= End.Index;
        if (hasLast && Log.TermAt(SnapshotIndex) == Snapshot.Last.Term)
            Log.CompactThrough(Snapshot.Last);
    }

    /// <summary>Whether the node has not run since that stop, and so has applied no entry after its state.</summary>
    public bool WasInFlightAt(StoppedState stopped)
    {
        if (stopped.Summary is not null)
            return stopped.LogEnd == End;

        // Release 0.14.0 keeps its file through a later run. A copy of the directory may have lost the files' times.
        return IsOneBurstAfter(stopped.Last, options.Timeout) && !HasGrownSinceStop();
    }

    /// <summary>
    /// Whether the entries after a database's checkpoint are like those of a stop under load. A sole member finishes
    /// its calls before it stops, so it has none.
    /// </summary>
    public bool WasInFlightAt(EntryId checkpoint) =>
        IsOneBurstAfter(checkpoint, options.Raft.ElectionTimeout) && LatestMembers().Members.Count > 1;

    // Otherwise the start fails, or the snapshot replaces the log.
    private bool FollowsSnapshot() => Log.Base.Index <= SnapshotIndex;

    // A restart of the leader, or of the whole cluster, begins a new term.
    private bool IsOneBurstAfter(EntryId applied, TimeSpan limit) => applied.Term == End.Term
        && Log.TimeAt(End.Index) - Log.TimeAt(applied.Index + 1) <= limit.TotalMilliseconds;

    private bool HasGrownSinceStop()
    {
        if (files.Directory.Disk is not PosixDisk)
            return false;

        // The entry has the time of the leader's clock, which may be ahead, and a slow disk delays the closing. Each
        // alone would thus mistake some stops for later runs.
        DateTime stop = File.GetLastWriteTimeUtc(StoppedState.PathIn(files));
        DateTime closing = File.GetLastWriteTimeUtc(files.Directory.PathOf(MetadataFile.FileName));
        bool hasLaterEntry = Log.TimeAt(End.Index) > new DateTimeOffset(stop).ToUnixTimeMilliseconds();
        return hasLaterEntry && closing > stop + TimeToClose;
    }

    private ClusterConfiguration LatestMembers() => Read(SnapshotIndex, End.Index)
        .Where(entry => entry.Type == EntryType.Configuration)
        .Select(entry => ClusterConfiguration.Decode(entry.Payload.Span))
        .LastOrDefault() ?? snapshot?.Configuration ?? ClusterConfiguration.Empty;
}
