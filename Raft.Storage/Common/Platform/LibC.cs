using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace Raft.Storage;

/// <summary>System calls that the .NET base library does not expose.</summary>
internal static partial class LibC
{
    /// <summary>
    /// SYNC_FILE_RANGE_WRITE for <see cref="SyncFileRange"/>: starts writeback without waiting for it.
    /// </summary>
    public const uint BeginWriting = 2;

    /// <summary>POSIX_FADV_DONTNEED for <see cref="Advise"/>: drops clean pages from the page cache.</summary>
    public const int DoNotNeed = 4;

    public const int BadDescriptor = 9; // EBADF
    public const int InvalidArgument = 22; // EINVAL

    private const int LockExclusively = 2; // LOCK_EX
    private const int DoNotWait = 4; // LOCK_NB
    private const int OpenReadOnly = 0; // O_RDONLY
    private const int CloseOnExec = 0x80000; // O_CLOEXEC
    private const int Interrupted = 4; // EINTR
    private const short PollIn = 1; // POLLIN

    [LibraryImport("libc", EntryPoint = "sync_file_range", SetLastError = true)]
    public static partial int SyncFileRange(SafeFileHandle file, long offset, long length, uint flags);

    [LibraryImport("libc", EntryPoint = "posix_fadvise")]
    public static partial int Advise(SafeFileHandle file, long offset, long length, int advice);

    /// <summary>Calls fdatasync. Returns 0, or -1 with errno set.</summary>
    public static nint DataSync(SafeFileHandle file) => Uninterrupted(static file => DataSyncOnce(file), file);

    /// <summary>Calls fsync. Returns 0, or -1 with errno set.</summary>
    public static nint Sync(SafeFileHandle file) => Uninterrupted(static file => SyncOnce(file), file);

    /// <summary>
    /// macOS: F_FULLFSYNC, which unlike fsync also flushes the drive's cache. Falls back to fsync only on a file system
    /// that does not support it.
    /// </summary>
    public static nint FullSync(SafeFileHandle file)
    {
        // F_FULLFSYNC, ENOTTY and ENOTSUP on macOS.
        const int fullSync = 51, notForDevice = 25, notSupported = 45;
        nint result = Uninterrupted(static file => Control(file, fullSync, 0), file);
        bool isUnsupported = result < 0
            && Marshal.GetLastPInvokeError() is InvalidArgument or notForDevice or notSupported;
        return isUnsupported ? Sync(file) : result;
    }

    /// <summary>Opens a directory, to sync it. Returns the file descriptor, or -1 with errno set.</summary>
    public static nint OpenToRead(string path) => Uninterrupted(static path => Open(path, OpenReadOnly), path);

    /// <summary>
    /// Retries a call while it fails with EINTR. Any blocking call can be interrupted by a signal, even fdatasync on
    /// network and FUSE file systems (signal(7)), and that is not an I/O error.
    /// </summary>
    public static nint Uninterrupted<T>(Func<T, nint> call, T argument)
    {
        nint result;
        do
        {
            result = call(argument);
        }
        while (result < 0 && Marshal.GetLastPInvokeError() == Interrupted);

        return result;
    }

    /// <summary>The value of EWOULDBLOCK on this platform.</summary>
    public static int WouldBlock => OperatingSystem.IsLinux() ? 11 : 35;

    /// <summary>
    /// Takes an exclusive flock, and returns false if another process holds it. Like the base library, it proceeds
    /// without a lock on a file system that has none.
    /// </summary>
    public static bool TryLock(SafeFileHandle file) =>
        Uninterrupted(static file => Lock(file, LockExclusively | DoNotWait), file) == 0
            || Marshal.GetLastPInvokeError() != WouldBlock;

    /// <summary>Whether the file is known to have exactly one hard link. Linux only.</summary>
    public static bool HasSingleLink(SafeFileHandle file)
    {
        const int atEmptyPath = 0x1000; // AT_EMPTY_PATH
        const int linkCountFlag = 4; // STATX_NLINK
        Span<uint> status = stackalloc uint[64]; // struct statx
        if (Status(file, "", atEmptyPath, linkCountFlag, status) != 0)
            return false;

        uint filledFields = status[0]; // stx_mask
        uint linkCount = status[4]; // stx_nlink
        return (filledFields & linkCountFlag) != 0 && linkCount == 1;
    }

    /// <summary>
    /// Whether the file is known to be open nowhere else, in any process. It tests this by taking a write lease, which
    /// the kernel grants only in that case (fcntl(2)). Linux only.
    /// </summary>
    public static bool IsOpenExclusively(SafeFileHandle file)
    {
        // F_SETSIG, SIGURG, F_SETLEASE, F_WRLCK and F_UNLCK.
        const int setSignal = 10, sigUrg = 23, setLease = 1024, writeLease = 1, noLease = 2;

        // If someone opens the file during the lease, the kernel signals this process. The default signal, SIGIO, would
        // kill it, so select the harmless SIGURG first.
        if (Control(file, setSignal, sigUrg) != 0)
            return false;

        bool isGranted = Control(file, setLease, writeLease) == 0;
        return isGranted && Control(file, setLease, noLease) == 0; // release it at once
    }

    /// <summary>Creates an eventfd, on which a thread can sleep until it is signalled.</summary>
    public static SafeFileHandle OpenEvent()
    {
        int descriptor = EventFile(0, CloseOnExec);
        return descriptor >= 0 ? new SafeFileHandle(descriptor, ownsHandle: true) : throw LastError("eventfd", "");
    }

    public static void SetEvent(SafeFileHandle eventFile)
    {
        if (Uninterrupted(static file => Write(file, 1, sizeof(ulong)), eventFile) < 0)
            throw LastError("write", "eventfd");
    }

    /// <summary>Sleeps until the event is set, and resets it.</summary>
    /// <returns>False on timeout.</returns>
    public static bool WaitForEvent(SafeFileHandle eventFile, int milliseconds)
    {
        if (milliseconds != Timeout.Infinite && !IsSetWithin(eventFile, milliseconds))
            return false;

        if (Uninterrupted(static file => Read(file, out _, sizeof(ulong)), eventFile) < 0)
            throw LastError("read", "eventfd");

        return true;
    }

    /// <summary>Creates an exception from the errno of the last call.</summary>
    public static IOException LastError(string what, string path)
    {
        int error = Marshal.GetLastPInvokeError();
        return new IOException($"{what} failed: {Marshal.GetPInvokeErrorMessage(error)} : '{path}'", error);
    }

    [LibraryImport("libc", EntryPoint = "flock", SetLastError = true)]
    private static partial int Lock(SafeFileHandle file, int operation);

    private static bool IsSetWithin(SafeFileHandle eventFile, int milliseconds)
    {
        long end = Environment.TickCount64 + milliseconds;
        PollEntry entry = new() { Descriptor = (int)eventFile.DangerousGetHandle(), Events = PollIn };
        int ready;
        do
        {
            ready = Poll(ref entry, 1, (int)Math.Max(0, end - Environment.TickCount64));
        }
        while (ready < 0 && Marshal.GetLastPInvokeError() == Interrupted);

        return ready > 0;
    }

    [LibraryImport("libc", EntryPoint = "statx", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Status(SafeFileHandle file, string path, int flags, uint wanted, Span<uint> status);

    [LibraryImport("libc", EntryPoint = "fcntl", SetLastError = true)]
    private static partial int Control(SafeFileHandle file, int command, nint argument);

    [LibraryImport("libc", EntryPoint = "fdatasync", SetLastError = true)]
    private static partial int DataSyncOnce(SafeFileHandle file);

    [LibraryImport("libc", EntryPoint = "fsync", SetLastError = true)]
    private static partial int SyncOnce(SafeFileHandle file);

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Open(string path, int flags);

    [LibraryImport("libc", EntryPoint = "eventfd", SetLastError = true)]
    private static partial int EventFile(uint initial, int flags);

    [LibraryImport("libc", EntryPoint = "write", SetLastError = true)]
    private static partial nint Write(SafeFileHandle file, in ulong value, nint count);

    [LibraryImport("libc", EntryPoint = "read", SetLastError = true)]
    private static partial nint Read(SafeFileHandle file, out ulong value, nint count);

    [LibraryImport("libc", EntryPoint = "poll", SetLastError = true)]
    private static partial int Poll(ref PollEntry entry, nuint count, int milliseconds);

    [StructLayout(LayoutKind.Sequential)]
    private struct PollEntry
    {
        public int Descriptor;
        public short Events;
        public short ReturnedEvents;
    }
}
