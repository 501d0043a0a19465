using System.Text;
using Raft.Storage;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>What comes over a connection between a Redis and its replica, as lines and as bytes.</summary>
internal sealed class ReplicationInput(Transport transport)
{
    private const int Room = 64 * 1024;

    private readonly TransportReader _input = transport.Reader;

    /// <summary>When something last came (<see cref="Environment.TickCount64"/>). Any thread.</summary>
    public long LastHeard { get; private set; } = Environment.TickCount64;

    public ReadOnlyMemory<byte> Unread => _input.Unread;

    /// <summary>The first so many unread bytes are dealt with.</summary>
    public void Take(int count) => _input.Consume(count);

    /// <summary>Waits for more.</summary>
    /// <exception cref="IOException">Nothing more comes.</exception>
    public async ValueTask ReceiveAsync()
    {
        await _input.YieldIfBusyAsync().ConfigureAwait(false);
        if (!await _input.ReadAsync(_input.Length + Room).ConfigureAwait(false))
            throw new IOException("it closed the connection");

        LastHeard = Environment.TickCount64;
    }

    /// <summary>The next line that is not empty: empty ones only say that the other side is still there.</summary>
    public async ValueTask<string> ReadLineAsync()
    {
        while (true)
        {
            int end = _input.Unread.Span.IndexOf((byte)'\n');
            if (end < 0)
            {
                await ReceiveAsync().ConfigureAwait(false);
                continue;
            }

            string line = Encoding.UTF8.GetString(_input.Unread.Span[..end]).TrimEnd('\r');
            _input.Consume(end + 1);
            if (line.Length > 0)
                return line;
        }
    }
}
