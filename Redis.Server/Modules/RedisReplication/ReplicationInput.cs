using System.Text;
using Raft.Storage;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>What comes over a connection between a Redis and its replica, as lines and as bytes.</summary>
internal sealed class ReplicationInput(Transport transport)
{
    private const int Room = 64 * 1024;

    private readonly RequestBuffer _buffer = new();
    private SocketTurn _turn;

    /// <summary>When something last came (<see cref="Environment.TickCount64"/>). Any thread.</summary>
    public long LastHeard { get; private set; } = Environment.TickCount64;

    public ReadOnlyMemory<byte> Unread => _buffer.Unread;

    /// <summary>Puts bytes that came before this was there behind the unread ones.</summary>
    public void Add(ReadOnlySpan<byte> earlier)
    {
        _buffer.MakeRoom(_buffer.Length + earlier.Length);
        earlier.CopyTo(_buffer.Room.Span);
        _buffer.Add(earlier.Length);
    }

    /// <summary>The first so many unread bytes are dealt with.</summary>
    public void Take(int count) => _buffer.Take(count);

    /// <summary>Waits for more.</summary>
    /// <exception cref="IOException">Nothing more comes.</exception>
    public async ValueTask ReceiveAsync()
    {
        await _turn.GoOnAsync(_buffer.Length).ConfigureAwait(false);
        _buffer.MakeRoom(_buffer.Length + Room);
        int received = await _turn.Await(transport.ReceiveAsync(_buffer.Room)).ConfigureAwait(false);
        if (received == 0)
            throw new IOException("it closed the connection");

        LastHeard = Environment.TickCount64;
        _buffer.Add(received);
    }

    /// <summary>The next line that is not empty: empty ones only say that the other side is still there.</summary>
    public async ValueTask<string> ReadLineAsync()
    {
        while (true)
        {
            int end = _buffer.Unread.Span.IndexOf((byte)'\n');
            if (end < 0)
            {
                await ReceiveAsync().ConfigureAwait(false);
                continue;
            }

            string line = Encoding.UTF8.GetString(_buffer.Unread.Span[..end]).TrimEnd('\r');
            _buffer.Take(end + 1);
            if (line.Length > 0)
                return line;
        }
    }
}
