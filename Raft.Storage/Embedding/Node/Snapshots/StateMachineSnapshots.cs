using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>
/// Writes and reads the content of a <see cref="RaftNode{TResult}"/>'s snapshots and backups: the application version,
/// the ids of the applied proposals (for deduplication), the results of entries with an idempotency token, and the
/// state machine's state. <see cref="NodeSnapshot"/> adds the header and the checksum. <c>durable</c> is null unless
/// the state machine keeps its state in a database of its own. The checkpoint index is the index of the last entry in
/// that database. The watchdog is told what the state machine is doing, so that it can report a hang.
/// </summary>
internal sealed class StateMachineSnapshots<TResult>(
    IStateMachine<TResult> machine, DurableState<TResult>? durable, VersionState version, TokenResults<TResult> results,
    Watchers<TResult> watchers, StateMachineWatchdog watchdog, Func<RaftReplica> replica, RaftNodeOptions options)
    : ISnapshotFormat
{
    public AppliedProposals Proposals { get; } = new();

    /// <summary>Whether the state machine was restored from a snapshot, even in part.</summary>
    public bool HasLoaded { get; private set; }

    public long MaxLogBytes => options.MaxLogBytesAfter(replica().Snapshots.Latest.Size);

    /// <summary>
    /// Why no snapshot may be taken now, or null. After a restart, the database may be ahead of the applied index, and
    /// a snapshot would then hold entries beyond its own index.
    /// </summary>
    public string? BlockedReason =>
        replica().Loop.AppliedIndex < durable?.CheckpointIndex ? "the log is being replayed up to the database" : null;

    private ReplicaFiles Files => replica().Files!;

    public SnapshotCapture Capture(EntryId last, long time, ClusterConfiguration members) =>
        Capture(last, time, members, isBackup: false);

    private SnapshotCapture Capture(EntryId last, long time, ClusterConfiguration members, bool isBackup)
    {
        watchdog.Enter(StateMachineActivity.Saving);
        byte[] proposals = Proposals.Encode();
        Action<Stream> writeResults = results.Capture();
        // writeFrozen writes a frozen copy of the state, on any thread. It is null if the machine cannot make one. A
        // database may put its copy into a staging directory, which is disposed of after the write.
        (Action<Stream>? writeFrozen, StagingDirectory? staging) =
            durable is null ? (machine.Capture(), null) : durable.Capture();

        // Only a typed state machine has a writer for backups. During an upgrade, its snapshots must keep the format
        // that older members read, whereas a backup may use the new format if the old one would lose data.
        Action<Stream>? writeBackup = isBackup ? (machine as INodeBound<TResult>)?.CaptureBackup() : null;

        // Without either writer, Save writes the live state, and no entry is applied meanwhile.
        Action<Stream> writeState = writeBackup ?? writeFrozen ?? machine.Save;

        // Active is the application version after the last applied entry. InSnapshot later lets the node compact its
        // log through the entry that raised the version.
        int active = version.Active;
        if (!isBackup)
            version.InSnapshot = active;

        NodeSnapshotContent content = ChooseLayout(active, hasProposals: proposals.Length > 0);

        // If the program has left Save empty, a snapshot would lose the state. A snapshot that is taken only to shorten
        // the replay at a restart is optional. It therefore fails if nothing is written, and the log is kept.
        bool rejectsEmptyState = !isBackup && replica().Snapshots.IsOnlyForReplay && machine is not NoState;
        return new SnapshotCapture(
            WriteFile, IsConcurrent: writeFrozen is not null, Release: staging is null ? null : staging.Dispose);

        ulong WriteFile(Stream file) => NodeSnapshot.Write(
            file,
            Files.Identity.ClusterId,
            new StateCopy(last, time, members, content, stream => WriteContent(stream, file)));

        // The stream hashes the content and passes it to the file. It has no position, so the file's is used. Each
        // layout contains all parts of the lower ones.
        void WriteContent(Stream stream, Stream file)
        {
            if (content == NodeSnapshotContent.VersionProposalsResultsAndState)
                NodeSnapshot.WriteNumber(stream, active);

            if (content >= NodeSnapshotContent.ProposalsResultsAndState)
                WriteBlock(stream, proposals);

            if (content != NodeSnapshotContent.State)
                writeResults(stream);

            long start = rejectsEmptyState ? file.Position : 0;
            writeState(stream);
            if (rejectsEmptyState && file.Position == start)
                throw new StorageException("The state machine wrote nothing. If its state is empty, write one byte.");
        }
    }

    /// <summary>Chooses the simplest layout that holds all there is to store.</summary>
    private NodeSnapshotContent ChooseLayout(int activeVersion, bool hasProposals) =>
        activeVersion > 0 ? NodeSnapshotContent.VersionProposalsResultsAndState
            : hasProposals ? NodeSnapshotContent.ProposalsResultsAndState
            : results.HasResults ? NodeSnapshotContent.ResultsAndState
            : NodeSnapshotContent.State;

    /// <summary>Writes a backup of the current state. Called on the apply loop.</summary>
    /// <returns>
    /// Null if the backup has been written; otherwise a function that writes it, and may run on any thread.
    /// </returns>
    public Action? BackUp(Stream destination, ClusterConfiguration members)
    {
        Affinity.Require(ThreadRole.Apply);
        ApplyLoop loop = replica().Loop;
        SnapshotCapture capture = Capture(loop.LastApplied, loop.ClusterTime, members, isBackup: true);
        if (capture.IsConcurrent)
            return Write;

        Write();
        return null;

        void Write()
        {
            try
            {
                capture.Write(destination);
            }
            finally
            {
                capture.Release?.Invoke();
            }
        }
    }

    /// <summary>Returns why a received snapshot is unusable, or null if it is intact.</summary>
    public string? Verify(Stream file, SnapshotId id)
    {
        try
        {
            SnapshotId found = NodeSnapshot.Read(file, Files.Snapshots.Path, Files.Identity.ClusterId, out _, out _).Id;
            return found == id ? null : $"it is {found} instead of {id}";
        }
        catch (StorageException exception)
        {
            return exception.Message;
        }
    }

    public RaftSnapshot Load(SnapshotStore store)
    {
        using Stream file = store.OpenRead();
        RaftSnapshot snapshot = NodeSnapshot.Read(
            file, store.Path, Files.Identity.ClusterId, out Stream state, out NodeSnapshotContent content);
        int active = NodeSnapshot.ReadVersion(state, content);

        // Records that this application version is committed, and throws if this build does not support it.
        version.Require(active);
        if (!replica().IsStarted)
            Files.Restart(snapshot); // throws on a log mismatch, before the state machine is touched

        HasLoaded = true;
        version.InSnapshot = active;
        Proposals.Restore(content >= NodeSnapshotContent.ProposalsResultsAndState ? ReadBlock(state) : []);
        results.Restore(content == NodeSnapshotContent.State ? null : state);
        StreamSlice machineState = new(state, state.Position, state.Length - state.Position);

        // A witness votes but stores no data, so its snapshot cannot restore a full member.
        if (machine is not WitnessStateMachine<TResult> && WitnessStateMachine<TResult>.HasSaved(machineState))
            throw new SnapshotDamagedException(store.Path, "is that of a witness, and has no data");

        // Keep the state machine's own database if it already includes the snapshot's last entry, and has not diverged
        // from the majority's state.
        if (durable?.CheckpointIndex >= snapshot.Id.Last.Index && !replica().Digests.IsDiverged)
            return snapshot;

        version.Restore(active);
        if (durable is null)
            machine.Restore(machineState);
        else
            durable.Restore(machineState, snapshot.Id.Last);

        return snapshot;
    }

    public void OnInstallStarted() => watchdog.Enter(StateMachineActivity.Restoring);

    public void OnInstallEnded(bool isInstalled)
    {
        if (isInstalled)
            watchers.EndAll("a snapshot of the leader's has replaced the state");
    }

    private static void WriteBlock(Stream to, byte[] block)
    {
        NodeSnapshot.WriteNumber(to, block.Length);
        to.Write(block);
    }

    private static byte[] ReadBlock(Stream from)
    {
        byte[] block = new byte[NodeSnapshot.ReadNumber(from)];
        from.ReadExactly(block);
        return block;
    }
}
