using Raft.Core;
using Raft.Storage.Links;
using Raft.Storage.Membership;

namespace Raft.Storage.Node;

/// <summary>The wire protocol for a RaftNode's membership requests, such as joining and removal.</summary>
/// <remarks>The request for a node's state has the form of a removal of node 0, which does not exist.</remarks>
/// <param name="dialer">Connects to other nodes.</param>
/// <param name="member">This node.</param>
/// <param name="membership">Returns the membership that this protocol serves.</param>
internal sealed class NodeMembershipProtocol(NodeDialer dialer, NodeMember member, Func<ClusterMembership> membership)
    : IMembershipProtocol
{
    // A Retry with exactly this text means that the change is appended but not committed. Peers compare it.
    private const string InDoubtText = "the members are being changed";

    // An answer has one integer field, Number. It holds the new node id after a join, the required application version
    // in VersionRequired, and 0 or one of the next two values in Refused. A refusal with 0 is permanent too.
    private const int Transient = 1;
    private const int Permanent = 2;

    // The value of Number in the state of a leader that is ready to serve. Other nodes send 0.
    private const int ReadyLeader = 1;

    public static readonly MembershipFrame StateRequest = new(MembershipChange.Remove, "", 0);

    /// <summary>False, because these frames cannot request a change of a member's address.</summary>
    public bool CanRequestMove => false;

    public async Task<BootstrapState> GetBootstrapStateAsync(string address, CancellationToken cancellationToken)
    {
        // Answer for this node locally, because it may be unable to reach its own address. Setting Seeds to null turns
        // off the check that all nodes have the same seed list.
        if (HostPort.AreSame(address, dialer.OwnAddress))
            return membership().BootstrapState with { Seeds = null };

        return StateOf(await AskAsync(address, StateRequest, cancellationToken).ConfigureAwait(false), address);
    }

    public static bool IsReadyLeader(NodeAnswer answer) => answer is { Reply: NodeReply.State, Number: ReadyLeader };

    public static BootstrapState StateOf(NodeAnswer answer, string address)
    {
        if (answer.Reply == NodeReply.State && answer.Text.Split('\n', 4) is [var run, var phase, var id, var name])
            return new BootstrapState(run, phase, id, Seeds: null, name);

        throw new IOException($"{address} does not report its state");
    }

    /// <summary>Returns the random id of the current run of the node at an address.</summary>
    public async Task<MembershipReply> GetInstanceAsync(string address, CancellationToken cancellationToken) => new(
        MembershipStatus.Done,
        (await GetBootstrapStateAsync(address, cancellationToken).ConfigureAwait(false)).Instance);

    public async Task<bool> IsReadyLeaderAsync(string address, CancellationToken cancellationToken) =>
        IsReadyLeader(await AskAsync(address, StateRequest, cancellationToken).ConfigureAwait(false));

    /// <summary>
    /// Checks that the given node is at the address. Returns false if it replies that this node has been removed, and
    /// throws an IOException if the check fails.
    /// </summary>
    public async Task<bool> HandshakeAsync(int nodeId, string address, CancellationToken cancellationToken)
    {
        try
        {
            // Open a lane. The peer would take a new main connection as a replacement for the existing one.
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
            // A node that starts at a new address dials its own id at the old one, in case its data directory was
            // copied and the original still runs (DuplicateIdentityCheck). That process refuses a peer with its own id,
            // but the error names the refusing node, so it still proves who is at the address.
            if (exception.Message == NodeGate.WrongNodeError(nodeId))
                return true;

            throw new IOException(LinkFailures.ReasonOf(exception), exception);
        }
    }

    public async Task<MembershipReply> SendAsync(
        string address, MembershipRequest request, CancellationToken cancellationToken)
    {
        MembershipFrame question = ToFrame(request);
        bool wasSent = false;
        try
        {
            NodeAnswer answer = await AskAsync(address, question, () => wasSent = true, cancellationToken)
                .ConfigureAwait(false);

            // The application version is sent only on request.
            if (answer.Reply == NodeReply.VersionRequired && answer.Number <= member.ApplicationVersion)
            {
                question = question with { Offer = member.ApplicationVersion };
                answer = await AskAsync(address, question, cancellationToken).ConfigureAwait(false);
            }

            return answer.Reply == NodeReply.VersionRequired ? StopAsOutdated(answer.Number) : ToReply(answer);
        }
        catch (IOException exception) when (wasSent)
        {
            return new MembershipReply(MembershipStatus.InDoubt, $"no answer: {exception.Message}");
        }
    }

    public async Task<NodeAnswer> AnswerAsync(MembershipFrame question)
    {
        if (question == StateRequest)
            return DescribeOwnState();

        if (CheckCompatibility(question) is { } refusal)
            return refusal;

        MembershipRequest request = FromFrame(question);
        Completion<MembershipReply> replied = new();
        membership().Handle(request with { Role = question.Role }, replied.SetResult);
        MembershipReply reply = await replied.Task.ConfigureAwait(false);
        return reply.Status switch
        {
            MembershipStatus.Done => new(NodeReply.Done, reply.Text, reply.NodeId),
            MembershipStatus.Redirect => new(NodeReply.Redirect, reply.Text),
            MembershipStatus.Retry => new(NodeReply.Retry, reply.Text),
            MembershipStatus.InDoubt => new(NodeReply.Retry, InDoubtText),
            MembershipStatus.NoSuchMember =>
                member.Inspect(server => AnswerForNonMember(server, question), otherwise: new(NodeReply.Retry)),
            _ => new(NodeReply.Refused, reply.Text, reply.IsTransient ? Transient : Permanent),
        };
    }

    private NodeAnswer DescribeOwnState()
    {
        BootstrapState state = membership().BootstrapState;
        string text = string.Join('\n', state.Instance, state.Phase, state.ClusterId, state.ClusterName);
        bool isReadyLeader = membership().Readiness is { Role: RaftRole.Leader, NotReadyReason: null };
        return new NodeAnswer(NodeReply.State, text, isReadyLeader ? ReadyLeader : 0);
    }

    // A frame has one text and one number. A join puts the new node's address and protocol version there, and any other
    // request the cluster id and the id of the member to change.
    private MembershipFrame ToFrame(MembershipRequest request) => request.Change == MembershipChange.Join
        ? new(request.Change, request.Address, member.Protocol.Announced, request.ClusterName, request.Role)
        : new(request.Change, member.Identity.ClusterId, request.NodeId, Role: request.Role);

    private static MembershipRequest FromFrame(MembershipFrame question)
    {
        if (question.Change != MembershipChange.Join)
            return new(question.Change, question.MemberId) { CanBeForced = false }; // the frame has no such flag

        return new(question.Change, 0, question.JoinerAddress)
        {
            ClusterName = question.ClusterName,
            EvictsFormerMember = true,
        };
    }

    private static MembershipReply ToReply(NodeAnswer answer) => answer.Reply switch
    {
        NodeReply.Done => new(MembershipStatus.Done, answer.Text, answer.Number),
        NodeReply.Redirect => new(MembershipStatus.Redirect, answer.Text),
        NodeReply.Refused => new(MembershipStatus.Refused, answer.Text) { IsTransient = answer.Number == Transient },
        NodeReply.NoCluster => new(MembershipStatus.Retry, "it belongs to no cluster"),
        _ when answer.Text == InDoubtText => new(MembershipStatus.InDoubt, answer.Text),
        _ => new(MembershipStatus.Retry, answer.Text),
    };

    /// <summary>
    /// Answers a request about a node that is not a member. A repeated removal succeeds once the original removal is
    /// committed.
    /// </summary>
    private static NodeAnswer AnswerForNonMember(RaftServer server, MembershipFrame question)
    {
        int id = question.MemberId;
        if (!server.Configuration.UsedIds.Contains(id))
            return new(NodeReply.Refused, $"there never was a node {id}");
        if (question.Change != MembershipChange.Remove)
            return new(NodeReply.Refused, $"node {id} was removed");
        if (server.ConfigurationAt(server.Cursors.Committed).HasRemoved(id))
            return new(NodeReply.Done);
        return new(NodeReply.Retry, InDoubtText);
    }

    /// <summary>
    /// Stops this joining node, because its application version is below the cluster's. The cluster's version never
    /// falls, so retries would fail.
    /// </summary>
    private MembershipReply StopAsOutdated(int required)
    {
        string reason = VersionState.Refusal("the cluster", required, member.ApplicationVersion);
        member.Fail(RaftUnavailableException.Permanent(reason));
        return new MembershipReply(MembershipStatus.Refused, reason);
    }

    /// <summary>
    /// Returns the answer that rejects a request, if its cluster or one of its versions does not match this node's;
    /// otherwise null.
    /// </summary>
    private NodeAnswer? CheckCompatibility(in MembershipFrame question)
    {
        string clusterId = member.Identity.ClusterId;
        ProtocolRange protocol = member.Protocol;
        if (question.Change == MembershipChange.Join)
        {
            if (CheckJoiningNode(question, protocol) is { } refusal)
                return refusal;
        }
        else if (question.ClusterId != clusterId || clusterId.Length == 0)
        {
            return new(NodeReply.Retry, "it belongs to another cluster");
        }

        return clusterId.Length == 0 ? new(NodeReply.NoCluster) : null;
    }

    private NodeAnswer? CheckJoiningNode(in MembershipFrame question, ProtocolRange protocol)
    {
        MembershipOptions options = membership().Options;
        if (question.ClusterName != options.ClusterName)
        {
            return new(
                NodeReply.Refused,
                ClusterNames.Mismatch(options.SettingNames, options.ClusterName, question.ClusterName));
        }

        if (member.IsRecoveringAlone)
            return new(NodeReply.Retry, "it is being recovered");

        if (protocol.GetRefusalReason(question.JoinerProtocol) is { } reason)
            return new(NodeReply.Refused, $"the joining node is refused: {reason}");

        // Offer is 0 in a joining node's first request, which it repeats with the real value after VersionRequired.
        int minApplicationVersion =
            member.Inspect(server => member.ApplicationUpgrades.Coordinator?.RequiredToJoin(server) ?? 0, otherwise: 0);
        if (question.Offer < minApplicationVersion && question.Role != MemberRole.Witness)
            return new(NodeReply.VersionRequired, Number: minApplicationVersion);

        return null;
    }

    private Task<NodeAnswer> AskAsync(string address, MembershipFrame question, CancellationToken cancellation) =>
        AskAsync(address, question, onSending: static () => { }, cancellation);

    private async Task<NodeAnswer> AskAsync(
        string address, MembershipFrame question, Action onSending, CancellationToken cancellation)
    {
        try
        {
            return await dialer.SendRequestAsync(address, question, onSending, cancellation).ConfigureAwait(false);
        }
        catch (Exception exception) when (exception is not IOException && LinkFailures.IsExpected(exception))
        {
            throw new IOException(LinkFailures.ReasonOf(exception), exception);
        }
    }
}
