using Raft.Core;

namespace Raft.Storage.Membership;

/// <summary>
/// The leader's side of a <see cref="MembershipRequest"/>: checks it, appends a configuration entry, and replies when
/// the entry is applied. The handler keeps no state between requests, so a sender can repeat a request to the next
/// leader.
/// </summary>
/// <remarks>
/// Raft keeps every change safe. The checks here protect availability: they refuse an address at which the node cannot
/// be reached, and a removal after which no majority would respond. Joining nodes parse the beginning of the error
/// texts, so those texts must not change.
/// </remarks>
internal sealed class MembershipRequestHandler(
    MembershipContext context, AddressVerifier verifier, LeadershipTransfer transfer)
{
    private static readonly Task<string?> NoObjection = Task.FromResult<string?>(null);
    private static readonly MembershipReply NoLeader =
        new(MembershipStatus.Retry, "no leader is known") { Cause = ProposeResult.NotLeader };

    /// <inheritdoc cref="ClusterMembership.Handle"/>
    public void Handle(MembershipRequest request, Action<MembershipReply> reply)
    {
        if (context.Read(server => ImmediateReplyTo(server, request), otherwise: NoLeader) is { } outcome)
        {
            reply(outcome);
            return;
        }

        int id = request.NodeId;
        switch (request.Change)
        {
            case MembershipChange.Join:
                Join(request, reply);
                break;
            case MembershipChange.Register:
                Register(request, reply);
                break;
            case MembershipChange.Remove:
                Change(request.Force ? NoObjection : CheckRemovalAsync(id, request.CanBeForced),
                    (server, out entry) => server.RemoveMember(id, out entry));
                break;
            case MembershipChange.Move:
                Change(verifier.VerifyMemberAsync(id, request.Address),
                    (server, out entry) => server.MoveMember(id, request.Address, out entry));
                break;
            case MembershipChange.SetRole:
                // The host may object to the future voters, as when they lack memory.
                Task<string?> roleCheck = request.Role == MemberRole.Learner
                    ? QuorumCheck.RunAsync(context, id)
                    : context.CheckVotersAsync(gaining: [id], losing: []);
                Change(roleCheck, (server, out entry) => server.ChangeRole(id, request.Role, out entry));
                break;
            case MembershipChange.Demote:
                Change(QuorumCheck.RunAsync(context, id), (server, out entry) => server.DemoteMember(id, out entry));
                break;
            case MembershipChange.Replace:
                int[] successors = [.. request.Replacements.Select(pair => pair.Successor)];
                int[] voters = [.. request.Replacements.Select(pair => pair.Voter)];
                Change(QuorumCheck.RunAsync(context, successors, voters),
                    (server, out entry) => server.ReplaceVoters(successors, voters, out entry));
                break;
            case MembershipChange.TransferLeadership:
                _ = TransferAsync(id, reply);
                break;
            default:
                reply(Refused("the request is unknown to this release"));
                break;
        }

        // Proposes a change unless its check objects. If the change takes this leader's own vote away (TakesVote), the
        // jobs that the host runs on the leader alone (LeaderWork) must end first.
        void Change(Task<string?> check, EntryProposal propose)
        {
            if (request.TakesVote && id == context.NodeId && context.LeaderWork is { } work)
                _ = StepDownAsync(work, check, propose, reply);
            else
                _ = ChangeAsync(check, propose, () => Done(id), reply);
        }
    }

    private static MembershipReply Refused(string reason) => new(MembershipStatus.Refused, reason);

    private static MembershipReply ReplyToFailedProposal(ProposeResult result) => result switch
    {
        ProposeResult.ChangeInProgress => new(MembershipStatus.Retry,
            "a voting change is already in progress: the cluster makes one voting change only at a time"),
        ProposeResult.NotCaughtUp =>
            new(MembershipStatus.Retry, "a node that is to vote has not caught up, or does not answer"),
        ProposeResult.InvalidChange => Refused("the change of members is not possible"),
        _ => new(MembershipStatus.Retry, $"the leader takes no change now ({result})") { Cause = result },
    };

    private MembershipReply Done(int nodeId) => new(MembershipStatus.Done, context.ClusterId, nodeId);

    /// <summary>
    /// Returns the reply if the request can be answered without appending an entry; otherwise null. Called under the
    /// consensus lock.
    /// </summary>
    private MembershipReply? ImmediateReplyTo(RaftServer server, MembershipRequest request)
    {
        Affinity.Require(ThreadRole.Consensus);
        ClusterConfiguration members = server.Configuration;
        if (server.Role != RaftRole.Leader)
        {
            return members.Find(server.Leader) is { } leader
                ? new(MembershipStatus.Redirect, leader.Address) : NoLeader;
        }

        int id = request.NodeId;
        IEnumerable<int> named = request.Change switch
        {
            MembershipChange.Join or MembershipChange.Register => [],
            MembershipChange.Replace => request.Replacements.SelectMany(pair => (int[])[pair.Voter, pair.Successor]),
            _ => [id],
        };
        if (named.Any(member => members.Find(member) is null))
            return new MembershipReply(MembershipStatus.NoSuchMember, "node id does not exist");

        if (request.TakesVote && !members.Members.Any(member => member.Id != id && member.CanLead()))
            return Refused($"node {id} is the last member that votes: there would be no cluster without it");

        return request.Change switch
        {
            MembershipChange.Join when request.ClusterName != context.Options.ClusterName => Refused(
                ClusterNames.Mismatch(context.SettingNames, context.Options.ClusterName, request.ClusterName)),
            MembershipChange.Register when members.UsedIds.Contains(id) => Refused(JoinAttempt.IdUsed),
            MembershipChange.Move when HostPort.AreSame(members.Find(id)!.Address, request.Address) => Done(id),
            MembershipChange.TransferLeadership when id == server.NodeId => Done(id),
            MembershipChange.TransferLeadership when members.Find(id)!.Role != MemberRole.Voter =>
                Refused($"node {id} is a learner or a witness, and cannot lead"),
            _ => null,
        };
    }

    /// <summary>Adds a member in advance, for a node that will join later.</summary>
    private void Register(MembershipRequest request, Action<MembershipReply> reply)
    {
        int assignedId = 0;
        _ = ChangeAsync(NoObjection, Add, () => Done(assignedId), reply);

        ProposeResult Add(RaftServer server, out EntryId entry)
        {
            assignedId = JoinAttempt.IdFor(server, request);
            return server.AddMember(assignedId, request.Address, request.Role, out entry);
        }
    }

    /// <summary>
    /// Admits a node. An operator may have registered a member in advance, at the node's address or at another name for
    /// that address. The node then gets that member's id.
    /// </summary>
    private void Join(MembershipRequest request, Action<MembershipReply> reply)
    {
        // A node that has lost its disk joins again from its old address.
        if (request.EvictsFormerMember && TryTakeOverAddress(request, reply))
            return;

        JoinAttempt attempt = new(context, verifier, request);
        _ = ChangeAsync(attempt.CheckAsync(), attempt.Admit, () => Done(attempt.AssignedId), reply);
    }

    /// <summary>
    /// Handles a join from an address that already belongs to a member. If that member is a disconnected non-voter with
    /// the requested role, the joining node gets the member's id. Otherwise the joining node is told to retry, and the
    /// member is removed if it no longer responds. Such a member is presumed to have lost its disk.
    /// </summary>
    /// <returns>False if there is no such member, or the configuration is still changing.</returns>
    private bool TryTakeOverAddress(MembershipRequest request, Action<MembershipReply> reply)
    {
        (Member? former, bool isAlive, bool isCommitted) = context.Read(server =>
        {
            Member? member = server.Configuration.Members
                .FirstOrDefault(one => HostPort.AreSame(one.Address, request.Address));
            RaftStatus status = server.Status();
            PeerStatus? peer = status.Peers.FirstOrDefault(one => one.Id == member?.Id);

            // The only member without a peer status is this leader.
            bool responds = peer is null || peer.Silence < server.Options.ElectionTimeout;
            return (member, responds, status.IsConfigurationCommitted);
        }, otherwise: default);
        if (former is null || !isCommitted)
            return false;

        if (JoinAttempt.IsIdClaimable(former, context.Mesh) && former.Role == request.Role)
        {
            reply(Done(former.Id));
            return true;
        }

        // If the existing member still responds, then two nodes were given the same address.
        MembershipReply retry = new(MembershipStatus.Retry, $"node {former.Id} is at {request.Address} already, and "
            + (isAlive ? "has just responded" : "is being removed"));
        EntryProposal remove = (server, out entry) => server.RemoveMember(former.Id, out entry);
        if (isAlive)
            reply(retry);
        else
            _ = ChangeAsync(NoObjection, remove, () => retry, reply);

        return true;
    }

    private async Task<string?> CheckRemovalAsync(int id, bool canBeForced)
    {
        string? objection = await QuorumCheck.RunAsync(context, id).ConfigureAwait(false);

        // Suggest FORCE only to a sender that has a way to use it.
        if (objection is null || !canBeForced)
            return objection;

        return $"{objection}, or force it: {context.SettingNames.Remove} {id} FORCE";
    }

    private async Task TransferAsync(int id, Action<MembershipReply> reply)
    {
        string? failure = await transfer.TransferAsync(id).ConfigureAwait(false);
        reply(failure is null ? Done(id) : new MembershipReply(MembershipStatus.Retry, failure));
    }

    /// <summary>Removes or demotes this leader, after its work has ended.</summary>
    private async Task StepDownAsync(
        LeaderWork work, Task<string?> check, EntryProposal propose, Action<MembershipReply> reply)
    {
        if (await check.ConfigureAwait(false) is { } refusal)
        {
            reply(Refused(refusal) with { IsTransient = true });
            return;
        }

        await work.PauseAsync().ConfigureAwait(false);

        // Check again, because a voter may have failed during the wait.
        int self = context.NodeId;
        await ChangeAsync(QuorumCheck.RunAsync(context, self), propose, () => Done(self), outcome =>
        {
            work.Resume();
            reply(outcome);
        }).ConfigureAwait(false);
    }

    /// <summary>
    /// Appends an entry and replies with its outcome, unless the check returns an objection. Such a refusal is marked
    /// as transient, because it may depend on which nodes respond at the moment.
    /// </summary>
    private async Task ChangeAsync(
        Task<string?> check, EntryProposal propose, Func<MembershipReply> committed, Action<MembershipReply> reply)
    {
        if (await check.ConfigureAwait(false) is { } objection)
        {
            reply(Refused(objection) with { IsTransient = true });
            return;
        }

        ProposeResult result = context.Host.Propose(propose, fate => reply(fate == ProposalFate.Committed
            ? committed() : new MembershipReply(MembershipStatus.InDoubt, "the change is not committed yet")));
        if (result != ProposeResult.Accepted)
            reply(ReplyToFailedProposal(result));
    }
}
