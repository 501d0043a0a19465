using Microsoft.Extensions.Logging;

namespace Redis.Server.Proxy;

/// <summary>
/// Chooses the one address that all clients use: at first the earliest listed that serves, and later another only if
/// that is better (<see cref="Probe.YieldsTo"/>).
/// </summary>
internal sealed class NodeSelector(ProxyCore core, IReadOnlyList<NodeName> names)
{
    private const int MaxAddressesOfName = 16;
    private const long HealthyResolveInterval = 30_000;

    // How long the first choice waits for the nodes that are listed earlier.
    private const long StartupWait = 500;

    // After this long without a node that serves, any address is taken for a balancer's.
    private const long LongOutage = 5000;

    private readonly Lookup[] _lookups = [.. names.Distinct().Select(name => new Lookup(name))];
    private NodeAddress[] _addresses = [];
    private long? _firstServedAt;
    private bool _hasRedirected;

    /// <summary>Null until a node has served.</summary>
    public NodeAddress? Current { get; private set; }

    /// <summary>When a node last served, or the proxy started.</summary>
    public long ServedAt { get; private set; }

    /// <summary>Whether a node has ever answered, even if it does not serve.</summary>
    public bool HasReachedNode => Array.Exists(_addresses, static address => address.Probes.Count > 0);

    /// <summary>Says why each address has failed; null unless all names and addresses have failed.</summary>
    public string? DescribeFailures() =>
        Array.TrueForAll(_lookups, static lookup => lookup.HasFailed || lookup.Addresses.Count > 0)
        && Array.TrueForAll(_addresses, static address => address.Failure is not null)
            ? string.Join("; ", _addresses.Select(static address => $"{address}: {address.Failure}")) : null;

    public void Tick(bool isUrgent)
    {
        foreach (Lookup lookup in _lookups)
            ResolveIfDue(lookup);

        long outage = core.Now - ServedAt;
        foreach (NodeAddress address in _addresses)
        {
            bool isNeeded = (isUrgent && address == Current) || outage > Probe.UrgentInterval;
            bool seeksOtherNode = (isNeeded && MayHideOtherNodes(address)) || outage > LongOutage;
            address.Tick(isUrgent, seeksOtherNode);
            if (address.Serves)
                ServedAt = core.Now;
        }

        if (Current is null)
            ChooseFirst();
        else if (Current.IsSuspect || Current.Probes.Exists(static probe => probe.IsAbandoned))
            MoveIfBetter(Current);
    }

    /// <summary>Only a MOVED shows that nodes without RAFT.PROXY have raft.follower-proxy no.</summary>
    public void OnRedirected() => _hasRedirected = true;

    public NodeStatus Judge(NodeStatus status) =>
        _hasRedirected && status is { KnowsProxy: false, IsLeader: false, Serves: true }
            ? status with { Reason = ProxyProtocol.Redirecting } : status;

    /// <summary>Logs that one process gives way to another at the same address.</summary>
    public void OnAbandoned(NodeAddress address, Probe probe)
    {
        if (address == Current && !probe.IsAbandoned)
            core.Logger.LogWarning("Moving from one node at {Node} to another: {Reason}", address, probe.Trouble);
    }

    public void Close() => Array.ForEach(_addresses, static address => address.Close());

    /// <summary>Whether the address may be a balancer's, and only its troubled nodes are known.</summary>
    private bool MayHideOtherNodes(NodeAddress address) =>
        address.Probes.Count > 0 && address.Probes.TrueForAll(static probe => probe.IsSuspect)
        && (address.IsBalancer || _addresses.SelectMany(static one => one.Probes)
            .All(probe => probe.Status.Id == address.Probes[0].Status.Id));

    private void ChooseFirst()
    {
        if (Array.Find(_addresses, static address => address.Serves) is not { } first)
            return;

        _firstServedAt ??= core.Now;
        bool awaitsEarlier =
            _lookups.TakeWhile(lookup => lookup.Name != first.Name).Any(static lookup => lookup.IsPending)
            || _addresses.TakeWhile(address => address != first).Any(static address => !address.WasTried);
        if (awaitsEarlier && core.Now - _firstServedAt < StartupWait)
            return;

        Current = first;
        core.Logger.LogInformation("Using {Node}", first);
    }

    private void MoveIfBetter(NodeAddress current)
    {
        foreach (Probe probe in current.Probes)
        {
            bool yields = current.Probes.Exists(probe.YieldsTo);
            if (yields)
                OnAbandoned(current, probe);

            probe.IsAbandoned = yields;
        }

        NodeAddress? better = _addresses.Where(address => address != current && IsBetter(address))
            .OrderBy(static address => !address.Probes.Exists(static probe => probe.IsReady)).FirstOrDefault();
        if (better is null)
            return;

        core.Logger.LogWarning("Moving from {Old} to {New}: {Reason}", current, better,
            current.Probes.FirstOrDefault()?.Trouble ?? "it cannot be reached");
        Current = better;

        bool IsBetter(NodeAddress address) =>
            address.Probes.Exists(other => other.Serves && current.Probes.TrueForAll(probe => probe.YieldsTo(other)));
    }

    private void ResolveIfDue(Lookup lookup)
    {
        bool isHealthy = lookup.Addresses.Count > 0 && lookup.Addresses.TrueForAll(static address => address.Serves);
        if (lookup.IsPending || core.Now - lookup.AskedAt < (isHealthy ? HealthyResolveInterval : Probe.IdleInterval))
            return;

        lookup.IsPending = true;
        lookup.AskedAt = core.Now;
        Resolve(lookup);
    }

    private void Resolve(Lookup lookup) => core.Network.Resolve(lookup.Name.Host, (ips, failure) =>
    {
        lookup.IsPending = false;
        if (ips.Count == 0 && !lookup.HasFailed)
            core.Logger.LogWarning("Cannot resolve {Name}: {Reason}", lookup.Name.Host, failure);

        // The last known addresses stay while the name servers fail.
        lookup.HasFailed = ips.Count == 0;
        if (!lookup.HasFailed && !core.IsClosed)
            Update(lookup, [.. ips.Distinct().Take(MaxAddressesOfName)]);
    });

    private void Update(Lookup lookup, string[] ips)
    {
        foreach (NodeAddress stale in lookup.Addresses.FindAll(one => one != Current && !ips.Contains(one.Ip)))
        {
            stale.Close();
            lookup.Addresses.Remove(stale);
        }

        foreach (string ip in ips.Where(ip => !lookup.Addresses.Exists(address => address.Ip == ip)))
            lookup.Addresses.Add(new NodeAddress(core, lookup.Name, ip));

        _addresses = [.. _lookups.SelectMany(static one => one.Addresses)];
    }

    private sealed class Lookup(NodeName name)
    {
        public NodeName Name => name;

        public List<NodeAddress> Addresses { get; } = [];

        public long AskedAt { get; set; } = -HealthyResolveInterval;

        public bool IsPending { get; set; }

        public bool HasFailed { get; set; }
    }
}
