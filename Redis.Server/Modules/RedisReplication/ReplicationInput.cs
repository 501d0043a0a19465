using System.Text;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// Reads a connection of Redis's replication protocol, which mixes text lines with raw bytes such as an RDB file.
/// </summary>
internal sealed class ReplicationInput(Transport transport)
{
    private const int ReadSize = 64 * 1024;

    private readonly TransportReader _input = transport.Reader;

    /// <summary>When data last arrived (<see cref="Platform.TickCount"/>). Thread-safe.</summary>
    public long LastReceivedAt { get; private set; } = Platform.TickCount;

    public ReadOnlyMemory<byte> Unread => _input.Unread;

    /// <summary>Consumes bytes from the start of <see cref="Unread"/>.</summary>
    public void Take(int count) => _input.Consume(count);

    /// <summary>Waits for more data.</summary>
    /// <exception cref="IOException">The peer has closed the connection.</exception>
    public async ValueTask ReceiveAsync()
    {
        await _input.YieldIfBusyAsync().ConfigureAwait(false);
        if (!await _input.ReadAsync(_input.Length + ReadSize).ConfigureAwait(false))
            throw new IOException("it closed the connection");

        LastReceivedAt = Platform.TickCount;
    }

    /// <summary>Reads the next non-empty line. Empty lines are keepalives.</summary>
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
