using System.Net.Security;
using System.Net.Sockets;

namespace Raft.Storage;

/// <summary>Opens connections.</summary>
internal static class Dialing
{
    /// <summary>A connection to a host, in the clear or by TLS.</summary>
    /// <param name="host">Its name or address.</param>
    /// <param name="port">Where it listens.</param>
    /// <param name="timeout">For the connection, and again for the handshake.</param>
    /// <param name="tls">What to show, and whom to trust; null: in the clear.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <param name="isApart">Whether it is to take no time from those that serve clients.</param>
    /// <exception cref="SocketException">Nobody listens there.</exception>
    /// <exception cref="IOException">There was no answer in time, or the handshake failed.</exception>
    public static async Task<Transport> ConnectAsync(string host, int port, TimeSpan timeout,
        SslClientAuthenticationOptions? tls, CancellationToken cancellation, bool isApart = false)
    {
        if (Platform.Simulation is { } simulation)
            return await simulation.ConnectAsync(host, port, timeout, cancellation).ConfigureAwait(false);

        Socket socket = new(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        try
        {
            using CancellationTokenSource limit = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
            limit.CancelAfter(timeout);
            await socket.ConnectAsync(host, port, limit.Token).ConfigureAwait(false);
            if (tls is null)
                return isApart ? new SocketTransport(socket) : SocketTransport.Of(socket);

            limit.CancelAfter(timeout);
            return await TlsHandshake.ConnectAsync(socket, tls, limit.Token).ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            socket.Dispose();
            throw new IOException($"no answer within {timeout.TotalMilliseconds:0} ms");
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }
}
