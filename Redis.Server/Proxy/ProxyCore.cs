using Microsoft.Extensions.Logging;

namespace Redis.Server.Proxy;

/// <summary>
/// The client-side proxy, which makes the failure of a node a mere pause for its clients. It gives each write a token
/// (RAFT.ONCE), and keeps each call until it is answered. After a failure, it finds out at another node which calls
/// have run (<see cref="Fences"/>), and continues there.
/// </summary>
/// <remarks>
/// It has no clock, thread or I/O. Its host makes one call at a time, into this class or the handler of a link, calls
/// <see cref="SetTime"/> before each of them, and calls <see cref="Tick"/> every <see cref="TickInterval"/>.
/// </remarks>
internal sealed class ProxyCore
{
    public const int MaxClients = 10_000;

    public static readonly TimeSpan TickInterval = TimeSpan.FromMilliseconds(50);
    public static readonly TimeSpan DefaultOutageTimeout = TimeSpan.FromSeconds(20);

    // A longer gap between two inputs means that the proxy itself has stalled.
    private const long MaxStep = 250;

    private readonly List<ProxiedClient> _clients = [];

    /// <param name="nodes">The nodes or balancers, the preferred one first.</param>
    /// <param name="outageTimeout">How long clients wait while no node serves.</param>
    /// <param name="tokenSeed"><see cref="Tokens.SeedLength"/> random bytes.</param>
    /// <param name="network">The network.</param>
    /// <param name="logger">Gets no password and no value.</param>
    public ProxyCore(IReadOnlyList<NodeName> nodes, TimeSpan outageTimeout, ReadOnlySpan<byte> tokenSeed,
        IProxyNetwork network, ILogger logger)
    {
        OutageTimeout = (long)outageTimeout.TotalMilliseconds;
        Network = network;
        Logger = logger;
        Nodes = new NodeSelector(this, nodes);
        Tokens = new Tokens(this, tokenSeed);
        ResentClientTokens = new ResentClientTokens(this);
    }

    public IProxyNetwork Network { get; }

    public ILogger Logger { get; }

    public NodeSelector Nodes { get; }

    public Tokens Tokens { get; }

    public ResentClientTokens ResentClientTokens { get; }

    public DialQueue Dials { get; } = new();

    public ProxyStatistics Statistics { get; } = new();

    public int OpenClients { get; private set; }

    /// <summary>The requests and replies that wait in the proxy.</summary>
    public long BufferedBytes => _clients.Sum(static proxied => proxied.BufferedBytes);

    /// <summary>Whether it has found its cluster, and accepts clients.</summary>
    public bool IsReady => Nodes.Current is not null && !IsDown && !IsStopping;

    public long OutageTimeout { get; }

    public Moment Moment { get; private set; }

    /// <summary>The milliseconds for which the proxy has run. Its own stalls do not count.</summary>
    public long Now { get; private set; }

    /// <summary>Whether no node has served for too long. New connections must then be refused.</summary>
    public bool IsDown { get; private set; }

    /// <summary>Whether a script of one of this proxy's clients may be what keeps its node busy.</summary>
    public bool AwaitsScript => _clients.Exists(static proxied => proxied is { IsClosed: false, AwaitsScript: true });

    public bool IsStopping { get; private set; }

    public bool IsClosed { get; private set; }

    /// <summary>Whether a stop has nothing left to wait for.</summary>
    public bool IsSettled => OpenClients == 0 && !IsReleasing;

    /// <summary>Whether tokens are about to be released.</summary>
    public bool IsReleasing => Tokens.HasWork && Nodes.Current is { Serves: true };

    public void SetTime(Moment moment)
    {
        Now += Math.Clamp(moment.Monotonic - Moment.Monotonic, 0, MaxStep);
        Moment = moment;
    }

    /// <summary>Takes a client's connection, and returns its handler; null if it was closed instead.</summary>
    /// <param name="client">The connection.</param>
    /// <param name="rejection">An error that the client gets instead of being served.</param>
    public ILinkHandler? Accept(ILink client, byte[]? rejection = null)
    {
        rejection ??= OpenClients == MaxClients ? Frames.TooManyClients : null;
        if (IsDown || IsStopping || rejection is not null)
        {
            client.Send(rejection);
            client.Close();
            return null;
        }

        ProxiedClient proxied = new(this, client);
        _clients.Add(proxied);
        OpenClients++;
        proxied.Tick();
        return proxied;
    }

    public void OnClientClosed() => OpenClients--;

    public void Tick()
    {
        _clients.RemoveAll(static proxied => proxied.IsClosed);
        bool isSuspect = Nodes.Current is not { IsSuspect: false };
        bool isUrgent = false;
        foreach (ProxiedClient proxied in _clients)
            isUrgent |= proxied.IsDelayed || (isSuspect && proxied.IsListening);

        Nodes.Tick(isUrgent && !IsDown);
        DetectOutage();
        foreach (ProxiedClient proxied in _clients)
            proxied.Tick();

        Tokens.Tick();
    }

    /// <summary>Takes no more requests, and closes each connection once its calls in flight are settled.</summary>
    public void BeginStop()
    {
        IsStopping = true;
        foreach (ProxiedClient proxied in _clients)
            proxied.SettleAndClose();
    }

    /// <summary>Closes all connections. Writes in doubt get their error first.</summary>
    public void Close()
    {
        IsStopping = IsClosed = true;
        ForgetCluster();
        Nodes.Close();
    }

    /// <summary>Ends all that belongs to the present cluster: the clients' connections, and their tokens.</summary>
    public void ForgetCluster()
    {
        foreach (ProxiedClient proxied in _clients)
            proxied.GiveUp();

        Tokens.Forget();
    }

    private void DetectOutage()
    {
        bool isDown = Now - Nodes.ServedAt >= OutageTimeout;
        if (isDown && !IsDown)
        {
            Logger.LogWarning("No node has served for {Seconds} s: refusing clients. {Troubles}",
                OutageTimeout / 1000, Nodes.DescribeTroubles());
        }
        else if (IsDown && !isDown)
        {
            Logger.LogInformation("A node serves again: accepting clients");
        }

        IsDown = isDown;
    }
}
