namespace Redis.Server.Proxy;

/// <summary>
/// Connections through a balancer that have reached a frozen or unready node, and have carried no call. They stay open,
/// because a balancer that chooses the node with the fewest connections would otherwise send every new one there too.
/// </summary>
internal sealed class ParkedLinks : INodeLinkOwner
{
    /// <summary>Longer than a balancer takes to give up on a node.</summary>
    public const long Lifetime = 30_000;

    private readonly List<NodeLink> _links = [];

    public bool HasUnanswered => _links.Exists(static link => link is { IsClosed: false, AwaitsStatus: true });

    public void Add(NodeLink link)
    {
        link.Owner = this;
        if (_links.Count < ProxyCore.MaxClients)
            _links.Add(link);
        else
            link.Abort();
    }

    public void AbortOlderThan(long time)
    {
        foreach (NodeLink link in _links)
        {
            if (link.DialedAt < time && !link.IsClosed)
                link.Abort();
        }

        _links.RemoveAll(static link => link.IsClosed);
    }

    public void OnStatus(NodeLink link, ReportedStatus status)
    {
        if (status.Serves)
            link.Close();
    }

    public void OnLost(LinkLoss loss)
    {
    }
}
