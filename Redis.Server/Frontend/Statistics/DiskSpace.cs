using Raft.Storage;

namespace Redis.Server.Frontend.Statistics;

/// <summary>Free space on the disk of the data directory.</summary>
internal static class DiskSpace
{
    /// <summary>Returns the free bytes, or -1 if the file system does not report them.</summary>
    public static long FreeBytes(string directory)
    {
        long free = new PosixDisk().FreeBytes(directory);
        return free < long.MaxValue ? free : -1;
    }
}
