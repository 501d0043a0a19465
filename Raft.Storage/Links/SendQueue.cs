using System.Net.Sockets;

namespace Raft.Storage;

/// <summary>
/// Bytes on their way out of one connection, in blocks. Writers append at any time; one send is under way at a time and
/// takes all that gathered meanwhile, so a busy connection costs one system call a batch.
/// </summary>
internal sealed class SendQueue(Transport transport, Action<Exception> failed) : IFrameQueue
{
    /// <summary>
    /// Length of a block, and of a send: progress with a slow receiver can be seen before a large batch is through.
    /// </summary>
    public const int BlockSize = 256 * 1024;

    private const int InitialCapacity = 1024;

    // What an idle connection may keep. A burst's buffers are given back.
    private const int KeptCapacity = 64 * 1024;

    // One thread serves all connections. A long reply leaves it after this many bytes, so that others get their turn.
    private const int MostInTurn = 1024 * 1024;

    private readonly Lock _lock = new();
    private readonly Queue<Block> _full = new(0);
    private byte[] _filling = [];
    private byte[] _sending = [];
    private int _filled;
    private int _sent;
    private int _toSend;
    private long _waiting;
    private long _capacity;
    private long _appended;
    private bool _busy;
    private bool _closed;
    private bool _endWhenSent;
    private Completion? _emptied;

    /// <summary>Bytes appended and not yet sent. Any thread.</summary>
    public long Waiting => Volatile.Read(ref _waiting);

    /// <summary>Memory of the buffers. Any thread.</summary>
    public long Capacity => Volatile.Read(ref _capacity);

    /// <summary>Bytes sent since the start.</summary>
    public long BytesSent { get; private set; }

    /// <summary>Bytes appended since the start. Any thread.</summary>
    public long BytesAppended => Volatile.Read(ref _appended);

    /// <summary>Sends since the start.</summary>
    public long Sends { get; private set; }

    /// <summary>Whether nothing is accepted any more. Any thread.</summary>
    public bool IsClosed => Volatile.Read(ref _closed);

    /// <summary>Appends bytes; nothing is sent before <see cref="Flush"/>.</summary>
    /// <remarks>Where there is no memory for what is appended, the connection ends, and nothing else.</remarks>
    public void Append(ReadOnlySpan<byte> bytes)
    {
        try
        {
            lock (_lock)
            {
                // What is longer than a block goes into several, which are all used again.
                while (!_closed && bytes.Length > BlockSize)
                {
                    int room = _filling.Length - _filled;
                    int part = room > 0 ? Math.Min(room, bytes.Length) : BlockSize;
                    bytes[..part].CopyTo(ReserveLocked(part));
                    bytes = bytes[part..];
                }

                if (!_closed)
                    bytes.CopyTo(ReserveLocked(bytes.Length));
            }
        }
        catch (OutOfMemoryException exception)
        {
            Fail(exception);
        }
    }

    /// <summary>
    /// Appends a buffer of <see cref="Buffers"/> without copying it: it belongs to the queue from now on.
    /// </summary>
    public void Append(byte[] buffer, int length)
    {
        lock (_lock)
        {
            if (_closed)
            {
                Buffers.Return(buffer);
                return;
            }

            if (_filled > 0)
                SetAsideLocked();

            _full.Enqueue(new Block(buffer, length));
            _capacity += buffer.Length;
            _waiting += length;
            _appended += length;
        }
    }

    /// <inheritdoc/>
    public void Append<TState>(int length, in TState state, SpanWriter<TState> write)
        where TState : allows ref struct
    {
        try
        {
            lock (_lock)
            {
                if (!_closed)
                    write(ReserveLocked(length), state);
            }
        }
        catch (OutOfMemoryException exception)
        {
            Fail(exception);
        }
    }

    /// <summary>Starts sending unless a send is under way, which will take these bytes too.</summary>
    public void Flush()
    {
        ReadOnlyMemory<byte> part;
        lock (_lock)
        {
            if (_busy || _closed || _waiting == 0)
                return;

            _busy = true;
            part = NextLocked();
        }

        _ = PumpAsync(part);
    }

    /// <summary>Completes once nothing waits to be sent, or the connection has ended.</summary>
    public Task EmptiedAsync()
    {
        lock (_lock)
        {
            if (_closed || _waiting == 0)
                return Task.CompletedTask;

            _emptied ??= new Completion();
            return _emptied.Task;
        }
    }

    /// <summary>Shuts the connection down once everything queued so far is sent.</summary>
    public void ShutdownWhenSent()
    {
        bool isSent;
        lock (_lock)
        {
            _endWhenSent = true;
            isSent = _waiting == 0;
        }

        if (isSent)
            transport.Shutdown();
        else
            Flush();
    }

    /// <summary>Gives back the buffers of a connection that has nothing to send and may not have for long.</summary>
    public void Rest()
    {
        lock (_lock)
        {
            if (_busy || _filled > 0 || _capacity == 0)
                return;

            foreach (byte[] buffer in new ReadOnlySpan<byte[]>([_filling, _sending]))
            {
                if (buffer.Length > 0)
                    GiveBackLocked(buffer);
            }

            (_filling, _sending) = ([], []);
        }
    }

    /// <summary>Drops what is queued; nothing is accepted any more.</summary>
    public void Close()
    {
        lock (_lock)
        {
            _closed = true;
            _filled = 0;
            _waiting = 0;
            while (_full.TryDequeue(out Block block))
                GiveBackLocked(block.Buffer);

            EmptiedLocked();
        }
    }

    private async Task PumpAsync(ReadOnlyMemory<byte> part)
    {
        int inTurn = 0;
        try
        {
            while (!part.IsEmpty)
            {
                ValueTask sending = transport.SendAsync(part);
                inTurn = sending.IsCompleted ? inTurn + part.Length : 0;
                await sending.ConfigureAwait(false);
                bool ends;
                (part, ends) = Sent(part.Length);
                if (ends)
                    transport.Shutdown();

                if (inTurn >= MostInTurn && !part.IsEmpty)
                {
                    inTurn = 0;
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
        failed(exception);
    }

    /// <summary>A part has left: answers the next one, and whether the connection is to end because there is none.</summary>
    private (ReadOnlyMemory<byte> Next, bool Ends) Sent(int length)
    {
        lock (_lock)
        {
            BytesSent += length;
            Sends++;
            _sent += length;
            _waiting = Math.Max(0, _waiting - length); // 0 already if it was closed meanwhile
            if (_waiting > 0)
                return (NextLocked(), false);

            _busy = false;
            GiveBackBlockLocked();
            EmptiedLocked();
            return (default, _endWhenSent);
        }
    }

    private void EmptiedLocked()
    {
        _emptied?.SetResult();
        _emptied = null;
    }

    /// <summary>What is to be sent next; there must be something.</summary>
    private ReadOnlyMemory<byte> NextLocked()
    {
        if (_sent == _toSend)
        {
            _sent = 0;
            if (_full.TryDequeue(out Block block))
            {
                if (_sending.Length > 0)
                    GiveBackLocked(_sending);

                (_sending, _toSend) = (block.Buffer, block.Length);
            }
            else
            {
                GiveBackBlockLocked();
                (_filling, _sending) = (_sending, _filling);
                _toSend = _filled;
                _filled = 0;
            }
        }

        return _sending.AsMemory(_sent, Math.Min(BlockSize, _toSend - _sent));
    }

    private Span<byte> ReserveLocked(int length)
    {
        if (length > _filling.Length - _filled)
            MakeRoomLocked(length);

        Span<byte> reserved = _filling.AsSpan(_filled, length);
        _filled += length;
        _waiting += length;
        _appended += length;
        return reserved;
    }

    /// <summary>Lets the buffer grow up to a block's size, and begins another after that.</summary>
    private void MakeRoomLocked(int length)
    {
        long needed = (long)_filled + length;
        if (needed > BlockSize && _filled > 0)
        {
            SetAsideLocked();
            needed = length;
        }

        int capacity = Math.Min(BlockSize, Math.Max(InitialCapacity, _filling.Length * 2));
        byte[] larger = Buffers.Rent((int)Math.Max(needed, capacity));
        _capacity += larger.Length;
        _filling.AsSpan(0, _filled).CopyTo(larger);
        if (_filling.Length > 0)
            GiveBackLocked(_filling);

        _filling = larger;
    }

    private void SetAsideLocked()
    {
        _full.Enqueue(new Block(_filling, _filled));
        (_filling, _filled) = ([], 0);
    }

    private void GiveBackBlockLocked()
    {
        if (_sending.Length > KeptCapacity)
        {
            GiveBackLocked(_sending);
            _sending = [];
        }
    }

    private void GiveBackLocked(byte[] buffer)
    {
        _capacity -= buffer.Length;
        Buffers.Return(buffer);
    }

    private readonly record struct Block(byte[] Buffer, int Length);
}
