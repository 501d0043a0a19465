using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Links;

namespace Raft.Storage.LowLevel;

/// <summary>
/// Keeps one outbound connection (<see cref="PeerLink"/>) to each other member, and to each non-member that has
/// connected to this node. Methods that change the mesh or query its inbound connections need the consensus lock. Any
/// thread may read the links.
/// </summary>
internal sealed class PeerMesh(IPeerHost host, RaftTracing tracing, ILogger logger) : IPeerLinks, IDisposable
{
    private readonly Dictionary<int, InboundPeer> _inbound = [];
    private volatile PeerAddressBook _addresses = PeerAddressBook.Empty;
    private volatile PeerLink[] _links = [];

    /// <summary>The current links.</summary>
    public IReadOnlyList<PeerLink> Links => _links;

    /// <summary>This node's address as of the last configuration change, or null if it is unknown.</summary>
    public string? OwnAddress => _addresses.OwnAddress;

    /// <summary>The link to a node, or null if there is none.</summary>
    public PeerLink? LinkTo(int nodeId)
    {
        foreach (PeerLink link in _links)
        {
            if (link.NodeId == nodeId)
                return link;
        }

        return null;
    }

    /// <summary>Whether frames can be sent to a node.</summary>
    public bool IsConnected(int nodeId) => LinkTo(nodeId) is { IsConnected: true };

    /// <summary>The address that a node announced on its inbound connection, or null.</summary>
    internal string? AnnouncedBy(int nodeId) => _inbound.GetValueOrDefault(nodeId)?.Address;

    /// <summary>Whether a node has a connection to this one.</summary>
    public bool HasInbound(int nodeId) => _inbound.ContainsKey(nodeId);

    /// <summary>Announces this node's new address, by reconnecting every link.</summary>
    public void AnnounceAddress(ClusterConfiguration configuration, int self)
    {
        UpdateMembers(configuration, self);
        foreach (PeerLink link in _links)
            link.Reconnect();
    }

    /// <summary>
    /// Records an inbound connection. A non-member gets a link while it is connected, because a joining node must
    /// answer a leader that is not in its configuration yet.
    /// </summary>
    /// <param name="nodeId">The peer.</param>
    /// <param name="address">The address that it announced in the handshake, if any.</param>
    /// <param name="replies">
    /// The send queue of the inbound connection, if this node may also send on it; otherwise null.
    /// </param>
    public void AddInbound(int nodeId, string? address, SendQueue? replies = null)
    {
        InboundPeer peer = _inbound.GetValueOrDefault(nodeId, new InboundPeer(null, []));
        _inbound[nodeId] = new InboundPeer(address ?? peer.Address, [.. peer.Connections, replies]);
        Rebuild();
    }

    /// <summary>Records the end of an inbound connection.</summary>
    /// <param name="nodeId">The peer.</param>
    /// <param name="replies">The queue that was passed to <see cref="AddInbound"/>.</param>
    public void RemoveInbound(int nodeId, SendQueue? replies = null)
    {
        if (!_inbound.TryGetValue(nodeId, out InboundPeer? peer))
            return;

        // The peer may have reconnected before the end of its old connection is detected.
        List<SendQueue?> remaining = [.. peer.Connections];
        remaining.Remove(replies);
        if (remaining.Count > 0)
            _inbound[nodeId] = peer with { Connections = remaining };
        else
            _inbound.Remove(nodeId);

        Rebuild();
    }

    /// <summary>Closes all links.</summary>
    public void Dispose()
    {
        _addresses = PeerAddressBook.Empty;
        _inbound.Clear();
        Rebuild();
    }

    IPeerLink? IPeerLinks.LinkTo(int nodeId) => LinkTo(nodeId);

    void IPeerLinks.UpdateMembers(ClusterConfiguration configuration, int self) => UpdateMembers(configuration, self);

    void IPeerLinks.Flush() => Flush();

    internal void Flush()
    {
        foreach (PeerLink link in _links)
            link.Flush();
    }

    internal void UpdateMembers(ClusterConfiguration configuration, int self)
    {
        _addresses = configuration.Members.Count == 0
            ? PeerAddressBook.Empty
            : new PeerAddressBook(configuration.Members, self, host.OwnAddress ?? "");
        Rebuild();
    }

    /// <summary>Records an address that a connected node announced after its handshake.</summary>
    internal void SetAnnouncedAddress(int nodeId, string address)
    {
        if (_inbound.TryGetValue(nodeId, out InboundPeer? peer) && peer.Address != address)
        {
            _inbound[nodeId] = peer with { Address = address };
            Rebuild();
        }
    }

    /// <summary>
    /// Further addresses to try when a link cannot reach its node at the expected ones, in case members have swapped
    /// addresses: all known addresses that no connected link uses. Thread-safe.
    /// </summary>
    internal IReadOnlyList<string> FallbackAddresses(PeerLink unreachable) => _addresses.FallbackAddresses(
        host.SeedAddresses, _links.Where(link => link != unreachable && link.IsConnected).Select(link => link.Address));

    /// <summary>Creates, updates and closes links to match the current members and inbound connections.</summary>
    private void Rebuild()
    {
        PeerAddressBook book = _addresses;
        Dictionary<int, IReadOnlyList<string>> wanted = book.Others.ToDictionary(
            member => member.Id, member => book.LikelyAddressesOf(member, AnnouncedBy(member.Id)));
        foreach ((int id, InboundPeer peer) in _inbound)
            wanted.TryAdd(id, peer.Address is { } address ? [address] : []);

        List<PeerLink> links = [];
        foreach ((int id, IReadOnlyList<string> addresses) in wanted)
        {
            PeerLink link = LinkTo(id) ?? new PeerLink(id, host, this, tracing, logger);
            link.SetAddresses(addresses);
            link.Inbound = _inbound.GetValueOrDefault(id)?.Connections[^1]; // an older connection may be dead
            links.Add(link);
        }

        PeerLink[] before = _links;
        _links = [.. links];
        foreach (IDisposable obsolete in before.Except(links))
            obsolete.Dispose();
    }

    /// <param name="Address">The address that the node announced, if any.</param>
    /// <param name="Connections">The send queue of each connection (null if it is one-way), the newest last.</param>
    private sealed record InboundPeer(string? Address, IReadOnlyList<SendQueue?> Connections);
}
