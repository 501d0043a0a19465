namespace Redis.Server.Tests.Simulation;

/// <summary>
/// The proxies of a generated run, and their faults. Each of the first nodes has a proxy that prefers it, and most
/// clients that a schedule connects to that node use its proxy instead.
/// </summary>
internal sealed class ProxySteps(SimulatedCluster cluster)
{
    // Longer than the pause that the proxy promises, and short enough for some outages to outlast it.
    private static readonly TimeSpan ShortOutageTimeout = TimeSpan.FromSeconds(4);

    private readonly List<SimulatedProxy> _proxies = [];

    public IReadOnlyList<SimulatedProxy> All => _proxies;

    /// <summary>Time passes until each has found a node.</summary>
    public void Start()
    {
        Random random = Swarm.RandomOf(cluster.Settings.Seed, purpose: 120);
        foreach (SimulatedNode node in cluster.Nodes)
        {
            TimeSpan? outageTimeout = random.Next(4) == 0 ? ShortOutageTimeout : null;
            string[] hosts = random.Next(6) == 0 ? [SimulatedProxy.Balancer]
                : [node.Name, SimulatedNameServers.AllNodes];
            _proxies.Add(new SimulatedProxy(cluster, outageTimeout, hosts));
            _proxies[^1].Machine.Past.Sources = cluster.Nodes;
        }

        cluster.RunUntil(() => _proxies.TrueForAll(proxy => proxy.Core.Nodes.Current is not null));
    }

    /// <summary>The proxy that a client uses in place of a node; null if it connects to the node itself.</summary>
    public SimulatedProxy? Find(string client, SimulatedNode node)
    {
        bool isDirect = (client[^1] + (cluster.Settings.Seed / ServerScheduleGenerator.ProxySeedStep)) % 4 == 0;
        if (_proxies.Count == 0 || isDirect)
            return null;

        return _proxies.Find(proxy => proxy.Machine == node) ?? _proxies[(node.Id - 1) % _proxies.Count];
    }

    /// <summary>Injects a fault between all proxies and a node, or into that node's own proxy.</summary>
    public void Inject(SimulatedNode node, string[] words)
    {
        if (_proxies.Count == 0)
            return;

        SimulatedProxy own = _proxies[(node.Id - 1) % _proxies.Count];
        Action inject = words switch
        {
            ["cut"] => () => _proxies.ForEach(proxy => proxy.Cut(node)),
            ["cut-replies"] => () => _proxies.ForEach(proxy => cluster.Network.Cut(node.Id, proxy.Machine.Id)),
            ["hold"] => () => _proxies.ForEach(proxy => cluster.Network.Hold(proxy.Machine.Id, node.Id)),
            ["reset"] => () => _proxies.ForEach(proxy => proxy.ResetLinks(node)),
            ["close"] => () => _proxies.ForEach(proxy => proxy.CloseLinks(node)),
            ["fail-after", string unit, .. string[] limits] =>
                () => own.LimitLinks(Enum.Parse<LinkUnit>(unit), [.. limits.Select(limit => int.Parse(limit, null))]),
            ["stall"] => () => own.Stall(),
            ["skew", string seconds] => () => own.ShiftWallClock(TimeSpan.FromSeconds(long.Parse(seconds, null))),
            _ => throw new FormatException($"Not a fault of a proxy: {string.Join(' ', words)}"),
        };
        inject();
    }

    public void Heal()
    {
        foreach (SimulatedProxy proxy in _proxies)
        {
            proxy.Stall(false);
            proxy.EndLinkLimits();
        }
    }

    /// <summary>Notes which proxies need not serve until the next call, which comes within the interval.</summary>
    public void Sample(TimeSpan interval)
    {
        const Condition unusable = Condition.Unhealthy | Condition.SlowLeader | Condition.Stopping;
        foreach (SimulatedProxy proxy in _proxies)
        {
            int self = proxy.Machine.Id;
            bool reachesMajority = cluster.Members.Any(node => !node.Past.Was(unusable, cluster.Now, cluster.Now)
                && !cluster.Network.FaultyLinks.Any(link => link == (self, node.Id) || link == (node.Id, self)));
            bool isExcused = proxy.IsStalled || !reachesMajority;
            if (isExcused != proxy.Machine.Past.HasHeldSince(Condition.NoUsableNode, cluster.Now))
                cluster.Trace($"proxy{self} {(isExcused ? "need not serve" : "has to serve")}");

            proxy.Machine.Past.Note(Condition.NoUsableNode, isExcused, interval);
        }
    }
}
