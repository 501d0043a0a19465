using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>
/// Writes and reads the content of a <see cref="RaftNode{TResult}"/>'s snapshots and backups: the application version,
/// the ids of the applied proposals (for deduplication), the results of entries with an idempotency token, and the
/// state machine's state. <see cref="NodeSnapshot"/> adds the header and the checksum. <c>durable</c> is null unless
/// the state machine keeps its state in a database of its own.
/// </summary>
internal sealed class StateMachineSnapshots<TResult>(
    IStateMachine<TResult> machine, DurableState<TResult>? durable, VersionState version, TokenResults<TResult> results,
    Watchers<TResult> watchers, StateMachineWatchdog watchdog, Func<RaftReplica> replica, RaftNodeOptions options)
    : ISnapshotFormat
{
    public AppliedProposals Proposals { get; } = new();

    /// <summary>Whether the state machine was restored from a snapshot, even in part.</summary>
    public bool HasLoaded { get; private set; }

    /// <summary>The last entry that the state machine has applied before Raft started; 0 if none.</summary>
    public long ReplayedAhead { get; set; }

    public long MaxLogBytes => options.MaxLogBytesAfter(replica().Snapshots.Latest.Size);

    /// <summary>
    /// Why no snapshot may be taken now, or null. After a restart, the state may be ahead of the applied index, and a
    /// snapshot would then hold entries beyond its own index.
    /// </summary>
    public string? BlockedReason =>
        replica().Loop.AppliedIndex < durable?.CheckpointIndex ? "the log is being replayed up to the database"
        : replica().Loop.AppliedIndex < ReplayedAhead ? "the log is being replayed"
        : null;

    private ReplicaFiles Files => replica().Files!;

    public SnapshotCapture Capture(EntryId last, long time, ClusterConfiguration members) =>
        Capture(last, time, members, isBackup: false);

    private SnapshotCapture Capture(EntryId last, long time, ClusterConfiguration members, bool isBackup)
    {
        watchdog.Enter(StateMachineActivity.Saving);
        byte[] proposals = Proposals.Encode();
        Action<Stream> writeResults = results.Capture();
        StateWriter state = CaptureState();

        // A snapshot records its version so that the entries of earlier ones can be retired. A backup replaces no
        // entries, so it does not count.
        int active = version.Active;
        if (!isBackup)
            version.InSnapshot = active;

        NodeSnapshotContent content = ChooseLayout(active, hasProposals: proposals.Length > 0);

        // If the program has left Save empty, a snapshot would lose the state. So an optional snapshot, which only
        // shortens the replay at a restart, fails if the state machine writes nothing, and the log is kept. Other
        // snapshots and backups are not checked, nor is NoState, which has nothing to write.
        bool rejectsEmptyState = !isBackup && replica().Snapshots.IsOnlyForReplay && machine is not NoState;
        return new SnapshotCapture(WriteFile, state.IsConcurrent, state.Release);

        ulong WriteFile(Stream file) => NodeSnapshot.Write(
            file,
            Files.Identity.ClusterId,
            new StateCopy(last, time, members, content, hashed =>
            {
                WriteTables(hashed, content, active, proposals, writeResults);
                if (rejectsEmptyState)
                    WriteNonEmpty(state.Write, hashed, file);
                else
                    state.Write(hashed);
            }));
    }

    /// <summary>Freezes a copy of the state if the machine can. Otherwise Save will write the live state.</summary>
    private StateWriter CaptureState()
    {
        // A durable machine saves its files into a staging directory, which Release disposes of. Any other machine
        // returns a writer for its frozen state, or null if it cannot freeze it.
        (Action<Stream>? writeFrozen, StagingDirectory? staging) =
            durable is null ? (machine.Capture(), null) : durable.Capture();

        return new StateWriter(
            Write: writeFrozen ?? machine.Save,
            IsConcurrent: writeFrozen is not null,
            Release: staging is null ? null : staging.Dispose);
    }

    /// <summary>Writes what precedes the state. Each layout contains all parts of the lower ones.</summary>
    private static void WriteTables(
        Stream to, NodeSnapshotContent layout, int activeVersion, byte[] proposals, Action<Stream> writeResults)
    {
        if (layout >= NodeSnapshotContent.VersionProposalsResultsAndState)
            NodeSnapshot.WriteNumber(to, activeVersion);

        if (layout == NodeSnapshotContent.State)
            return;

        WriteBlock(to, proposals);
        writeResults(to);
    }

    // The hashing stream has no position, so that of the file beneath it shows whether anything was written.
    private static void WriteNonEmpty(Action<Stream> writeState, Stream hashed, Stream file)
    {
        long start = file.Position;
        writeState(hashed);
        if (file.Position == start)
            throw new StorageException("The state machine wrote nothing. If its state is empty, write one byte.");
    }

    /// <summary>Chooses the simplest layout that holds all there is to store.</summary>
    private NodeSnapshotContent ChooseLayout(int activeVersion, bool hasProposals) =>
        results.HasResults ? NodeSnapshotContent.WithFingerprints
            : activeVersion > 0 ? NodeSnapshotContent.VersionProposalsResultsAndState
            : hasProposals ? NodeSnapshotContent.ProposalsResultsAndState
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

        // Restart restarts nothing here. It throws if the snapshot does not fit the log or the term, while the state
        // machine is still untouched.
        if (!replica().IsStarted)
            Files.Restart(snapshot);

        HasLoaded = true;
        ReplayedAhead = 0;
        version.InSnapshot = active;
        StreamSlice machineState = ReadTables(state, content, Proposals, results);

        // A witness's snapshot cannot restore a full member.
        if (machine is not WitnessStateMachine<TResult> && WitnessStateMachine<TResult>.HasSaved(machineState))
            throw new SnapshotDamagedException(store.Path, "is that of a witness, and has no data");

        // Keep the state machine's own database if it already includes the snapshot's last entry, and has not diverged
        // from the majority's state. The active version then stays that of the database.
        if (durable?.CheckpointIndex >= snapshot.Id.Last.Index && !replica().Digests.IsDiverged)
            return snapshot;

        version.Restore(active); // makes the version active, whereas Require only recorded it
        if (durable is null)
            machine.Restore(machineState);
        else
            durable.Restore(machineState, snapshot.Id.Last);

        return snapshot;
    }

    /// <summary>Reads the tables that follow the version, and returns the state machine's part.</summary>
    public static StreamSlice ReadTables(
        Stream from, NodeSnapshotContent layout, AppliedProposals proposals, TokenResults<TResult> results)
    {
        proposals.Restore(layout >= NodeSnapshotContent.ProposalsResultsAndState ? ReadBlock(from) : []);
        results.Restore(
            layout == NodeSnapshotContent.State ? null : from, layout >= NodeSnapshotContent.WithFingerprints);
        return new StreamSlice(from, from.Position, from.Length - from.Position);
    }

    public void OnInstallStarted() => watchdog.Enter(StateMachineActivity.Restoring);

    public void OnInstallEnded(bool isInstalled)
    {
        // A cluster's first entry is no command, so a watch misses nothing by a snapshot that ends with it.
        if (isInstalled && Files.Snapshots.Id.Last.Index > 1)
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

    /// <summary>Writes a state. Only if IsConcurrent may entries be applied meanwhile. Release cleans up.</summary>
    private readonly record struct StateWriter(Action<Stream> Write, bool IsConcurrent, Action? Release);
}
