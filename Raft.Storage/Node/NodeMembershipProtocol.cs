using Raft.Core;

namespace Raft.Storage;

/// <summary>
/// Translates between <see cref="ClusterMembership"/> and the frames of <see cref="NodeCodec"/>, in both directions.
/// </summary>
/// <remarks>
/// Release 0.2.0 has no request for a node's state. A request to remove node 0 is used instead, because that request
/// changes nothing on any release: an old node's reply shows whether it has a cluster, and a new node replies with its
/// whole state.
/// </remarks>
/// <param name="dialer">Connects to other nodes.</param>
/// <param name="member">This node.</param>
/// <param name="membership">Returns the membership that this protocol serves.</param>
internal sealed class NodeMembershipProtocol(NodeDialer dialer, NodeMember member, Func<ClusterMembership> membership)
    : IMembershipProtocol
{
    // The reply for a change that is appended but not committed. Peers parse this text, so it must not change.
    private const string InDoubt = "the members are being changed";

    private static readonly MembershipFrame StateRequest = new(MembershipChange.Remove, "", 0);

    public bool CanRequestMove => false;

    public async Task<BootstrapState> GetBootstrapStateAsync(string address, CancellationToken cancellationToken)
    {
        // Answer for this node locally: it may be unable to reach its own address. Seeds are not compared, because
        // release 0.2.0 let them differ.
        if (HostPort.AreSame(address, dialer.OwnAddress))
            return membership().BootstrapState with { Seeds = null };

        NodeAnswer answer = await AskAsync(address, StateRequest, static () => { }, cancellationToken)
            .ConfigureAwait(false);
        if (answer.Reply == NodeReply.State && answer.Text.Split('\n', 4) is [var run, var phase, var id, var name])
            return new BootstrapState(run, phase, id, Seeds: null, name);

        string oldPhase = answer.Reply == NodeReply.NoCluster ? BootstrapState.Waiting : BootstrapState.Member;
        return new BootstrapState(Instance: address, oldPhase, ClusterId: "", Seeds: null);
    }

    public async Task<MembershipReply> GetInstanceAsync(string address, CancellationToken cancellationToken) => new(
        MembershipStatus.Done,
        (await GetBootstrapStateAsync(address, cancellationToken).ConfigureAwait(false)).Instance);

    public async Task<bool> IsReadyLeaderAsync(string address, CancellationToken cancellationToken) =>
        await AskAsync(address, StateRequest, static () => { }, cancellationToken).ConfigureAwait(false)
            is { Reply: NodeReply.State, Number: 1 };

    public async Task<bool> HandshakeAsync(int nodeId, string address, CancellationToken cancellationToken)
    {
        try
        {
            // Probe on the lane for long frames, so that the peer does not replace its main connection from this node.
            (await dialer.ConnectAsync(nodeId, address, PeerLane.Long, cancellationToken).ConfigureAwait(false))
                .Transport.Close();
            return true;
        }
        catch (NodeRemovedException)
        {
            return false;
        }
        catch (Exception exception) when (LinkFailures.IsExpected(exception))
        {
            // A node refuses a connection from a peer with the same node id. The error names that id, which still
            // proves that the expected node is at the address.
            return exception.Message == NodeGate.WrongNodeError(nodeId)
                ? true : throw new IOException(LinkFailures.ReasonOf(exception), exception);
        }
    }

    public async Task<MembershipReply> SendAsync(
        string address, MembershipRequest request, CancellationToken cancellationToken)
    {
        MembershipFrame question = request.Change == MembershipChange.Join
            ? new(request.Change, request.Address, member.Protocol.Announced, request.ClusterName, request.Role)
            : new(request.Change, member.Identity.ClusterId, request.NodeId, Role: request.Role);
        bool wasSent = false;
        try
        {
            NodeAnswer answer = await AskAsync(address, question, () => wasSent = true, cancellationToken)
                .ConfigureAwait(false);
            return answer.Reply switch
            {
                NodeReply.Done => new(MembershipStatus.Done, answer.Text, answer.Number),
                NodeReply.Redirect => new(MembershipStatus.Redirect, answer.Text),
                NodeReply.Refused => new(MembershipStatus.Refused, answer.Text),
                NodeReply.NoCluster => new(MembershipStatus.Retry, "it belongs to no cluster"),
                _ => new(answer.Text == InDoubt ? MembershipStatus.InDoubt : MembershipStatus.Retry, answer.Text),
            };
        }
        catch (IOException exception) when (wasSent)
        {
            return new MembershipReply(MembershipStatus.InDoubt, $"no answer: {exception.Message}");
        }
    }

    /// <summary>Answers another node's request.</summary>
    public async Task<NodeAnswer> AnswerAsync(MembershipFrame question)
    {
        if (question == StateRequest)
        {
            BootstrapState state = membership().BootstrapState;
            return new NodeAnswer(
                NodeReply.State, string.Join('\n', state.Instance, state.Phase, state.ClusterId, state.ClusterName),
                membership().Readiness is { Role: RaftRole.Leader, NotReadyReason: null } ? 1 : 0);
        }

        if (CheckCompatibility(question) is { } refusal)
            return refusal;

        MembershipRequest request = question.Change == MembershipChange.Join
            ? new(question.Change, 0, question.Text) { ClusterName = question.ClusterName, EvictsFormerMember = true }
            : new(question.Change, question.Number) { Force = true };
        Completion<MembershipReply> replied = new();
        membership().Handle(request with { Role = question.Role }, replied.SetResult);
        MembershipReply reply = await replied.Task.ConfigureAwait(false);
        return reply.Status switch
        {
            MembershipStatus.Done => new(NodeReply.Done, reply.Text, reply.NodeId),
            MembershipStatus.Redirect => new(NodeReply.Redirect, reply.Text),
            MembershipStatus.Retry => new(NodeReply.Retry, reply.Text),
            MembershipStatus.InDoubt => new(NodeReply.Retry, InDoubt),
            MembershipStatus.NoSuchMember =>
                member.Inspect(server => AnswerForUnknown(server, question), new(NodeReply.Retry)),
            _ => new(NodeReply.Refused, reply.Text),
        };
    }

    /// <summary>
    /// Answers a request about a node that is not a member. A repeated removal succeeds once the original removal is
    /// committed.
    /// </summary>
    private static NodeAnswer AnswerForUnknown(RaftServer server, MembershipFrame question)
    {
        int id = question.Number;
        return !server.Configuration.UsedIds.Contains(id) ? new(NodeReply.Refused, $"there never was a node {id}")
            : question.Change != MembershipChange.Remove ? new(NodeReply.Refused, $"node {id} was removed")
            : server.ConfigurationAt(server.Cursors.Committed).HasRemoved(id) ? new(NodeReply.Done)
            : new(NodeReply.Retry, InDoubt);
    }

    /// <summary>
    /// Returns the answer that rejects a request, if its cluster or protocol version does not match this node's;
    /// otherwise null.
    /// </summary>
    private NodeAnswer? CheckCompatibility(in MembershipFrame question)
    {
        string clusterId = member.Identity.ClusterId;
        ProtocolRange protocol = member.Protocol;
        if (question.Change == MembershipChange.Join)
        {
            MembershipOptions options = membership().Options;
            if (question.ClusterName != options.ClusterName)
            {
                return new(
                    NodeReply.Refused,
                    ClusterNames.Mismatch(options.SettingNames, options.ClusterName, question.ClusterName));
            }

            // Releases 0.1.0 and 0.2.0 both send version 0, so assume 0.2.0. A node of 0.1.0 is refused later, when it
            // connects as a peer.
            if (protocol.GetRefusalReason(Math.Max(question.Number, NodeCodec.HeadersVersion)) is { } reason)
                return new(NodeReply.Refused, $"the joining node is refused: {reason}");
        }
        else if (question.Text.Length > 0 ? question.Text != clusterId : protocol.Required > NodeCodec.HeadersVersion)
        {
            // The request may come from another cluster, if this node listens at the address of one of its former
            // members. Node ids repeat between clusters, so the request would affect the wrong node.
            return new(NodeReply.Retry, "it belongs to another cluster");
        }

        if (clusterId.Length == 0)
            return new(NodeReply.NoCluster);

        return question.Role != MemberRole.Voter && protocol.Required < NodeCodec.RolesVersion
            ? new(NodeReply.Retry, "learners and witnesses can be added once all members run this release, without "
                + nameof(RaftNodeOptions.AllowDowngrade))
            : null;
    }

    private async Task<NodeAnswer> AskAsync(
        string address, MembershipFrame question, Action sending, CancellationToken cancellation)
    {
        try
        {
            return await dialer.SendRequestAsync(address, question, sending, cancellation).ConfigureAwait(false);
        }
        catch (Exception exception) when (exception is not IOException && LinkFailures.IsExpected(exception))
        {
            throw new IOException(LinkFailures.ReasonOf(exception), exception);
        }
    }
}
