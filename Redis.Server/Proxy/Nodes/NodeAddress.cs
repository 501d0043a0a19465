using Microsoft.Extensions.Logging;

namespace Redis.Server.Proxy;

/// <summary>A node or balancer, as the user has named it.</summary>
internal readonly record struct NodeName(string Host, int Port)
{
    public override string ToString() =>
        Host.Contains(':', StringComparison.Ordinal) ? $"[{Host}]:{Port}" : $"{Host}:{Port}";
}

/// <summary>One IP address of a name, with a probe for each node that answers there. A balancer has several.</summary>
internal sealed class NodeAddress(ProxyCore core, NodeName name, string ip) : INodeLinkOwner
{
    private const int MaxProbes = 16;
    private const int QuickDials = 8;
    private const long DialTimeout = 2000;
    private const long WarningInterval = 60_000;

    private readonly ParkedLinks _parked = new();
    private NodeLink? _dial;
    private long _dialedAt = -Probe.IdleInterval;
    private int _dialTimeouts;
    private long _dialTime; // until the status, of the last connection that has got one
    private string? _loggedFailure;
    private long _nextLossWarningAt;
    private long _nextTlsWarningAt;

    public NodeName Name => name;

    public string Ip => ip;

    /// <summary>Whether the name had this address at its last lookup.</summary>
    public bool IsListed { get; set; } = true;

    public List<Probe> Probes { get; } = [];

    public bool IsDialing => _dial is not null;

    public bool IsBalancer => Probes.Count > 1;

    /// <summary>Whether a connection has succeeded or failed.</summary>
    public bool WasTried => Probes.Count > 0 || _loggedFailure is not null;

    /// <summary>Whether the last connection has failed.</summary>
    public bool HasFailed => _loggedFailure is not null;

    /// <summary>Whether a connection has timed out, but may still succeed.</summary>
    public bool MayBeSlow => SlowDial.IsPending;

    /// <summary>Why no node serves here.</summary>
    public string Trouble => Probes.Exists(static probe => probe.Link is not null)
        ? string.Join(", and ", Probes.Select(static probe => probe.Trouble).Distinct())
        : _loggedFailure ?? Probes.FirstOrDefault()?.Trouble ?? "it has not answered yet";

    /// <summary>Whether the last connection has failed with a <see cref="LinkLoss.IsMistake"/>.</summary>
    public bool IsMistaken { get; private set; }

    public bool Serves => Probes.Exists(static probe => probe.Serves);

    public bool IsSuspect => Probes.Count == 0 || Probes.Exists(static probe => probe.IsSuspect);

    private SlowDial SlowDial => field ??= new SlowDial(core, this);

    public bool LeadsTo(string cluster) => Probes.Exists(probe => probe.Answers && probe.Status.Cluster == cluster);

    /// <summary>
    /// Ends the wait for a connection that has taken too long, and returns whether it has. A balancer may have chosen a
    /// frozen node, so it gets less time at first, and least while such a node is known. At any other address, a client
    /// also gets the time that the last connection has taken.
    /// </summary>
    public bool TryTimeOut(NodeLink link, int earlierTimeouts, bool mayBeBalancer)
    {
        bool hasFrozenNode = _parked.HasUnanswered || Probes.Exists(static probe => probe.IsSilent);
        long knownDelay = link == _dial ? 0 : _dialTime;
        long limit = !mayBeBalancer ? knownDelay + (DialTimeout << Math.Min(earlierTimeouts, 2))
            : hasFrozenNode && earlierTimeouts < QuickDials ? Probe.UrgentInterval
            : 400L << Math.Clamp(earlierTimeouts - QuickDials, 0, 4);
        if (core.Now - link.DialedAt < limit)
            return false;

        if (link == _dial && !mayBeBalancer)
            SlowDial.Add(link);
        else
            Discard(link, mayBeBalancer);

        return true;
    }

    /// <summary>Takes a connection whose node is of no use.</summary>
    public void Discard(NodeLink link, bool mayBeBalancer)
    {
        if (mayBeBalancer)
            _parked.Add(link);
        else
            link.Abort();
    }

    /// <summary>
    /// Returns the probe of the node that has answered on a link. If that node has none that works, the link becomes
    /// its probe's, and the result is null. No other connection is sure to reach the same node through a balancer.
    /// </summary>
    public Probe? FindProbeOrAdopt(NodeLink link)
    {
        _dialTime = core.Now - link.DialedAt;
        SlowDial.Abort();
        Probe? probe = Probes.Find(probe => probe.Status.Id == link.Status!.Id);
        if (probe is { Answers: true })
            return probe;

        // The node answers on a new connection but not on an old one, so the network has lost the old ones.
        if (probe is { IsSilent: true })
            Remove(probe);

        if (probe is null || !Probes.Contains(probe))
        {
            if (Probes.Count == MaxProbes)
                Remove(Probes[0]);

            probe = new Probe(core, this, link.Status!);
            Probes.Add(probe);
        }

        probe.Adopt(link);
        ForgetFailure();
        return null;
    }

    /// <param name="isUrgent">Whether clients wait.</param>
    /// <param name="seeksOtherNode">Whether a new connection may reach a node that has no probe yet.</param>
    public void Tick(bool isUrgent, bool seeksOtherNode)
    {
        // A dial asks for the status too, so an idle proxy halves both rates while it does both.
        long interval = isUrgent ? Probe.UrgentInterval : Probe.IdleInterval;
        bool hasLink = Probes.Exists(static probe => probe.Answers);
        if (seeksOtherNode && hasLink && !isUrgent)
            interval *= 2;

        for (int i = Probes.Count - 1; i >= 0; i--)
        {
            Probes[i].Tick(interval);
            if (Probes[i].IsGone && Probes.Count > 1)
            {
                core.Nodes.OnAbandoned(this, Probes[i]);
                Remove(Probes[i]);
            }
        }

        if (!Serves && Probes.Find(IsUnusable) is { } unusable)
            LogFailure(unusable.Trouble);
        else if (!IsSuspect && !seeksOtherNode)
            ForgetFailure(); // a node that has only paused answers on its old link

        SlowDial.Tick();
        long sinceDial = core.Now - _dialedAt;
        _parked.AbortOlderThan(core.Now - ParkedLinks.Lifetime);
        if (_dial is not null && TryTimeOut(_dial, _dialTimeouts, IsBalancer || (seeksOtherNode && isUrgent)))
        {
            _dialTimeouts++;
            OnLost(new LinkLoss("it does not answer"));
        }

        if ((seeksOtherNode || !hasLink) && _dial is null && sinceDial >= Math.Max(interval, 2 * Probe.UrgentInterval))
            Dial();
    }

    /// <summary>Finds out at once whether the node has failed, or only this connection.</summary>
    public void OnProbeLost()
    {
        if (_dial is null && core.Now - _dialedAt >= Probe.UrgentInterval)
            Dial();
    }

    /// <summary>Logs that one client keeps losing its link, although the node serves.</summary>
    public void OnRepeatedLoss(string reason)
    {
        if (core.Now < _nextLossWarningAt)
            return;

        _nextLossWarningAt = core.Now + WarningInterval;
        core.Logger.LogWarning("A client's link to {Node} is lost again and again: {Reason}. A balancer or firewall "
            + "may be closing idle connections", this, reason);
    }

    /// <summary>The probe keeps its link when a certificate changes, so only the clients' links show that.</summary>
    public void OnTlsFailed(string reason)
    {
        if (!Serves || core.Now < _nextTlsWarningAt)
            return;

        _nextTlsWarningAt = core.Now + WarningInterval;
        core.Logger.LogWarning("Cannot open another connection to {Node}: {Reason}", this, reason);
    }

    public void Close()
    {
        SlowDial.Abort();
        _dial?.Abort();
        _parked.AbortOlderThan(long.MaxValue);
        while (Probes.Count > 0)
            Remove(Probes[0]);
    }

    public void OnStatus(NodeLink link, ReportedStatus status)
    {
        _dial = null;
        _dialTimeouts = 0;
        Probe? known = FindProbeOrAdopt(link);
        if (known is { Serves: false } && IsBalancer)
            _parked.Add(link);
        else if (known is not null)
            link.Close();
        else if (!Serves && core.Nodes.Current is null)
            LogFailure(Probes[^1].Trouble);
    }

    public void OnSlowDialAnswered(NodeLink link, ReportedStatus status)
    {
        _dial?.Abort();
        OnStatus(link, status);
    }

    public void OnLost(LinkLoss loss)
    {
        _dial = null;
        OnDialFailed(loss);
    }

    public void OnDialFailed(LinkLoss loss)
    {
        IsMistaken = loss.IsMistake;
        LogFailure(loss.Reason);
    }

    public override string ToString() => name.Host == ip ? $"{name}" : $"{name} ({ip})";

    /// <summary>Whether the node will not serve this proxy until an operator acts.</summary>
    private bool IsUnusable(Probe probe) =>
        probe.Answers && (core.Nodes.IsForeign(probe.Status) || probe.Status.Reason == ReportedStatus.TooOld);

    private void LogFailure(string reason)
    {
        if (reason != _loggedFailure)
            core.Logger.LogWarning("Cannot use {Node}: {Reason}", this, reason);

        _loggedFailure = reason;
    }

    private void ForgetFailure() => (_loggedFailure, IsMistaken) = (null, false);

    private void Dial()
    {
        _dialedAt = core.Now;
        _dial = new NodeLink(core, this, this);
    }

    private void Remove(Probe probe)
    {
        probe.Drop(probe.Trouble);
        probe.IsAbandoned = true;
        Probes.Remove(probe);
    }
}
