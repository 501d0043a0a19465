namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Finds the leader of another group, and keeps the link to it. It follows redirects; without a redirect, it tries the
/// group's nodes in turn. Used under the lock of <see cref="GroupRelay"/>.
/// </summary>
internal sealed class GroupRoute(Func<string, RelayLink> open, RaftSection options)
{
    private RelayLink? _link;
    private string? _redirectedTo;
    private int _skipped;

    /// <summary>The current link; null if no node of the group is known.</summary>
    public RelayLink? LinkTo(ShardGroup group)
    {
        if (_link is { IsBroken: false })
            return _link;

        string? address = _redirectedTo;
        if (address is null && group.Nodes.Count > 0)
            address = group.Nodes[_skipped % group.Nodes.Count].Address;

        _link = address is null ? null : open(address);
        return _link;
    }

    /// <summary>Switches to the address that a redirect has named.</summary>
    public void RedirectTo(string address)
    {
        if (_link is null || !HostPort.AreSame(_link.Address, address))
        {
            RetireLink();
            _redirectedTo = address;
        }
    }

    /// <summary>Switches to the next node, if this link is still the current one.</summary>
    public void Skip(RelayLink link)
    {
        if (link == _link)
        {
            RetireLink();
            _redirectedTo = null;
            _skipped++;
        }
    }

    /// <summary>Stops using the link, but lets it receive outstanding replies for a while.</summary>
    private void RetireLink()
    {
        _link?.Retire(options.ResponseTimeout);
        _link = null;
    }
}
