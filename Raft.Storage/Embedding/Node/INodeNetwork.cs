using Raft.Core;
using Raft.Storage.Links;

namespace Raft.Storage.Node;

/// <summary>
/// The connections from a Raft node (<see cref="NodeMember"/>) to its peers, over real sockets or a simulated network.
/// Called under the lock that guards the Raft state.
/// </summary>
internal interface INodeNetwork : IPeerLinks, IDisposable
{
    /// <summary>The protocol version of a node that this one has dialled; 0 while there is no connection.</summary>
    int ProtocolOf(int nodeId);

    /// <summary>Records an inbound connection from an admitted peer.</summary>
    /// <param name="nodeId">The peer.</param>
    /// <param name="back">The queue for sending back to the peer on that connection.</param>
    void AddInbound(int nodeId, SendQueue back);

    /// <summary>Records the end of an inbound connection.</summary>
    void RemoveInbound(int nodeId, SendQueue back);

    /// <summary>Whether a node has a connection to this one.</summary>
    bool HasInbound(int nodeId);

    /// <summary>Records the address that a connected node has announced.</summary>
    void SetAnnouncedAddress(int nodeId, string address);

    /// <summary>Closes the connections of nodes whose removal is committed.</summary>
    void DisconnectRemoved(ClusterConfiguration committed);
}
