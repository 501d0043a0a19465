using Raft.Core;

namespace Raft.Storage.Links;

/// <summary>
/// The network links through which Raft sends to the other members. All methods except Flush must be called under the
/// consensus lock.
/// </summary>
internal interface IPeerLinks
{
    /// <summary>The link to a node, or null if it is neither a member nor connected.</summary>
    IPeerLink? LinkTo(int nodeId);

    /// <summary>Opens and closes links to match a new configuration.</summary>
    void UpdateMembers(ClusterConfiguration configuration, int self);

    /// <summary>Sends the queued frames. Thread-safe.</summary>
    void Flush();
}

internal interface IPeerLink
{
    /// <summary>The queue for outgoing frames. While it is null they are dropped, and Raft retries.</summary>
    IFrameQueue? Queue { get; }

    /// <summary>
    /// Routes large AppendEntries messages to a second connection, so that they do not delay heartbeats.
    /// </summary>
    LongAppends Appends { get; }

    /// <summary>
    /// The size above which a forwarded proposal uses a separate connection, so that it does not delay this node's
    /// acknowledgements to the leader.
    /// </summary>
    int LargeProposalBytes { get; }

    /// <summary>Opens a separate connection for large frames.</summary>
    IFrameLane OpenLane();
}

/// <summary>
/// A lane for large frames. It sends them in order, at most once. If it ends, its queued frames are lost.
/// </summary>
internal interface IFrameLane : IDisposable
{
    /// <summary>Whether the connection has ended. Thread-safe.</summary>
    bool HasEnded { get; }

    /// <summary>Whether the peer has accepted the connection. Thread-safe.</summary>
    bool WasAccepted => true;

    /// <summary>Queues a frame that consists of three parts. The payload is not copied.</summary>
    void Send(byte[] head, ReadOnlyMemory<byte> payload, byte[] tail);
}
