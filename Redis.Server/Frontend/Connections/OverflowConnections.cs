using System.Net.Sockets;
using System.Text;

namespace Redis.Server.Frontend.Connections;

/// <summary>
/// Inspects the first bytes of connections that arrive beyond maxclients. Peers (other cluster nodes) use the same port
/// as clients and must still get in, or too many clients could lock them out and leave the cluster without a quorum.
/// Health probes must be answered, or an orchestrator would restart a busy node.
/// </summary>
internal sealed class OverflowConnections
{
    /// <summary>The most connections that are inspected at a time. Further ones are rejected immediately.</summary>
    public const int MaxPending = 16;

    /// <summary>The connections beyond maxclients that local operators may open on the Unix socket.</summary>
    public const int UnixSocketReserve = 8;

    // A node sends its handshake as soon as it is connected.
    private static readonly TimeSpan FirstReadTimeout = TimeSpan.FromSeconds(1);

    private const int MaxPeekBytes = 4096;

    private int _pending;

    /// <summary>Whether a connection's first bytes contain RAFT.HEALTH.</summary>
    public static bool IsProbe(ReadOnlySpan<byte> first) => Encoding.ASCII.GetString(first)
        .Contains("raft.health", StringComparison.OrdinalIgnoreCase);

    /// <summary>
    /// If the connection comes from a peer or a health probe, returns its first bytes without consuming them. Returns
    /// an empty buffer for an ordinary client.
    /// </summary>
    public async Task<ReadOnlyMemory<byte>> PeekPrivilegedAsync(Transport transport)
    {
        try
        {
            if (Interlocked.Increment(ref _pending) > MaxPending)
                return default;

            TransportReader input = transport.Reader;

            // ReadAhead only waits for bytes. ReadAsync then adds them to Unread.
            await input.ReadAhead(MaxPeekBytes).WaitAsync(FirstReadTimeout, Platform.Time).ConfigureAwait(false);
            await input.ReadAsync().ConfigureAwait(false);
            ReadOnlyMemory<byte> first = input.Unread[..Math.Min(input.Length, MaxPeekBytes)];
            return first.Span.IndexOf("raft.peer"u8) >= 0 || IsProbe(first.Span) ? first : default;
        }
        catch (Exception exception) when (exception is TimeoutException or IOException or SocketException
            or ObjectDisposedException)
        {
            return default;
        }
        finally
        {
            Interlocked.Decrement(ref _pending);
        }
    }
}
