using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Memory;

/// <summary>
/// Derives memory defaults from the GC heap limit, which is set when the process runs in a container. A process that
/// exceeds the limit crashes, and since all nodes hold the same data, they would all crash at the same time.
/// </summary>
internal static class HeapBudget
{
    /// <summary>The table of keys that clients have cached gets at most 1/32 of the heap.</summary>
    public const int TrackingDivisor = 32;

    /// <summary>The invalidations that wait for a slow member get at most 1/8 of the heap.</summary>
    public const int RelayDivisor = 8;

    private const long WorkingMemory = 64 << 20;

    // By default, the cache of log entries gets at most 1/24 of the heap.
    private const int LogCacheDivisor = 24;

    /// <summary>The GC heap hard limit in bytes; 0 if there is none.</summary>
    public static long Limit =>
        GC.GetConfigurationVariables().TryGetValue("GCHeapHardLimit", out object? limit) && limit is long bytes
            ? bytes : 0;

    /// <summary>The memory of this process in bytes: the heap limit, or else the machine's memory.</summary>
    public static long Memory { get; } = GC.GetGCMemoryInfo().TotalAvailableMemoryBytes;

    /// <summary>The memory for each queue of entries: those that are not committed, and those not applied.</summary>
    public static long QueueBytes => Memory / 24;

    /// <summary>
    /// The most data that a process accepts from a backup, an upstream Redis or another group. The rest of its memory
    /// is for the program, garbage, and chunks in transit.
    /// </summary>
    public static long DataCapacity(long memory) => memory - Math.Max(memory / 4, Math.Min(memory / 2, WorkingMemory));

    /// <summary>The most data for a heap, once the group has the version of this release.</summary>
    public static long MaxMemoryFor(long heap) => MemoryRules.Of(GroupVersion.Newest).MaxMemory(heap);

    /// <summary>The smallest limit of a container, in steps of 16 MB, whose maxmemory exceeds this much data.</summary>
    public static long ContainerMegabytesFor(long dataBytes)
    {
        const long step = 16, largest = 1 << 24;
        long megabytes = step;
        // The runtime gives the heap three quarters of a container's limit.
        while (megabytes < largest && MaxMemoryFor((megabytes << 20) / 4 * 3) <= dataBytes)
            megabytes += step;

        return megabytes;
    }

    /// <summary>Sets the defaults for a heap limit in bytes. A limit of 0 leaves them unchanged.</summary>
    public static void Apply(ServerOptions options, long limit)
    {
        if (limit <= 0)
            return;

        options.HeapLimit = limit;
        options.Data.SetDefaultMaxMemory(MaxMemoryFor(limit));
        options.Raft.CapDefaultLogMaxCacheSize(limit / LogCacheDivisor);
    }
}
