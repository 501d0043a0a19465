using System.Runtime.InteropServices;

namespace Redis.Server.Frontend.Connections;

/// <summary>This process's file descriptors and their limit.</summary>
internal static partial class OpenFiles
{
    // OPEN_MAX: macOS refuses a higher soft limit, regardless of the hard limit.
    private const ulong MaxOnMacOS = 10240;

    // A simulated node has no descriptors, and the same limit on every machine.
    private const long SimulatedLimit = 65536;

    /// <summary>
    /// Raises the soft limit to the hard limit (ulimit -Hn) and returns it, or long.MaxValue if there is none. CoreCLR
    /// does this at startup, but Native AOT does not.
    /// </summary>
    public static long RaiseLimit()
    {
        if (Platform.IsSimulated)
            return SimulatedLimit;

        // RLIMIT_NOFILE of the kernel's headers. Windows has no such limit.
        int resource = OperatingSystem.IsLinux() ? 7
            : OperatingSystem.IsMacOS() ? 8
            : -1;
        if (resource < 0 || ReadLimit(resource, out ResourceLimit limit) != 0)
            return long.MaxValue;

        ulong target = OperatingSystem.IsMacOS() ? Math.Min(limit.Hard, MaxOnMacOS) : limit.Hard;
        ResourceLimit raised = new() { Soft = target, Hard = limit.Hard };
        if (limit.Soft < target && WriteLimit(resource, raised) == 0)
            limit = raised;

        return (long)Math.Min(limit.Soft, long.MaxValue);
    }

    /// <summary>The number of open descriptors.</summary>
    public static int Count => !Platform.IsSimulated && Directory.Exists(DescriptorDirectory)
        ? Directory.EnumerateFileSystemEntries(DescriptorDirectory).Count() : 0;

    private static string DescriptorDirectory => OperatingSystem.IsLinux() ? "/proc/self/fd" : "/dev/fd";

    [LibraryImport("libc", EntryPoint = "getrlimit")]
    private static partial int ReadLimit(int resource, out ResourceLimit limit);

    [LibraryImport("libc", EntryPoint = "setrlimit")]
    private static partial int WriteLimit(int resource, in ResourceLimit limit);

    [StructLayout(LayoutKind.Sequential)]
    private struct ResourceLimit
    {
        public ulong Soft;
        public ulong Hard;
    }
}
