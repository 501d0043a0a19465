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

    // Resolved once, so that the node binds the endpoint that was checked.
    private IPEndPoint LocalEndPoint => field ??= options.Listen ?? Resolve();

    public void EnsureProtected()
    {
        if (_tls is not null || options.TrustedNetwork || Platform.IsSimulated)
            return;

        // The resolved endpoint counts, because a machine's own name may stand for all its addresses.
        if (!IPAddress.IsLoopback(LocalEndPoint.Address))
        {
            throw new ArgumentException(
                $"This node would listen on {LocalEndPoint} without TLS, so anyone who reaches that port could read "
                + $"and change its state. Set {nameof(options.Certificate)} and {nameof(options.Authorities)}, or in a "
                + $"host {nameof(RaftHostOptions.CertificateFile)}. If only trusted programs can reach the port, set "
                + $"{nameof(options.TrustedNetwork)} to true.");
        }
    }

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

    /// <exception cref="SocketException">The host is unknown; the message names it.</exception>
    private IPEndPoint Resolve()
    {
        (string host, int port) = RaftNodeOptions.SplitAddress(options.Address, nameof(options.Address));
        try
        {
            return new IPEndPoint(ListenAddress(host, Dns.GetHostAddresses(host), Dns.GetHostName()), port);
        }
        catch (SocketException exception)
        {
            throw CannotListen(exception);
        }
    }

    /// <exception cref="SocketException">The address cannot be bound; the message names it.</exception>
    private Socket Bind()
    {
        IPEndPoint where = LocalEndPoint;
        Socket? listener = null;
        try
        {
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
            throw CannotListen(exception);
        }
    }

    private SocketException CannotListen(SocketException cause) => new(
        (int)cause.SocketErrorCode,
        $"This node cannot listen on {options.Listen?.ToString() ?? options.Address}: {cause.Message}");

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
