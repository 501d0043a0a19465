using Raft.Core;
using Raft.Storage.Membership;

namespace Raft.Storage.Node;

/// <summary>
/// Implements the public methods of a <see cref="RaftNode{TResult}"/> that concern the members or the leader.
/// </summary>
/// <remarks>
/// Before a planned step-down, a leader waits for Leadership.Work, the program's tasks that run only on the leader. If
/// such a task makes a call that ends the leadership, ExemptCaller keeps it from waiting for itself.
/// </remarks>
internal sealed class MembershipCalls<TResult>(
    RaftNode<TResult> node, RaftNodeOptions options, NodeMember member, ClusterMembership cluster,
    SubmissionQueue requests, CallDrain drain, CallFailures<TResult> failures, CancellationToken stopping)
{
    private const int MostUpToDateVoter = 0; // in place of a node id

    /// <summary>
    /// Waits until this node is elected and has applied all entries of earlier leaders. It starts no election, and has
    /// no timeout. If the node is deposed while it catches up, the wait begins again.
    /// </summary>
    public async Task<RaftLeadership> LeadAsync(CancellationToken cancellationToken)
    {
        node.EnsureRunning();
        while (true)
        {
            // Wait until the node leads or stops. Outside the simulator, Share returns the task itself.
            Task<RaftLeadership> elected = member.Leadership.Leadership;
            await Task.WhenAny(elected, Platform.Share(node.Completion)).WaitAsync(cancellationToken)
                .ConfigureAwait(false);
            if (node.Completion.IsCompleted)
                throw failures.Stopped();

            RaftLeadership leadership = await elected.ConfigureAwait(false);

            // Once an entry of this term is applied, so are all entries of earlier leaders (Raft paper, section 8). If
            // none is applied yet, a read barrier waits for that.
            if (member.Replica.Loop.LastApplied.Term >= leadership.Term
                || await TryCatchUpAsync(leadership, cancellationToken).ConfigureAwait(false))
            {
                return leadership;
            }
        }
    }

    /// <summary>Transfers leadership to another voter. Returns at once if this node does not lead.</summary>
    public async Task HandOverAsync(CancellationToken cancellationToken)
    {
        using CallDrain.Scope call = drain.Enter();
        node.EnsureRunning();
        requests.Submit(); // earlier proposals are appended before the transfer blocks the log
        member.Leadership.Work.ExemptCaller();

        // Start another transfer whenever the previous one has ended, until this node no longer leads.
        Task transfer = Task.CompletedTask;
        using Deadline deadline = new(options, cancellationToken);
        do
        {
            if (!node.IsLeader)
            {
                if (node.Completion.IsCompleted)
                    break; // the node has stopped, which is no handover

                return;
            }

            if (transfer.IsCompleted)
                transfer = cluster.TransferLeadershipAsync(MostUpToDateVoter);
        }
        while (await WaitForRetryAsync(deadline).ConfigureAwait(false));

        bool hasOtherVoter = node.Members.Any(other => other.Id != node.NodeId && other.Role == MemberRole.Voter);
        throw failures.Unavailable("no other member took over", isTransient: hasOtherVoter);
    }

    /// <summary>Removes this node from the cluster, and then stops it.</summary>
    public async Task LeaveAsync(CancellationToken cancellationToken)
    {
        node.EnsureRunning();
        member.IsLeaving = true; // so that the removal does not count as a failure of the node
        try
        {
            await RemoveAsync(node.NodeId, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception exception) when (member.WasRemoved
            && exception is RaftUnavailableException or RaftOutcomeUnknownException)
        {
            // A peer reported the removal before the leader's reply arrived, and that report has stopped this node.
        }
        catch (RaftUnavailableException)
        {
            member.IsLeaving = false; // nothing was removed, whereas an unknown outcome may still take effect
            throw;
        }

        member.Fail(exception: null); // an orderly stop
    }

    /// <summary>
    /// Waits until an application version is active, and then until every member has replaced the entries of earlier
    /// versions with a snapshot.
    /// </summary>
    public async Task RetireVersionsAsync(int version, CancellationToken cancellationToken)
    {
        using CallDrain.Scope call = drain.Enter();

        // After the read, this node knows all members that have joined so far.
        await node.ReadAsync(static () => true, cancellationToken).ConfigureAwait(false);
        VersionRetirement retirement = member.ApplicationUpgrades.Retirement!;
        using Deadline deadline = new(options, cancellationToken);
        (int Version, int Member) oldest = default; // the oldest version in use, and a member that still needs it
        do
        {
            if (node.ActiveVersion < version)
                continue; // wait, and look again

            member.Step(server =>
            {
                retirement.Request(version);
                oldest = retirement.FindOldest(server);
            });
            if (oldest.Version >= version)
                return;
        }
        while (await WaitForRetryAsync(deadline).ConfigureAwait(false));

        if (node.Completion.IsCompleted)
            throw failures.Stopped();

        bool isNotActiveYet = oldest.Member == 0;
        string obstacle = isNotActiveYet
            ? $"Version {node.ActiveVersion} is still active; the leader logs what the next one waits for."
            : $"Node {oldest.Member} has not reported its snapshot. It may still be writing it, have failed to, "
                + "or be down.";
        throw new RaftUnavailableException($"The versions before {version} are not retired yet. {obstacle}");
    }

    public Task RemoveAsync(int nodeId, CancellationToken cancellationToken) =>
        ChangeAsync(new(MembershipChange.Remove, nodeId), $"The removal of node {nodeId}", cancellationToken);

    /// <summary>
    /// Sends a request to the leader until it succeeds, is refused for good, or the timeout has passed. The subject
    /// names the change in error messages, such as "The removal of node 2".
    /// </summary>
    public Task ChangeAsync(MembershipRequest request, string subject, CancellationToken cancellationToken) =>
        SendAsync(request, subject, cancellationToken).OnThreadPool(); // the reply arrives on the socket loop

    private async Task SendAsync(MembershipRequest request, string subject, CancellationToken cancellationToken)
    {
        using CallDrain.Scope call = drain.Enter();
        node.EnsureRunning();
        if (MayEndOwnLeadership(request))
            member.Leadership.Work.ExemptCaller();

        // The member that the request is about is contacted last, because it may be down.
        string[] members =
            [.. node.Members.OrderBy(other => other.Id == request.NodeId).Select(other => other.Address)];
        MembershipClient client = cluster.NewClient(request);
        MembershipReply? reply = null;
        string reason = "no leader took the change";
        client.Failed = (_, failure) => reason = $"no leader took the change ({failure.Text})";
        using CancellationTokenSource ended =
            CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, stopping);
        try
        {
            using Deadline deadline = new(options, ended.Token);
            if (members.Length > 0)
            {
                await deadline.WaitAsync(async limit =>
                    reply = await client.SendUntilSettledAsync(members, limit).ConfigureAwait(false))
                    .ConfigureAwait(false);
            }
        }
        catch (OperationCanceledException)
        {
            cancellationToken.ThrowIfCancellationRequested(); // otherwise the node has stopped
        }

        if (reply?.Status == MembershipStatus.Done || IsOwnRemovalReportedByPeer(request))
            return;

        if (reply is null)
            throw client.MayTakeEffect ? failures.OutcomeUnknown(subject) : failures.Unavailable(reason);

        throw new RaftUnavailableException($"{subject} is refused: {reply.Text}.") { IsTransient = reply.IsTransient };
    }

    private bool IsOwnRemovalReportedByPeer(MembershipRequest request) =>
        request.Change == MembershipChange.Remove && request.NodeId == node.NodeId && member.WasRemoved;

    /// <summary>Whether a request takes away this node's vote, or makes another node the leader.</summary>
    private bool MayEndOwnLeadership(MembershipRequest request) =>
        request.NodeId == node.NodeId ? request.TakesVote : request.Change == MembershipChange.TransferLeadership;

    /// <summary>Waits for a read barrier; false if it has timed out, or the leadership has ended first.</summary>
    private async Task<bool> TryCatchUpAsync(RaftLeadership leadership, CancellationToken cancellationToken)
    {
        using CancellationTokenSource ended =
            CancellationTokenSource.CreateLinkedTokenSource(leadership.Ended, cancellationToken);
        try
        {
            await requests.ReadAsync(static _ => true, argument: 0, isLocal: false, ended.Token).ConfigureAwait(false);
            return !leadership.Ended.IsCancellationRequested; // the linked token follows only on the thread pool
        }
        catch (Exception exception) when (exception is OperationCanceledException or RaftUnavailableException)
        {
            cancellationToken.ThrowIfCancellationRequested();
            return false;
        }
    }

    private Task<bool> WaitForRetryAsync(Deadline deadline) => deadline.WaitForRetryAsync(node.Completion);
}
