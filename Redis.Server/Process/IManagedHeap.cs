namespace Redis.Server;

/// <summary>The process's heap: how much it is used, and how to compact it.</summary>
internal interface IManagedHeap
{
    /// <summary>A clock that never goes back.</summary>
    TimeSpan Clock { get; }

    /// <summary>Processor time used since the process began.</summary>
    TimeSpan ProcessorTime { get; }

    /// <summary>Bytes allocated since the process began.</summary>
    long Allocated { get; }

    /// <summary>Bytes in use, garbage included.</summary>
    long Live { get; }

    /// <summary>
    /// Begins to collect garbage in the background; <see cref="Live"/> shows a little later how much there was.
    /// </summary>
    void BeginToCollect();

    /// <summary>Free bytes that the process held at the last collection, and that compacting would give back.</summary>
    long Spare { get; }

    /// <summary>Collects all garbage and compacts the heap; returns how long that stopped the process.</summary>
    TimeSpan Compact();
}
