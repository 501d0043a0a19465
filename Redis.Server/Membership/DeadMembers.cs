using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server;

/// <summary>
/// raft.remove-dead-after: removes a member that has been gone for that long, once a node that has joined since has
/// taken its place. Every node watches the others, so that the next leader knows as much.
/// Called by the clock.
/// </summary>
internal sealed class DeadMembers(
    Consensus consensus, PeerMesh mesh, NodeIdentity self, ServerOptions options, ILogger logger)
{
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(500);

    private readonly AbsentMembers _absent = new();
    private long _nextLook;
    private volatile bool _isRemoving;

    public void Look()
    {
        long now = Platform.TickCount;
        if (now < _nextLook || _isRemoving)
            return;

        _nextLook = now + (long)Interval.TotalMilliseconds;
        ClusterConfiguration members = consensus.Read(
            (server, _) => server.Configuration, ClusterConfiguration.Empty);
        _absent.Update(members, IsHere, now);
        TimeSpan limit = options.Raft.RemoveDeadAfter;
        if (limit == TimeSpan.Zero || consensus.State.Role != RaftRole.Leader)
            return;

        int dead = _absent.FindReplaced(absentSince: now - (long)limit.TotalMilliseconds);
        if (dead > 0)
        {
            _isRemoving = true;
            _ = RemoveAsync(dead);
        }
    }

    private bool IsHere(int id) => id == self.NodeId || mesh.IsConnected(id);

    private async Task RemoveAsync(int id)
    {
        try
        {
            if (await new LivingMajority(consensus, mesh).ObjectionAsync(id).ConfigureAwait(false) is null
                && !IsHere(id))
            {
                consensus.Propose((RaftServer server, out EntryId entry) => server.RemoveMember(id, out entry),
                    fate => Report(id, fate));
            }
        }
        finally
        {
            _isRemoving = false;
        }
    }

    private void Report(int id, ProposalFate fate)
    {
        if (fate == ProposalFate.Committed)
        {
            logger.LogWarning(
                "Node {NodeId} was removed from the cluster: it has been gone for longer than raft.remove-dead-after, and another one has taken its place",
                id);
        }
    }
}
