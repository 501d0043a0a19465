using System.Buffers;
using System.IO.Pipelines;
using System.Runtime.CompilerServices;
using Microsoft.Extensions.Logging;
using Raft.Storage.LowLevel;
using Redis.Server.Proxy;

namespace Redis.Server.InProcess;

/// <summary>
/// A connection between the library and the proxy. A request goes to its node on the thread that wrote it, and the
/// replies wait in a pipe.
/// </summary>
/// <remarks>
/// The library's writes wait until its owner calls <see cref="Attach"/> or <see cref="End"/>. From the first of those
/// on, the host's lock guards the state.
/// </remarks>
internal sealed class MemoryConnection : ILink
{
    // Unread replies up to this size count as sent, like those in a socket's buffers.
    private const int Capacity = 1024 * 1024;

    // The part of a long write that the proxy takes before it can pause the connection.
    private const int MaxPiece = 256 * 1024;

    private readonly LibraryScheduler _reads = new();
    private readonly Pipe _replies;
    private readonly TaskCompletionSource<byte?> _firstByte = new();
    private readonly TaskCompletionSource _closed = NewSignal();
    private volatile TaskCompletionSource? _resumed = NewSignal();
    private volatile ProxyHost? _host;
    private ILinkHandler? _handler;
    private long _unread;
    private bool _needsFlush;
    private bool _hasEnded;

    // The proxy bounds the replies.
    public MemoryConnection() => _replies = new Pipe(new PipeOptions(readerScheduler: _reads, pauseWriterThreshold: 0,
        resumeWriterThreshold: 0, minimumSegmentSize: LongReply.PieceSize, useSynchronizationContext: false));

    /// <summary>Completes when either side has closed the connection.</summary>
    public Task Closed => _closed.Task;

    /// <summary>The beginning of the library's first write; null if it closes the connection before.</summary>
    public Task<byte?> FirstByte => _firstByte.Task;

    public long Unsent => _hasEnded ? 0 : Math.Max(0, Volatile.Read(ref _unread) - Capacity);

    public bool IsPaused
    {
        get => _resumed is not null;
        set
        {
            if (value && !_hasEnded)
            {
                _resumed ??= NewSignal();
            }
            else if (_resumed is { } resumed)
            {
                _resumed = null;
                resumed.SetResult();
            }
        }
    }

    public Stream OpenLibraryEnd() => new LibraryEnd(this);

    /// <summary>Makes this a client of the proxy.</summary>
    public void Attach(ProxyHost host)
    {
        using (host.Enter())
        {
            _host = host;
            IsPaused = false;
            _handler = host.Accept(this);
        }
    }

    /// <summary>Thread-safe.</summary>
    public void OnLibraryClosed()
    {
        _closed.TrySetResult();
        _firstByte.TrySetResult(null);
    }

    /// <summary>Ends both directions. The library can still read its replies, unless there is a failure.</summary>
    /// <param name="failure">What the library's next read throws.</param>
    public void End(Exception? failure = null)
    {
        if (_host is not { } host)
        {
            Finish(failure);
            return;
        }

        using (host.Enter())
        {
            ILinkHandler? handler = _handler;
            Finish(failure);
            handler?.OnEnded(failure: null);
        }
    }

    public void Send(ReadOnlySpan<byte> bytes)
    {
        if (_hasEnded)
            return;

        Interlocked.Add(ref _unread, bytes.Length);
        _replies.Writer.Write(bytes);
        _needsFlush = true;
    }

    void ILink.Flush()
    {
        if (_hasEnded || !_needsFlush)
            return;

        _needsFlush = false;
        ValueTask<FlushResult> flush = _replies.Writer.FlushAsync();
        _ = flush.IsCompleted ? flush.Result : throw new InvalidOperationException("The pipe has no backpressure.");
    }

    void ILink.EndOutput() => throw new NotSupportedException("Only a link to a node ends in one direction.");

    void ILink.Close() => Finish(failure: null);

    void ILink.Abort() => Finish(failure: null);

    /// <summary>No waiter may continue under the host's lock. A blocked one is woken without the pool.</summary>
    private static TaskCompletionSource NewSignal() => new(TaskCreationOptions.RunContinuationsAsynchronously);

    private void Finish(Exception? failure)
    {
        if (_hasEnded)
            return;

        // The reader is never completed, because that would free buffers which the library may be copying.
        _hasEnded = true;
        _handler = null;
        _replies.Writer.Complete(failure);
        IsPaused = false;
        _closed.TrySetResult();
    }

    /// <summary>Returns what a write must wait for before it is delivered.</summary>
    private Task BeginWrite(ReadOnlySpan<byte> bytes)
    {
        if (!FirstByte.IsCompleted)
            _firstByte.TrySetResult(bytes[0]);

        return _resumed?.Task ?? Task.CompletedTask;
    }

    /// <summary>
    /// Returns how many bytes were taken. After the end they are dropped, and the next read reports that. An error here
    /// would make the library drop its unread replies.
    /// </summary>
    private int Deliver(ReadOnlySpan<byte> bytes)
    {
        if (_host is not { } host)
            return bytes.Length;

        bytes = bytes[..Math.Min(bytes.Length, MaxPiece)];
        try
        {
            using (host.Enter())
                _handler?.OnReceived(bytes);
        }
        catch (Exception exception)
        {
            host.Logger.LogError(exception, "Internal error in the proxy");
            throw;
        }

        return bytes.Length;
    }

    private int TakeReplies(in ReadOnlySequence<byte> replies, Span<byte> buffer)
    {
        int count = (int)Math.Min(replies.Length, buffer.Length);
        ReadOnlySequence<byte> taken = replies.Slice(0, count);
        taken.CopyTo(buffer);
        _replies.Reader.AdvanceTo(taken.End);
        bool wasFull = Interlocked.Add(ref _unread, -count) + count > Capacity;
        if (wasFull && _host is { } host)
        {
            using (host.Enter())
                _handler?.OnSent();
        }

        return count;
    }

    /// <summary>Ends the library's wait for a read.</summary>
    private sealed class LibraryScheduler : PipeScheduler
    {
        /// <summary>Whether a thread is blocked in the wait, as with the library's flag DedicatedThreads.</summary>
        public bool IsBlocking { get; set; }

        /// <summary>
        /// A blocked thread is only woken. Any other continuation must change threads, because the proxy holds its
        /// lock, and the library may run the application's code.
        /// </summary>
        public override void Schedule(Action<object?> action, object? state)
        {
            if (IsBlocking)
                action(state);
            else
                System.Threading.ThreadPool.UnsafeQueueUserWorkItem(action, state, preferLocal: true);
        }
    }

    private sealed class LibraryEnd(MemoryConnection connection) : StreamBase
    {
        public override bool CanWrite => true;

        public override int Read(Span<byte> buffer)
        {
            connection._reads.IsBlocking = true;
            ValueTask<ReadResult> read = connection._replies.Reader.ReadAsync();
            ReadResult result = read.IsCompletedSuccessfully ? read.Result : read.AsTask().GetAwaiter().GetResult();
            return connection.TakeReplies(result.Buffer, buffer);
        }

        public override Task<int> ReadAsync(
            byte[] buffer, int offset, int count, CancellationToken cancellationToken) =>
            ReadAsync(buffer.AsMemory(offset, count), cancellationToken).AsTask();

        [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
        public override async ValueTask<int> ReadAsync(
            Memory<byte> buffer, CancellationToken cancellationToken = default)
        {
            connection._reads.IsBlocking = false;
            ReadResult result = await connection._replies.Reader.ReadAsync(cancellationToken).ConfigureAwait(false);
            return connection.TakeReplies(result.Buffer, buffer.Span);
        }

        public override void Write(ReadOnlySpan<byte> buffer)
        {
            while (!buffer.IsEmpty)
            {
                connection.BeginWrite(buffer).Wait();
                buffer = buffer[connection.Deliver(buffer)..];
            }
        }

        public override Task WriteAsync(byte[] buffer, int offset, int count, CancellationToken cancellationToken) =>
            WriteAsync(buffer.AsMemory(offset, count), cancellationToken).AsTask();

        public override async ValueTask WriteAsync(
            ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
        {
            while (!buffer.IsEmpty)
            {
                await connection.BeginWrite(buffer.Span).WaitAsync(cancellationToken).ConfigureAwait(false);
                buffer = buffer[connection.Deliver(buffer.Span)..];
            }
        }

        public override Task FlushAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        protected override void Dispose(bool disposing)
        {
            connection.OnLibraryClosed();
            base.Dispose(disposing);
        }
    }
}
