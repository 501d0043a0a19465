using Raft.Core;

namespace Raft.Storage;

/// <summary>
/// Decides what a leader answers to a request to change the members. It keeps no state: the node that asks repeats its
/// question until it is done, whoever leads by then.
/// </summary>
internal static class MembershipDesk
{
    /// <summary>The reply when a configuration entry was appended. On the wire: the text never changes.</summary>
    public const string ChangeStarted = "the members are being changed";

    /// <summary>One step towards what is asked for. Under the lock of consensus.</summary>
    public static NodeAnswer Decide(RaftServer server, string clusterId, in MembershipQuestion question)
    {
        if (server.Role != RaftRole.Leader)
        {
            return server.Configuration.Find(server.Leader) is { } leader
                ? new NodeAnswer(NodeReply.Elsewhere, leader.Address)
                : new NodeAnswer(NodeReply.Later, "no leader is known");
        }

        RaftStatus status = server.Status();
        return !status.IsConfigurationCommitted ? new NodeAnswer(
            NodeReply.Later, "another change of the members is under way")
            : question.Joins ? Add(server, status, clusterId, question.Text)
            : Remove(server, question.Number);
    }

    private static NodeAnswer Add(RaftServer server, RaftStatus status, string clusterId, string address)
    {
        if (server.Configuration.Members.FirstOrDefault(member => member.Address == address) is not { } present)
            return Begun(server.AddMember(server.Configuration.UsedIds.Max() + 1, address, out _));

        PeerStatus? peer = status.Peers.FirstOrDefault(peer => peer.Id == present.Id);
        if (!present.IsVoter && peer is { Match: 0, SnapshotReceived: null or 0 })
        {
            // It was added for this very request, and has no data yet.
            return new NodeAnswer(NodeReply.Done, clusterId, present.Id);
        }

        // Its disk is empty, so the member that was at this address is gone for good; unless two nodes have one address
        // by mistake.
        return peer is null || peer.Silence < server.Options.ElectionTimeout
            ? new NodeAnswer(NodeReply.Later, $"node {present.Id} is at {address} already, and was just heard there")
            : Remove(server, present.Id);
    }

    private static NodeAnswer Remove(RaftServer server, int nodeId)
    {
        if (server.Configuration.Find(nodeId) is null)
        {
            return server.Configuration.UsedIds.Contains(nodeId)
                ? new NodeAnswer(NodeReply.Done)
                : new NodeAnswer(NodeReply.Refused, $"there never was a node {nodeId}");
        }

        ProposeResult result = server.RemoveMember(nodeId, out _);
        return result == ProposeResult.InvalidChange
            ? new NodeAnswer(NodeReply.Refused, $"node {nodeId} is the only one that votes")
            : Begun(result);
    }

    private static NodeAnswer Begun(ProposeResult result) =>
        new(NodeReply.Later, result == ProposeResult.Accepted
            ? ChangeStarted
            : $"the leader takes no change now ({result})");
}
