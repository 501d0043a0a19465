using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Connections;

/// <summary>
/// Listens on the configured addresses, and rebinds them after CONFIG SET. Accepted sockets go to a
/// <see cref="ClientAcceptor"/>.
/// </summary>
internal sealed class Listener : IDisposable
{
    private readonly ServerOptions _options;
    private readonly INodeControl _control;
    private readonly ModuleHooks _hooks;
    private readonly ILogger _logger;
    private readonly List<BoundAddress> _bound = [];
    private readonly ClientAcceptor _acceptor;
    private readonly NodeStatus _status;

    public Listener(ServerOptions options, INodeControl control, NodeStatus status, ModuleHooks hooks, ILogger logger,
        ClientAcceptor acceptor)
    {
        _options = options;
        _control = control;
        _hooks = hooks;
        _logger = logger;
        _status = status;
        _acceptor = acceptor;
        options.Table.OnApply(option => option.Name is "port" or "tls-port" or "bind", Rebind);
    }

    private IEnumerable<Endpoint> Configured
    {
        get
        {
            // Modules may add ports, such as the Sentinel port. Those use TLS if the plaintext port is disabled (0).
            (int Port, bool WithTls)[] ports = [(_options.Port, false), (_options.Tls.Port, true),
                .. _hooks.Ports.Select(port => (port.Number, _options.Port == 0))];
            return from listen in ports
                   where listen.Port > 0
                   from address in _options.Bind
                   select new Endpoint(address, listen.Port, listen.WithTls);
        }
    }

    /// <summary>Opens all ports. Their connections wait until <see cref="StartAccepting()"/>.</summary>
    /// <exception cref="SocketException">An address cannot be bound, or none is configured.</exception>
    public void Open()
    {
        foreach (Endpoint endpoint in Configured)
            Bind(endpoint);

        if (_options.UnixSocket.Length > 0)
            BindUnixSocket(_options.ResolvePath(_options.UnixSocket));

        if (_bound.TrueForAll(bound => bound.Socket is null))
        {
            string ports = $"port is {_options.Port}, tls-port {_options.Tls.Port}";
            throw new SocketException(
                (int)SocketError.AddressNotAvailable,
                $"Configured to not listen anywhere: {ports}, bind '{string.Join(' ', _options.Bind)}'");
        }
    }

    /// <summary>Logs that the node is ready. Programs wait for that line, so every port must be open by now.</summary>
    public void StartAccepting() => StartAccepting([.. _bound]);

    public void Dispose()
    {
        _status.HasClosedPorts = true;
        foreach (BoundAddress bound in _bound.ToArray())
            bound.Socket?.Dispose();
    }

    /// <summary>
    /// Applies a change of port, tls-port or bind, and returns an error or null. Old sockets are closed first, because
    /// a wildcard address conflicts with a specific one. If binding fails, the old addresses are bound again. Clients
    /// stay connected.
    /// </summary>
    private string? Rebind(IReadOnlyList<Option> changed)
    {
        bool isOpen = _bound.Count > 0 && !_status.HasClosedPorts;
        if (!isOpen)
            return null;

        Endpoint[] wanted = [.. Configured];
        if (CheckReachableByPeers(wanted) is { } error)
            return error;

        BoundAddress[] removed = [.. _bound.Where(bound => bound.IsTcp && !wanted.Contains(bound.Endpoint))];
        Close(removed);
        BoundAddress[] kept = [.. _bound];
        try
        {
            foreach (Endpoint endpoint in wanted.Where(one => !kept.Any(bound => bound.Endpoint == one)))
                Bind(endpoint);

            if (_control.HasPeers && _options.Raft.Address.Length == 0)
                _control.AnnounceAddress();

            return null;
        }
        catch (SocketException exception)
        {
            _logger.LogWarning("{Option} is unchanged: {Reason}", changed[0].Name, exception.Message);
            Close([.. _bound.Except(kept)]);
            foreach (BoundAddress bound in removed)
                Bind(bound.Endpoint);

            return changed[0].Name == "bind" ? "Failed to bind to specified addresses."
                : "Unable to listen on this port. Check server logs.";
        }
        finally
        {
            // These are the new addresses, or after a failure the old ones that were bound again.
            StartAccepting([.. _bound.Except(kept)]);
        }
    }

    /// <summary>
    /// Returns an error if the peers could no longer reach this node. If raft.addr is set, the node must keep listening
    /// on that address. Otherwise the node may move to any address that it can announce to its peers.
    /// </summary>
    private string? CheckReachableByPeers(IReadOnlyList<Endpoint> wanted)
    {
        if (!_control.HasPeers)
            return null;

        string fixedAddress = _options.Raft.Address;
        if (!wanted.Any(one => one.Port == _options.AdvertisedPort))
        {
            return fixedAddress.Length > 0
                ? $"the other nodes reach this one at raft.addr {fixedAddress}"
                : "the other nodes reach this one at its port, and there would be none";
        }

        string announced = HostPort.Parse(_control.AnnouncedAddress ?? fixedAddress).Host;
        return WouldBecomeUnreachable(announced, isFixed: fixedAddress.Length > 0, wanted)
            ? $"the other nodes reach this one at {announced}" : null;
    }

    private bool WouldBecomeUnreachable(string announced, bool isFixed, IReadOnlyList<Endpoint> wanted)
    {
        IEnumerable<string> before = _bound.Where(bound => bound.IsTcp).Select(bound => bound.Address);
        IEnumerable<string> after = wanted.Select(one => one.Address);

        if (isFixed && IPAddress.TryParse(announced, out IPAddress? address))
            return LocalAddresses.IsListenedOn(address, before) && !LocalAddresses.IsListenedOn(address, after);

        // Without a fixed IP address, only a switch to loopback alone is known to cut the node off.
        bool isReachedFromOutside = !LocalAddresses.IsLoopback(announced) && !before.All(IsLoopback);
        return isReachedFromOutside && after.All(IsLoopback);
    }

    /// <summary>Whether a bind address is loopback. A leading "-" only marks the address as optional.</summary>
    private static bool IsLoopback(string address) => LocalAddresses.IsLoopback(address.TrimStart('-'));

    private void Close(IReadOnlyList<BoundAddress> addresses)
    {
        foreach (BoundAddress bound in addresses)
        {
            _bound.Remove(bound);
            bound.Socket?.Dispose();
        }
    }

    private void Bind(Endpoint endpoint)
    {
        (string address, int port, bool withTls) = endpoint;
        if (Platform.ListenIfSimulated(port, transport => _acceptor.Accept(transport, isTcp: true)) is { } listener)
        {
            _bound.Add(new BoundAddress(address, port, withTls, listener));
            return;
        }

        Socket? socket = new BindAddress(address).Listen(port, _options.TcpBacklog, _logger);
        _bound.Add(new BoundAddress(address, port, withTls, socket));
    }

    private void BindUnixSocket(string path) => _bound.Add(new BoundAddress(path, Port: 0, WithTls: false,
        ListenOnUnixSocket(path, _options.TcpBacklog, _options.UnixSocketPermissions)));

    /// <exception cref="SocketException">The path cannot be bound.</exception>
    public static Socket ListenOnUnixSocket(string path, int backlog, UnixFileMode permissions)
    {
        Socket socket = new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        try
        {
            File.Delete(path);
            socket.Bind(new UnixDomainSocketEndPoint(path));
            socket.Listen(backlog);
            if (permissions != UnixFileMode.None && !OperatingSystem.IsWindows())
                File.SetUnixFileMode(path, permissions);

            return socket;
        }
        catch (Exception exception) when (exception
            is SocketException or IOException or UnauthorizedAccessException or ArgumentException)
        {
            socket.Dispose();
            int code = (int)((exception as SocketException)?.SocketErrorCode ?? SocketError.AddressNotAvailable);
            throw new SocketException(code, $"Could not listen on the unixsocket {path}: {exception.Message}");
        }
    }

    private void StartAccepting(BoundAddress[] addresses)
    {
        // All are logged first, because the first client may already close a socket with CONFIG SET.
        foreach (BoundAddress bound in addresses)
        {
            string tls = bound.WithTls ? ", TLS" : "";
            if (bound.Socket is Socket socket)
                _logger.LogInformation("Ready to accept connections on {Address}{Tls}", socket.LocalEndPoint, tls);
        }

        foreach (BoundAddress bound in addresses)
        {
            if (bound.Socket is Socket socket)
            {
                _ = AcceptLoop.RunAsync(socket.AcceptAsync,
                    bound.WithTls ? client => _ = _acceptor.AcceptTlsAsync(client) : _acceptor.AcceptPlain,
                    _logger);
            }
        }
    }

    private sealed record Endpoint(string Address, int Port, bool WithTls);

    /// <summary>
    /// A configured address. It has no socket if it is optional and this machine lacks it. In a simulation, Socket
    /// holds a simulated listener.
    /// </summary>
    private sealed record BoundAddress(string Address, int Port, bool WithTls, IDisposable? Socket)
    {
        public bool IsTcp => Port > 0; // the Unix socket has port 0

        public Endpoint Endpoint => new(Address, Port, WithTls);
    }
}
