using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>Receives what a client sends, also while its requests wait for replies. Network thread only.</summary>
internal sealed class ClientInput(Transport transport, ClientSession session)
{
    private const int MaxReadAhead = 1024 * 1024;

    // The end of a blocked client's connection comes after all that it has pipelined, and must be noticed.
    private const int MaxReadAheadWhileBlocked = 64 * 1024 * 1024;

    private readonly RequestBuffer _buffer = new();
    private long _bytes;
    private long _reads;
    private Task<int>? _receiving;
    private SocketTurn _turn;
    private bool _hasEnded;

    /// <summary>Received and not parsed yet.</summary>
    public ReadOnlyMemory<byte> Unread => _buffer.Unread;

    public int Length => _buffer.Length;

    public int Capacity => _buffer.Capacity;

    /// <summary>Bytes since the start. Any thread.</summary>
    public long Bytes => Volatile.Read(ref _bytes);

    /// <summary>Reads since the start. Any thread.</summary>
    public long Reads => Volatile.Read(ref _reads);

    /// <summary>Begins with bytes that were received before the connection object existed.</summary>
    public void Begin(ReadOnlyMemory<byte> first)
    {
        _buffer.MakeRoom(first.Length);
        first.CopyTo(_buffer.Room);
        _buffer.Add(first.Length);
    }

    /// <summary>Marks bytes as parsed. They stay where they are until more is received.</summary>
    public void Take(int consumed) => _buffer.Take(consumed);

    /// <summary>Drops what is not parsed.</summary>
    public void Clear() => _buffer.Clear();

    /// <summary>Lets other connections be served if this one has been served for long.</summary>
    public ValueTask GoOnAsync() => _turn.GoOnAsync(Length);

    /// <summary>
    /// Waits for bytes, which <see cref="Add"/> then takes. Not async: that would be an object a request.
    /// </summary>
    /// <param name="needed">Length of the request that is not complete, as far as it is known.</param>
    public ValueTask<int> ReceiveAsync(int needed)
    {
        if (_receiving is { } begun)
        {
            _receiving = null;
            return _turn.Await(new ValueTask<int>(begun));
        }

        _buffer.MakeRoom(needed);
        return _turn.Await(transport.ReceiveAsync(_buffer.Room));
    }

    /// <summary>Takes the received bytes; false if the client sends no more.</summary>
    public bool Add(int received)
    {
        session.LastActiveAt = Platform.TickCount;
        _buffer.Add(received);
        _bytes += received;
        _reads++;
        _hasEnded |= received == 0;
        return received > 0;
    }

    /// <summary>Receives until a task has ended or bytes have come; false if the client sends no more.</summary>
    public async ValueTask<bool> ReceiveBesideAsync(Task ended, int needed, bool isBlocked)
    {
        if (!_hasEnded && _receiving is null && Length < (isBlocked ? MaxReadAheadWhileBlocked : MaxReadAhead))
        {
            _buffer.MakeRoom(needed);
            _receiving = transport.ReceiveAsync(_buffer.Room).AsTask();
        }

        if (!ended.IsCompleted && _receiving is not { IsCompleted: true })
            _turn = default; // others are served while this one waits

        if (_receiving is null || await Task.WhenAny(ended, _receiving).ConfigureAwait(false) == ended)
        {
            await ended.ConfigureAwait(false);
            return true;
        }

        return Add(await ReceiveAsync(needed).ConfigureAwait(false));
    }

    /// <summary>What is not parsed, and what the read under way brings: no other read may begin before that.</summary>
    public async Task<ReadOnlyMemory<byte>> RestAsync()
    {
        if (_receiving is not null)
            Add(await ReceiveAsync(needed: 0).ConfigureAwait(false));

        return Unread;
    }
}
