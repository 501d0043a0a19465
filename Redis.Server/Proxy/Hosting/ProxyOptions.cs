using System.Net;
using System.Net.Security;
using System.Net.Sockets;

namespace Redis.Server.Proxy;

/// <param name="Nodes">The nodes or balancers, the preferred one first.</param>
internal sealed record ProxyOptions(IReadOnlyList<NodeName> Nodes)
{
    public TimeSpan OutageTimeout { get; init; } = ProxyCore.DefaultOutageTimeout;

    public required NodeDialer Dialer { get; init; }

    /// <summary>The cluster for which an earlier proxy was waiting when it ended.</summary>
    public LostCluster? Lost { get; init; }
}

/// <summary>Opens the connections to nodes.</summary>
internal abstract class NodeDialer
{
    // TCP_USER_TIMEOUT, tcp(7). Without it, a link that the network has dropped is retransmitted for many minutes.
    private const int UserTimeout = 18;

    // A node's kernel acknowledges also during a slow command, so only a dead link is silent for this long.
    private const int IdleSeconds = 4;
    private const int KeepAliveProbes = 4;
    private const int DeadTime = (IdleSeconds + KeepAliveProbes) * 1000;

    /// <summary>Connects a new socket, and returns a stream that owns it.</summary>
    public async Task<Stream> OpenAsync(Socket socket, string host, IPEndPoint address, CancellationToken cancellation)
    {
        // A blocked command is silent for any time, so only keep-alive notices that the network has dropped its link.
        socket.NoDelay = true;
        socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.KeepAlive, true);
        socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveTime, IdleSeconds);
        socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveInterval, 1);
        socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveRetryCount, KeepAliveProbes);
        if (OperatingSystem.IsLinux())
            socket.SetRawSocketOption((int)SocketOptionLevel.Tcp, UserTimeout, BitConverter.GetBytes(DeadTime));

        Stream stream = await ConnectAsync(socket, address, cancellation).ConfigureAwait(false);
        try
        {
            if (TlsOptionsFor(host) is not { } options)
                return stream;

            (stream, Task handshake) = BeginTls(stream, options, cancellation);
            await handshake.ConfigureAwait(false);
            return stream;
        }
        catch
        {
            await stream.DisposeAsync().ConfigureAwait(false);
            throw;
        }
    }

    /// <summary>
    /// Connects without waiting, and returns false if that is still under way. Socket.ConnectAsync would add the socket
    /// to the runtime's epoll, whose thread would then wake for every reply.
    /// </summary>
    protected static bool TryConnect(Socket socket, IPEndPoint address)
    {
        try
        {
            socket.Blocking = false;
            socket.Connect(address);
            return true;
        }
        catch (SocketException exception) when (exception.SocketErrorCode == SocketError.WouldBlock)
        {
            return false;
        }
    }

    protected static void ThrowIfFailed(Socket socket)
    {
        if (socket.GetSocketOption(SocketOptionLevel.Socket, SocketOptionName.Error) is int error and not 0)
            throw new SocketException(error);
    }

    /// <summary>Null for plain TCP.</summary>
    protected abstract SslClientAuthenticationOptions? TlsOptionsFor(string host);

    protected virtual (Stream Secure, Task Handshake) BeginTls(
        Stream plain, SslClientAuthenticationOptions options, CancellationToken cancellation)
    {
        SslStream secure = new(plain);
        return (secure, secure.AuthenticateAsClientAsync(options, cancellation));
    }

    protected abstract ValueTask<Stream> ConnectAsync(
        Socket socket, IPEndPoint address, CancellationToken cancellation);
}
