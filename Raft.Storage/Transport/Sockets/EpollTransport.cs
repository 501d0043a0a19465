using System.Net.Sockets;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace Raft.Storage.Links;

/// <summary>
/// A socket that is driven by the epoll instance of a <see cref="SocketLoop"/>, with one system call per receive or
/// send.
/// </summary>
/// <remarks>
/// <see cref="Transport.Reader"/> calls the socket directly. The pipes are created only for callers that ask for them.
/// </remarks>
internal sealed partial class EpollTransport : SocketTransport
{
    private const int DoNotWait = 0x40; // MSG_DONTWAIT
    private const int NoSignal = 0x4000; // MSG_NOSIGNAL

    private readonly SocketLoop _loop;
    private readonly SafeSocketHandle _handle;

    // The first read waits for an epoll event instead of trying the socket at once, so that connections are served in
    // the order in which their data arrived. No data is missed, because epoll also reports data that arrived before the
    // socket was registered.
    private readonly Readiness _readable = new(isReady: false);
    private readonly Readiness _writable = new(isReady: true);
    private Action<Transport>? _onAccepted;
    private volatile bool _hasEnded;
    private bool _isWatchingWritable;
    private int _isClosed;

    /// <param name="loop">The loop that serves the socket.</param>
    /// <param name="key">Identifies the socket in the loop's events.</param>
    /// <param name="socket">The connected socket.</param>
    /// <param name="onAccepted">Called for the first event of an accepted socket; otherwise null.</param>
    public EpollTransport(SocketLoop loop, long key, Socket socket, Action<Transport>? onAccepted)
        : base(socket)
    {
        _loop = loop;
        Key = key;
        _handle = socket.SafeHandle;
        _onAccepted = onAccepted;
    }

    public long Key { get; }

    /// <summary>Handles an event on the loop's thread. A pending read or send continues inline.</summary>
    public void OnEvent(in SocketEvent ready)
    {
        // The first event of an accepted socket only announces the connection (see Epoll.AddAccepted).
        if (_onAccepted is { } onAccepted)
        {
            _onAccepted = null;
            _loop.Epoll.WatchReadable(_handle, Key);
            onAccepted(this);
            return;
        }

        _hasEnded |= ready.HasEnded;
        if (ready.IsWritable)
            _writable.Set();

        if (ready.IsReadable)
            _readable.Set();
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public override async ValueTask<int> ReceiveAsync(Memory<byte> buffer, CancellationToken cancellation = default)
    {
        while (true)
        {
            // With an empty buffer, the caller only waits until the socket is readable.
            if (!buffer.IsEmpty && TryReceive(buffer.Span, out int received))
                return received;

            using (_readable.SetOn(cancellation))
                await _readable.WaitAsync().ConfigureAwait(false);

            cancellation.ThrowIfCancellationRequested();
            if (buffer.IsEmpty)
                return 0;
        }
    }

    /// <summary>Waits until <see cref="TryReceive"/> may succeed.</summary>
    public ValueTask WaitUntilReadableAsync() => _readable.WaitAsync();

    /// <summary>Receives without waiting. Returns false if neither bytes nor the end have arrived.</summary>
    public bool TryReceive(Span<byte> buffer, out int received)
    {
        received = _readable.TryReset() ? Receive(buffer) : -1;

        // After a short read the socket is empty, and epoll reports the next data. But if this read filled the buffer,
        // more data may be waiting. And if the stream has ended, epoll does not report the end again. In both cases,
        // the next call must read without waiting.
        if (received == buffer.Length || (received >= 0 && _hasEnded))
            _readable.Set();

        return received >= 0;
    }

    public override ValueTask SendAsync(ReadOnlyMemory<byte> bytes, CancellationToken cancellation)
    {
        int sent = Send(bytes.Span);
        return sent == bytes.Length ? ValueTask.CompletedTask : SendRestAsync(bytes[Math.Max(0, sent)..], cancellation);
    }

    public override void Close()
    {
        if (Interlocked.Exchange(ref _isClosed, 1) != 0)
            return;

        base.Close(); // before Unregister, so that a socket that reuses the key's slot gets no stale events
        _loop.Unregister(Key);

        // Pending operations fail on another thread, because the caller may hold a lock.
        ThreadPool.UnsafeQueueUserWorkItem(static transport =>
        {
            transport._readable.Set();
            transport._writable.Set();
        }, this, preferLocal: false);
    }

    internal override void OnReaderCompleted()
    {
        // There is no pipe to complete: the reader receives directly from the socket.
    }

    private async ValueTask SendRestAsync(ReadOnlyMemory<byte> bytes, CancellationToken cancellation)
    {
        if (!_isWatchingWritable)
            _loop.Epoll.WatchWritable(_handle, Key);

        _isWatchingWritable = true;
        while (!bytes.IsEmpty)
        {
            // Reset before the attempt, so that an event during it is not lost. After any progress, set it again,
            // because epoll reports free space only once the send buffer has been full.
            if (_writable.TryReset())
            {
                int sent = Send(bytes.Span);
                bytes = bytes[Math.Max(0, sent)..];
                if (sent > 0)
                    _writable.Set();
            }
            else
            {
                using (_writable.SetOn(cancellation))
                    await _writable.WaitAsync().ConfigureAwait(false);

                cancellation.ThrowIfCancellationRequested();
            }
        }
    }

    private int Receive(Span<byte> buffer) => CheckResult(Receive(_handle, buffer, buffer.Length, DoNotWait));

    private int Send(ReadOnlySpan<byte> bytes) => CheckResult(Send(_handle, bytes, bytes.Length, DoNotWait | NoSignal));

    /// <summary>Returns the number of bytes transferred, or -1 if the call would block.</summary>
    private static int CheckResult(nint result)
    {
        if (result >= 0)
            return (int)result;

        int error = Marshal.GetLastPInvokeError();
        if (error == LibC.WouldBlock)
            return -1;

        SocketError reason = error switch
        {
            32 => SocketError.Shutdown, // EPIPE
            104 => SocketError.ConnectionReset, // ECONNRESET
            110 => SocketError.TimedOut, // ETIMEDOUT
            111 => SocketError.ConnectionRefused, // ECONNREFUSED
            113 => SocketError.HostUnreachable, // EHOSTUNREACH
            _ => SocketError.SocketError,
        };
        throw new SocketException((int)reason);
    }

    [LibraryImport("libc", EntryPoint = "recv", SetLastError = true)]
    private static partial nint Receive(SafeHandle socket, Span<byte> buffer, nint length, int flags);

    [LibraryImport("libc", EntryPoint = "send", SetLastError = true)]
    private static partial nint Send(SafeHandle socket, ReadOnlySpan<byte> bytes, nint length, int flags);
}
