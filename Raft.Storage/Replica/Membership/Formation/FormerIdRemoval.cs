using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage.Membership;

/// <summary>
/// Removes the ids that this node had before it lost its disk: members with a lower id at this node's address. If
/// those members stayed, they would count as voters that are down. The removal waits until this node is a voter. By
/// then the leader has reached this node at that address, which proves that the older member is not there.
/// </summary>
internal sealed class FormerIdRemoval(MembershipContext context, TimeSpan retryInterval)
{
    public async Task RunAsync(CancellationToken stopping)
    {
        while (true)
        {
            (bool isDone, int former, string? leader) =
                context.Read(FindFormerId, otherwise: FormerIdSearch.RetryLater);
            if (isDone)
                return;

            if (leader is not null)
            {
                MembershipClient client = new(context, new(MembershipChange.Remove, former));
                (_, MembershipReply reply) = await client
                    .SendAsync([leader], stopRetrying: stopping, cancellation: stopping).ConfigureAwait(false);
                context.Logger.LogInformation(
                    "This node was node {Former} before it lost its data. Removing that node from the cluster: {Reply}",
                    former, reply.Status == MembershipStatus.Done ? "OK" : reply.Text);
            }

            await Platform.Delay(retryInterval, stopping).ConfigureAwait(false);
        }
    }

    private FormerIdSearch FindFormerId(RaftServer server)
    {
        ClusterConfiguration configuration = server.Configuration;
        if (configuration.Find(server.NodeId) is not { } self || !self.HasIntendedRole())
            return FormerIdSearch.RetryLater; // this node is still catching up

        // Only a voter removes a former id. A learner could not take over that member's vote.
        Member? former = null;
        if (self.IsVoter && context.Mesh.OwnAddress is { } own && HostPort.AreSame(self.Address, own))
        {
            former = configuration.Members.FirstOrDefault(
                member => member.Id < self.Id && HostPort.AreSame(member.Address, self.Address));
        }

        if (former is null)
            return FormerIdSearch.NothingToRemove;

        // If the older member is connected, it is alive and has moved, and the configuration will soon have its new
        // address.
        if (context.Mesh.IsConnected(former.Id))
            return FormerIdSearch.RetryLater;

        return new FormerIdSearch(IsDone: false, former.Id, configuration.Find(server.Leader)?.Address);
    }

    /// <summary>An id to remove, and where to request that. Without an address, nothing can be requested yet.</summary>
    private readonly record struct FormerIdSearch(bool IsDone, int FormerId, string? LeaderAddress)
    {
        public static FormerIdSearch RetryLater => default;

        public static FormerIdSearch NothingToRemove => new(IsDone: true, FormerId: 0, LeaderAddress: null);
    }
}
