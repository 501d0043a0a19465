namespace Redis.Server.Frontend.Memory;

/// <summary>The garbage-collected heap, as <see cref="IdleCompaction"/> observes and compacts it.</summary>
internal interface IManagedHeap
{
    /// <summary>A monotonic clock.</summary>
    TimeSpan Clock { get; }

    /// <summary>Processor time used since the process started.</summary>
    TimeSpan ProcessorTime { get; }

    /// <summary>Bytes allocated since the process started.</summary>
    long Allocated { get; }

    /// <summary>Bytes in use, garbage included.</summary>
    long UsedBytes { get; }

    /// <summary>Starts a background collection. <see cref="UsedBytes"/> drops when it has finished.</summary>
    void StartBackgroundCollection();

    /// <summary>Committed but unused bytes at the last collection, which a compaction would release.</summary>
    long ReclaimableBytes { get; }

    /// <summary>Runs a blocking, compacting collection, and returns the length of the pause.</summary>
    TimeSpan Compact();
}
