using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using Redis.Server.Proxy;
using ProxyMoment = Redis.Server.Proxy.Moment;

namespace Redis.Server.Tests.Simulation;

/// <summary>A client's request, known by where it ends in the stream of its connection.</summary>
internal readonly record struct ProxiedCall(SimulatedSocket Client, long EndOffset);

/// <summary>
/// A machine that runs the client-side proxy's own code. It is started at once, and finds a node as time passes.
/// </summary>
internal sealed class SimulatedProxy : IProxyNetwork, ILogger
{
    /// <summary>An address that gives each connection to the next node that runs, even if that is frozen.</summary>
    public const string Balancer = "10.0.1.1";

    // The proxy must give up a connection by itself.
    private static readonly TimeSpan ConnectTimeout = TimeSpan.FromHours(1);

    private readonly SimulatedCluster _cluster;
    private readonly SimulatedProcess _process;
    private readonly List<SimulatedLink> _links = [];
    private readonly HashSet<int> _unheard = [];
    private readonly Dictionary<object, SimulatedSocket> _clientsOfSessions = [];
    private readonly List<(SimulatedSocket Client, TimeSpan At, bool IsAfterError)> _moves = [];
    private readonly List<(SimulatedSocket Client, TimeSpan At)> _refusals = [];
    private readonly List<(SimulatedSocket Client, SimulatedNode? Node, TimeSpan At, SimulatedLink Link)> _dials = [];
    private readonly List<(string Line, TimeSpan At)> _timedLog = [];
    private readonly Dictionary<object, int> _exceededLimits = []; // by session
    private (LinkUnit Unit, int[] Counts) _limits = (default, []);
    private int _balanced;

    /// <summary>A proxy for the nodes with these ids, the preferred one first.</summary>
    public SimulatedProxy(SimulatedCluster cluster, TimeSpan? outageTimeout, int first, params int[] others)
        : this(cluster, outageTimeout, [.. others.Prepend(first).Select(id => cluster[id].Host)])
    {
    }

    /// <param name="cluster">The nodes and their network.</param>
    /// <param name="outageTimeout">Null for the default.</param>
    /// <param name="hosts">
    /// IP addresses, <see cref="Balancer"/>, or names from <see cref="Names"/> or <see cref="SimulatedNameServers"/>.
    /// The default is the addresses of all nodes.
    /// </param>
    public SimulatedProxy(SimulatedCluster cluster, TimeSpan? outageTimeout = null, params string[] hosts)
    {
        _cluster = cluster;
        Machine = cluster.AddOutsider();
        _process = new SimulatedProcess(cluster, Machine) { IsServer = false };
        hosts = hosts.Length > 0 ? hosts : [.. cluster.Members.Select(node => node.Host)];
        byte[] seed = new byte[Tokens.SeedLength];
        cluster.Random.NextBytes(seed);
        Core = new ProxyCore([.. hosts.Select(host => new NodeName(host, SimulatedMachine.Port))],
            outageTimeout ?? ProxyCore.DefaultOutageTimeout, seed, this, this);
        cluster.Network.Listen(_process, client => Accept((SimulatedSocket)client));
        _process.Time.CreateTimer(_ => Enter(Tick), null, TimeSpan.Zero, ProxyCore.TickInterval);
    }

    public ProxyCore Core { get; }

    /// <summary>Its id names the proxy in the faults of <see cref="SimulatedNetwork"/>.</summary>
    public SimulatedNode Machine { get; }

    /// <summary>All lines that it has logged.</summary>
    public List<string> Log { get; } = [];

    /// <summary>The call that each of its tokens belongs to.</summary>
    public Dictionary<string, ProxiedCall> CallsOfTokens { get; } = [];

    /// <summary>The requests that it has rewritten, each with its call and the time of its first sending.</summary>
    public Dictionary<byte[], (ProxiedCall Call, TimeSpan At)> Rewrites { get; } = [];

    /// <summary>Further names and their IP addresses. They may change at any time, and none means a failure.</summary>
    public Dictionary<string, string[]> Names { get; } = [];

    /// <summary>The node that it uses; null before the first has served, and behind the balancer.</summary>
    public SimulatedNode? CurrentNode => _cluster.Nodes.LastOrDefault(node => node.Host == Core.Nodes.Current?.Ip);

    /// <summary>Whether <see cref="Balancer"/> chooses the node with the fewest connections instead.</summary>
    public bool BalancesByConnections { get; set; }

    /// <summary>The number of connections that it has begun.</summary>
    public int Dials { get; private set; }

    /// <summary>The number of links that have failed because of <see cref="LimitLinks"/>.</summary>
    public int ExceededLinks { get; private set; }

    public bool IsStalled => _process.IsPaused;

    /// <summary>Opens a client connection.</summary>
    public SimulatedClient Connect() => new(_cluster, Machine);

    /// <summary>The connections to a node that the proxy has not closed, including that of its probe.</summary>
    public IReadOnlyList<SimulatedSocket> LinksTo(SimulatedNode node) =>
        [.. _links.Where(link => link.PeerId == node.Id && !link.IsClosed).Select(link => link.Socket!)];

    /// <summary>When it has dropped a link to a node that served this client.</summary>
    public IEnumerable<TimeSpan> MovesOf(SimulatedClient client) =>
        _moves.Where(move => move.Client == client.Socket).Select(move => move.At);

    /// <summary>Those of <see cref="MovesOf"/> at which the last reply on the link was an error.</summary>
    public IEnumerable<TimeSpan> MovesAfterErrorOf(SimulatedClient client) =>
        _moves.Where(move => move.Client == client.Socket && move.IsAfterError).Select(move => move.At);

    /// <summary>When a node has answered a call of this client with an error that it stores with no token.</summary>
    public IEnumerable<TimeSpan> RefusalsOf(SimulatedClient client) =>
        _refusals.Where(refusal => refusal.Client == client.Socket).Select(refusal => refusal.At);

    /// <summary>When it has begun a link to a node for this client.</summary>
    public IEnumerable<TimeSpan> DialsOf(SimulatedClient client, SimulatedNode node) =>
        _dials.Where(dial => dial.Client == client.Socket && dial.Node == node).Select(dial => dial.At);

    /// <summary>The node that had the address of this client's last link, when that was begun.</summary>
    public SimulatedNode? LastNodeOf(SimulatedClient client) =>
        _dials.FindLast(dial => dial.Client == client.Socket).Node;

    /// <summary>The addresses under which nodes have known this client's links.</summary>
    public IEnumerable<string> AddressesOf(SimulatedClient client) => _dials
        .Where(dial => dial.Client == client.Socket && dial.Link.Socket is not null)
        .Select(dial => $"{dial.Link.Socket!.Local}");

    /// <summary>What it has logged from the beginning of this client's last link until a time.</summary>
    public IEnumerable<string> LogOfLastLink(SimulatedClient client, TimeSpan until)
    {
        TimeSpan from = _dials.FindLast(dial => dial.Client == client.Socket).At;
        return _timedLog.Where(one => one.At >= from && one.At <= until).Select(one => one.Line);
    }

    /// <summary>Stops the process as SIGSTOP does, or lets it continue.</summary>
    public void Stall(bool isStalled = true) => _process.IsPaused = isStalled;

    public void ShiftWallClock(TimeSpan change) => Machine.ClockSkew += change;

    /// <summary>Nothing passes between the proxy and a node until <see cref="Heal"/>; as in TCP, it waits.</summary>
    public void Cut(SimulatedNode node)
    {
        _cluster.Network.Cut(Machine.Id, node.Id);
        _cluster.Network.Cut(node.Id, Machine.Id);
    }

    /// <summary>
    /// The node gets the requests, but its replies are dropped until <see cref="Heal"/>. A connection that has lost one
    /// delivers nothing more but its end.
    /// </summary>
    public void LoseReplies(SimulatedNode node) => _unheard.Add(node.Id);

    /// <summary>Ends the proxy's cuts and losses of replies.</summary>
    public void Heal()
    {
        _unheard.Clear();
        foreach (SimulatedNode node in _cluster.Nodes)
        {
            _cluster.Network.Join(Machine.Id, node.Id);
            _cluster.Network.Join(node.Id, Machine.Id);
        }
    }

    /// <summary>Resets the connections to a node. What is in flight is lost in both directions.</summary>
    public void ResetLinks(SimulatedNode node)
    {
        foreach (SimulatedSocket socket in LinksTo(node))
            SimulatedLink.Reset(socket);
    }

    /// <summary>
    /// Each client's next link is reset once it has carried the first of these numbers, the link after that at the
    /// second, and so on.
    /// </summary>
    public void LimitLinks(LinkUnit unit, params int[] counts)
    {
        _limits = (unit, counts);
        _exceededLimits.Clear();
    }

    public void EndLinkLimits()
    {
        _limits.Counts = [];
        _links.ForEach(link => link.Limit = null);
    }

    /// <summary>Closes the node's end of these connections in an orderly way, as a balancer may.</summary>
    public void CloseLinks(SimulatedNode node)
    {
        foreach (SimulatedSocket socket in LinksTo(node))
            socket.Peer.CloseByKernel();
    }

    /// <summary>Begins to stop, as at SIGTERM. It closes the rest once <see cref="ProxyCore.IsSettled"/>.</summary>
    public void Stop() => Post(Core.BeginStop);

    /// <summary>Ends the process as kill -9 does.</summary>
    public void Kill()
    {
        _process.Kill();
        _cluster.Network.OnProcessEnded(_process, hasPower: true);
    }

    /// <summary>Gives the core an input, as an event of its own.</summary>
    public void Post(Action input, TimeSpan delay = default) =>
        _cluster.Scheduler.After(delay, _process, () => Enter(input));

    /// <summary>Gives the core an input, within an event of its process.</summary>
    public void Enter(Action input)
    {
        TimeProvider time = _process.Time;
        Core.SetTime(new ProxyMoment(
            time.GetTimestamp() / TimeSpan.TicksPerMillisecond, time.GetUtcNow().ToUnixTimeMilliseconds()));
        try
        {
            input();
        }
        catch (Exception exception)
        {
            _cluster.Scheduler.Fail(new SimulationException("exception", $"proxy: {exception.Message}", exception));
        }
    }

    public bool LosesRepliesOf(int node) => _unheard.Contains(node);

    public void OnAborted(ILinkHandler? handler, bool isAfterError)
    {
        if (ClientOf(handler) is { } client)
            _moves.Add((client, _cluster.Now, isAfterError));
    }

    /// <summary>Records the tokens and the rewritten requests of the calls that a link has in flight.</summary>
    public void OnSent(ILinkHandler? handler)
    {
        if (handler is not NodeLink { Owner: ProxiedClient owner } || ClientOf(handler) is not { } client)
            return;

        CallQueue calls = owner.Calls;
        for (long number = calls.Answered; number < calls.Sent; number++)
        {
            Call call = calls[number];
            ProxiedCall origin = new(client, call.Start + call.Length);
            if (call.Token != 0)
                CallsOfTokens.TryAdd(Core.Tokens.TextOf(call.Token), origin);
            if (call.Frame is { } rewritten)
                Rewrites.TryAdd(rewritten, (origin, _cluster.Now));
        }
    }

    public void OnLimitExceeded(ILinkHandler? handler)
    {
        ExceededLinks++;
        if (handler is NodeLink link)
            _exceededLimits[link.Owner] = _exceededLimits.GetValueOrDefault(link.Owner) + 1;
    }

    public void OnRefusal(ILinkHandler handler)
    {
        if (ClientOf(handler) is { } client)
            _refusals.Add((client, _cluster.Now));
    }

    ILink IProxyNetwork.Connect(string host, string ip, int port, ILinkHandler handler)
    {
        string target = ip == Balancer ? NextBalanced() : ip;
        SimulatedLink link = new(_cluster, this) { Handler = handler, Target = target };
        _links.RemoveAll(static one => one.IsClosed);
        _links.Add(link);
        Dials++;
        object owner = ((NodeLink)handler).Owner;
        if (_clientsOfSessions.GetValueOrDefault(owner) is { } client)
        {
            _dials.Add((client, _cluster.Nodes.LastOrDefault(node => node.Host == target), _cluster.Now, link));
            int exceeded = _exceededLimits.GetValueOrDefault(owner);
            link.Limit = exceeded < _limits.Counts.Length ? new(_limits.Unit, _limits.Counts[exceeded]) : null;
        }

        _ = link.ConnectAsync(cancellation => _process.ConnectAsync(target, port, ConnectTimeout, cancellation));
        return link;
    }

    void IProxyNetwork.Resolve(string host, Action<IReadOnlyList<string>, string> onResolved)
    {
        if (IPAddress.TryParse(host, out _))
            Post(() => onResolved([host], ""));
        else if (Names.TryGetValue(host, out string[]? ips))
            Post(() => onResolved(ips, "it has no address"), _cluster.NameServers.Latency);
        else
            _ = LookUpAsync(host, onResolved);
    }

    IDisposable? ILogger.BeginScope<TState>(TState state) => null;

    bool ILogger.IsEnabled(LogLevel logLevel) => true;

    void ILogger.Log<TState>(
        LogLevel logLevel, EventId eventId, TState state, Exception? exception,
        Func<TState, Exception?, string> formatter)
    {
        Log.Add(formatter(state, exception));
        _timedLog.Add((Log[^1], _cluster.Now));
        _cluster.Trace($"proxy{Machine.Id} {Log[^1]}");
    }

    private SimulatedSocket? ClientOf(ILinkHandler? handler) =>
        handler is NodeLink { Status: not null } link ? _clientsOfSessions.GetValueOrDefault(link.Owner) : null;

    private void Accept(SimulatedSocket socket) => Enter(() =>
    {
        SimulatedLink link = new(_cluster, this);
        link.Handler = Core.Accept(link);
        if (link.Handler is { } session)
            _clientsOfSessions[session] = socket.Peer;

        link.Start(socket);
    });

    private void Tick()
    {
        if (Core.IsClosed)
            return;

        Core.Tick();
        if (Core is { IsStopping: true, IsSettled: true })
            Core.Close();
    }

    private string NextBalanced()
    {
        SimulatedNode[] running = [.. _cluster.Members.Where(node => node.IsUp)];
        if (BalancesByConnections && running.Length > 0)
            return running.MinBy(node => _links.Count(link => link.Target == node.Host && !link.IsClosed))!.Host;

        return running.Length == 0 ? Balancer : running[_balanced++ % running.Length].Host;
    }

    private async Task LookUpAsync(string host, Action<IReadOnlyList<string>, string> onResolved)
    {
        try
        {
            IPAddress[] found = await _cluster.NameServers.LookUpAsync(_process, host).ConfigureAwait(false);
            Post(() => onResolved([.. found.Select(address => address.ToString())], ""));
        }
        catch (SocketException exception)
        {
            Post(() => onResolved([], exception.Message));
        }
    }
}
