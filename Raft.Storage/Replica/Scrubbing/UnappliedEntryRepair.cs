using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Digests;
using Raft.Storage.Links;

namespace Raft.Storage.Scrubbing;

/// <summary>
/// Fetches the leader's snapshot when an entry is damaged that this member has neither applied nor cached, so that
/// <see cref="DamageRepair"/> cannot replace it from memory. Used under the consensus lock.
/// </summary>
/// <remarks>
/// The member keeps its vote, and may even win an election, because no other may have its latest entries. It then
/// hands the leadership over.
/// </remarks>
internal sealed class UnappliedEntryRepair(RaftReplica replica, IPeerLinks links, ILogger logger)
{
    private long _reportedIndex;
    private long _nextAttemptAt;

    /// <exception cref="StorageException">No other member stores the data.</exception>
    public void OnTick(RaftServer server)
    {
        long index = server.DamagedAt;
        long now = replica.Time.Milliseconds();
        if (index == 0 || now < _nextAttemptAt)
            return;

        if (server.Configuration.Members.All(member => member.Id == server.NodeId || member.Role == MemberRole.Witness))
            throw new StorageException($"Entry {index} of the log is damaged, and no other member has the data.");

        if (index != _reportedIndex)
            logger.LogWarning("Entry {Index} is damaged and not yet applied, so this node requests a snapshot", index);

        _reportedIndex = index;
        if (server.Role == RaftRole.Leader)
        {
            replica.Acknowledgers.TryTransfer(server);
            _nextAttemptAt = now + (long)server.Options.ElectionTimeout.TotalMilliseconds;
        }
        else
        {
            DigestCodec.WriteSnapshotWanted(links.LinkTo(server.Leader)?.Queue, index);
            _nextAttemptAt = now + (long)server.Options.HeartbeatInterval.TotalMilliseconds;
        }
    }
}
