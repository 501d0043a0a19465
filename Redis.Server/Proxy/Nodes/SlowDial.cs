namespace Redis.Server.Proxy;

/// <summary>
/// The oldest connection to an address that has timed out. A new one is tried, in case the network or a balancer has
/// lost it. But every handshake may take that long, as on a throttled machine, so this one may still succeed.
/// </summary>
internal sealed class SlowDial(ProxyCore core, NodeAddress address) : INodeLinkOwner
{
    private NodeLink? _link;

    public bool IsPending => _link is not null;

    /// <summary>Takes a connection that has timed out. It ends at once if an older one is pending.</summary>
    public void Add(NodeLink link)
    {
        if (IsPending)
        {
            link.Abort();
            return;
        }

        _link = link;
        link.Owner = this;
    }

    public void Tick()
    {
        if (core.Now - _link?.DialedAt >= core.OutageTimeout)
            Abort();
    }

    public void Abort()
    {
        _link?.Abort();
        _link = null;
    }

    public void OnStatus(NodeLink link, ReportedStatus status)
    {
        _link = null;
        address.OnSlowDialAnswered(link, status);
    }

    public void OnLost(LinkLoss loss)
    {
        _link = null;
        address.OnDialFailed(loss);
    }
}
