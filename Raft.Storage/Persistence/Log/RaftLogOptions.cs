namespace Raft.Storage;

/// <summary>Settings of a <see cref="RaftLog"/>.</summary>
public sealed record RaftLogOptions
{
    /// <summary>Smallest <see cref="SegmentBytes"/>.</summary>
    internal const int MinSegmentBytes = 8 * 1024;

    /// <summary>Largest <see cref="SegmentBytes"/>.</summary>
    internal const int MaxSegmentBytes = 1024 * 1024 * 1024;

    /// <summary>The id of the log's cluster, at most 32 ASCII characters. Stored in every segment header.</summary>
    public required string ClusterId { get; init; }

    /// <summary>The id of the log's node. Stored in every segment header.</summary>
    public required int NodeId { get; init; }

    /// <summary>Files are named <c>FileName.0000000001</c> and so on. Default redisraft.db.</summary>
    internal string FileName { get; init; } = "redisraft.db";

    /// <summary>The size of one file in bytes. A larger entry gets a file of its own. Default 16 MiB.</summary>
    internal int SegmentBytes { get; init; } = 16 * 1024 * 1024;

    /// <summary>
    /// How many payload bytes of committed entries are kept in memory. Older entries are read from disk. Default
    /// 64,000,000.
    /// </summary>
    internal long MaxCacheBytes { get; init; } = 64_000_000;

    /// <summary>
    /// Whether writes are synced. If false, entries count as durable once written, and a power failure can lose them.
    /// </summary>
    internal bool Fsync { get; init; } = true;

    /// <summary>
    /// How long the log must be idle before it appends a mark. The mark lets recovery detect corruption of the last
    /// batch of entries. Default 100 ms.
    /// </summary>
    internal TimeSpan IdleMark { get; init; } = TimeSpan.FromMilliseconds(100);

    /// <summary>
    /// New segments are filled with zeros in advance while the log's write rate is at most this many bytes per second.
    /// Filling shortens syncs but doubles the bytes written. Default 8 MiB.
    /// </summary>
    internal long MaxFillRate { get; init; } = 8 * 1024 * 1024;

    /// <summary>
    /// Disk space in bytes that the log leaves free. The log fails a write rather than use this space, so that the node
    /// can restart and take the snapshot that allows compaction. The reserve is capped at half of the free space at
    /// startup. Default 0.
    /// </summary>
    internal long Reserve { get; init; }

    /// <summary>False in tests that run the log's writes and syncs step by step, without a background thread.</summary>
    internal bool HasThread { get; init; } = true;

    /// <summary>Whether recovery deletes the last segments if they are empty, even those without a header.</summary>
    internal bool DropsEmptyTail { get; init; }

    /// <summary>Without a thread: takes over background work, so that a simulator can delay it.</summary>
    internal Action<Action> Schedule { get; init; } = static work => work();

    /// <summary>The size from which an entry is read from disk in the background.</summary>
    internal int LargeEntryBytes { get; init; } = 256 * 1024;

    /// <summary>
    /// Lets the program find a rare kind of entry without reading the log again. Recovery lists the small entries whose
    /// payload begins with this byte in <see cref="RaftLog.NotedIndexes"/>. Null to list none.
    /// </summary>
    internal byte? NotedKind { get; init; }

    /// <summary>Whether the log borrows its thread from <see cref="SharedThreads"/>.</summary>
    internal bool SharesThreads { get; init; }

    /// <summary>The size of the first file. Each further one is four times as large, up to the full size.</summary>
    internal int FirstSegmentBytes { get; init; } = MaxSegmentBytes;

    /// <summary>The size of a file, given its sequence number. Recovery does not depend on it.</summary>
    internal int BytesOf(uint segment)
    {
        const uint maxQuadruplings = 15; // enough to take any first size to MaxSegmentBytes
        int quadruplings = (int)Math.Min(segment - 1, maxQuadruplings);
        long grown = (long)FirstSegmentBytes << (2 * quadruplings);
        return (int)Math.Min(SegmentBytes, grown);
    }

    internal void Validate()
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(SegmentBytes, MinSegmentBytes, nameof(SegmentBytes));
        ArgumentOutOfRangeException.ThrowIfGreaterThan(SegmentBytes, MaxSegmentBytes, nameof(SegmentBytes));
        ArgumentOutOfRangeException.ThrowIfNegative(Reserve, nameof(Reserve));
        ArgumentOutOfRangeException.ThrowIfGreaterThan(ClusterId.Length, Metadata.MaxClusterIdLength,
            nameof(ClusterId));
    }
}
