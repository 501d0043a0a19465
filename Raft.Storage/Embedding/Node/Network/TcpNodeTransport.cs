using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using Raft.Storage.Links;

namespace Raft.Storage.Node;

internal sealed class TcpNodeTransport(RaftNodeOptions options) : INodeTransport
{
    private static readonly IPAddress DebianHostAddress = new([127, 0, 1, 1]);

    private readonly NodeTls? _tls = options.Certificate is null ? null : new NodeTls(options);

    public IDisposable Listen(ConnectionHandler handler, ILogger logger)
    {
        int port = RaftNodeOptions.SplitAddress(options.Address, nameof(options.Address)).Port;
        if (Platform.ListenIfSimulated(port, ServeSimulated) is { } simulated)
            return simulated;

        Socket listener = Bind();
        _ = AcceptLoop.RunAsync(
            listener.AcceptAsync, socket => _ = Task.Run(() => ServeAsync(socket, handler)), logger);
        return new Listening(listener, _tls?.WatchFiles(logger));

        void ServeSimulated(Transport accepted) =>
            _ = handler($"{accepted.Remote}", _ => Task.FromResult(WithUserTimeout(accepted)));
    }

    public async Task<Transport> ConnectAsync(string address, CancellationToken cancellation)
    {
        (string host, int port) = RaftNodeOptions.SplitAddress(address, nameof(address));
        SslClientAuthenticationOptions? tls = _tls?.ClientTo(host);
        return WithUserTimeout(await TcpDialer.ConnectAsync(
            host, port, NodeConnection.HandshakeTimeout(options), tls, cancellation).ConfigureAwait(false));
    }

    /// <summary>
    /// Chooses the default address to listen on: normally the first address to which the node's host name resolves.
    /// </summary>
    /// <remarks>
    /// The exception is a machine whose own name resolves to a loopback address, as on Debian (127.0.1.1 in
    /// /etc/hosts). Other machines resolve that name to a real address, which this node cannot know. The node then
    /// listens on all addresses.
    /// </remarks>
    internal static IPAddress ListenAddress(string host, IPAddress[] resolved, string machineName)
    {
        IPAddress first = resolved.Length > 0 ? resolved[0] : throw new SocketException((int)SocketError.HostNotFound);
        if (!IsMachineName(host, first, machineName) || !IPAddress.IsLoopback(first))
            return first;
        if (Socket.OSSupportsIPv6)
            return IPAddress.IPv6Any;
        return IPAddress.Any;
    }

    private static bool IsMachineName(string host, IPAddress resolved, string machineName)
    {
        string shortName = host.Split('.')[0];
        if (IPAddress.TryParse(host, out _) || shortName.Equals("localhost", StringComparison.OrdinalIgnoreCase))
            return false;

        return shortName.Equals(machineName.Split('.')[0], StringComparison.OrdinalIgnoreCase)
            || resolved.Equals(DebianHostAddress);
    }

    /// <exception cref="SocketException">The address cannot be bound; the message names it.</exception>
    private Socket Bind()
    {
        (string host, int port) = RaftNodeOptions.SplitAddress(options.Address, nameof(options.Address));
        Socket? listener = null;
        try
        {
            IPEndPoint where = options.Listen
                ?? new IPEndPoint(ListenAddress(host, Dns.GetHostAddresses(host), Dns.GetHostName()), port);
            listener = new Socket(where.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
            if (options.Listen is null && where.Address.Equals(IPAddress.IPv6Any))
                listener.DualMode = true;

            listener.Bind(where);
            listener.Listen();
            return listener;
        }
        catch (SocketException exception)
        {
            listener?.Dispose();
            string address = options.Listen is { } other ? $"{other}" : options.Address;
            throw new SocketException((int)exception.SocketErrorCode,
                $"This node cannot listen on {address}: {exception.Message}");
        }
    }

    private async Task ServeAsync(Socket socket, ConnectionHandler handler)
    {
        using Socket accepted = socket;
        string remote = $"{SocketTransport.EndPointsOf(socket).Remote}";
        await handler(remote, cancellation => AcceptAsync(socket, cancellation)).ConfigureAwait(false);
    }

    private async Task<Transport> AcceptAsync(Socket socket, CancellationToken cancellation)
    {
        socket.NoDelay = true;
        return WithUserTimeout(_tls is null
            ? SocketLoop.Register(socket)
            : await TlsHandshake.AcceptAsync(socket, _tls.Server(), cancellation).ConfigureAwait(false));
    }

    /// <summary>Sets TCP_USER_TIMEOUT, so that a dead peer is detected without minutes of retransmissions.</summary>
    private Transport WithUserTimeout(Transport transport)
    {
        transport.SetUserTimeout(options.Raft.ElectionTimeout * 4);
        return transport;
    }

    private sealed class Listening(Socket listener, IDisposable? watch) : IDisposable
    {
        public void Dispose()
        {
            watch?.Dispose();
            listener.Dispose();
        }
    }
}
