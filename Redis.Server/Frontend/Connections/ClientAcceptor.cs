using System.Net;
using System.Net.Sockets;
using System.Text;
using Microsoft.Extensions.Logging;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Memory;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Connections;

/// <summary>
/// Turns an accepted socket into a client: runs the TLS handshake, and enforces protected mode, maxclients and the
/// <see cref="TlsMemory"/>, if the node has one.
/// </summary>
internal sealed class ClientAcceptor(
    ConnectionContext connections, PipelineContext node, TlsEndpoint tls, TlsMemory? memory, Func<byte[]> healthReply)
{
    private static readonly byte[] TooManyClients = "-ERR max number of clients reached\r\n"u8.ToArray();

    private static readonly byte[] ProtectedModeError = Encoding.ASCII.GetBytes(
        "-DENIED Redis is running in protected mode because protected mode is enabled and no password is set for the default user. " +
        "In this mode connections are only accepted from the loopback interface. " +
        "If you want to connect from external computers to Redis you may adopt one of the following solutions: " +
        "1) Just disable protected mode sending the command 'CONFIG SET protected-mode no' from the loopback interface by connecting to Redis " +
        "from the same host the server is running, however MAKE SURE Redis is not publicly accessible from internet if you do so. " +
        "Use CONFIG REWRITE to make this change permanent. " +
        "2) Alternatively you can just disable the protected mode by editing the Redis configuration file, and setting the protected mode " +
        "option to 'no', and then restarting the server. " +
        "3) If you started the server manually just for testing, restart it with the '--protected-mode no' option. " +
        "4) Setup a an authentication password for the default user. " +
        "NOTE: You only need to do one of the above things in order for the server to start accepting connections from the outside.\r\n");

    private readonly OverflowConnections _overflow = new();
    private readonly ProtectedMode _protectedMode = new(node.Options, node.Users);
    private int _pendingHandshakes;

    /// <summary>Takes ownership of a socket without TLS. Does not block.</summary>
    public void AcceptPlain(Socket socket)
    {
        Configure(socket);
        bool isTcp = socket.AddressFamily != AddressFamily.Unix;
        Transport.Accept(socket, transport =>
        {
            try
            {
                Accept(transport, isTcp);
            }
            catch (Exception exception)
            {
                node.Logger.LogDebug("Error accepting a client connection: {Reason}", exception.Message);
                transport.Close();
            }
        });
    }

    /// <summary>
    /// Takes ownership of a socket on the TLS port. A pending handshake counts toward maxclients, so that
    /// unauthenticated peers cannot exhaust the file descriptors.
    /// </summary>
    public async Task AcceptTlsAsync(Socket socket)
    {
        string address = "";
        try
        {
            address = $"{socket.RemoteEndPoint}";
            int pending = Interlocked.Increment(ref _pendingHandshakes);
            // A few handshakes may exceed either limit, because only the first request shows whether another node has
            // connected.
            bool hasMemory = memory?.MayShakeHands(pending) != false;
            const int tolerated = OverflowConnections.MaxPending;
            bool exceedsMaxClients = node.Clients.Count + pending > (long)node.Options.MaxClients + tolerated;
            bool exceedsMemory = !hasMemory && pending > tolerated;
            if (exceedsMaxClients || exceedsMemory)
            {
                node.Clients.CountRejected();
                socket.Dispose();
                return;
            }

            Configure(socket);
            Transport transport = await tls.AcceptAsync(socket).ConfigureAwait(false);
            Accept(transport, isTcp: true);
        }
        catch (CertificateRefusedException exception)
        {
            node.Logins.RefusalLog.LogCertificate(address, exception.Reason);
        }
        catch (Exception exception) when (exception is IOException or SocketException or ObjectDisposedException)
        {
            node.Logger.LogDebug("Error accepting a client connection: {Reason}", exception.Message);
        }
        finally
        {
            Interlocked.Decrement(ref _pendingHandshakes);
        }
    }

    private void Configure(Socket socket)
    {
        if (socket.AddressFamily != AddressFamily.Unix)
        {
            socket.NoDelay = true;
            ApplyKeepAlive(socket, (int)node.Options.TcpKeepAlive.TotalSeconds);
        }
    }

    /// <summary>Admits or rejects an open connection.</summary>
    public void Accept(Transport transport, bool isTcp)
    {
        long maxClients = (long)node.Options.MaxClients + (isTcp ? 0 : OverflowConnections.UnixSocketReserve);
        bool isBarredByProtectedMode = _protectedMode.Rejects(transport.Remote);
        bool isFull = node.Clients.Count >= maxClients || (transport.IsEncrypted && memory is { IsExhausted: true });
        if (isFull && isBarredByProtectedMode)
            _ = RejectAsync(transport, TooManyClients);
        else if (isFull)
            _ = AcceptOverLimitAsync(transport, isTcp);
        else if (isBarredByProtectedMode)
            _ = RejectAsync(transport, ProtectedModeError);
        else
            StartClient(transport, isTcp, isOverLimit: false);
    }

    /// <summary>
    /// Handles a connection beyond maxclients. The connection's first bytes show who has connected. Another node is
    /// admitted, so that clients cannot lock out the quorum. A health probe is answered. Any other client is rejected.
    /// </summary>
    private async Task AcceptOverLimitAsync(Transport transport, bool isTcp)
    {
        ReadOnlyMemory<byte> first = await _overflow.PeekPrivilegedAsync(transport).ConfigureAwait(false);
        if (first.IsEmpty)
            await RejectAsync(transport, TooManyClients).ConfigureAwait(false); // neither a node nor a probe
        else if (OverflowConnections.IsProbe(first.Span))
            await ReplyAndCloseAsync(transport, healthReply()).ConfigureAwait(false);
        else
            StartClient(transport, isTcp, isOverLimit: true);
    }

    private void StartClient(Transport transport, bool isTcp, bool isOverLimit)
    {
        ClientConnection client = new(connections, transport, new ClientInfo
        {
            Id = node.Clients.NextId(),
            Address = isTcp ? $"{transport.Remote}" : $"{node.Options.UnixSocket}:0",
            LocalAddress = isTcp ? $"{transport.Local}" : $"{node.Options.UnixSocket}:0",
            Logins = new ConnectionLogins(node.Users),
            IsOnUnixSocket = !isTcp,
            ModulePort = node.Hooks.Ports.Find(port => port.Number == (transport.Local as IPEndPoint)?.Port),
        });
        if (transport.IsEncrypted && memory is not null && !isOverLimit)
            client.Socket.MayGrow = () => AllowGrowthOrCountEviction(client, memory);

        client.Info.Logins.Admit(node.Group.ReadTime());
        node.Clients.Add(client);
        _ = new ConnectionLoop(node, client).RunAsync(isOverLimit);
    }

    /// <summary>Called before a client's TLS buffers grow. If it returns false, the connection ends.</summary>
    private bool AllowGrowthOrCountEviction(ClientConnection client, TlsMemory limit)
    {
        if (limit.MayGrow() || client.IsReplica || client.Info.IsExemptFromEviction)
            return true;

        client.LogOutOfMemory("TLS buffers");
        node.Clients.CountEvicted();
        return false;
    }

    private Task RejectAsync(Transport transport, byte[] refusal)
    {
        node.Clients.CountRejected();
        return ReplyAndCloseAsync(transport, refusal);
    }

    private static async Task ReplyAndCloseAsync(Transport transport, byte[] reply)
    {
        try
        {
            await transport.SendAsync(reply).ConfigureAwait(false);
            transport.Shutdown();
        }
        catch (Exception exception) when (exception is IOException or SocketException or ObjectDisposedException)
        {
            // The client has closed the connection already.
        }
        finally
        {
            transport.Close();
        }
    }

    private static void ApplyKeepAlive(Socket socket, int seconds)
    {
        if (seconds == 0)
            return;

        socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.KeepAlive, true);
        try
        {
            const SocketOptionLevel tcp = SocketOptionLevel.Tcp;
            socket.SetSocketOption(tcp, SocketOptionName.TcpKeepAliveTime, seconds);
            socket.SetSocketOption(tcp, SocketOptionName.TcpKeepAliveInterval, Math.Max(1, seconds / 3));
            socket.SetSocketOption(tcp, SocketOptionName.TcpKeepAliveRetryCount, 3);
        }
        catch (SocketException)
        {
            // A system without these options (Wine) keeps its default intervals. Redis ignores the failure, too.
        }
    }
}
