using System.Buffers;
using System.IO.Pipelines;
using System.Runtime.CompilerServices;
using Raft.Storage.Links;

namespace Raft.Storage.LowLevel;

/// <summary>
/// Presents the input of a <see cref="Transport"/> as contiguous bytes, which the parsers of requests and peer frames
/// need. Not thread-safe.
/// </summary>
/// <remarks>
/// <para>
/// Messages are parsed in place, in the pipe's segment. Only a message that spans several reads is assembled in a
/// buffer. That buffer grows geometrically, so copying is linear in the size of the message. It also grows only in
/// proportion to the bytes actually received, so a peer cannot exhaust memory by announcing a huge length. An
/// <c>EpollTransport</c> bypasses the pipe and receives directly into the buffer.
/// </para>
/// <para>
/// Between messages, a client's connection keeps at most a kilobyte. It rents a larger buffer only once bytes have
/// arrived, so memory follows the number of active connections, not of open ones.
/// </para>
/// <para>
/// A read has two steps: <see cref="ReceiveAsync"/> waits for bytes, and <see cref="Accept"/> adds them to
/// <see cref="Unread"/>. A read that completes in the background (<see cref="ReadAhead"/>) therefore never changes
/// <see cref="Unread"/> while the caller is parsing it.
/// </para>
/// </remarks>
internal sealed class TransportReader
{
    // The space that is reserved for an announced message before its bytes have arrived.
    private const int MaxSpeculativeBytes = 32 * 1024;

    private const int MaxPipeRead = 256 * 1024;

    // While reads fill the buffer, it grows up to this size, so that a pipeline takes one system call and one batch.
    private const int MaxAdaptiveCapacity = 16 * 1024;

    private const int InitialCapacity = 1024;

    private readonly Transport _transport;
    private readonly EpollTransport? _epoll;

    // The least size of the next buffer. ExpectFrames sets it, and RaiseMinCapacityIfFilled adapts it to the traffic.
    private int _minCapacity = InitialCapacity;
    private int _maxReusedCapacity = 64 * 1024; // after a larger buffer, the next is of _minCapacity again
    private bool _readsPeerFrames; // or else a client's requests
    private byte[] _buffer = []; // rented from BufferPool; ReplaceBuffer returns it

    // The unread bytes are _window[_start.._end]. The window is the pipe's segment while _segmentEnd is set, and
    // otherwise the buffer.
    private ReadOnlyMemory<byte> _window;
    private int _start;
    private int _end;
    private SequencePosition? _segmentEnd;

    // A read leaves its bytes for Accept in one of three places:
    //   _receivedFromPipe   without epoll;
    //   _rentedByRead       with epoll, if a client's read would otherwise hold a large buffer while it waits;
    //   _buffer[_end..]     with epoll in all other cases, which _readsIntoBuffer marks.
    // The pipe owns _receivedFromPipe, and lends it until AdvanceTo. This reader owns the other two. Accept either
    // makes _rentedByRead the buffer, or copies its bytes and returns it to the pool.
    private ReadOnlySequence<byte> _receivedFromPipe;
    private byte[]? _rentedByRead;
    private bool _readsIntoBuffer;

    // The length of the incomplete message: exact for a peer's frame, but only a lower bound for a client's request.
    private int _messageLength;
    private Task<int>? _readAhead;
    private TimeSlice _timeSlice;

    internal TransportReader(Transport transport)
    {
        _transport = transport;
        _epoll = transport as EpollTransport;
    }

    /// <summary>The bytes received and not consumed. Valid until a read is started or accepted.</summary>
    public ReadOnlyMemory<byte> Unread => _window.Slice(_start, _end - _start);

    /// <summary>The length of <see cref="Unread"/>. Other threads may read it as an estimate.</summary>
    public int Length => _end - _start;

    /// <summary>The memory held for input, in bytes. Other threads may read it as an estimate.</summary>
    public int Capacity => _buffer.Length + (IsWindowInPipe ? Transport.SegmentSize : 0);

    /// <summary>
    /// Whether a <see cref="ReadAhead"/> has been started, and no <see cref="ReceiveAsync"/> has returned it yet.
    /// </summary>
    public bool IsReadingAhead => _readAhead is not null;

    private bool IsAllConsumed => _start == _end;

    private bool IsWindowInPipe => _segmentEnd is not null;

    /// <summary>
    /// Removes bytes from the start of <see cref="Unread"/>. Their memory stays valid until the next read is started or
    /// accepted.
    /// </summary>
    public void Consume(int count)
    {
        Invariant.Check(count >= 0 && count <= Length, "Only received bytes can be consumed.");
        _start += count;
    }

    /// <summary>
    /// Waits for more bytes and appends them to <see cref="Unread"/>; false at the end of the stream.
    /// </summary>
    /// <param name="needed">The minimum length of the incomplete message, as far as it is known.</param>
    public async ValueTask<bool> ReadAsync(int needed = 0) => Accept(await ReceiveAsync(needed).ConfigureAwait(false));

    /// <summary>
    /// The first step of <see cref="ReadAsync"/>: waits for more bytes and returns their number, which must be passed
    /// to <see cref="Accept"/>. It allocates nothing.
    /// </summary>
    /// <param name="needed">The minimum length of the incomplete message, as far as it is known.</param>
    public ValueTask<int> ReceiveAsync(int needed)
    {
        if (_readAhead is not { } started)
            return _timeSlice.Track(StartRead(needed, isReadAhead: false));

        // If a client's input has been consumed since the read began, free its buffer, unless the read is using it.
        if (IsAllConsumed && !_readsIntoBuffer && !_readsPeerFrames)
        {
            _start = _end = 0;
            ReplaceBuffer([]);
        }

        _readAhead = null;
        return _timeSlice.Track(new ValueTask<int>(started));
    }

    /// <summary>Appends the received bytes to <see cref="Unread"/>; false at the end of the stream.</summary>
    /// <param name="received">The result of <see cref="ReceiveAsync"/>.</param>
    public bool Accept(int received)
    {
        if (_rentedByRead is { } rented)
            AcceptRented(rented, received);
        else if (_epoll is not null)
            _end += received;
        else if (received > 0)
            AcceptFromPipe();

        return received > 0;
    }

    /// <summary>
    /// Starts a read, unless one is pending, and returns it. The caller may stop waiting and go on parsing: the next
    /// <see cref="ReceiveAsync"/> returns this read instead of starting another.
    /// </summary>
    /// <param name="needed">The minimum length of the incomplete message, as far as it is known.</param>
    public Task ReadAhead(int needed) => _readAhead ??= StartRead(needed, isReadAhead: true).AsTask();

    /// <summary>
    /// Moves to another thread if this connection has used up its time slice. One thread serves many connections, so
    /// call this before each batch of parsing.
    /// </summary>
    public ValueTask YieldIfBusyAsync() => _timeSlice.YieldIfExpiredAsync(Length);

    /// <summary>Starts a new time slice. Call this before waiting for something other than input.</summary>
    public void ResetTimeSlice() => _timeSlice = default;

    /// <summary>Releases the memory for input after the last read. Idempotent.</summary>
    public void Complete()
    {
        if (IsReadingAhead)
            return; // the pending read may still write to that memory, so it is left to the garbage collector

        _start = 0;
        _end = 0;
        _segmentEnd = null;
        _receivedFromPipe = default;
        ReplaceBuffer([]);
        _transport.OnReaderCompleted();
    }

    /// <summary>
    /// Tunes the buffer for a peer connection. There are few of those, they carry large batches, and each frame's
    /// header gives its exact length.
    /// </summary>
    internal void ExpectFrames(int minCapacity, int maxReusedCapacity)
    {
        _minCapacity = minCapacity;
        _maxReusedCapacity = maxReusedCapacity;
        _readsPeerFrames = true;
    }

    /// <summary>
    /// Stops reusing the current buffer, so that the caller may keep the bytes that it consumed last. Does nothing and
    /// returns false if those bytes are in the pipe's memory, or if a pending read uses the buffer.
    /// </summary>
    internal bool TryDetachConsumed()
    {
        if (IsWindowInPipe || IsReadingAhead)
            return false;

        // The caller now owns the old array, so avoid ReplaceBuffer, which would return it to the pool. The window
        // still points into that array, and the unread bytes are copied from there to a new buffer.
        _buffer = [];
        _messageLength = 0;
        MoveUnreadToBuffer();
        return true;
    }

    /// <summary>
    /// Chooses the memory for the next read, and starts it. During a read ahead, the caller may go on parsing.
    /// </summary>
    /// <remarks>
    /// Without epoll, every read goes through the pipe. With epoll, a peer always receives directly into the buffer. So
    /// does a client, unless it would hold more than a kilobyte while it waits between messages or in a read ahead. In
    /// those two cases, the read rents its memory only once bytes have arrived.
    /// </remarks>
    private ValueTask<int> StartRead(int needed, bool isReadAhead)
    {
        _messageLength = needed;
        _readsIntoBuffer = false;
        RaiseMinCapacityIfFilled();
        ReturnPipeSegment();
        if (IsAllConsumed)
        {
            // The connection may now be idle for long.
            int capacity = CapacityForNextMessage();
            _start = _end = 0;
            ReleaseBufferUnlessReusable(capacity);
            if (_epoll is not null && !MayHoldBetweenMessages(capacity))
                return RentAndReceiveAsync(_epoll, capacity);
        }

        if (_epoll is null)
            return ReadPipeAsync();

        // A read ahead may still be pending when the connection becomes idle, so it must not pin a large buffer.
        if (isReadAhead && !_readsPeerFrames && _buffer.Length > InitialCapacity)
            return RentAndReceiveAsync(_epoll, Math.Min(_buffer.Length, _maxReusedCapacity));

        Reserve(count: 1); // the buffer must not be full; the read may then fill all of its free space
        _readsIntoBuffer = true;
        return _epoll.ReceiveAsync(_buffer.AsMemory(_end));
    }

    /// <summary>The next buffer is as large as this one, unless this one has grown for a large message.</summary>
    private int CapacityForNextMessage() =>
        _buffer.Length > _maxReusedCapacity ? _minCapacity : Math.Max(_buffer.Length, _minCapacity);

    /// <summary>
    /// Whether an idle connection may keep a buffer of this size. A link to another node always may. Clients can be
    /// many, so they keep only the smallest buffer, and none if they receive into the pipe.
    /// </summary>
    private bool MayHoldBetweenMessages(int capacity) =>
        _readsPeerFrames || (_epoll is not null && capacity == InitialCapacity);

    private void ReleaseBufferUnlessReusable(int nextCapacity)
    {
        bool isReusable = MayHoldBetweenMessages(nextCapacity) && _buffer.Length == nextCapacity;
        if (!isReusable)
            ReplaceBuffer([]);
    }

    // A read that has filled the buffer suggests that more bytes were waiting in the socket.
    private void RaiseMinCapacityIfFilled()
    {
        if (_epoll is not null && _end == _buffer.Length && _minCapacity < MaxAdaptiveCapacity)
            _minCapacity = (int)Math.Clamp(2L * _buffer.Length, _minCapacity, MaxAdaptiveCapacity);
    }

    /// <summary>The pipe needs its segment back before the next read.</summary>
    private void ReturnPipeSegment()
    {
        if (_segmentEnd is not { } segmentEnd)
            return;

        _segmentEnd = null;
        MoveUnreadToBuffer();
        _transport.Input.AdvanceTo(segmentEnd);
    }

    /// <summary>Waits without a buffer, and rents one only when the socket is readable.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<int> RentAndReceiveAsync(EpollTransport epoll, int capacity)
    {
        while (true)
        {
            await epoll.WaitUntilReadableAsync().ConfigureAwait(false);
            byte[] buffer = BufferPool.Rent(capacity);
            if (epoll.TryReceive(buffer, out int received))
            {
                _rentedByRead = buffer;
                return received;
            }

            BufferPool.Return(buffer);
        }
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<int> ReadPipeAsync()
    {
        while (true)
        {
            ReadResult result = await _transport.ReadAsync().ConfigureAwait(false);
            if (result.IsCanceled)
                throw new IOException("the connection was closed");

            _receivedFromPipe =
                result.Buffer.Length > MaxPipeRead ? result.Buffer.Slice(0, MaxPipeRead) : result.Buffer;
            if (!_receivedFromPipe.IsEmpty)
                return (int)_receivedFromPipe.Length;

            _transport.Input.AdvanceTo(_receivedFromPipe.End);
            if (result.IsCompleted)
                return 0;
        }
    }

    private void AcceptRented(byte[] rented, int length)
    {
        _rentedByRead = null;
        if (IsAllConsumed)
        {
            ReplaceBuffer(rented);
            _start = 0;
            _end = length;
            return;
        }

        Reserve(length);
        rented.AsSpan(0, length).CopyTo(_buffer.AsSpan(_end));
        _end += length;
        BufferPool.Return(rented);
    }

    private void AcceptFromPipe()
    {
        if (IsAllConsumed && _receivedFromPipe.IsSingleSegment)
        {
            _window = _receivedFromPipe.First;
            _start = 0;
            _end = _receivedFromPipe.First.Length;
            _segmentEnd = _receivedFromPipe.End;
            return;
        }

        int length = (int)_receivedFromPipe.Length;
        Reserve(length);
        _receivedFromPipe.CopyTo(_buffer.AsSpan(_end));
        _end += length;
        _transport.Input.AdvanceTo(_receivedFromPipe.End);
    }

    /// <summary>Copies the unread bytes from a window that is about to become invalid.</summary>
    private void MoveUnreadToBuffer()
    {
        ReadOnlySpan<byte> unread = Unread.Span;
        _window = _buffer;
        _start = 0;
        _end = 0;
        if (unread.IsEmpty)
            return;

        Reserve(unread.Length);
        unread.CopyTo(_buffer);
        _end = unread.Length;
    }

    /// <summary>
    /// Compacts or grows the buffer until at least <paramref name="count"/> bytes are free at its end.
    /// </summary>
    private void Reserve(int count)
    {
        Invariant.Check(!IsWindowInPipe, "The unread bytes must be in the buffer.");
        long length = _end - _start;
        long freeNeeded = Math.Max(count, SpaceInAdvance(length));
        if (freeNeeded <= _buffer.Length - _end)
            return;

        ReadOnlySpan<byte> unread = Unread.Span;
        if (IsCompactingEnough(length, freeNeeded))
        {
            unread.CopyTo(_buffer);
        }
        else
        {
            byte[] larger = BufferPool.Rent(GrownCapacity(length, freeNeeded));
            unread.CopyTo(larger);
            ReplaceBuffer(larger);
        }

        _start = 0;
        _end = (int)length;
    }

    /// <summary>The space to reserve for the part of the message that has not arrived yet.</summary>
    /// <remarks>
    /// A client's request has no exact length, so its buffer at least doubles, and it may reserve as much as is unread.
    /// A peer's frame has an exact length, towards which GrownCapacity grows the buffer.
    /// </remarks>
    private long SpaceInAdvance(long unreadLength)
    {
        long missing = _messageLength - unreadLength;
        long limit = _readsPeerFrames ? MaxSpeculativeBytes : Math.Max(MaxSpeculativeBytes, unreadLength);
        return Math.Min(missing, limit);
    }

    private bool IsCompactingEnough(long unreadLength, long freeNeeded)
    {
        if (_buffer.Length < unreadLength + freeNeeded || _buffer.Length < _minCapacity)
            return false;

        // If the message's full length is unknown, as for a request with many arguments, a little more space is needed
        // after each read. Compacting each time would be quadratic, so a buffer that is more than half full grows
        // instead.
        return _readsPeerFrames || unreadLength <= _buffer.Length / 2;
    }

    private int GrownCapacity(long length, long freeNeeded)
    {
        // The read from the pipe that completes a large message may also bring the start of the next message. Leave
        // space for that, to avoid another copy.
        bool isLargeFromPipe = _epoll is null && _messageLength > MaxPipeRead;
        long message = _messageLength + (isLargeFromPipe ? MaxPipeRead : 0L);

        // At least double the unread length, unless the message's exact length is known.
        bool knowsExactLength = _readsPeerFrames && _messageLength > length;
        long least = Math.Max(length + freeNeeded, knowsExactLength ? 0 : 2 * length);

        // Grow towards the whole message, but to no more than about four times the bytes received.
        long capacity = Math.Max(least, Math.Min(message, (4 * length) + MaxSpeculativeBytes));
        return (int)Math.Clamp(capacity, _minCapacity, Array.MaxLength);
    }

    private void ReplaceBuffer(byte[] buffer)
    {
        if (_buffer.Length > 0)
            BufferPool.Return(_buffer);

        _window = _buffer = buffer;
    }
}
