using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace Raft.Storage;

/// <summary>The few calls for which the base library has no name.</summary>
internal static partial class LibC
{
    /// <summary>
    /// For <see cref="SyncFileRange"/>: begin to write what is not being written, and wait for nothing.
    /// </summary>
    public const uint BeginWriting = 2;

    private const int LockExclusively = 2;
    private const int DoNotWait = 4;
    private const int OpenReadOnly = 0;
    private const int CloseOnExec = 0x80000;
    private const int Interrupted = 4;
    private const short PollIn = 1;

    [LibraryImport("libc", EntryPoint = "sync_file_range", SetLastError = true)]
    public static partial int SyncFileRange(SafeFileHandle file, long offset, long length, uint flags);

    /// <summary>Gives a file another name, which must be free.</summary>
    [LibraryImport("libc", EntryPoint = "link", StringMarshalling = StringMarshalling.Utf8)]
    public static partial int Link(string path, string name);

    public static nint DataSync(SafeFileHandle file) => Uninterrupted(static file => DataSyncOnce(file), file);

    public static nint Sync(SafeFileHandle file) => Uninterrupted(static file => SyncOnce(file), file);

    /// <summary>
    /// macOS: F_FULLFSYNC, which unlike fsync also flushes the drive's cache. Falls back to fsync only on a file system
    /// that does not support it.
    /// </summary>
    public static nint FullSync(SafeFileHandle file)
    {
        const int fullSync = 51, invalid = 22, notForDevice = 25, notSupported = 45;
        nint result = Uninterrupted(static file => Control(file, fullSync, 0), file);
        return result < 0 && Marshal.GetLastPInvokeError() is invalid or notForDevice or notSupported
            ? Sync(file) : result;
    }

    /// <summary>Opens a directory, to sync it.</summary>
    public static nint OpenToRead(string path) => Uninterrupted(static path => Open(path, OpenReadOnly), path);

    /// <summary>
    /// Makes a call again for as long as a signal interrupts it. That can happen to every call that may sleep, on
    /// network and user-space file systems to fdatasync too (signal(7)), and tells nothing of the file.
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

    /// <summary>The error of what could only be had by waiting.</summary>
    public static int WouldBlock => OperatingSystem.IsLinux() ? 11 : 35;

    /// <summary>
    /// False when another process has the lock. A file system without locks is used without, as the base library does.
    /// </summary>
    public static bool TryLock(SafeFileHandle file) =>
        Uninterrupted(static file => Lock(file, LockExclusively | DoNotWait), file) == 0
            || Marshal.GetLastPInvokeError() != WouldBlock;

    /// <summary>Whether a file is known to have just one name. Linux only.</summary>
    public static bool HasOneName(SafeFileHandle file)
    {
        const int ofDescriptor = 0x1000, links = 4;
        Span<uint> status = stackalloc uint[64]; // struct statx: first what it tells, and fifth the number of names
        return Status(file, "", ofDescriptor, links, status) == 0 && (status[0] & links) != 0 && status[4] == 1;
    }

    /// <summary>
    /// Whether a file is known to be open nowhere else, in any process: only then is there a lease to write (fcntl(2)).
    /// Linux only.
    /// </summary>
    public static bool IsOnlyOneOpen(SafeFileHandle file)
    {
        const int setSignal = 10, urgent = 23, setLease = 1024, write = 1, none = 2;

        // Whoever opens it during the lease causes a signal, and the usual one would end this process.
        return Control(file, setSignal, urgent) == 0 && Control(file, setLease, write) == 0
            && Control(file, setLease, none) == 0;
    }

    /// <summary>An eventfd: a counter that a thread can sleep on.</summary>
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
    /// <returns>False when the time passed.</returns>
    public static bool WaitForEvent(SafeFileHandle eventFile, int milliseconds)
    {
        if (milliseconds != Timeout.Infinite && !IsSetWithin(eventFile, milliseconds))
            return false;

        return Uninterrupted(static file => Read(file, out _, sizeof(ulong)), eventFile) >= 0
            ? true : throw LastError("read", "eventfd");
    }

    /// <summary>The error that the last call left behind.</summary>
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
        public short Happened;
    }
}
