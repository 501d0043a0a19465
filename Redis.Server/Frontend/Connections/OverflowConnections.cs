using System.Net.Sockets;
using System.Text;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// Connections that arrive when all places are taken (maxclients). Other nodes still get in, and are recognised by what
/// they send first: if clients could keep nodes out, the cluster would have no quorum. Probes are answered, or whoever
/// watches the node would end it, and all its clients' connections.
/// </summary>
internal sealed class OverflowConnections
{
    /// <summary>How many of them may be examined at a time; others are closed immediately.</summary>
    public const int Most = 16;

    /// <summary>Extra places for operators of this machine, who use the Unix socket.</summary>
    public const int OnUnixSocket = 8;

    // A node sends its handshake as soon as it is connected.
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(1);

    private const int LongestHandshake = 4096;

    private int _count;

    /// <summary>Whether these first bytes are those of a probe (RAFT.HEALTH).</summary>
    public static bool IsProbe(ReadOnlySpan<byte> first) => Encoding.ASCII.GetString(first)
        .Contains("raft.health", StringComparison.OrdinalIgnoreCase);

    /// <summary>What another node or a probe says first; empty if the other side is a client.</summary>
    public async Task<ReadOnlyMemory<byte>> HearAsync(Transport transport)
    {
        try
        {
            if (Interlocked.Increment(ref _count) > Most)
                return default;

            TransportReader input = transport.Reader;
            await input.ReadAhead(LongestHandshake).WaitAsync(Patience, Platform.Time).ConfigureAwait(false);
            await input.ReadAsync().ConfigureAwait(false);
            ReadOnlyMemory<byte> first = input.Unread[..Math.Min(input.Length, LongestHandshake)];
            return first.Span.IndexOf("raft.peer"u8) >= 0 || IsProbe(first.Span) ? first : default;
        }
        catch (Exception exception) when (exception is TimeoutException or IOException or SocketException
            or ObjectDisposedException)
        {
            return default;
        }
        finally
        {
            Interlocked.Decrement(ref _count);
        }
    }
}
