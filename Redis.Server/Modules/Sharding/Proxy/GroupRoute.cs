using Raft.Storage;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// The way to the leader of a group, whoever that is: its nodes say so when they are asked. Under the lock of
/// <see cref="GroupProxy"/>.
/// </summary>
internal sealed class GroupRoute(Func<string, ProxyLink> open, RaftSection options)
{
    private ProxyLink? _link;
    private string? _named;
    private int _skipped;

    /// <summary>The connection to use; null while no node of the group is known.</summary>
    public ProxyLink? LinkTo(ShardGroup group)
    {
        if (_link is { IsBroken: false })
            return _link;

        string? address = _named ?? (group.Nodes.Count > 0 ? group.Nodes[_skipped % group.Nodes.Count].Address : null);
        return _link = address is null ? null : open(address);
    }

    /// <summary>Somebody says that the leader is there.</summary>
    public void Name(string address)
    {
        if (_link is null || !HostPort.AreSame(_link.Leader.Address, address))
        {
            Leave();
            _named = address;
        }
    }

    /// <summary>The node at the other end of this link is of no use: the next one is asked.</summary>
    public void Skip(ProxyLink link)
    {
        if (link == _link)
        {
            Leave();
            _named = null;
            _skipped++;
        }
    }

    /// <summary>What is under way there may still be answered.</summary>
    private void Leave()
    {
        _link?.Retire(options.ResponseTimeout);
        _link = null;
    }
}
