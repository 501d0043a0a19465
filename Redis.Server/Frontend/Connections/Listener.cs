using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>Listens on the configured addresses and accepts connections.</summary>
internal sealed class Listener : IDisposable
{
    private static readonly byte[] TooManyClients = "-ERR max number of clients reached\r\n"u8.ToArray();

    private static readonly byte[] Protected =
        ("-DENIED Redis is running in protected mode because protected mode is enabled and no password is set for the default user. " +
         "In this mode connections are only accepted from the loopback interface. " +
         "If you want to connect from external computers to Redis you may adopt one of the following solutions: " +
         "1) Just disable protected mode sending the command 'CONFIG SET protected-mode no' from the loopback interface by connecting to Redis " +
         "from the same host the server is running, however MAKE SURE Redis is not publicly accessible from internet if you do so. " +
         "Use CONFIG REWRITE to make this change permanent. " +
         "2) Alternatively you can just disable the protected mode by editing the Redis configuration file, and setting the protected mode " +
         "option to 'no', and then restarting the server. " +
         "3) If you started the server manually just for testing, restart it with the '--protected-mode no' option. " +
         "4) Setup a an authentication password for the default user. " +
         "NOTE: You only need to do one of the above things in order for the server to start accepting connections from the outside.\r\n").Select(c => (byte)c).ToArray();

    private readonly ClientServices _services;
    private readonly List<BoundAddress> _bound = [];
    private readonly OverflowConnections _overflow = new();
    private volatile bool _stopped;
    private int _shakingHands;

    public Listener(ClientServices services)
    {
        _services = services;
        services.Options.Table.OnApply(option => option.Name is "port" or "tls-port" or "bind", Move);
    }

    private IEnumerable<(string Address, int Port, bool WithTls)> Wanted
    {
        get
        {
            ServerOptions options = _services.Options;
            (int Port, bool WithTls)[] ways = [(options.Port, false), (options.Tls.Port, true),
                .. _services.Hooks.Ports.Select(port => (port.Number, options.Port == 0))];
            return from way in ways
                   where way.Port > 0
                   from address in options.Bind
                   select (address, way.Port, way.WithTls);
        }
    }

    /// <summary>Begins to listen.</summary>
    /// <exception cref="SocketException">An address is in use or not this machine's, or there is none.</exception>
    public void Start()
    {
        ServerOptions options = _services.Options;
        foreach ((string address, int port, bool withTls) in Wanted)
        {
            Bind(address, port, withTls);
        }

        if (options.UnixSocket.Length > 0)
            BindUnixSocket(options.PathOf(options.UnixSocket));

        if (_bound.TrueForAll(bound => bound.Socket is null))
        {
            string ports = $"port is {options.Port}, tls-port {options.Tls.Port}";
            throw new SocketException(
                (int)SocketError.AddressNotAvailable,
                $"Configured to not listen anywhere: {ports}, bind '{string.Join(' ', options.Bind)}'");
        }
    }

    public void Dispose()
    {
        _stopped = true;
        foreach (BoundAddress bound in _bound.ToArray())
            bound.Socket?.Dispose();
    }

    /// <summary>
    /// CONFIG SET port, tls-port, bind. Old addresses are closed before new ones are opened, as * takes the place of
    /// each address. Connected clients stay.
    /// </summary>
    private string? Move(IReadOnlyList<Option> changed)
    {
        if (_bound.Count == 0 || _stopped)
            return null;

        (string Address, int Port, bool WithTls)[] wanted = [.. Wanted];
        if (CutsNodesOff(wanted) is { } objection)
            return objection;

        BoundAddress[] leaving = [.. _bound.Where(bound => bound.Port > 0 && !wanted.Any(bound.Is))];
        Close(leaving);
        BoundAddress[] staying = [.. _bound];
        try
        {
            foreach ((string address, int port, bool withTls) in wanted.Where(
                one => !staying.Any(bound => bound.Is(one))))
            {
                Bind(address, port, withTls);
            }

            if (_services.HasPeers && _services.Options.Raft.Address.Length == 0)
                _services.Host.IntroduceAnew();

            return null;
        }
        catch (SocketException exception)
        {
            _services.Logger.LogWarning("{Option} stays as it was: {Reason}", changed[0].Name, exception.Message);
            Close([.. _bound.Except(staying)]);
            foreach (BoundAddress bound in leaving)
                Bind(bound.Address, bound.Port, bound.WithTls);

            return changed[0].Name == "bind" ? "Failed to bind to specified addresses."
                : "Unable to listen on this port. Check server logs.";
        }
    }

    /// <summary>
    /// The other nodes must still reach this one: at raft.addr, which cannot change any more, or without it at another
    /// address that it tells them.
    /// </summary>
    private string? CutsNodesOff(IReadOnlyList<(string Address, int Port, bool WithTls)> wanted)
    {
        if (!_services.HasPeers)
            return null;

        string named = _services.Options.Raft.Address;
        if (!wanted.Any(one => one.Port == _services.Options.AdvertisedPort))
        {
            return named.Length > 0
                ? $"the other nodes reach this one at raft.addr {named}"
                : "the other nodes reach this one at its port, and there would be none";
        }

        string known = HostPort.Parse(_services.Host.Mesh.OwnAddress ?? named).Host;
        IEnumerable<string> before = _bound.Where(bound => bound.Port > 0).Select(bound => bound.Address);
        IEnumerable<string> after = wanted.Select(one => one.Address);
        bool isLost = named.Length > 0 && IPAddress.TryParse(known, out IPAddress? address)
            ? OwnAddresses.IsListenedOn(address, before) && !OwnAddresses.IsListenedOn(address, after)
            : !OwnAddresses.IsLoopback(known) && !before.All(IsLocal) && after.All(IsLocal);
        return isLost ? $"the other nodes reach this one at {known}" : null;
    }

    private static bool IsLocal(string address) => OwnAddresses.IsLoopback(address.TrimStart('-'));

    private void Close(IReadOnlyList<BoundAddress> addresses)
    {
        foreach (BoundAddress bound in addresses)
        {
            _bound.Remove(bound);
            bound.Socket?.Dispose();
        }
    }

    private void Bind(string address, int port, bool withTls)
    {
        if (Platform.ListenIfSimulated(port, transport => Welcome(transport, isTcp: true)) is { } listener)
        {
            _bound.Add(new BoundAddress(address, port, withTls, listener));
            return;
        }

        Socket? socket = new BindAddress(address).Listen(port, _services.Options.TcpBacklog, _services.Logger);
        Open(new BoundAddress(address, port, withTls, socket));
    }

    private void BindUnixSocket(string path)
    {
        Socket socket = new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        try
        {
            File.Delete(path);
            socket.Bind(new UnixDomainSocketEndPoint(path));
            socket.Listen(_services.Options.TcpBacklog);
            if (_services.Options.UnixSocketPermissions != UnixFileMode.None && !OperatingSystem.IsWindows())
                File.SetUnixFileMode(path, _services.Options.UnixSocketPermissions);
        }
        catch (Exception exception) when (exception
            is SocketException or IOException or UnauthorizedAccessException or ArgumentException)
        {
            socket.Dispose();
            int code = (int)((exception as SocketException)?.SocketErrorCode ?? SocketError.AddressNotAvailable);
            throw new SocketException(code, $"Could not listen on the unixsocket {path}: {exception.Message}");
        }

        Open(new BoundAddress(path, 0, false, socket));
    }

    private void Open(BoundAddress bound)
    {
        _bound.Add(bound);
        if (bound.Socket is Socket socket)
        {
            string tls = bound.WithTls ? ", TLS" : "";
            _services.Logger.LogInformation("Ready to accept connections on {Address}{Tls}", socket.LocalEndPoint, tls);
            _ = AcceptLoop.RunAsync(socket.AcceptAsync,
                bound.WithTls ? client => _ = WelcomeWithTlsAsync(client) : Enter, _services.Logger);
        }
    }

    private void Enter(Socket socket)
    {
        Prepare(socket);
        bool isTcp = socket.AddressFamily != AddressFamily.Unix;
        Transport.Accept(socket, transport =>
        {
            try
            {
                Welcome(transport, isTcp);
            }
            catch (Exception exception)
            {
                _services.Logger.LogDebug("Error accepting a client connection: {Reason}", exception.Message);
                transport.Close();
            }
        });
    }

    /// <summary>
    /// A connection counts as a client from its TLS handshake on, so that strangers cannot hold more than maxclients
    /// either.
    /// </summary>
    private async Task WelcomeWithTlsAsync(Socket socket)
    {
        string address = "";
        try
        {
            address = $"{socket.RemoteEndPoint}";
            if (_services.Clients.Count + Interlocked.Increment(ref _shakingHands) > _services.Options.MaxClients +
                OverflowConnections.Most)
            {
                _services.Clients.CountRejected();
                socket.Dispose();
                return;
            }

            Prepare(socket);
            Transport transport = await _services.Tls.AcceptAsync(socket).ConfigureAwait(false);
            Welcome(transport, isTcp: true);
        }
        catch (CertificateRefusedException exception)
        {
            _services.Refusals.NoteCertificate(address, exception.Reason);
        }
        catch (Exception exception) when (exception is IOException or SocketException or ObjectDisposedException)
        {
            _services.Logger.LogDebug("Error accepting a client connection: {Reason}", exception.Message);
        }
        finally
        {
            Interlocked.Decrement(ref _shakingHands);
        }
    }

    private void Prepare(Socket socket)
    {
        if (socket.AddressFamily != AddressFamily.Unix)
        {
            socket.NoDelay = true;
            ApplyKeepAlive(socket, (int)_services.Options.TcpKeepAlive.TotalSeconds);
        }
    }

    private void Welcome(Transport transport, bool isTcp)
    {
        long places = _services.Options.MaxClients + (isTcp ? 0 : OverflowConnections.OnUnixSocket);
        bool isRefused = _services.ProtectedMode.Refuses(transport.Remote);
        if (_services.Clients.Count >= places)
            _ = isRefused ? TurnAwayAsync(transport, TooManyClients) : HearAsync(transport, isTcp);
        else if (isRefused)
            _ = TurnAwayAsync(transport, Protected);
        else
            LetIn(transport, isTcp, isOverLimit: false);
    }

    private async Task HearAsync(Transport transport, bool isTcp)
    {
        ReadOnlyMemory<byte> first = await _overflow.HearAsync(transport).ConfigureAwait(false);
        if (first.IsEmpty)
            await TurnAwayAsync(transport, TooManyClients).ConfigureAwait(false);
        else if (OverflowConnections.IsProbe(first.Span))
            await DismissAsync(transport, HealthCommand.Reply(_services)).ConfigureAwait(false);
        else
            LetIn(transport, isTcp, isOverLimit: true);
    }

    private void LetIn(Transport transport, bool isTcp, bool isOverLimit)
    {
        ClientConnection client = new(_services, transport, new ClientSession
        {
            Id = _services.Clients.NextId(),
            Address = isTcp ? $"{transport.Remote}" : $"{_services.Options.UnixSocket}:0",
            LocalAddress = isTcp ? $"{transport.Local}" : $"{_services.Options.UnixSocket}:0",
            Login = _services.Users.Anonymous,
            IsOnUnixSocket = !isTcp,
            ModulePort = _services.Hooks.Ports.Find(port => port.Number == (transport.Local as IPEndPoint)?.Port),
        });
        _services.Admit(client.Session);
        _services.Clients.Add(client);
        _ = client.RunAsync(isOverLimit);
    }

    private Task TurnAwayAsync(Transport transport, byte[] refusal)
    {
        _services.Clients.CountRejected();
        return DismissAsync(transport, refusal);
    }

    private static async Task DismissAsync(Transport transport, byte[] lastWords)
    {
        try
        {
            await transport.SendAsync(lastWords).ConfigureAwait(false);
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
            // A system without these options (Wine) keeps its default intervals. Redis serves the client anyway, too.
        }
    }

    /// <summary>
    /// One address that is listened on; without a socket where the address is not this machine's and may be missing.
    /// </summary>
    private sealed record BoundAddress(string Address, int Port, bool WithTls, IDisposable? Socket)
    {
        public bool Is((string Address, int Port, bool WithTls) other) => (Address, Port, WithTls) == other;
    }
}
