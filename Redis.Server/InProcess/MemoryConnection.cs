using System.Buffers;
using System.IO.Pipelines;
using Raft.Storage.LowLevel;

namespace Redis.Server.InProcess;

/// <summary>A connection between the library and the proxy, with a pipe in each direction.</summary>
internal sealed class MemoryConnection
{
    private const int SegmentSize = 32 * 1024;
    private const int Capacity = 256 * 1024;

    private readonly LibraryScheduler _reads = new();
    private readonly LibraryScheduler _writes = new();
    private readonly Pipe _requests;
    private readonly Pipe _replies;
    private readonly TaskCompletionSource _closed = new(TaskCreationOptions.RunContinuationsAsynchronously);

    // The proxy continues on the library's thread, so a request goes to its node on the thread that wrote it.
    public MemoryConnection()
    {
        _requests = CreatePipe(reader: PipeScheduler.Inline, writer: _writes);
        _replies = CreatePipe(reader: _reads, writer: PipeScheduler.Inline);
    }

    public Task Closed => _closed.Task;

    public Stream OpenLibraryEnd() => new End(this, _replies.Reader, _requests.Writer, _reads, _writes);

    public Stream OpenProxyEnd() => new End(this, _requests.Reader, _replies.Writer, reads: null, writes: null);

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

    private static Pipe CreatePipe(PipeScheduler reader, PipeScheduler writer) => new(new PipeOptions(
        readerScheduler: reader, writerScheduler: writer, pauseWriterThreshold: Capacity,
        resumeWriterThreshold: Capacity / 2, minimumSegmentSize: SegmentSize, useSynchronizationContext: false));

    /// <summary>Ends the library's wait for a read or a write.</summary>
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

    private sealed class End(MemoryConnection connection, PipeReader reader, PipeWriter output,
        LibraryScheduler? reads, LibraryScheduler? writes) : StreamBase
    {
        private readonly Stream _input = reader.AsStream(leaveOpen: true);

        public override bool CanWrite => true;

        public override int Read(Span<byte> buffer)
        {
            reads?.IsBlocking = true;
            return _input.Read(buffer);
        }

        public override Task<int> ReadAsync(
            byte[] buffer, int offset, int count, CancellationToken cancellationToken) =>
            ReadAsync(buffer.AsMemory(offset, count), cancellationToken).AsTask();

        public override ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
        {
            reads?.IsBlocking = false;
            return _input.ReadAsync(buffer, cancellationToken);
        }

        public override void Write(ReadOnlySpan<byte> buffer)
        {
            byte[] copy = ArrayPool<byte>.Shared.Rent(buffer.Length);
            buffer.CopyTo(copy);
            Write(copy, 0, buffer.Length);
            ArrayPool<byte>.Shared.Return(copy);
        }

        public override void Write(byte[] buffer, int offset, int count)
        {
            writes?.IsBlocking = true;
            SendAsync(buffer.AsMemory(offset, count), CancellationToken.None).AsTask().GetAwaiter().GetResult();
        }

        public override Task WriteAsync(byte[] buffer, int offset, int count, CancellationToken cancellationToken) =>
            WriteAsync(buffer.AsMemory(offset, count), cancellationToken).AsTask();

        public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
        {
            writes?.IsBlocking = false;
            return SendAsync(buffer, cancellationToken);
        }

        public override Task FlushAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        protected override void Dispose(bool disposing)
        {
            connection.Close();
            _input.Dispose();
            base.Dispose(disposing);
        }

        private async ValueTask SendAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken)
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
    }
}
