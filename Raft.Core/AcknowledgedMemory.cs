namespace Raft.Core;

/// <summary>
/// Remembers the last committed entry that each voter acknowledged while this server was the leader. A committed entry
/// is never truncated, so a voter that later lacks it was restored from an older copy of its data.
/// </summary>
internal sealed class AcknowledgedMemory
{
    private readonly Dictionary<(int Id, long StoreId), EntryId> _held = [];

    public EntryId Of(Member member) => _held.GetValueOrDefault((member.Id, member.StoreId));

    /// <summary>Records the voters' acknowledgements, up to the commit index, when this leader steps down.</summary>
    public void Keep(IEnumerable<Peer> peers, EntryId committed)
    {
        foreach (Peer peer in peers)
        {
            EntryId held = peer.Acknowledged < committed ? peer.Acknowledged : committed;
            if (peer.IsVoter && held > _held.GetValueOrDefault((peer.Id, peer.StoreId)))
                _held[(peer.Id, peer.StoreId)] = held;
        }
    }
}
