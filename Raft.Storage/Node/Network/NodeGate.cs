using System.Globalization;

namespace Raft.Storage.Node;

/// <summary>
/// The receiving side of the handshake between two members of a <see cref="RaftNode{TResult}"/> cluster.
/// </summary>
internal static class NodeGate
{
    /// <summary>
    /// The error for a peer that expected a different node at this address, or whose id equals this node's id.
    /// <paramref name="nodeId"/> is this node's id. Peers parse this text, so it must not change.
    /// </summary>
    public static string WrongNodeError(int nodeId) => $"node {nodeId} is there";

    /// <summary>
    /// Decides whether a peer may keep its connection, given its first message. <paramref name="member"/> is this node.
    /// The refusal texts are worded from the peer's point of view, because the peer reports them. The word "it" in
    /// those texts means this node.
    /// </summary>
    public static NodeAnswer Admit(in Greeting greeting, NodeMember member)
    {
        // Frames are dropped until Raft runs, and a peer sends some of them only once on each connection.
        (string clusterId, int nodeId) = member.Identity;
        if (clusterId.Length == 0)
            member.CalledWithoutCluster?.Invoke(greeting.ClusterId);

        if (clusterId.Length == 0 || !member.Replica.IsStarted)
            return new NodeAnswer(NodeReply.Refused, "it belongs to no cluster yet");

        if (clusterId != greeting.ClusterId)
            return new NodeAnswer(NodeReply.Refused, $"it belongs to cluster {clusterId}, not to {greeting.ClusterId}");

        int from = greeting.From;
        if (nodeId != greeting.To || nodeId == from)
            return new NodeAnswer(NodeReply.Refused, WrongNodeError(nodeId));

        bool isRemoved = member.Inspect(
            server => server.ConfigurationAt(server.Cursors.Committed).HasRemoved(from), otherwise: false);
        if (isRemoved)
            return new NodeAnswer(NodeReply.Removed);

        // A peer names its protocol only after this reply, and a refusal can then only close the connection.
        if (member.Network.Dialer.OutdatedProtocolOf(from) is { } protocol)
        {
            return new NodeAnswer(NodeReply.Refused,
                $"it requires protocol {member.Protocol.Required}, and this node speaks {protocol}. Restart this node "
                + $"with a newer release of Raft.Storage, and without {nameof(RaftNodeOptions.AllowDowngrade)}");
        }

        string offer = member.ApplicationVersion.ToString("#", CultureInfo.InvariantCulture); // empty for 0
        return new NodeAnswer(NodeReply.Done, offer, member.Protocol.Announced);
    }
}
