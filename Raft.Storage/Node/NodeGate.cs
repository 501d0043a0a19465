using Raft.Core;

namespace Raft.Storage;

/// <summary>Decides about other nodes that connect: whether one may stay, and what it is told of the members.</summary>
internal sealed class NodeGate(
    RaftSteps steps, Func<(string ClusterId, int NodeId)> self, ClusterProtocol protocol, string clusterName)
{
    /// <summary>Whether the node that greets may stay.</summary>
    public NodeAnswer Judge(in Greeting greeting)
    {
        (string clusterId, int nodeId) = self();
        int from = greeting.From;
        return clusterId.Length == 0 ? new NodeAnswer(NodeReply.Refused, "it belongs to no cluster yet")
            : clusterId != greeting.ClusterId ? new NodeAnswer(
                NodeReply.Refused, $"it belongs to cluster {clusterId}, not to {greeting.ClusterId}")
            : nodeId != greeting.To || nodeId == from ? new NodeAnswer(NodeReply.Refused, $"node {nodeId} is there")
            : steps.Read((server, _) => server.ConfigurationAt(server.Cursors.Committed).HasRemoved(from), false)
                ? new NodeAnswer(NodeReply.Removed)
            : new NodeAnswer(NodeReply.Done, Number: protocol.Range.Spoken);
    }

    /// <summary>Somebody asks for a change of the members.</summary>
    public NodeAnswer Decide(MembershipQuestion question)
    {
        if ((question.Joins ? CheckJoin(question) : CheckRemoval(question)) is { } refusal)
            return refusal;

        NodeAnswer answer = new(NodeReply.NoCluster);
        steps.Step(server =>
        {
            answer = MembershipDesk.Decide(server, self().ClusterId, question);
            server.Replicate();
        });
        return answer;
    }

    private NodeAnswer? CheckJoin(in MembershipQuestion question)
    {
        if (question.ClusterName != clusterName)
        {
            return new NodeAnswer(NodeReply.Refused, $"its {nameof(RaftNodeOptions.ClusterName)} is '{clusterName}', "
                + $"and that of the joining node is '{question.ClusterName}'");
        }

        // Releases 0.1.0 and 0.2.0 both send 0. The first is refused when it connects.
        return protocol.Range.RefusalOf(Math.Max(question.Number, NodeCodec.HeadersVersion)) is { } reason
            ? new NodeAnswer(NodeReply.Refused, $"the joining node is refused: {reason}")
            : null;
    }

    /// <summary>
    /// Node ids repeat between clusters, and the sender may have reached another cluster at a former member's address.
    /// </summary>
    private NodeAnswer? CheckRemoval(in MembershipQuestion question)
    {
        bool isOwn = question.Text.Length > 0
            ? question.Text == self().ClusterId
            : protocol.Range.Required <= NodeCodec.HeadersVersion;
        return isOwn ? null : new NodeAnswer(NodeReply.Later, "it belongs to another cluster");
    }
}
