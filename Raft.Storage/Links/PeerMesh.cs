using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage;

/// <summary>
/// One link to each other member. Changed and used by consensus only, but <see cref="Flush"/> by anyone.
/// </summary>
internal sealed class PeerMesh(IPeerHost host, RaftTracing tracing, ILogger logger) : IPeerLinks, IDisposable
{
    private readonly Dictionary<int, PeerGuest> _guests = [];
    private volatile MemberPlaces _places = MemberPlaces.None;
    private volatile PeerLink[] _links = [];

    public IReadOnlyList<PeerLink> Links => _links;

    public PeerLink? LinkTo(int nodeId)
    {
        foreach (PeerLink link in _links)
        {
            if (link.NodeId == nodeId)
                return link;
        }

        return null;
    }

    IPeerLink? IPeerLinks.LinkTo(int nodeId) => LinkTo(nodeId);

    /// <summary>Whether this node holds a connection to another.</summary>
    public bool IsConnected(int nodeId) => LinkTo(nodeId) is { IsConnected: true };

    /// <summary>Where a node says that it is; null while it holds no connection to this one, or does not say.</summary>
    public string? AnnouncedBy(int nodeId) => _guests.GetValueOrDefault(nodeId)?.Address;

    /// <summary>Whether a node holds a connection to this one.</summary>
    public bool IsGuest(int nodeId) => _guests.ContainsKey(nodeId);

    /// <summary>Where this node is, as of the last change of the members; null when it cannot tell.</summary>
    public string? OwnAddress => _places.Own;

    /// <summary>Sends what was queued.</summary>
    public void Flush()
    {
        foreach (PeerLink link in _links)
            link.Flush();
    }

    /// <summary>Makes the links those of the members, leaving alone what did not change.</summary>
    public void Adjust(ClusterConfiguration configuration, int self)
    {
        _places = configuration.Members.Count == 0
            ? MemberPlaces.None
            : new MemberPlaces(configuration.Members, self, host.OwnAddress ?? "");
        Rebuild();
    }

    /// <summary>This node listens elsewhere now: the others hear it from each link.</summary>
    public void IntroduceAnew(ClusterConfiguration configuration, int self)
    {
        Adjust(configuration, self);
        foreach (PeerLink link in _links)
            link.IntroduceAnew();
    }

    /// <summary>
    /// A node that is not (yet) known as a member has introduced itself: a leader that adds this one, above all. It
    /// gets a link for as long as it holds its own connection. A member may say that it is elsewhere now.
    /// </summary>
    /// <param name="nodeId">Who.</param>
    /// <param name="address">Where it is; null: it does not say, or has said it before.</param>
    /// <param name="back">Leads back on its own connection, where that goes both ways.</param>
    public void Welcome(int nodeId, string? address, SendQueue? back = null)
    {
        PeerGuest guest = _guests.GetValueOrDefault(nodeId, new PeerGuest(null, []));
        _guests[nodeId] = new PeerGuest(address ?? guest.Address, [.. guest.Connections, back]);
        Rebuild();
    }

    /// <summary>A node that holds a connection says where it is.</summary>
    public void Locate(int nodeId, string address)
    {
        if (_guests.TryGetValue(nodeId, out PeerGuest? guest) && guest.Address != address)
        {
            _guests[nodeId] = guest with { Address = address };
            Rebuild();
        }
    }

    /// <summary>A node's own connection ended.</summary>
    /// <param name="nodeId">Whose.</param>
    /// <param name="back">As in <see cref="Welcome"/>.</param>
    public void Farewell(int nodeId, SendQueue? back = null)
    {
        if (!_guests.TryGetValue(nodeId, out PeerGuest? guest))
            return;

        // The end of a connection may be noticed after its successor has begun.
        List<SendQueue?> left = [.. guest.Connections];
        left.Remove(back);
        if (left.Count > 0)
            _guests[nodeId] = guest with { Connections = left };
        else
            _guests.Remove(nodeId);

        Rebuild();
    }

    /// <summary>Where a node may be that is not found where it should be. Any thread.</summary>
    public IReadOnlyList<string> Elsewhere(PeerLink lost) => _places.All(
        host.NamedAddresses, _links.Where(link => link != lost && link.IsConnected).Select(link => link.Address));

    public void Dispose()
    {
        _places = MemberPlaces.None;
        _guests.Clear();
        Rebuild();
    }

    private void Rebuild()
    {
        MemberPlaces places = _places;
        Dictionary<int, IReadOnlyList<string>> wanted = places.Others.ToDictionary(
            member => member.Id, member => places.Of(member, AnnouncedBy(member.Id)));
        foreach ((int id, PeerGuest guest) in _guests)
        {
            wanted.TryAdd(id, guest.Address is { } address ? [address] : []);
        }

        List<PeerLink> links = [];
        foreach ((int id, IReadOnlyList<string> addresses) in wanted)
        {
            PeerLink? kept = LinkTo(id);
            if (kept is null)
            {
                kept = new PeerLink(id, host, this, tracing, logger);
            }

            kept.LookAt(addresses);
            kept.Back = _guests.GetValueOrDefault(id)?.Connections[^1]; // an older one may be dead
            links.Add(kept);
        }

        PeerLink[] before = _links;
        _links = [.. links];
        foreach (PeerLink link in before.Except(links))
            link.Dispose();
    }

    /// <summary>A node that holds connections to this one.</summary>
    /// <param name="Address">Where it says that it is, if it does.</param>
    /// <param name="Connections">The way back on each, if there is one; the newest last.</param>
    private sealed record PeerGuest(string? Address, IReadOnlyList<SendQueue?> Connections);
}
