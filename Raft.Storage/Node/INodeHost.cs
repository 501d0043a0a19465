namespace Raft.Storage.Node;

/// <summary>The callbacks through which connections reach their <see cref="RaftNode{TResult}"/>. Thread-safe.</summary>
internal interface INodeHost : IPeerReceiver
{
    (string ClusterId, int NodeId) Identity { get; }

    ProtocolRange Protocol { get; }

    /// <summary>Admits or refuses a peer based on its greeting, the first frame of the handshake.</summary>
    NodeAnswer AdmitPeer(in Greeting greeting);

    Task<NodeAnswer> HandleRequestAsync(MembershipFrame request);

    /// <summary>Called when an admitted peer has connected.</summary>
    /// <param name="from">The peer's node id.</param>
    /// <param name="back">The queue for sending to the peer over that connection.</param>
    void OnInboundConnected(int from, SendQueue back);

    void OnInboundDisconnected(int from, SendQueue back);

    /// <summary>Called when a peer reports that this node has been removed.</summary>
    void OnRemoved();
}
