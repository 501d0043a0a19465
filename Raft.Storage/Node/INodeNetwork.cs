using Raft.Core;

namespace Raft.Storage;

/// <summary>
/// What connects a <see cref="NodeMember"/> with the others: sockets, or a simulator. Under the lock of consensus.
/// </summary>
internal interface INodeNetwork : IPeerLinks, IDisposable
{
    /// <summary>The protocol version of a node that this one has dialled; 0 while there is no connection.</summary>
    int ProtocolOf(int nodeId);

    /// <summary>A node that may stay has connected.</summary>
    /// <param name="nodeId">Which.</param>
    /// <param name="back">Leads back on its connection.</param>
    void Welcome(int nodeId, SendQueue back);

    /// <summary>That connection has ended.</summary>
    void Farewell(int nodeId, SendQueue back);

    /// <summary>Whether a node holds a connection to this one. Any thread.</summary>
    bool IsGuest(int nodeId);

    /// <summary>A connected node has said where it is.</summary>
    void Locate(int nodeId, string address);

    /// <summary>Ends the connections of nodes that were removed for good.</summary>
    void Drop(ClusterConfiguration committed);
}
