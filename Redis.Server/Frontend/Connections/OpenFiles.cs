using System.Runtime.InteropServices;

namespace Redis.Server.Frontend;

/// <summary>Files and sockets of this process.</summary>
internal static partial class OpenFiles
{
    // macOS takes no more, whatever the hard limit says.
    private const ulong MostOnMacOS = 10240;

    /// <summary>
    /// Lets the process open as many as the system allows it (ulimit -Hn), and answers how many these are; long.MaxValue
    /// if there is no limit. CoreCLR does the same at its start, the native program does not.
    /// </summary>
    public static long RaiseLimit()
    {
        // RLIMIT_NOFILE of the kernel's headers. Windows has no such limit.
        int resource = OperatingSystem.IsLinux() ? 7 : OperatingSystem.IsMacOS() ? 8 : -1;
        if (resource < 0 || ReadLimit(resource, out ResourceLimit limit) != 0)
            return long.MaxValue;

        ulong most = OperatingSystem.IsMacOS() ? Math.Min(limit.Most, MostOnMacOS) : limit.Most;
        ResourceLimit raised = new() { Current = most, Most = limit.Most };
        if (limit.Current < most && WriteLimit(resource, raised) == 0)
            limit = raised;

        return (long)Math.Min(limit.Current, long.MaxValue);
    }

    /// <summary>How many are open.</summary>
    public static int Count => Directory.Exists(Listing) ? Directory.EnumerateFileSystemEntries(Listing).Count() : 0;

    private static string Listing => OperatingSystem.IsLinux() ? "/proc/self/fd" : "/dev/fd";

    [LibraryImport("libc", EntryPoint = "getrlimit")]
    private static partial int ReadLimit(int resource, out ResourceLimit limit);

    [LibraryImport("libc", EntryPoint = "setrlimit")]
    private static partial int WriteLimit(int resource, in ResourceLimit limit);

    [StructLayout(LayoutKind.Sequential)]
    private struct ResourceLimit
    {
        public ulong Current;
        public ulong Most;
    }
}
