using System.Globalization;
using Microsoft.Extensions.Logging;

namespace Raft.Storage.Membership;

/// <summary>
/// Recovers a node that finds its log or snapshot damaged at startup. The node continues as if it had lost its disk: it
/// moves all its files into a subdirectory ("archives" them) and joins again as a new member.
/// </summary>
/// <remarks>
/// Truncating the log and keeping the identity would be unsafe: the node could then vote for a candidate that lacks an
/// entry that this node had acknowledged. The files are archived only if another node stays the leader while this node
/// is down. That proves that the other members form a majority and have every committed entry. Otherwise the damaged
/// files may be the best copy left.
/// </remarks>
internal sealed class DamageRecovery(MembershipContext context, ClusterFormation formation)
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(100);

    /// <inheritdoc cref="ClusterMembership.CanRejoinAsync"/>
    public async Task<bool> CanRejoinAsync(Exception failure, TimeSpan leaderTimeout, CancellationToken stopping)
    {
        // A node with a configured id cannot rejoin, because a cluster never reuses a voter's id.
        if (failure is not (LogDamagedException or SnapshotDamagedException) || context.Options.NodeId != 0)
            return false;

        // A leader that needs this node for its majority steps down within two timeouts. So poll until one and the same
        // node has been the leader for at least that long.
        long requiredTenure = 2 * (long)leaderTimeout.TotalMilliseconds;

        // Allow time to find a leader, and for one change of leader, after which the tenure begins again.
        long deadline = Platform.TickCount + (long)context.Options.JoinTimeout.TotalMilliseconds + (2 * requiredTenure);
        (string? Address, long Since) leader = default;
        while (Platform.TickCount < deadline && !stopping.IsCancellationRequested)
        {
            string[] members = await formation.FindOtherMembersAsync(stopping).ConfigureAwait(false);
            if (members.Length == 0)
                return false;

            long askedAt = Platform.TickCount;
            bool[] leads = await Task.WhenAll(members.Select(IsReadyLeaderAsync)).ConfigureAwait(false);
            string? address = members.Where((_, i) => leads[i]).FirstOrDefault();
            if (address != leader.Address)
            {
                leader = (address, Platform.TickCount);
            }
            else if (address is not null && askedAt - leader.Since >= requiredTenure)
            {
                context.Logger.LogWarning(
                    "The cluster is healthy without this node, so it sets its damaged files aside and joins again. "
                    + "Check its disk. The damage: {Damage}", failure.Message);
                return true;
            }

            await Platform.Delay(PollInterval, CancellationToken.None).ConfigureAwait(false);
        }

        return false;

        async Task<bool> IsReadyLeaderAsync(string address)
        {
            using CancellationTokenSource limit =
                MembershipContext.NewTimeout(context.Options.ConnectTimeout, stopping);
            try
            {
                return await context.Protocol.IsReadyLeaderAsync(address, limit.Token).ConfigureAwait(false);
            }
            catch (IOException)
            {
                return false;
            }
        }
    }

    /// <inheritdoc cref="ClusterMembership.ArchiveDamagedNode"/>
    public void ArchiveFiles()
    {
        Invariant.Check(!context.Replica.IsStarted, "Raft must not run while its files are moved.");
        // A learner rejoins under the same id, and its files may be damaged again. The time in the folder name keeps
        // the two archives apart.
        string folder = string.Create(
            CultureInfo.InvariantCulture, $"damaged-node-{context.NodeId}-{Platform.UtcNow:yyyyMMdd'T'HHmmss}");
        string archive = context.Replica.Files!.Archive(folder);
        context.Logger.LogWarning(
            "The damaged files are now in {Directory}. Delete them when they are no longer needed", archive);
    }
}
