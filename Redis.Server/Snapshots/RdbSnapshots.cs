using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Snapshots;

/// <summary>
/// Writes and reads the server's snapshots, which are RDB files, while the node keeps serving. A view of the
/// keyspace is serialized in slices on the apply loop into a queue (the sink), from which a background thread writes
/// the file. <see cref="SnapshotManager"/> decides when a snapshot is taken.
/// </summary>
internal sealed class RdbSnapshots(
    ServerApplyLoop applyLoop, RdbLoader loader, NodeStatus nodeStatus, ElectionPause pause, NodeIdentity self,
    SnapshotPacer pacer, SnapshotBackpressure backpressure, CommandContext context, ServerOptions options)
    : ISnapshotFormat
{
    // The size of the last snapshot that was written or loaded.
    private long _latestSnapshotBytes;

    /// <summary>Raised on the apply loop when a snapshot or an export begins, with its last index.</summary>
    public event Action<long>? Captured;

    /// <summary>
    /// The log size that triggers a snapshot. Every snapshot includes the replies stored for retries of idempotent
    /// requests (RAFT.ONCE), so a higher request rate makes snapshots larger. This limit therefore grows with the size
    /// of those replies. Larger snapshots are then taken less often, so their cost per request does not grow.
    /// </summary>
    public long MaxLogBytes => long.CreateSaturating(
        options.Raft.LogLimitAfter(Volatile.Read(ref _latestSnapshotBytes))
        + (2 * (Int128)context.Databases.StoredReplies.MemoryBytes));

    /// <summary>An upper bound for the next snapshot: that of the larger data set.</summary>
    public long MaxSnapshotBytes =>
        Math.Max(context.Databases.MaxSnapshotBytes, IncomingData?.Databases.MaxSnapshotBytes ?? 0);

    /// <summary>The record of applied proposals, which keeps a resent write from being applied twice.</summary>
    public AppliedProposals Proposals => AppliedProposalsPart.Of(context);

    /// <summary>
    /// Why no snapshot may be taken now, or null. A snapshot would omit IncomingData, so the log entries that carry
    /// that data must not be compacted.
    /// </summary>
    public string? BlockedReason
    {
        get
        {
            if (options.Raft.Failures.SnapshotDisable)
                return "snapshots are disabled";
            if (IncomingData is not null)
                return "the cluster is copying data that replace its own";
            return null;
        }
    }

    public bool LoadsInBackground => true;

    /// <summary>A backup or an upstream Redis's full sync that is being loaded through the log, if any.</summary>
    private IncomingCopy? IncomingData => DataReplacement.Of(context).Copy;

    public SnapshotCapture Capture(EntryId last, long time, ClusterConfiguration members)
    {
        if (IncomingData is not null)
            throw new RaftInvariantException("A snapshot must not compact the pieces of an unfinished copy.");

        SnapshotSink sink = new(HeapBudget.SnapshotQueueBytes) { Written = backpressure.OnWritten };
        long keys = context.Databases.Count;
        bool isForOldVersions = context.Version == GroupVersion.Oldest;
        RdbExtras extras = BuildExtras(new SnapshotFields(last, time, self.ClusterId, members));
        pacer.Begin(SnapshotView.Begin(context.Databases, extras, sink, compress: true, isForOldVersions));
        applyLoop.OnSnapshotCaptured();
        Captured?.Invoke(last.Index);
        return new SnapshotCapture(file => Write(sink, keys, file), IsConcurrent: true, Release: pacer.ReleaseView);
    }

    /// <summary>Returns why a received snapshot is rejected, or null if it is accepted.</summary>
    public string? Verify(Stream file, SnapshotId id)
    {
        if (options.Raft.Failures.SnapshotDisableLoad)
        {
            Platform.Sleep(options.Raft.ElectionTimeout); // otherwise the leader would resend it without a pause
            return "raft.snapshot-disable-load is set";
        }

        return RdbLoader.IsIntact(file, id) ? null : "it arrived damaged";
    }

    public RaftSnapshot Load(SnapshotStore store)
    {
        // The received file makes a snapshot in progress obsolete, so abandon that snapshot. The exception is a
        // snapshot of a diverged state, which is being saved as evidence.
        applyLoop.Post(() =>
        {
            if (!applyLoop.IsDiverged)
                pacer.ReleaseView();
        });
        return loader.Load(store, self.ClusterId)!;
    }

    public void OnLoaded(RaftSnapshot snapshot)
    {
        Volatile.Write(ref _latestSnapshotBytes, snapshot.Id.Size);
        applyLoop.OnSnapshotInstalled(snapshot);
    }

    /// <summary>
    /// Called when the leader's snapshot has arrived. A running script may be waiting for the log entry that supplies
    /// the result of a node-dependent command. If the snapshot covers that entry, the entry will never arrive. The wait
    /// is therefore abandoned.
    /// </summary>
    public void OnReceived() => applyLoop.ScriptAnswers.Abandon();

    public void OnInstallStarted()
    {
        pause.BeginCatchUp();
        nodeStatus.IsInstalling = true;
    }

    public void OnInstallEnded(bool isInstalled)
    {
        nodeStatus.IsInstalling = false;
        pause.EndCatchUp();
    }

    public void OnRejected() => applyLoop.OnSnapshotRejected();

    /// <summary>
    /// Writes the state into memory and loads it from there (DEBUG RELOAD). Called on the apply loop, while no snapshot
    /// is in progress.
    /// </summary>
    public void Reload(ClusterConfiguration members)
    {
        Affinity.Require(ThreadRole.Apply);
        SnapshotSink sink = new(long.MaxValue);
        RdbExtras extras =
            BuildExtras(new SnapshotFields(applyLoop.LastApplied, applyLoop.ClusterTime, self.ClusterId, members));
        using (SnapshotView view = SnapshotView.Begin(context.Databases, extras, sink, compress: true))
        {
            bool isFinished = false;
            while (!isFinished)
                isFinished = view.Step(int.MaxValue);
        }

        MemoryStream file = new();
        sink.WriteTo(file);
        file.Position = 0;
        RdbReader reader = new(file, context.Options);
        Databases loaded = new() { Now = applyLoop.ClusterTime };
        reader.Load(loaded);
        context.Databases.ReplaceWith(loaded);
        foreach (ISnapshotPart part in context.State.SnapshotParts)
            part.Restore(reader.Extras);
    }

    /// <summary>What the file holds besides keys: Raft's metadata, and the rest of the replicated state.</summary>
    private RdbExtras BuildExtras(SnapshotFields fields)
    {
        RdbExtras extras = [];
        fields.AddTo(extras);
        foreach (ISnapshotPart part in context.State.SnapshotParts)
            part.Save(extras);

        return extras;
    }

    /// <summary>
    /// Writes the file as its slices arrive, and returns its checksum. The options under Failures inject delays and
    /// errors for tests.
    /// </summary>
    private ulong Write(SnapshotSink sink, long keys, Stream file)
    {
        BackgroundThread slices = BackgroundThread.Start("snapshot slices", () => FillSink(sink));
        ulong? checksum;
        try
        {
            checksum = sink.WriteTo(file);
        }
        finally
        {
            slices.Join(); // no slice may run after the view is disposed
        }

        Platform.Sleep(options.Raft.Failures.SnapshotDelay);
        DelayPerKey(keys);
        if (checksum is null)
            throw new IOException("it was abandoned");

        if (options.Raft.Failures.SnapshotFail)
            throw new IOException("raft.snapshot-fail is set");

        Volatile.Write(ref _latestSnapshotBytes, file.Length);
        return checksum.Value;
    }

    /// <summary>Runs slices on the apply loop until the snapshot is complete or aborted.</summary>
    private void FillSink(SnapshotSink sink)
    {
        try
        {
            applyLoop.InvokeInSlices(
                slice: () => sink.IsAborted || pacer.SerializeSlice(),
                mustPause: () => sink.IsFull);
            backpressure.End();
        }
        catch (OperationCanceledException)
        {
            sink.Abort(); // the node stops
        }
    }

    /// <summary>
    /// Simulates rdb-key-save-delay. The option is polled, so that a test can end the wait.
    /// </summary>
    private void DelayPerKey(long keys)
    {
        long started = Platform.Timestamp;
        while (Platform.ElapsedSince(started).TotalMicroseconds < options.Raft.Failures.KeySaveDelay * keys)
            Platform.Sleep(1);
    }
}
