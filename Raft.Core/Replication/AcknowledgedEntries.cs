namespace Raft.Core;

/// <summary>
/// Remembers the last committed entry that each voter acknowledged while this server was the leader. A committed entry
/// is never truncated, so a voter that later lacks it was restored from an older copy of its data.
/// </summary>
internal sealed class AcknowledgedEntries
{
    // Keyed by node id and data directory id (StoreId), so a node with a wiped disk does not inherit a record.
    private readonly Dictionary<(int Id, long StoreId), EntryId> _entries = [];

    public EntryId LastAcknowledgedBy(Member member) => _entries.GetValueOrDefault((member.Id, member.StoreId));

    /// <summary>Records the voters' acknowledgements, up to the commit index, when this leader steps down.</summary>
    public void Record(IEnumerable<Peer> peers, EntryId committed)
    {
        foreach (Peer peer in peers)
        {
            EntryId acknowledged = peer.Acknowledged < committed ? peer.Acknowledged : committed;
            if (peer.IsVoter && acknowledged > _entries.GetValueOrDefault((peer.Id, peer.StoreId)))
                _entries[(peer.Id, peer.StoreId)] = acknowledged;
        }
    }
}
