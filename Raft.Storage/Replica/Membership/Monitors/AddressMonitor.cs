using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage.Membership;

/// <summary>
/// Keeps the addresses in the configuration up to date. A member announces its address whenever it connects. If the
/// announced address differs from the configuration, another node verifies that the member is reachable there, and the
/// leader commits the new address.
/// </summary>
/// <remarks>
/// The leader verifies the addresses of its followers. The leader's own address is verified by a follower, which then
/// requests the change. In some wire protocols, a follower cannot request an address change (<c>CanRequestMove</c> is
/// false). With such a protocol, the leader accepts its own new address once all other members have connected to it.
/// </remarks>
internal sealed class AddressMonitor(MembershipContext context, AddressVerifier verifier)
{
    private const long RetryMilliseconds = 10_000;
    private const long NotWhileUpdating = long.MaxValue;

    // The earliest time of the next check, in milliseconds.
    private long _nextCheck = long.MinValue;
    private string? _lastFailure;

    /// <summary>At startup, warns if this node is not at the address that the other members know.</summary>
    public void WarnIfMoved()
    {
        ClusterConfiguration configuration = context.Configuration;
        if (configuration.Members.Count > 1 && configuration.Find(context.NodeId) is { } self
            && MovedTo(self, context.Mesh.OwnAddress) is { } moved)
        {
            context.Logger.LogWarning(
                "This node has moved from {Former} to {Present} and tells the other members. If they have moved too, "
                + "they find each other through {Seeds}, or through host names in {Address}",
                self.Address, moved.Address, context.SettingNames.Seeds, context.SettingNames.Address);
        }
    }

    public void Check(long now)
    {
        if (now >= Interlocked.Read(ref _nextCheck) && context.Read(FindMoved, otherwise: null) is { } moved)
        {
            Interlocked.Exchange(ref _nextCheck, NotWhileUpdating);
            _ = UpdateAsync(moved);
        }
    }

    /// <summary>The member with its new address; null if the address is unknown or unchanged.</summary>
    private static Member? MovedTo(Member member, string? address) =>
        address is null || HostPort.AreSame(member.Address, address) ? null : member with { Address = address };

    /// <summary>
    /// Finds a member that has moved, and whose new address this node must verify. Called under the consensus lock.
    /// </summary>
    private Member? FindMoved(RaftServer server) => server.Configuration.Members
        .Select(member => MovedTo(member, AnnouncedAddress(server, member.Id)))
        .FirstOrDefault(moved => moved is not null);

    /// <summary>
    /// The address that a member has announced, if it is this node's job to act on it; otherwise null.
    /// </summary>
    private string? AnnouncedAddress(RaftServer server, int id)
    {
        PeerMesh mesh = context.Mesh;
        bool followersVerify = context.Protocol.CanRequestMove;
        if (server.Role != RaftRole.Leader)
            return followersVerify && id == server.Leader ? mesh.AnnouncedBy(id) : null;

        if (id != server.NodeId)
            return mesh.AnnouncedBy(id);

        IEnumerable<Member> followers = server.Configuration.Members.Where(member => member.Id != id);
        bool acceptsOwnAddress = followersVerify
            ? !followers.Any() : followers.All(follower => mesh.HasInbound(follower.Id));
        return acceptsOwnAddress ? mesh.OwnAddress : null;
    }

    private async Task UpdateAsync(Member moved)
    {
        string? failure;
        try
        {
            failure = await verifier.VerifyMemberAsync(moved.Id, moved.Address).ConfigureAwait(false)
                ?? await RejectCopyAsync(moved).ConfigureAwait(false)
                ?? await RequestChangeAsync(moved).ConfigureAwait(false);
        }
        catch (Exception exception)
        {
            // Whatever failed, the checks must resume.
            failure = exception.Message;
        }

        if (failure is not null && failure != _lastFailure)
        {
            context.Logger.LogWarning(
                "The address of node {NodeId} could not be changed to {Address}: {Reason}",
                moved.Id, moved.Address, failure);
        }

        _lastFailure = failure;
        Interlocked.Exchange(
            ref _nextCheck, context.Replica.Time.Milliseconds() + (failure is null ? 0 : RetryMilliseconds));
    }

    /// <returns>Null unless the member still runs at its old address.</returns>
    private async Task<string?> RejectCopyAsync(Member moved)
    {
        if (moved.Id == context.NodeId || context.Configuration.Find(moved.Id) is not { Address.Length: > 0 } member)
            return null;

        if (!await DuplicateIdentityCheck.IsCopyAsync(context, member, moved.Address).ConfigureAwait(false))
            return null;

        return $"it still runs at {member.Address}, so the other process has a copy of its data directory";
    }

    /// <returns>Null if the change is done, is in progress, or is worth retrying soon; otherwise the failure.</returns>
    private async Task<string?> RequestChangeAsync(Member moved)
    {
        if (context.IsLeader)
            return ProposeChange(moved);

        if (!context.Protocol.CanRequestMove)
            return null;

        // A follower acts only on its leader's address, so the moved member is the leader, and gets the request.
        using CancellationTokenSource limit = Platform.NewTimeout(context.Options.RequestTimeout);
        MembershipReply reply = await context.Protocol.SendAsync(
            moved.Address, new(MembershipChange.Move, moved.Id, moved.Address), limit.Token).ConfigureAwait(false);
        return reply.Status is MembershipStatus.Denied or MembershipStatus.Refused or MembershipStatus.NoSuchMember
            ? reply.Text : null;
    }

    private string? ProposeChange(Member moved)
    {
        ProposeResult result = context.Host.Propose(
            (server, out entry) => server.MoveMember(moved.Id, moved.Address, out entry),
            fate =>
            {
                if (fate == ProposalFate.Committed)
                    context.Logger.LogInformation("Node {NodeId} is at {Address} now", moved.Id, moved.Address);
            });
        return result == ProposeResult.InvalidChange ? "it is no longer a member" : null;
    }
}
