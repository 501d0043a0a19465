using Raft.Core;

namespace Raft.Storage.Membership;

/// <summary>
/// One request of a node to join, on the leader. <see cref="CheckAsync"/> verifies the node, and <see cref="Admit"/>
/// then appends the configuration entry that gives it an id.
/// </summary>
/// <remarks>
/// An operator may have registered a member in advance, at the node's address. The node then claims that member's id.
/// Joining nodes parse the beginning of the error texts, so those texts must not change.
/// <code>
/// Member at the node's address    Result
/// none                            the node gets a new id
/// a disconnected non-voter        the node claims that id, unless it has requested another
/// a disconnected voter            the node gets a new id, because it lacks that voter's log and vote
/// a connected member              the node must try again, because it may have joined already
/// </code>
/// </remarks>
internal sealed class JoinAttempt(MembershipContext context, AddressVerifier verifier, MembershipRequest request)
{
    public const string IdUsed = "node id has already been used in this cluster";

    private readonly ClusterConfiguration _membersAtArrival = context.Configuration;

    // The members whose id may be claimed, and whose address leads to the joining node. CheckAsync finds them. Several
    // can match, as when one has the node's host name and another its IP address. Admit then prefers a learner.
    private Member[] _registered = [];

    public int AssignedId { get; private set; }

    /// <summary>The requested node id or, if the request has 0, the next unused id.</summary>
    public static int IdFor(RaftServer server, MembershipRequest request) =>
        request.NodeId > 0 ? request.NodeId : server.Configuration.UsedIds[^1] + 1;

    /// <summary>
    /// Whether a joining node may take an existing member's id. That is needed if an operator registered the member in
    /// advance, or if the node lost the reply to an earlier join. It is safe only for a non-voter, which has cast no
    /// vote and counted toward no commit, so an empty disk loses nothing.
    /// </summary>
    public static bool IsIdClaimable(Member member, PeerMesh mesh) => !member.IsVoter && !mesh.IsConnected(member.Id);

    /// <summary>Returns the reason to refuse the node, or null if it may join.</summary>
    public async Task<string?> CheckAsync()
    {
        // The Redis server sends the instance, but a RaftNode's join frame has no field for it, so a RaftNode skips all
        // of these checks.
        if (request.Instance is not { } instance)
            return null;

        string address = request.Address;

        // Check that the announced address leads to that process. Meanwhile, find the members whose id it may take:
        // those whose address leads to it as well, perhaps under another host name.
        Task<string?> verification = verifier.VerifyInstanceAsync(address, instance);
        Member[] claimable = [.. _membersAtArrival.Members.Where(member => IsIdClaimable(member, context.Mesh))];
        bool[] matches = await Task.WhenAll(claimable.Select(
            member => verifier.IsSameNodeAsync(member.Address, address, instance))).ConfigureAwait(false);
        _registered = [.. claimable.Where((_, i) => matches[i])];
        if (CheckRequestedId() is { } idObjection)
            return idObjection;

        // A role that was registered in advance overrides the requested one.
        bool willVote = _registered.Length == 0
            ? request.Role == MemberRole.Voter : _registered.All(member => member.Role == MemberRole.Voter);
        if (await verification.ConfigureAwait(false) is { } objection)
            return objection;

        return willVote ? await CheckNewVoterAsync(address).ConfigureAwait(false) : null;
    }

    public ProposeResult Admit(RaftServer server, out EntryId entry)
    {
        // Search the members again: during the check, an earlier request of this same node may have made it a member.
        Member? existing = FindMemberToClaim(server.Configuration);
        if (existing is null && request.Instance is not null && SeemsToHaveJoined(server.Configuration))
        {
            entry = default;
            return ProposeResult.ChangeInProgress; // makes the node try again
        }

        int id = existing?.Id ?? IdFor(server, request);
        AssignedId = id;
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
    private bool SeemsToHaveJoined(ClusterConfiguration current) => current.Members
        .Where(IsAtAnnouncedAddress)
        .Any(member => context.Mesh.IsConnected(member.Id) || _membersAtArrival.Find(member.Id) is null);

    /// <summary>The member whose id a joining node takes, preferably a learner; null if it needs a new id.</summary>
    private Member? FindMemberToClaim(ClusterConfiguration current) => current.Members
        .Where(member => IsIdClaimable(member, context.Mesh) && (request.NodeId == 0 || member.Id == request.NodeId))
        .Where(member => IsAtAnnouncedAddress(member) || _registered.Any(one => one.Id == member.Id))
        .MinBy(member => member.Role == MemberRole.Learner ? 0 : 1);

    private bool IsAtAnnouncedAddress(Member member) => HostPort.AreSame(member.Address, request.Address);

    /// <summary>Why a joining node cannot have the id that it asks for; null if it can, or asks for none.</summary>
    private string? CheckRequestedId()
    {
        if (request.NodeId <= 0 || _registered.Any(member => member.Id == request.NodeId))
            return null;

        if (_membersAtArrival.UsedIds.Contains(request.NodeId))
            return IdUsed;

        // The id is unused. But with a new id, the node would bypass an operator's registration of it as a learner.
        if (Array.Find(_registered, member => member.Role == MemberRole.Learner) is not { } learner)
            return null;

        return $"address {request.Address} is registered for learner {learner.Id}: "
            + $"set {context.SettingNames.NodeId} to that, or to 0";
    }

    /// <summary>
    /// Returns the objection of the host to the new voter, or null. The Redis server objects if the future voters lack
    /// the memory for the data. Other nodes that are catching up may get their votes before or after this one, so the
    /// host is asked both without and with them.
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
}
