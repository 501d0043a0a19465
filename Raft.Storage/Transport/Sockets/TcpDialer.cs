using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using Raft.Storage.Links;

namespace Raft.Storage.LowLevel;

/// <summary>Opens outbound TCP and TLS connections.</summary>
internal static class TcpDialer
{
    // The Connection Attempt Delay of RFC 8305.
    private static readonly TimeSpan AttemptDelay = TimeSpan.FromMilliseconds(250);

    /// <summary>Connects to a host, with or without TLS.</summary>
    /// <param name="host">
    /// A host name or an IP address. While the name servers are slow or down, a name's last known addresses are used.
    /// </param>
    /// <param name="port">The TCP port.</param>
    /// <param name="timeout">The limit for connecting after the name lookup, and again for the TLS handshake.</param>
    /// <param name="tls">The TLS settings, or null for plain TCP.</param>
    /// <param name="cancellation">Cancels the attempt.</param>
    /// <param name="avoidsSocketLoop">
    /// Whether to use .NET's own asynchronous socket I/O. By default, this library serves its sockets on its own
    /// event loop, which a command-line tool does not need.
    /// </param>
    /// <exception cref="SocketException">The host is unknown or unreachable, or refuses the connection.</exception>
    /// <exception cref="IOException">The attempt timed out, or the handshake failed.</exception>
    public static async Task<Transport> ConnectAsync(string host, int port, TimeSpan timeout,
        SslClientAuthenticationOptions? tls, CancellationToken cancellation, bool avoidsSocketLoop = false)
    {
        Socket? socket = null;
        try
        {
            IPAddress[] addresses = IPAddress.TryParse(host, out IPAddress? literal)
                ? [literal] : await NameCache.Shared.ResolveAsync(host, cancellation).ConfigureAwait(false);
            if (Platform.Simulation is { } simulation)
            {
                return await simulation.ConnectAsync(addresses[0].ToString(), port, timeout, cancellation)
                    .ConfigureAwait(false);
            }

            using CancellationTokenSource limit = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
            limit.CancelAfter(timeout);
            socket = await ConnectToAnyAsync(addresses, port, limit.Token).ConfigureAwait(false);
            SocketTransport plain = avoidsSocketLoop ? new SocketTransport(socket) : SocketLoop.Register(socket);
            if (tls is null)
                return plain;

            limit.CancelAfter(timeout);
            return await TlsHandshake.ConnectAsync(plain, tls, limit.Token).ConfigureAwait(false);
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
    /// Records the address from which a trusted host has connected. It is dialled only if no name server answers and
    /// this process has never resolved the host's name, as after a restart during a DNS outage.
    /// </summary>
    /// <param name="host">The host's name.</param>
    /// <param name="address">The source address of its connection.</param>
    public static void AddHint(string host, IPAddress address)
    {
        if (!IPAddress.TryParse(host, out _))
            NameCache.Shared.AddHint(host, address);
    }

    /// <summary>
    /// Returns the first connection that succeeds. The next address is tried when an attempt fails or is slow (Happy
    /// Eyeballs), so that an AAAA record without a route does not use up the whole timeout.
    /// </summary>
    private static async Task<Socket> ConnectToAnyAsync(IPAddress[] addresses, int port, CancellationToken cancellation)
    {
        if (addresses.Length == 0)
            throw new SocketException((int)SocketError.HostNotFound);

        using CancellationTokenSource race = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        List<Task<Socket>> attempts = [];
        try
        {
            int next = 0;
            while (true)
            {
                if (next < addresses.Length)
                    attempts.Add(ConnectToAsync(addresses[next++], port, race.Token));

                Task[] events = next < addresses.Length
                    ? [.. attempts, Task.Delay(AttemptDelay, race.Token)] : [.. attempts];

                // If the delay ends first, start the next attempt.
                if (await Task.WhenAny(events).ConfigureAwait(false) is not Task<Socket> ended)
                    continue;

                attempts.Remove(ended);

                // Return the first success. If this was the last attempt and it failed, the await throws its error.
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
