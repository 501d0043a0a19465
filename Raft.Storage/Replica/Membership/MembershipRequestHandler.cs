using Raft.Core;

namespace Raft.Storage.Membership;

/// <summary>
/// The leader's side of a <see cref="MembershipRequest"/>: checks it, appends a configuration entry, and replies when
/// the entry is applied. The handler keeps no state between requests, so a sender can repeat a request to the next
/// leader.
/// </summary>
/// <remarks>
/// Raft keeps every change safe. The checks here protect availability: they refuse an address at which the node cannot
/// be reached, and a removal after which no majority would respond. A new member has no vote; Raft.Core promotes it
/// once it has caught up. So a member's Role is what it is meant to be, and IsVoter tells whether it votes now. Joining
/// nodes parse the beginning of the error texts, so those texts must not change.
/// </remarks>
internal sealed class MembershipRequestHandler(
    MembershipContext context, AddressVerifier verifier, LeadershipTransfer transfer)
{
    private const string IdUsed = "node id has already been used in this cluster";

    // A check returns an objection (the reason to refuse the request), or null if the change may proceed.
    private static readonly Task<string?> NoObjection = Task.FromResult<string?>(null);
    private static readonly MembershipReply NoLeader =
        new(MembershipStatus.Retry, "no leader is known") { Cause = ProposeResult.NotLeader };

    /// <inheritdoc cref="ClusterMembership.Handle"/>
    public void Handle(MembershipRequest request, Action<MembershipReply> reply)
    {
        // Read runs the function under the consensus lock, or returns its second argument if Raft is not running.
        if (context.Read(server => ImmediateReplyTo(server, request), NoLeader) is { } outcome)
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
                // The host (the program that embeds Raft) may object to the future voters, as when they lack memory.
                // QuorumCheck asks the host too, and then checks that a majority of the remaining voters responds.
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

    /// <summary>The requested node id or, if the request has 0, the next unused id.</summary>
    private static int IdFor(RaftServer server, MembershipRequest request) =>
        request.NodeId > 0 ? request.NodeId : server.Configuration.UsedIds[^1] + 1;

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
            MembershipChange.Register when members.UsedIds.Contains(id) => Refused(IdUsed),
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
            assignedId = IdFor(server, request);
            return server.AddMember(assignedId, request.Address, request.Role, out entry);
        }
    }

    /// <summary>
    /// Admits a node. An operator may have registered a member in advance, at the node's address or at another name for
    /// that address. The node then gets that member's id.
    /// </summary>
    private void Join(MembershipRequest request, Action<MembershipReply> reply)
    {
        // A node that has lost its disk joins again from its old address. Only a RaftNode of release 0.2.0 relies on
        // the leader to remove its former id.
        if (request.EvictsFormerMember && TryTakeOverAddress(request, reply))
            return;

        JoinAttempt attempt = new(request, context.Configuration);
        EntryProposal admit = (server, out entry) => Admit(server, attempt, out entry);
        _ = ChangeAsync(CheckJoinAsync(attempt), admit, () => Done(attempt.AssignedId), reply);
    }

    private async Task<string?> CheckJoinAsync(JoinAttempt attempt)
    {
        // The instance is a random id of the joining process. Without it, the address cannot be verified.
        MembershipRequest request = attempt.Request;
        if (request.Instance is not { } instance)
            return null;

        string address = request.Address;

        // Check that the announced address leads to that process. Meanwhile, find the members whose id it may take:
        // those whose address leads to it as well, perhaps under another host name.
        Task<string?> verification = verifier.VerifyInstanceAsync(address, instance);
        Member[] claimable = [.. attempt.MembersAtArrival.Members.Where(IsIdClaimable)];
        bool[] matches = await Task.WhenAll(claimable.Select(
            member => verifier.IsSameNodeAsync(member.Address, address, instance))).ConfigureAwait(false);
        Member[] registered = [.. claimable.Where((_, i) => matches[i])];
        attempt.Registered = registered;
        if (CheckRequestedId(request.NodeId, address, attempt.MembersAtArrival, registered) is { } idObjection)
            return idObjection;

        // A role that was registered in advance overrides the requested one.
        bool willVote = registered.Length == 0
            ? request.Role == MemberRole.Voter : registered.All(member => member.Role == MemberRole.Voter);
        if (await verification.ConfigureAwait(false) is { } objection)
            return objection;

        return willVote ? await CheckNewVoterAsync(address).ConfigureAwait(false) : null;
    }

    private ProposeResult Admit(RaftServer server, JoinAttempt attempt, out EntryId entry)
    {
        // Search the members again: during the check, an earlier request of this same node may have made it a member.
        MembershipRequest request = attempt.Request;
        Member? existing = FindMemberToClaim(server.Configuration, request.NodeId, request.Address, attempt.Registered);
        if (existing is null && request.Instance is not null && SeemsToHaveJoined(attempt, server.Configuration))
        {
            entry = default;
            return ProposeResult.ChangeInProgress; // makes the node try again
        }

        int id = existing?.Id ?? IdFor(server, request);
        attempt.AssignedId = id;
        Invariant.Check(existing is not { IsVoter: true }, "A node without data must never take a voter's id.");
        Invariant.Check(request.NodeId <= 0 || id == request.NodeId, "A node that asks for an id gets no other.");

        // An entry is appended even if the address is unchanged, so that the id is committed before the reply.
        return existing is null
            ? server.AddMember(id, request.Address, request.Role, out entry)
            : server.MoveMember(id, request.Address, out entry);
    }

    /// <summary>
    /// Whether a member at the node's address is connected, or was added after the request arrived. That happens if the
    /// node abandoned this request and its next one succeeded first. A second id would then belong to nobody. If the
    /// connection is only a stale one to a member that has died, a retry succeeds once it has closed.
    /// </summary>
    private bool SeemsToHaveJoined(JoinAttempt attempt, ClusterConfiguration current) => current.Members
        .Where(member => HostPort.AreSame(member.Address, attempt.Request.Address))
        .Any(member => context.Mesh.IsConnected(member.Id) || attempt.MembersAtArrival.Find(member.Id) is null);

    /// <summary>The member whose id a joining node takes, preferably a learner; null if it needs a new id.</summary>
    private Member? FindMemberToClaim(
        ClusterConfiguration members, int requestedId, string address, Member[] registered) => members.Members
            .Where(member => IsIdClaimable(member) && (requestedId == 0 || member.Id == requestedId))
            .Where(member => HostPort.AreSame(member.Address, address) || registered.Any(one => one.Id == member.Id))
            .MinBy(member => member.Role == MemberRole.Learner ? 0 : 1);

    /// <summary>Why a joining node cannot have the id that it asks for; null if it can, or asks for none.</summary>
    private string? CheckRequestedId(int requestedId, string address, ClusterConfiguration members, Member[] registered)
    {
        if (requestedId <= 0 || registered.Any(member => member.Id == requestedId))
            return null;

        if (members.UsedIds.Contains(requestedId))
            return IdUsed;

        // The id is unused. But with a new id, the node would bypass an operator's registration of it as a learner.
        if (Array.Find(registered, member => member.Role == MemberRole.Learner) is not { } learner)
            return null;

        return $"address {address} is registered for learner {learner.Id}: "
            + $"set {context.SettingNames.NodeId} to that, or to 0";
    }

    /// <summary>
    /// Whether a joining node may take an existing member's id. That is needed if an operator registered the member in
    /// advance, or if the node lost the reply to an earlier join. It is safe only for a non-voter, which has cast no
    /// vote and counted toward no commit, so an empty disk loses nothing.
    /// </summary>
    private bool IsIdClaimable(Member member) => !member.IsVoter && !context.Mesh.IsConnected(member.Id);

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
        }, default);
        if (former is null || !isCommitted)
            return false;

        if (IsIdClaimable(former) && former.Role == request.Role)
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

    /// <summary>
    /// Asks the host whether the joining node may become a voter. Other nodes that are catching up may get their votes
    /// before or after it, so the host is asked both without and with them.
    /// </summary>
    private async Task<string?> CheckNewVoterAsync(string address)
    {
        IReadOnlyList<Member> members = context.Configuration.Members;

        // The joining node has no id yet, and is listed as 0.
        Member[] voters = [.. members.Where(member => member.IsVoter), new Member(0, IsVoter: false, address)];
        Member[] pending = [.. members.Where(
            member => member is { IsVoter: false, Role: MemberRole.Voter } && context.Mesh.IsConnected(member.Id))];
        string? objection = await context.Host.CheckVotersAsync(voters).ConfigureAwait(false);
        if (objection is not null || pending.Length == 0)
            return objection;

        return await context.Host.CheckVotersAsync([.. voters, .. pending]).ConfigureAwait(false);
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

    /// <summary>What the steps of a join pass on: the check to the proposal, and the proposal to the reply.</summary>
    private sealed class JoinAttempt(MembershipRequest request, ClusterConfiguration membersAtArrival)
    {
        public MembershipRequest Request => request;

        public ClusterConfiguration MembersAtArrival => membersAtArrival;

        /// <summary>The members whose id may be claimed, and whose address leads to the joining node.</summary>
        public Member[] Registered { get; set; } = [];

        public int AssignedId { get; set; }
    }
}
