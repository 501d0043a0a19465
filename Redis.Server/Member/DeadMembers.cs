using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage;
using Redis.Server.Configuration;

namespace Redis.Server.Member;

/// <summary>
/// raft.remove-dead-after: removes a member that has been gone for that long, once a node that has joined since votes in
/// its place. Every node watches the others, so that the next leader knows as much. Called by the clock.
/// </summary>
internal sealed class DeadMembers(
    Consensus consensus, PeerMesh mesh, NodeIdentity self, ServerOptions options, ILogger logger)
{
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(500);

    private readonly Dictionary<int, Absence> _absences = [];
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
        Note(members, now);
        TimeSpan limit = options.Raft.RemoveDeadAfter;
        if (limit == TimeSpan.Zero || consensus.State.Role != RaftRole.Leader)
            return;

        int dead = _absences.FirstOrDefault(absence => now - absence.Value.Since >= limit.TotalMilliseconds
            && members.Members.Any(other => other.IsVoter && other.Id > absence.Value.Newest && IsHere(other.Id))).Key;
        if (dead > 0)
        {
            _isRemoving = true;
            _ = RemoveAsync(dead);
        }
    }

    private void Note(ClusterConfiguration members, long now)
    {
        foreach (int gone in _absences.Keys.Where(id => members.Find(id) is null || IsHere(id)).ToArray())
            _absences.Remove(gone);

        foreach (Raft.Core.Member member in members.Members.Where(member => !IsHere(member.Id)))
            _absences.TryAdd(member.Id, new Absence(now, members.UsedIds[^1]));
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
                "Node {NodeId} was removed from the cluster: it has been gone for longer than raft.remove-dead-after, and another one votes in its place",
                id);
        }
    }

    /// <param name="Since">When its connection ended.</param>
    /// <param name="Newest">The highest id that any node had then.</param>
    private readonly record struct Absence(long Since, int Newest);
}
