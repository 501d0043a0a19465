namespace Raft.Core;

/// <summary>
/// Discards the log entries that a snapshot covers, except for a tail that lagging followers may still need.
/// </summary>
internal sealed class Compaction(RaftState state)
{
    private const long MinCatchUpBytes = 4 << 20;

    /// <summary>
    /// How far a peer may fall behind while it catches up, in payload bytes plus 64 per entry. If its link is faster
    /// than the writes, it misses less than a snapshot's size during the transfer, and gains ground afterwards. The
    /// factor allows for small entries, which count for up to three times their size on the link.
    /// </summary>
    public static long MaxCatchUpBytes(long snapshotBytes) =>
        Math.Max(MinCatchUpBytes, 4 * Math.Min(snapshotBytes, long.MaxValue / 4));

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
        through = LimitToPeersCatchingUp(through, id);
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
    /// Keeps what a peer needs after its snapshot. Otherwise a peer that takes longer to catch up than the leader takes
    /// to fill its log would get snapshots without end. A peer that has fallen too far behind gets the new snapshot.
    /// </summary>
    private long LimitToPeersCatchingUp(long tailBase, SnapshotId snapshot)
    {
        long through = tailBase;
        foreach (Peer peer in state.Leadership?.Peers ?? [])
        {
            long reached = peer.Snapshot?.Id.Last.Index ?? peer.Match;
            if (peer.Snapshot is null && reached >= tailBase)
                peer.IsCatchingUp = false;
            else if (peer.IsCatchingUp && reached < through && IsWithinReach(reached, snapshot))
                through = reached;
        }

        return through;
    }

    private bool IsWithinReach(long reached, SnapshotId snapshot)
    {
        if (reached < state.Log.Base.Index)
            return false;

        long left = MaxCatchUpBytes(snapshot.Size);
        for (long index = snapshot.Last.Index; index > reached && left >= 0; index--)
            left -= state.Log.SizeOf(index) + StateMachineFeed.EntryOverhead;

        return left >= 0;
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
