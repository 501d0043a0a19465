using System.Net.Sockets;
using System.Runtime.CompilerServices;
using Raft.Storage.LowLevel;

namespace Redis.Server.InProcess;

/// <summary>
/// A connection to a node, whose waits end on threads of its own. Those of a NetworkStream end on the thread pool,
/// which the application may have exhausted with callers that wait for these very replies.
/// </summary>
internal sealed class NodeStream(Socket socket) : StreamBase
{
    private readonly Readiness _readable = new(socket, SelectMode.SelectRead);
    private readonly Readiness _writable = new(socket, SelectMode.SelectWrite);

    public override bool CanWrite => true;

    /// <summary>Waits until a connection that is under way has succeeded or failed.</summary>
    public async ValueTask WaitForConnectionAsync(CancellationToken cancellation)
    {
        using CancellationTokenRegistration closing = CloseAt(cancellation);
        await _writable;
    }

    /// <summary>An empty buffer waits for input. A cancellation closes the connection.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public override async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
    {
        using CancellationTokenRegistration closing = CloseAt(cancellationToken);
        if (buffer.IsEmpty)
        {
            await _readable;
            return 0;
        }

        while (true)
        {
            int count = socket.Receive(buffer.Span, SocketFlags.None, out SocketError error);
            if (!MustWait(error))
                return count;

            await _readable;
        }
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    public override async ValueTask WriteAsync(
        ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
    {
        using CancellationTokenRegistration closing = CloseAt(cancellationToken);
        while (!buffer.IsEmpty)
        {
            buffer = buffer[Math.Max(0, socket.Send(buffer.Span, SocketFlags.None, out SocketError error))..];
            if (MustWait(error))
                await _writable;
        }
    }

    public override Task FlushAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    protected override void Dispose(bool disposing)
    {
        socket.Dispose(); // that ends the polls
        _readable.End();
        _writable.End();
        base.Dispose(disposing);
    }

    private static bool MustWait(SocketError error) => error switch
    {
        SocketError.Success => false,
        SocketError.WouldBlock => true,
        _ => throw new SocketException((int)error),
    };

    private CancellationTokenRegistration CloseAt(CancellationToken cancellation) =>
        cancellation.UnsafeRegister(static stream => ((Stream)stream!).Dispose(), this);

    /// <summary>
    /// Awaiting this continues once the socket is ready in one direction, or closed. It has one waiter at a time, and
    /// starts its thread for the first.
    /// </summary>
    private sealed class Readiness(Socket socket, SelectMode mode) : ICriticalNotifyCompletion
    {
        private static readonly TimeSpan WritePollTime = TimeSpan.FromMilliseconds(100);

        private readonly object _gate = new();
        private Action? _waiter;
        private bool _hasThread;
        private bool _hasEnded;

        public bool IsCompleted => false;

        public Readiness GetAwaiter() => this;

        public void GetResult() => ObjectDisposedException.ThrowIf(socket.SafeHandle.IsClosed, socket);

        public void OnCompleted(Action continuation) => UnsafeOnCompleted(continuation);

        public void UnsafeOnCompleted(Action continuation)
        {
            lock (_gate)
            {
                _waiter = continuation;
                if (!_hasThread)
                    new Thread(Run) { IsBackground = true, Name = "Redis proxy link" }.UnsafeStart();

                _hasThread = true;
                Monitor.Pulse(_gate);
            }
        }

        public void End()
        {
            lock (_gate)
            {
                _hasEnded = true;
                Monitor.Pulse(_gate);
            }
        }

        private void Run()
        {
            while (TakeWaiter() is { } waiter)
            {
                try
                {
                    Wait();
                }
                catch (Exception exception) when (exception is SocketException or ObjectDisposedException)
                {
                    // The waiter's next call of the socket reports it.
                }

                waiter();
            }
        }

        /// <summary>
        /// The wait to write is also that for a connection. On Windows, a refused one never becomes writable. On macOS,
        /// Dispose cannot end the poll of a pending one, and waits for it while the proxy's lock is held.
        /// </summary>
        private void Wait()
        {
            TimeSpan slice = mode == SelectMode.SelectWrite ? WritePollTime : Timeout.InfiniteTimeSpan;
            for (bool isOver = false; !isOver;)
            {
                isOver = socket.Poll(slice, mode) || mode == SelectMode.SelectRead
                    || socket.Poll(TimeSpan.Zero, SelectMode.SelectError);
            }
        }

        private Action? TakeWaiter()
        {
            lock (_gate)
            {
                while (_waiter is null && !_hasEnded)
                    Monitor.Wait(_gate);

                Action? waiter = _waiter;
                _waiter = null;
                _hasThread = waiter is not null;
                return waiter;
            }
        }
    }
}
