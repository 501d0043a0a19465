using System.Buffers;
using System.IO.Pipelines;

namespace Redis.Server.InProcess;

/// <summary>A connection between the library and the proxy, with a pipe in each direction.</summary>
internal sealed class MemoryConnection
{
    private const int SegmentSize = 32 * 1024;
    private const int Capacity = 256 * 1024;

    // A request goes to its node on the thread that wrote it. A reply must change threads, because the proxy writes it
    // under its lock, and the library may run the application's code.
    private static readonly PipeOptions RequestOptions = OptionsWith(PipeScheduler.Inline);
    private static readonly PipeOptions ReplyOptions = OptionsWith(LocalScheduler.Instance);

    private readonly Pipe _requests = new(RequestOptions);
    private readonly Pipe _replies = new(ReplyOptions);
    private readonly TaskCompletionSource _closed = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public Task Closed => _closed.Task;

    public Stream OpenLibraryEnd() => new End(this, _replies.Reader.AsStream(leaveOpen: true), _requests.Writer);

    public Stream OpenProxyEnd() => new End(this, _requests.Reader.AsStream(leaveOpen: true), _replies.Writer);

    /// <summary>Returns the library's first byte without taking it; null if the connection is closed before.</summary>
    public async Task<byte?> PeekAsync()
    {
        ReadOnlySequence<byte> bytes = (await _requests.Reader.ReadAsync().ConfigureAwait(false)).Buffer;
        byte? first = bytes.IsEmpty ? null : bytes.Slice(0, 1).ToArray()[0];
        _requests.Reader.AdvanceTo(bytes.Start);
        return first;
    }

    /// <summary>Ends both directions. Each end can still read what was written, unless there is a failure.</summary>
    /// <param name="failure">What the library's next read throws.</param>
    public void Close(Exception? failure = null)
    {
        if (!_closed.TrySetResult())
            return;

        // The readers are never completed, because that would free buffers which another thread may be copying.
        _replies.Writer.CancelPendingFlush();
        _requests.Writer.CancelPendingFlush();
        _replies.Writer.Complete(failure);
        _requests.Writer.Complete();
    }

    private static PipeOptions OptionsWith(PipeScheduler readerScheduler) => new(
        readerScheduler: readerScheduler, writerScheduler: LocalScheduler.Instance, pauseWriterThreshold: Capacity,
        resumeWriterThreshold: Capacity / 2, minimumSegmentSize: SegmentSize, useSynchronizationContext: false);

    /// <summary>Runs work next on the current thread of the pool, instead of after the application's backlog.</summary>
    private sealed class LocalScheduler : PipeScheduler
    {
        public static readonly LocalScheduler Instance = new();

        public override void Schedule(Action<object?> action, object? state) =>
            System.Threading.ThreadPool.UnsafeQueueUserWorkItem(action, state, preferLocal: true);
    }

    private sealed class End(MemoryConnection connection, Stream input, PipeWriter output) : Stream
    {
        public override bool CanRead => true;

        public override bool CanWrite => true;

        public override bool CanSeek => false;

        public override long Length => throw new NotSupportedException();

        public override long Position { get => throw new NotSupportedException(); set => Seek(value, default); }

        public override int Read(byte[] buffer, int offset, int count) => input.Read(buffer, offset, count);

        public override int Read(Span<byte> buffer) => input.Read(buffer);

        public override Task<int> ReadAsync(
            byte[] buffer, int offset, int count, CancellationToken cancellationToken) =>
            input.ReadAsync(buffer, offset, count, cancellationToken);

        public override ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default) =>
            input.ReadAsync(buffer, cancellationToken);

        public override void Write(byte[] buffer, int offset, int count) =>
            WriteAsync(buffer, offset, count, CancellationToken.None).GetAwaiter().GetResult();

        public override Task WriteAsync(byte[] buffer, int offset, int count, CancellationToken cancellationToken) =>
            WriteAsync(buffer.AsMemory(offset, count), cancellationToken).AsTask();

        public override async ValueTask WriteAsync(
            ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
        {
            try
            {
                await output.WriteAsync(buffer, cancellationToken).ConfigureAwait(false);
            }
            catch (InvalidOperationException) when (connection.Closed.IsCompleted)
            {
                // The next read reports the close. An error here would make the library drop its unread replies.
            }
        }

        public override void Flush()
        {
        }

        public override Task FlushAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

        public override void SetLength(long value) => throw new NotSupportedException();

        protected override void Dispose(bool disposing)
        {
            connection.Close();
            base.Dispose(disposing);
        }
    }
}
