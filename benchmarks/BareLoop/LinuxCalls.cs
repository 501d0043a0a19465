using System.Runtime.InteropServices;

namespace Benchmarks.BareLoop;

/// <summary>
/// The system calls of the bare loop. Non-blocking ones suppress the GC transition, which is much of their cost.
/// </summary>
internal static partial class LinuxCalls
{
    public const int Readable = 1;
    public const int Add = 1;
    public const int Remove = 2;

    private const string Library = "libc";

    /// <summary>An epoll_event with padding, as on ARM. On x86-64 the structure is packed.</summary>
    [StructLayout(LayoutKind.Explicit, Size = 16)]
    public struct PaddedEvent
    {
        [FieldOffset(0)]
        public uint Events;

        [FieldOffset(8)]
        public int File;
    }

    [StructLayout(LayoutKind.Sequential, Pack = 1)]
    public struct PackedEvent
    {
        public uint Events;
        public int File;
        public int Unused;
    }

    [LibraryImport(Library, EntryPoint = "epoll_create1", SetLastError = true)]
    public static partial int CreatePoll(int flags);

    [LibraryImport(Library, EntryPoint = "epoll_ctl", SetLastError = true)]
    public static partial int Control(int poll, int operation, int file, ref byte what);

    [LibraryImport(Library, EntryPoint = "epoll_wait", SetLastError = true)]
    public static partial int Wait(int poll, ref byte events, int count, int milliseconds);

    [LibraryImport(Library, EntryPoint = "eventfd", SetLastError = true)]
    public static partial int CreateSignal(uint value, int flags);

    [LibraryImport(Library, EntryPoint = "write"), SuppressGCTransition]
    public static partial nint Raise(int signal, in long one, nint size);

    [LibraryImport(Library, EntryPoint = "read"), SuppressGCTransition]
    public static partial nint Lower(int signal, out long count, nint size);

    [LibraryImport(Library, EntryPoint = "recv"), SuppressGCTransition]
    public static partial nint Receive(int socket, ref byte buffer, nint size, int flags);

    [LibraryImport(Library, EntryPoint = "send"), SuppressGCTransition]
    public static partial nint Send(int socket, ref byte buffer, nint size, int flags);

    [LibraryImport(Library, EntryPoint = "fdatasync", SetLastError = true)]
    public static partial int Sync(int file);
}
