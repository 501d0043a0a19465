using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Links;

namespace Raft.Storage.Node;

/// <summary>
/// The connections of a <see cref="RaftNode{TResult}"/>: its outbound links and its listener. The links change under
/// the consensus lock.
/// </summary>
internal sealed class NodeNetwork : IPeerLinks, IDisposable
{
    private readonly INodeTransport _transport;
    private readonly PeerMesh _mesh;
    private readonly NodeAcceptor _acceptor;

    public NodeNetwork(RaftNodeOptions options, INodeHost host, RaftTracing tracing, ILogger logger)
    {
        _transport = TransportOf(options);
        Dialer = new NodeDialer(options, _transport, host);
        _mesh = new PeerMesh(Dialer, tracing, logger);
        _acceptor = new NodeAcceptor(_transport, NodeConnection.HandshakeTimeout(options), host, logger);
    }

    public NodeDialer Dialer { get; }

    public PeerMesh Mesh => _mesh;

    public static INodeTransport TransportOf(RaftNodeOptions options) =>
        options.Transport?.ForNode() ?? new TcpNodeTransport(options);

    /// <summary>The protocol version of a node that this one has dialed; 0 while there is no connection.</summary>
    public int ProtocolOf(int nodeId) => _mesh.LinkTo(nodeId) is { HasOutbound: true } link ? link.Version : 0;

    /// <summary>The application version of a node that this one has dialed; null without a connection.</summary>
    public int? OfferOf(int nodeId) =>
        _mesh.LinkTo(nodeId) is { HasOutbound: true } ? Dialer.Offers.GetValueOrDefault(nodeId) : null;

    /// <inheritdoc cref="INodeTransport.EnsureProtected"/>
    public void EnsureProtected() => _transport.EnsureProtected();

    /// <summary>Starts listening.</summary>
    /// <exception cref="System.Net.Sockets.SocketException">The address cannot be bound.</exception>
    public void Listen() => _acceptor.Start();

    public IPeerLink? LinkTo(int nodeId) => _mesh.LinkTo(nodeId);

    public void UpdateMembers(ClusterConfiguration configuration, int self) => _mesh.UpdateMembers(configuration, self);

    public void Flush() => _mesh.Flush();

    /// <summary>
    /// Registers a connection that a peer has opened. <paramref name="back"/> sends over that connection.
    /// </summary>
    public void AddInbound(int nodeId, SendQueue back)
    {
        Affinity.Require(ThreadRole.Consensus);
        _mesh.AddInbound(nodeId, address: null, back);
    }

    public void RemoveInbound(int nodeId, SendQueue back)
    {
        Affinity.Require(ThreadRole.Consensus);
        _mesh.RemoveInbound(nodeId, back);
    }

    public bool HasInbound(int nodeId) => _mesh.HasInbound(nodeId);

    public void SetAnnouncedAddress(int nodeId, string address)
    {
        Affinity.Require(ThreadRole.Consensus);
        _mesh.SetAnnouncedAddress(nodeId, address);
    }

    /// <summary>Closes the connections of nodes whose removal is committed.</summary>
    public void DisconnectRemoved(ClusterConfiguration committed)
    {
        Affinity.Require(ThreadRole.Consensus);
        _acceptor.DisconnectRemoved(committed);
        foreach (int removed in Dialer.Offers.Keys.Where(committed.HasRemoved))
            Dialer.Offers.TryRemove(removed, out _);

        foreach (int removed in Dialer.OutdatedPeers.Keys.Where(committed.HasRemoved))
            Dialer.OutdatedPeers.TryRemove(removed, out _);
    }

    public void Dispose()
    {
        _mesh.Dispose();
        _acceptor.Dispose();
    }
}
