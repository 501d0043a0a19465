using System.Net.Sockets;

namespace Raft.Storage.LowLevel;

/// <summary>The connection that a <see cref="SendQueue"/> writes to.</summary>
internal interface ISendTarget
{
    /// <summary>Sends all of the bytes. Only one send may be pending at a time.</summary>
    ValueTask SendAsync(ReadOnlyMemory<byte> bytes);

    /// <summary>Ends the connection gracefully.</summary>
    void Shutdown();
}

/// <summary>
/// The output queue of one connection. Any thread may append without waiting. Only one send is pending at a time. The
/// next send takes everything that was appended meanwhile, so a busy connection costs one system call per batch.
/// </summary>
/// <remarks>
/// The connection's PipeWriter cannot serve as the queue: it allows only one producer and no writes during a flush, but
/// consensus and the apply loop must never wait for a slow receiver. A separate Pipe would copy large replies, and take
/// several times as long per flush. Callers enforce their limits through <see cref="QueuedBytes"/>.
/// </remarks>
/// <param name="transport">The connection.</param>
/// <param name="onFailure">Called after a failed send or allocation has closed the queue.</param>
internal sealed class SendQueue(ISendTarget transport, Action<Exception> onFailure) : IFrameQueue
{
    /// <summary>
    /// The largest single send, so that <see cref="QueuedBytes"/> shows the progress of a slow receiver.
    /// </summary>
    public const int BlockSize = 256 * 1024;

    // Larger buffers return to the pool after use, so that a connection with nothing to send holds little memory.
    private const int InitialCapacity = 1024;

    // A new buffer has the size of the previous send, up to this limit, so that it seldom has to grow.
    private const int MaxPredictedCapacity = 64 * 1024;

    // The send loop yields its thread after this many bytes, because that thread also serves other connections.
    private const int MaxBytesWithoutYield = 1024 * 1024;

    private readonly Lock _lock = new();

    // The unsent bytes are in three places, oldest first: _sending[_sendingOffset.._sendingLength], the sealed blocks,
    // which take no more bytes, and _filling[.._filled], to which bytes are appended.
    private readonly Queue<Block> _sealedBlocks = new(0);
    private byte[] _filling = [];
    private byte[] _sending = [];
    private int _filled;
    private int _sendingOffset;
    private int _sendingLength;
    private long _queuedBytes;
    private long _capacity;
    private long _appended;
    private bool _isSending;
    private bool _isClosed;
    private bool _shutsDownWhenSent;
    private Completion? _emptied;

    /// <summary>The bytes appended and not yet sent.</summary>
    public long QueuedBytes => Volatile.Read(ref _queuedBytes);

    /// <summary>The memory held in buffers, in bytes.</summary>
    public long Capacity => Volatile.Read(ref _capacity);

    /// <summary>The total bytes sent.</summary>
    public long BytesSent { get; private set; }

    /// <summary>The total bytes appended.</summary>
    public long BytesAppended => Volatile.Read(ref _appended);

    /// <summary>The total number of sends.</summary>
    public long Sends { get; private set; }

    /// <summary>Whether the queue is closed, and discards what is appended.</summary>
    public bool IsClosed => Volatile.Read(ref _isClosed);

    /// <summary>Appends a copy of the bytes. Sending starts with <see cref="Flush"/>.</summary>
    /// <remarks>If memory runs out, only this connection fails.</remarks>
    public void Append(ReadOnlySpan<byte> bytes)
    {
        try
        {
            lock (_lock)
            {
                // Split large data into blocks, which the pool can reuse.
                while (!_isClosed && bytes.Length > BlockSize)
                {
                    int free = _filling.Length - _filled;
                    int part = free > 0 ? Math.Min(free, bytes.Length) : BlockSize;
                    bytes[..part].CopyTo(ReserveLocked(part));
                    bytes = bytes[part..];
                }

                if (!_isClosed)
                    bytes.CopyTo(ReserveLocked(bytes.Length));
            }
        }
        catch (OutOfMemoryException exception)
        {
            Fail(exception);
        }
    }

    /// <summary>
    /// Appends a buffer without copying it, and takes ownership. A buffer of up to 4 MiB must have been rented from
    /// <see cref="System.Buffers.ArrayPool{T}.Shared"/>.
    /// </summary>
    public void Append(byte[] buffer, int length)
    {
        lock (_lock)
        {
            if (_isClosed)
            {
                BufferPool.Return(buffer);
                return;
            }

            if (_filled > 0)
                SealBlockLocked();

            _sealedBlocks.Enqueue(new Block(buffer, length));
            _capacity += buffer.Length;
            _queuedBytes += length;
            _appended += length;
        }
    }

    /// <summary>
    /// Reserves <paramref name="length"/> bytes at the end, and has <paramref name="write"/> fill them.
    /// </summary>
    public void Append<TState>(int length, in TState state, SpanWriter<TState> write)
        where TState : allows ref struct
    {
        try
        {
            lock (_lock)
            {
                if (!_isClosed)
                    write(ReserveLocked(length), state);
            }
        }
        catch (OutOfMemoryException exception)
        {
            Fail(exception);
        }
    }

    /// <summary>Starts sending. If a send is pending, the queued bytes follow it automatically.</summary>
    public void Flush()
    {
        ReadOnlyMemory<byte> part;
        lock (_lock)
        {
            if (_isSending || _isClosed || _queuedBytes == 0)
                return;

            _isSending = true;
            part = NextPartLocked();
        }

        _ = RunSendLoopAsync(part);
    }

    /// <summary>Completes when the queue is empty or closed.</summary>
    public Task WaitUntilEmptyAsync()
    {
        lock (_lock)
        {
            if (_isClosed || _queuedBytes == 0)
                return Task.CompletedTask;

            _emptied ??= new Completion();
            return _emptied.Task;
        }
    }

    /// <summary>
    /// Shuts the connection down once everything queued so far is sent. The queue is then closed, because a later send
    /// would fail, and the reset that follows could discard what the receiver has not read yet.
    /// </summary>
    public void ShutdownWhenSent()
    {
        bool isSent;
        lock (_lock)
        {
            _shutsDownWhenSent = true;
            isSent = _queuedBytes == 0;
            _isClosed |= isSent;
        }

        if (isSent)
            transport.Shutdown();
        else
            Flush();
    }

    /// <summary>Releases the buffers if the queue is idle.</summary>
    public void TrimExcess()
    {
        lock (_lock)
        {
            if (_isSending || _filled > 0 || _capacity == 0)
                return;

            if (_filling.Length > 0)
                ReleaseLocked(_filling);
            if (_sending.Length > 0)
                ReleaseLocked(_sending);

            _filling = [];
            _sending = [];
        }
    }

    /// <summary>Discards the queued bytes, and all that are appended later.</summary>
    public void Close()
    {
        lock (_lock)
        {
            _isClosed = true;
            _filled = 0;
            _queuedBytes = 0;
            while (_sealedBlocks.TryDequeue(out Block block))
                ReleaseLocked(block.Buffer);

            SignalEmptyLocked();
        }
    }

    private async Task RunSendLoopAsync(ReadOnlyMemory<byte> part)
    {
        int sentWithoutYield = 0;
        try
        {
            while (!part.IsEmpty)
            {
                ValueTask sending = transport.SendAsync(part);
                sentWithoutYield = sending.IsCompleted ? sentWithoutYield + part.Length : 0; // a wait yields too
                await sending.ConfigureAwait(false);
                bool shouldShutDown;
                (part, shouldShutDown) = OnSent(part.Length);
                if (shouldShutDown)
                    transport.Shutdown();

                if (sentWithoutYield >= MaxBytesWithoutYield && !part.IsEmpty)
                {
                    sentWithoutYield = 0;
                    await Platform.Yield();
                }
            }
        }
        catch (Exception exception) when (exception is IOException or SocketException or ObjectDisposedException
            or InvalidOperationException)
        {
            Fail(exception);
        }
    }

    private void Fail(Exception exception)
    {
        Close();
        onFailure(exception);
    }

    /// <summary>Records a finished send. Returns the next part or, if there is none, whether to shut down.</summary>
    private (ReadOnlyMemory<byte> Next, bool ShouldShutDown) OnSent(int length)
    {
        lock (_lock)
        {
            BytesSent += length;
            Sends++;
            _sendingOffset += length;
            _queuedBytes = Math.Max(0, _queuedBytes - length); // already 0 if the queue was closed during the send
            if (_queuedBytes > 0)
                return (NextPartLocked(), false);

            _isSending = false;
            _isClosed |= _shutsDownWhenSent;
            ReleaseLargeSendBufferLocked();
            SignalEmptyLocked();
            return (default, _shutsDownWhenSent);
        }
    }

    private void SignalEmptyLocked()
    {
        _emptied?.SetResult();
        _emptied = null;
    }

    /// <summary>Returns the next part to send. The queue must not be empty.</summary>
    private ReadOnlyMemory<byte> NextPartLocked()
    {
        if (_sendingOffset == _sendingLength)
            TakeNextSendBufferLocked();

        return _sending.AsMemory(_sendingOffset, Math.Min(BlockSize, _sendingLength - _sendingOffset));
    }

    private void TakeNextSendBufferLocked()
    {
        _sendingOffset = 0;
        if (_sealedBlocks.TryDequeue(out Block block))
        {
            if (_sending.Length > 0)
                ReleaseLocked(_sending);

            _sending = block.Buffer;
            _sendingLength = block.Length;
            return;
        }

        // Send what has been appended. Further appends reuse the buffer that was just sent, unless it is large.
        ReleaseLargeSendBufferLocked();
        (_filling, _sending) = (_sending, _filling);
        _sendingLength = _filled;
        _filled = 0;
    }

    private Span<byte> ReserveLocked(int length)
    {
        if (length > _filling.Length - _filled)
            GrowLocked(length);

        Span<byte> reserved = _filling.AsSpan(_filled, length);
        _filled += length;
        _queuedBytes += length;
        _appended += length;
        return reserved;
    }

    /// <summary>Grows the current buffer up to the block size, and then starts a new one.</summary>
    private void GrowLocked(int length)
    {
        long needed = (long)_filled + length;
        if (needed > BlockSize && _filled > 0)
        {
            SealBlockLocked();
            needed = length;
        }

        int predicted = Math.Clamp(_sendingLength, InitialCapacity, MaxPredictedCapacity);
        int capacity = Math.Min(BlockSize, Math.Max(predicted, _filling.Length * 2));
        byte[] larger = BufferPool.Rent((int)Math.Max(needed, capacity));
        _capacity += larger.Length;
        _filling.AsSpan(0, _filled).CopyTo(larger);
        if (_filling.Length > 0)
            ReleaseLocked(_filling);

        _filling = larger;
    }

    private void SealBlockLocked()
    {
        _sealedBlocks.Enqueue(new Block(_filling, _filled));
        _filling = [];
        _filled = 0;
    }

    private void ReleaseLargeSendBufferLocked()
    {
        if (_sending.Length > InitialCapacity)
        {
            ReleaseLocked(_sending);
            _sending = [];
        }
    }

    private void ReleaseLocked(byte[] buffer)
    {
        _capacity -= buffer.Length;
        BufferPool.Return(buffer);
    }

    private readonly record struct Block(byte[] Buffer, int Length);
}
