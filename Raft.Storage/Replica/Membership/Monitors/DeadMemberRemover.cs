using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage.Membership;

/// <summary>
/// On the leader, removes a dead member from the configuration. A member counts as dead if it has been unreachable for
/// <see cref="MembershipOptions.RemoveDeadAfter"/> and a node that joined later can take its place (see
/// <see cref="AbsentMembers"/>). Followers track absences too, so that a change of leader does not restart the wait.
/// </summary>
internal sealed class DeadMemberRemover(MembershipContext context)
{
    private readonly AbsentMembers _absent = new();
    private volatile bool _isRemoving;

    public void Check(ClusterConfiguration members, long now)
    {
        if (_isRemoving)
            return;

        _absent.Update(members, IsReachable, now);
        TimeSpan limit = context.Options.RemoveDeadAfter;
        if (limit == TimeSpan.Zero || !context.IsLeader)
            return;

        int dead = _absent.FindReplaced(absentSince: now - (long)limit.TotalMilliseconds);
        if (dead > 0) // a node id; 0 if no member is dead
        {
            _isRemoving = true;
            _ = RemoveAsync(dead);
        }
    }

    private bool IsReachable(int id) => id == context.NodeId || context.Mesh.IsConnected(id);

    private async Task RemoveAsync(int id)
    {
        try
        {
            // The check returns null if the cluster keeps its quorum without this member's vote.
            if (await QuorumCheck.RunAsync(context, id).ConfigureAwait(false) is null && !IsReachable(id))
                context.Host.Propose((server, out entry) => server.RemoveMember(id, out entry), OnResolved);
        }
        finally
        {
            _isRemoving = false;
        }

        void OnResolved(ProposalFate fate)
        {
            if (fate == ProposalFate.Committed)
            {
                context.Logger.LogWarning(
                    "Node {NodeId} was removed from the cluster: it has been gone for longer than {Setting}, and "
                    + "another node has replaced it", id, context.SettingNames.RemoveDeadAfter);
            }
        }
    }
}
