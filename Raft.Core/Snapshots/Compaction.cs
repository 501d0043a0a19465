namespace Raft.Core;

/// <summary>
/// Discards the log entries that a snapshot covers, except for a tail that lagging followers may still need.
/// </summary>
internal sealed class Compaction(RaftState state)
{
    public void SnapshotTaken(SnapshotId id)
    {
        // A new snapshot may end at the same entry as the previous one, yet differ in its bytes. The new file has
        // replaced the previous file, so use the new snapshot's id.
        if (state.Snapshot is { } latest && latest.Id.Last == id.Last)
            state.Snapshot = latest with { Id = id };

        // Nothing to compact. This includes the snapshot of a new member that has not applied any entry yet.
        if (id.Last.Index <= (state.Snapshot?.Id.Last.Index ?? 0))
            return;

        long index = id.Last.Index;
        long time = state.Log.TimeAt(index);
        state.Snapshot = new RaftSnapshot(id, time, state.Configurations.At(index));
        state.Configurations.CompactThrough(index);

        long through = LastIndexToDiscard(index);
        Check.That(through <= index, "only entries that the snapshot covers are discarded");
        if (through > state.Log.Base.Index)
            state.Log.CompactThrough(new EntryId(state.Log.TermAt(through), through));
    }

    /// <summary>Discards entries even if followers need them. Returns false if no snapshot covers them.</summary>
    public bool Discard(long through)
    {
        if (through > (state.Snapshot?.Id.Last.Index ?? 0))
            return false;

        if (through > state.Log.Base.Index)
            state.Log.CompactThrough(new EntryId(state.Log.TermAt(through), through));

        return true;
    }

    /// <summary>
    /// Walks back from the snapshot's last entry, to keep a tail within the limits KeptEntries and KeptBytes.
    /// </summary>
    private long LastIndexToDiscard(long snapshotIndex)
    {
        long through = LimitToSnapshotsInTransfer(snapshotIndex);
        long lowest = Math.Max(state.Log.Base.Index, snapshotIndex - state.Options.KeptEntries);
        if (state.Options.KeptBytes == long.MaxValue)
            return Math.Min(through, lowest); // a walk over millions of entries would delay heartbeats

        long bytes = 0;
        while (through > lowest)
        {
            bytes += state.Log.SizeOf(through);
            if (bytes > state.Options.KeptBytes)
                break;

            through--;
        }

        return through;
    }

    /// <summary>
    /// Limits compaction so that a peer that is receiving a snapshot can continue with the entries after it.
    /// </summary>
    private long LimitToSnapshotsInTransfer(long through)
    {
        if (state.Leadership is { } leadership)
        {
            foreach (Peer peer in leadership.Peers)
            {
                if (peer.Snapshot is { } progress && peer.RespondedWithin(state.Now, state.Options.ElectionTimeout))
                    through = Math.Min(through, progress.Id.Last.Index);
            }
        }

        return through;
    }
}
