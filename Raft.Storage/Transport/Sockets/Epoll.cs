using System.Buffers.Binary;
using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace Raft.Storage.Links;

/// <summary>An edge-triggered epoll(7) instance.</summary>
internal sealed partial class Epoll
{
    private const uint ReadEvents = Input | PeerClosed | EdgeTriggered;

    private const uint Input = 0x1;
    private const uint Output = 0x4;
    private const uint PeerClosed = 0x2000;
    private const uint EdgeTriggered = 1u << 31;
    private const int AddOperation = 1;
    private const int ModifyOperation = 3;
    private const int CloseOnExec = 0x80000;
    private const int LargestEvent = 16;

    // struct epoll_event holds a 32-bit event mask and the caller's 64-bit key. It is packed only on x86-64.
    private static readonly int KeyOffset = RuntimeInformation.ProcessArchitecture == Architecture.X64 ? 4 : 8;
    private static readonly int EventSize = KeyOffset + sizeof(long);

    private readonly SafeFileHandle _file;
    private readonly byte[] _events;

    /// <param name="maxEvents">The most events that one <see cref="Wait"/> returns.</param>
    public Epoll(int maxEvents)
    {
        int descriptor = Create(CloseOnExec);
        _file = descriptor >= 0 ? new SafeFileHandle(descriptor, ownsHandle: true) : throw LibC.LastError("epoll", "");
        _events = GC.AllocateArray<byte>(maxEvents * EventSize, pinned: true);
    }

    /// <summary>
    /// Registers a socket. Epoll reports its incoming data and the end of the stream, until the socket is closed.
    /// </summary>
    public void Add(SafeHandle socket, long key) => Control(AddOperation, socket, key, ReadEvents);

    /// <summary>
    /// Registers a newly accepted socket for writability only. A new socket is always writable, so epoll reports it at
    /// once. Accepted sockets are thus reported in the order of their arrival, whether or not they have data. Call
    /// <see cref="WatchReadable"/> afterwards to be notified of data.
    /// </summary>
    public void AddAccepted(SafeHandle socket, long key) => Control(AddOperation, socket, key, Output | EdgeTriggered);

    /// <summary>
    /// Switches a socket to the events of <see cref="Add"/>. Epoll also reports data that has already arrived.
    /// </summary>
    public void WatchReadable(SafeHandle socket, long key) => Control(ModifyOperation, socket, key, ReadEvents);

    /// <summary>
    /// Also reports free space in the send buffer. Call this only after a send has blocked. Otherwise the socket would
    /// enter epoll's ready list at once, and its next data would be reported before data that reached other sockets
    /// earlier.
    /// </summary>
    public void WatchWritable(SafeHandle socket, long key) =>
        Control(ModifyOperation, socket, key, ReadEvents | Output);

    /// <summary>Blocks until there are events, and returns their number.</summary>
    public int Wait()
    {
        int count = (int)LibC.Uninterrupted(
            static epoll => WaitOnce(epoll._file, epoll._events, epoll._events.Length / EventSize, -1), this);
        return count >= 0 ? count : throw LibC.LastError("epoll_wait", "");
    }

    public SocketEvent this[int index]
    {
        get
        {
            ReadOnlySpan<byte> entry = _events.AsSpan(index * EventSize, EventSize);
            uint events = BinaryPrimitives.ReadUInt32LittleEndian(entry);
            // Any flag other than Input and Output is a hang-up or an error, which counts as readable and writable.
            return new SocketEvent(
                BinaryPrimitives.ReadInt64LittleEndian(entry[KeyOffset..]),
                IsReadable: (events & ~Output) != 0,
                IsWritable: (events & ~Input) != 0,
                HasEnded: (events & ~(Input | Output)) != 0);
        }
    }

    private void Control(int operation, SafeHandle socket, long key, uint events)
    {
        Span<byte> request = stackalloc byte[LargestEvent];
        BinaryPrimitives.WriteUInt32LittleEndian(request, events);
        BinaryPrimitives.WriteInt64LittleEndian(request[KeyOffset..], key);
        if (Control(_file, operation, socket, request) < 0)
            throw LibC.LastError("epoll_ctl", "");
    }

    [LibraryImport("libc", EntryPoint = "epoll_create1", SetLastError = true)]
    private static partial int Create(int flags);

    [LibraryImport("libc", EntryPoint = "epoll_ctl", SetLastError = true)]
    private static partial int Control(SafeFileHandle epoll, int operation, SafeHandle file, Span<byte> events);

    [LibraryImport("libc", EntryPoint = "epoll_wait", SetLastError = true)]
    private static partial int WaitOnce(SafeFileHandle epoll, byte[] events, int count, int milliseconds);
}

/// <summary>The readiness of one socket.</summary>
/// <param name="Key">Identifies the socket.</param>
/// <param name="IsReadable">A read would return data, the end of the stream or an error.</param>
/// <param name="IsWritable">A send would make progress or return an error.</param>
/// <param name="HasEnded">The peer has shut down its side, or the connection has failed.</param>
internal readonly record struct SocketEvent(long Key, bool IsReadable, bool IsWritable, bool HasEnded);
