namespace Redis.Server.Frontend;

/// <summary>
/// How a heap with a limit is divided, where the configuration does not say it. A process in a container has such a
/// heap, and ends beyond the limit: the nodes of a cluster, which hold the same data, would end together.
/// </summary>
internal static class HeapShare
{
    // Of the program itself.
    private const long Program = 48 << 20;

    private const int LogCaches = 24;

    /// <summary>What the runtime allows this process; 0: all that the machine has.</summary>
    public static long Limit =>
        GC.GetConfigurationVariables().TryGetValue("GCHeapHardLimit", out object? limit) && limit is long bytes
            ? bytes : 0;

    /// <summary>Sets the defaults of a process whose heap may have so many bytes; 0: they stay as they are.</summary>
    public static void Apply(ServerOptions options, long limit)
    {
        if (limit <= 0)
            return;

        options.HeapLimit = limit;
        // As much again is for garbage, requests and replies.
        options.Data.SuggestMaxMemory(Math.Max(limit / 8, (limit - Program) / 2));
        options.Raft.SuggestLogMaxCacheSize(limit / LogCaches);
    }
}
