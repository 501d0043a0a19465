using System.Net.Security;
using System.Net.Sockets;

namespace Redis.Server.Frontend.Peers;

/// <summary>Connects the blocking <see cref="RespClient"/> of a command-line tool.</summary>
internal static class RespDialer
{
    /// <param name="host">A host name or an IP address.</param>
    /// <param name="port">The TCP port.</param>
    /// <param name="timeout">The limit for connecting, and for each reply.</param>
    /// <param name="tls">The TLS settings, or null for plain TCP.</param>
    /// <exception cref="IOException">The connection failed or timed out.</exception>
    public static RespClient Open(string host, int port, TimeSpan timeout, SslClientAuthenticationOptions? tls = null)
    {
        try
        {
            // A tool uses the runtime's sockets, because it has no need for the server's epoll thread.
            Task<Transport> connecting =
                TcpDialer.ConnectAsync(host, port, timeout, tls, CancellationToken.None, avoidsSocketLoop: true);
            _ = Platform.TryWait(connecting, Timeout.InfiniteTimeSpan); // the dialer has the deadline
            Transport transport = connecting.GetAwaiter().GetResult();
            return new RespClient(transport, transport.Close) { ReplyTimeout = timeout, TryWait = Platform.TryWait };
        }
        catch (Exception exception) when (exception is SocketException or IOException)
        {
            throw new IOException($"cannot connect to {host}:{port}: {exception.Message}", exception);
        }
    }
}
