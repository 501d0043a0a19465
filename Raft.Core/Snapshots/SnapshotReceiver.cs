namespace Raft.Core;

/// <summary>
/// The follower's side of InstallSnapshot. A snapshot is identified by its content, so a partial transfer resumes under
/// a new leader that sends the same snapshot, and is discarded if the new leader sends a different snapshot.
/// </summary>
internal sealed class SnapshotReceiver(RaftState state, FollowerAppend append)
{
    // The snapshot being transferred, and how many of its bytes have been stored.
    private SnapshotId _receiving;
    private long _received;

    public void Receive(int from, in SnapshotRequest request)
    {
        // Follow returns false for a request from an earlier term.
        if (!state.Follow(request.Term, request.Leader))
        {
            Reply(from, request.Snapshot, 0, isInstalled: false);
            return;
        }

        // Record the leader's heartbeat round, so that replies can echo it. Also clear QuietFor, which extends the
        // election timeout while the leader is idle: a leader that sends a snapshot is not idle.
        append.RecordRound(request.Round);
        state.QuietFor = TimeSpan.Zero;
        SnapshotId snapshot = request.Snapshot;

        // A snapshot of entries that are already committed here is needed only to replace a faulty state machine.
        if (snapshot.Last.Index <= state.Committed && !state.IsRepairedBy(snapshot.Last))
        {
            // The log already has everything that the snapshot covers. Report the snapshot as installed once those
            // entries are durable.
            Reply(from, snapshot, snapshot.Size, isInstalled: state.Synced >= snapshot.Last.Index);
            return;
        }

        // The host is still installing a snapshot. Store no chunks until it has finished.
        if (state.Installing is { } installing)
        {
            Reply(from, snapshot, installing.Id == snapshot ? snapshot.Size : 0, isInstalled: false);
            return;
        }

        Store(request);
        if (_received == snapshot.Size)
        {
            _receiving = default;
            state.Installing = new RaftSnapshot(
                snapshot, request.Time, ClusterConfiguration.Decode(request.Configuration.Span));
            state.Callbacks.InstallSnapshot(state.Installing);
        }

        Reply(from, snapshot, _received, isInstalled: false);
    }

    /// <summary>Called when the host has loaded the snapshot into its state machine.</summary>
    public void Installed(SnapshotId snapshot)
    {
        RaftSnapshot installed = state.Installing!;
        state.Installing = null;
        state.Install(installed);
        if (state.Leader != 0 && state.Leader != state.NodeId)
            Reply(state.Leader, snapshot, snapshot.Size, isInstalled: true);
    }

    /// <summary>Discards a corrupt snapshot. The next reply reports offset 0, so the leader starts again.</summary>
    public void Rejected() => state.Installing = null;

    private void Store(in SnapshotRequest request)
    {
        if (request.Snapshot != _receiving)
        {
            _receiving = request.Snapshot;
            _received = 0;
        }

        if (request.Offset == _received && !request.Chunk.IsEmpty)
        {
            state.Callbacks.StoreSnapshotChunk(request.Snapshot, request.Offset, request.Chunk);
            _received += request.Chunk.Length;
        }
    }

    private void Reply(int to, SnapshotId snapshot, long received, bool isInstalled) =>
        state.Callbacks.Send(
            to, new SnapshotReply(state.Term, snapshot, received, isInstalled, append.Round, state.StoreId));
}
