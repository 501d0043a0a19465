using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using Raft.Storage.Links;
using Redis.Server.Proxy;

namespace Redis.Server.Tools.Proxy;

/// <summary>
/// Puts the proxy's sockets on the event loop of Raft.Storage, which needs fewer system calls than the runtime's.
/// </summary>
internal sealed class LoopDialer(Func<string, SslClientAuthenticationOptions>? tls) : NodeDialer(tls)
{
    /// <summary>Returns a stream that owns the socket.</summary>
    public static Stream StreamOf(Socket socket) => new TransportStream(SocketLoop.Register(socket));

    protected override async ValueTask<Stream> ConnectAsync(
        Socket socket, IPEndPoint address, CancellationToken cancellation)
    {
        if (!SocketLoop.UsesEpoll)
        {
            await socket.ConnectAsync(address, cancellation).ConfigureAwait(false);
            return StreamOf(socket);
        }

        // ConnectAsync would add the socket to the runtime's epoll too, whose thread would then wake for every reply.
        try
        {
            socket.Blocking = false;
            socket.Connect(address);
        }
        catch (SocketException exception) when (exception.SocketErrorCode == SocketError.WouldBlock)
        {
            // The first send waits for the connection, or reports its failure. One that has come already would be
            // lost when the transport asks for the socket's addresses.
            if (socket.GetSocketOption(SocketOptionLevel.Socket, SocketOptionName.Error) is int error and not 0)
                throw new SocketException(error);
        }

        return StreamOf(socket);
    }

    private sealed class TransportStream(SocketTransport transport)
        : DelegateStream(transport.ReceiveAsync, transport.SendAsync)
    {
        protected override void Dispose(bool disposing)
        {
            transport.Close();
            base.Dispose(disposing);
        }
    }
}
