using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Memory;

/// <summary>
/// Derives defaults for a data directory on a tmpfs. Its files count against a container's memory limit, so a log of
/// the usual size would make the kernel kill the node.
/// </summary>
internal static class MemoryDirectory
{
    private const long Megabyte = 1 << 20;

    // The log gets at most 1/8 of the file system, and a segment 1/8 of the log.
    private const int LogDivisor = 8;
    private const int SegmentDivisor = 8;

    // The log's size is checked at each tick. A log in memory can grow by tens of megabytes during a tick of the
    // default length, so a small log gets shorter ticks.
    private const int TickMilliseconds = 10;

    /// <summary>The size of the directory's file system if that is in memory, and otherwise null.</summary>
    public static long? SizeOf(string directory)
    {
        try
        {
            DirectoryInfo existing = new(directory);
            while (existing is { Exists: false, Parent: { } parent })
                existing = parent;

            if (!OperatingSystem.IsLinux())
                return null;
            if (new DriveInfo(existing.FullName) is not { DriveFormat: "tmpfs" or "ramfs", TotalSize: var size })
                return null;
            return size > 0 ? size : long.MaxValue; // a file system without a limit reports 0
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException or ArgumentException)
        {
            return null; // opening the directory reports the fault
        }
    }

    /// <summary>Sets the defaults for a file system of this size. Call it after <see cref="HeapBudget"/>.</summary>
    public static void Apply(ServerOptions options, long size)
    {
        long logBytes = size / LogDivisor;
        if (options.Heap.IsLimited)
        {
            logBytes = Math.Max(Megabyte, Math.Min(logBytes, options.Heap.Bytes / HeapBudget.LogInMemoryDivisor));
            options.Raft.TmpfsLogCap = logBytes;
        }

        bool isSmallLog = logBytes < LogSizeOption.InitialBytes / 4;
        if (isSmallLog)
            options.Raft.SetDefaultPeriodicInterval(TickMilliseconds);
    }

    /// <summary>
    /// The size of a log segment. The log frees only whole segments and keeps several for reuse, so a small log in
    /// memory needs small segments.
    /// </summary>
    public static int SegmentBytes(RaftSection raft, int usual) => raft.TmpfsLogCap is null
        ? usual
        : (int)Math.Min(usual, Math.Max(Megabyte, raft.BaseLogLimit / SegmentDivisor));
}
