using System.Net;
using System.Net.Security;
using System.Net.Sockets;

namespace Raft.Storage;

/// <summary>Opens connections.</summary>
internal static class Dialing
{
    // The Connection Attempt Delay of RFC 8305.
    private static readonly TimeSpan AttemptDelay = TimeSpan.FromMilliseconds(250);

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

        Socket? socket = null;
        try
        {
            using CancellationTokenSource limit = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
            limit.CancelAfter(timeout);
            IPAddress[] addresses = IPAddress.TryParse(host, out IPAddress? literal)
                ? [literal] : await Dns.GetHostAddressesAsync(host, limit.Token).ConfigureAwait(false);
            socket = await ConnectToAnyAsync(addresses, port, limit.Token).ConfigureAwait(false);
            if (tls is null)
                return isApart ? new SocketTransport(socket) : SocketTransport.Of(socket);

            limit.CancelAfter(timeout);
            return await TlsHandshake.ConnectAsync(socket, tls, limit.Token).ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            socket?.Dispose();
            throw new IOException($"no answer within {timeout.TotalMilliseconds:0} ms");
        }
        catch
        {
            socket?.Dispose();
            throw;
        }
    }

    /// <summary>
    /// The first connection to one of a name's addresses. The next address is tried when an attempt fails or is slow
    /// (Happy Eyeballs), so that an AAAA record without a route does not use up the whole timeout.
    /// </summary>
    private static async Task<Socket> ConnectToAnyAsync(IPAddress[] addresses, int port, CancellationToken cancellation)
    {
        if (addresses.Length == 0)
            throw new SocketException((int)SocketError.HostNotFound);

        using CancellationTokenSource race = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        List<Task<Socket>> attempts = [];
        try
        {
            for (int next = 0; ;)
            {
                if (next < addresses.Length)
                    attempts.Add(ConnectToAsync(addresses[next++], port, race.Token));

                Task[] events = next < addresses.Length
                    ? [.. attempts, Task.Delay(AttemptDelay, race.Token)] : [.. attempts];
                if (await Task.WhenAny(events).ConfigureAwait(false) is not Task<Socket> ended)
                    continue;

                attempts.Remove(ended);
                if (ended.IsCompletedSuccessfully || (attempts.Count == 0 && next == addresses.Length))
                    return await ended.ConfigureAwait(false);
            }
        }
        finally
        {
            race.Cancel();
            foreach (Task<Socket> loser in attempts)
                _ = DiscardAsync(loser);
        }
    }

    private static async Task<Socket> ConnectToAsync(IPAddress address, int port, CancellationToken cancellation)
    {
        Socket socket = new(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        try
        {
            if (address.AddressFamily == AddressFamily.InterNetworkV6 && !Socket.OSSupportsIPv6)
                throw new SocketException((int)SocketError.AddressFamilyNotSupported);

            await socket.ConnectAsync(address, port, cancellation).ConfigureAwait(false);
            return socket;
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }

    private static async Task DiscardAsync(Task<Socket> attempt)
    {
        await ((Task)attempt).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (attempt.IsCompletedSuccessfully)
            (await attempt.ConfigureAwait(false)).Dispose();
    }
}
