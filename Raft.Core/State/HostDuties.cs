namespace Raft.Core;

/// <summary>
/// Checks what a host passes in, before the server changes anything. Each message names what the host must do.
/// </summary>
internal static class HostDuties
{
    public const string ElapsedTime = "The host must pass Periodic the time since its last call, not the total time.";

    public const string SnapshotEntry =
        "The host must identify a snapshot by the term and index of the last entry that Apply had delivered.";

    public const string OneHistory = "The host must call Bootstrap on only one node, keep other clusters' messages "
        + "out, and restart each node with its latest term, vote and log.";

    public static void CheckRestart(RaftState state, EntryId covered)
    {
        IRaftLog log = state.Log;
        Check.That(log.Base.Index <= covered.Index,
            "Entries before the log's first are missing. The host must pass its latest snapshot in RaftRestart.");
        bool isInLog = state.Contains(covered);
        Check.That(!isInLog || log.Last.Term <= state.Term,
            "The log has a later term than RaftRestart.Term. The host must store what PersistTermAndVote gives it, "
            + "and pass that back at a restart.");
        Check.That(covered.Term <= state.Term,
            "The snapshot has a later term than RaftRestart.Term, which must be the one from the last "
            + $"PersistTermAndVote. {SnapshotEntry}");
        if (isInLog || covered.Index > log.Last.Index)
            return;

        // A received snapshot can contradict uncommitted entries, but never the log's base, which is committed.
        bool mayBeReceived = covered.Index > log.Base.Index && covered.Term >= Math.Max(log.Base.Term, 1);
        Check.That(mayBeReceived || covered.Index == log.Last.Index,
            $"The snapshot's term contradicts the log, whose later entries would be lost. {SnapshotEntry}");
        state.Monitor.ConflictingSnapshot = covered;
    }

    public static void CheckApplied(RaftState state, long index) => Check.That(index <= state.Delivered,
        "The host must pass EntriesApplied only an index that Apply has delivered since this start. If its state is "
        + "durable, it skips the entries that it already has, and reports them as they are delivered.");

    public static void CheckTaken(RaftState state, EntryId last)
    {
        bool isNew = last.Index > (state.Snapshot?.Id.Last.Index ?? 0);
        Check.That(!isNew || (last.Index <= state.Delivered && state.Contains(last)), SnapshotEntry);
    }

    public static void CheckInstalling(RaftState state, SnapshotId snapshot)
    {
        if (state.Installing?.Id != snapshot)
        {
            throw new InvalidOperationException(
                "This snapshot is not being installed. The host must report the id from InstallSnapshot, once.");
        }
    }

    public static void CheckMessage(RaftState state, in AppendRequest request)
    {
        EntryId previous = request.Previous;
        foreach (ref readonly LogEntry entry in request.Entries.Span)
        {
            Check.That(entry.Index == previous.Index + 1 && entry.Term <= request.Term,
                "The host must deliver the entries of an AppendRequest as they were sent, with their ids.");
            if (entry.Type == EntryType.Configuration)
                _ = ClusterConfiguration.Decode(entry.Payload.Span);
            if (entry.Term > previous.Term && entry.Term == request.Term)
                state.Monitor.OnFirstEntryOfLeader(entry);

            previous = entry.Id;
        }
    }

    public static void CheckMessage(in SnapshotRequest request)
    {
        long end = request.Offset + request.Chunk.Length;
        Check.That(end <= request.Snapshot.Size,
            "A chunk exceeds its snapshot. The host must give SnapshotTaken the size of what ReadSnapshot serves.");

        // The members are needed only with the last chunk.
        bool mayComplete = !request.Chunk.IsEmpty || request.Snapshot.Size == 0;
        if (mayComplete && end == request.Snapshot.Size)
            _ = ClusterConfiguration.Decode(request.Configuration.Span);
    }
}
