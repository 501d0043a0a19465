namespace Raft.Storage;

/// <summary>What the connections of a <see cref="RaftNode{TResult}"/> ask of it. Any thread.</summary>
internal interface INodeHost : IPeerReceiver
{
    /// <summary>Who this node is.</summary>
    (string ClusterId, int NodeId) Identity { get; }

    /// <summary>The protocol versions that this node speaks and accepts.</summary>
    ProtocolRange Protocol { get; }

    /// <summary>Whether the node that greets may stay.</summary>
    NodeAnswer Judge(in Greeting greeting);

    /// <summary>Somebody asks for a change of the members.</summary>
    Task<NodeAnswer> DecideAsync(MembershipQuestion question);

    /// <summary>A node that may stay has connected.</summary>
    /// <param name="from">Which.</param>
    /// <param name="back">Leads back on its connection.</param>
    void Connected(int from, SendQueue back);

    /// <summary>That connection has ended.</summary>
    void Disconnected(int from, SendQueue back);

    /// <summary>Another node says that this one is no member any more.</summary>
    void Removed();
}
