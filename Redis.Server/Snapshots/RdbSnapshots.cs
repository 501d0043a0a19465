using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Snapshots;

/// <summary>
/// Writes and reads the server's snapshots, which are RDB files, while the node keeps serving. A view of the
/// keyspace is serialized in slices on the apply loop into a queue (the sink), from which a background thread writes
/// the file. <see cref="SnapshotManager"/> decides when a snapshot is taken.
/// </summary>
/// <remarks>
/// Taking a snapshot begins with Capture, which fixes the view. Write then drains the sink while Serialize fills it,
/// and ReleaseView ends the snapshot. If memory runs short meanwhile, KeepPace, WriteFrozenValues and Finish serialize
/// extra slices. Verify, Load and the On methods serve the other direction: installing a snapshot from the leader.
/// </remarks>
internal sealed class RdbSnapshots(
    ServerApplyLoop applyLoop, RdbLoader loader, NodeStatus nodeStatus, ElectionPause pause, NodeIdentity self,
    IGroupView group, SnapshotBackpressure backpressure, CommandContext context, ServerOptions options)
    : ISnapshotFormat
{
    // About a third of a millisecond of work, which is how long a request may have to wait for a slice.
    private const int SliceBytes = 64 * 1024;

    // The next three limits bound how long the apply loop works on a snapshot when memory is short (see KeepPace). A
    // leader that can hold new writes back works on it only briefly, and never waits for the disk.
    private static readonly DelayLimit LeaderPacingDelay = new(
        Total: TimeSpan.FromMilliseconds(5), WithoutProgress: TimeSpan.Zero);

    // Any other node must delay applying entries until the snapshot has caught up.
    private static readonly DelayLimit PacingDelay = new(
        Total: TimeSpan.FromSeconds(2), WithoutProgress: TimeSpan.FromMilliseconds(250));

    // In a full heap, the only alternative to waiting is to abandon the snapshot.
    private static readonly DelayLimit FullHeapDelay = new(
        Total: TimeSpan.FromSeconds(30), WithoutProgress: TimeSpan.FromSeconds(5));

    // The snapshot in progress. Keep no other reference, or the keys could not be collected. Apply thread only.
    private SnapshotView? _view;

    // The size of the last snapshot that was written or loaded.
    private long _latestSnapshotBytes;

    // How much of the apply loop's AllocatedBytes the pacing has accounted for.
    private long _pacedAllocation;

    // The bytes that the snapshot must write for each byte that entries allocate; 0 while the heap has ample space.
    private long _pace;

    /// <summary>
    /// The log size that triggers a snapshot. Every snapshot includes the replies stored for retries of idempotent
    /// requests (RAFT.ONCE), so a higher request rate makes snapshots larger. This limit therefore grows with the size
    /// of those replies. Larger snapshots are then taken less often, so their cost per request does not grow.
    /// </summary>
    public long MaxLogBytes => long.CreateSaturating(
        options.Raft.LogLimitAfter(Volatile.Read(ref _latestSnapshotBytes))
        + (2 * (Int128)context.Databases.StoredReplies.MemoryBytes));

    /// <summary>
    /// An upper bound for the size of the next snapshot: the memory of the data or of its replacement, plus a quarter.
    /// A replacement (Copy) is a backup or an upstream Redis's full sync that is being loaded through the log.
    /// </summary>
    public long MaxSnapshotBytes =>
        Math.Max(context.Databases.UsedMemory, DataReplacement.Of(context).Copy?.UsedMemory ?? 0) / 4 * 5;

    /// <summary>The record of applied proposals, which keeps a resent write from being applied twice.</summary>
    public AppliedProposals Proposals => AppliedProposalsPart.Of(context);

    /// <summary>
    /// Why no snapshot may be taken now, or null. While a replacement data set is being copied into the cluster, the
    /// chunks of that data set exist only in the log, so the log must not be compacted.
    /// </summary>
    public string? BlockedReason
    {
        get
        {
            if (options.Raft.Failures.SnapshotDisable)
                return "snapshots are disabled";
            if (DataReplacement.Of(context).Copy is not null)
                return "the cluster is copying data that replace its own";
            return null;
        }
    }

    public bool LoadsInBackground => true;

    /// <summary>
    /// Computes the pace from the data's size: the bytes that the snapshot must write for each allocated byte. The
    /// simulator, which has no heap, replaces this function.
    /// </summary>
    public Func<long, long> MeasurePace { get; set; } = HeapPressure.SnapshotPaceFor;

    /// <summary>Whether a snapshot in progress may hold old values. Apply thread only.</summary>
    public bool IsCapturing => _view is { IsFinished: false };

    /// <summary>Abandons the snapshot in progress, unless it is finished. Apply thread only.</summary>
    public void ReleaseView()
    {
        _view?.Dispose();
        _view = null;
        applyLoop.IsSlowed = false;
        backpressure.End();
    }

    /// <summary>
    /// Writes the large values of which the snapshot holds a copy-on-write ("frozen") copy. Apply thread only, also
    /// within a command.
    /// </summary>
    public void WriteFrozenValues() => AdvanceWhile(static view => view.HoldsFrozenValues, FullHeapDelay);

    /// <summary>Writes the rest of the snapshot. Apply thread only, also within a command.</summary>
    public void Finish() => AdvanceWhile(static _ => true, FullHeapDelay);

    /// <summary>
    /// In a nearly full heap, makes the snapshot advance in proportion to what writes allocate. A snapshot retains the
    /// old values of changed keys until it has written them. Without pacing, a burst of writes would fill the heap with
    /// those values, and the snapshot would be abandoned. Apply thread only, between batches.
    /// </summary>
    /// <remarks>
    /// A leader never waits for the disk here, because it can hold writes back before they enter the log. A follower,
    /// or a leader that copies an upstream Redis, can only delay the entries, and with them its reads.
    /// </remarks>
    public void KeepPace()
    {
        if (_view is not { IsFinished: false } view)
            return;

        // Pacing is due once the entries have allocated another slice's worth of bytes.
        long allocated = applyLoop.AllocatedBytes - _pacedAllocation;
        bool isPacingDue = allocated >= SliceBytes;
        if (isPacingDue)
            _pace = MeasurePace(context.Databases.UsedMemory);

        // This batch may be running on a network thread, which must not wait for the snapshot. Setting IsSlowed moves
        // later entries to the apply loop's own thread, so the call that sets it leaves the work to the next batch.
        bool beginsSlowing = _pace > 0 && !applyLoop.IsSlowed;
        if (beginsSlowing)
            applyLoop.IsSlowed = true;

        // Both paths call OnApplied, because the backpressure admits a limited volume of writes between two such calls.
        // This path charges nothing: the allocated bytes add up until a later batch takes the path below.
        if (!isPacingDue || beginsSlowing)
        {
            backpressure.OnApplied(allocated: 0, _pace);
            return;
        }

        // Charge the allocations. At a pace of 4, for example, 1 MB obliges the snapshot to write 4 MB more. AdvanceTo
        // works on that now, and the backpressure defers a leader's new writes while too much of it is unwritten.
        _pacedAllocation += allocated;
        backpressure.OnApplied(allocated, _pace);
        if (_pace > 0)
        {
            // IsReplica is not a Raft role: the whole cluster replicates an upstream Redis, which sends the writes.
            bool canHoldWritesBack = group.State.Role == RaftRole.Leader && !context.State.IsReplica;
            AdvanceTo(view.BytesWritten + (allocated * _pace), canHoldWritesBack ? LeaderPacingDelay : PacingDelay);
        }
    }

    public SnapshotCapture Capture(EntryId last, long time, ClusterConfiguration members)
    {
        // The "pieces" are the chunks of a replacement data set, which exist only in the log (see BlockedReason).
        if (DataReplacement.Of(context).Copy is not null)
            throw new RaftInvariantException("A snapshot must not compact the pieces of an unfinished copy.");

        SnapshotSink sink = new(HeapBudget.SnapshotQueueBytes) { Written = backpressure.OnWritten };
        long keys = context.Databases.Count;
        bool isForOldVersions = context.Version == GroupVersion.Oldest;
        RdbExtras extras = Extras(new SnapshotFields(last, time, self.ClusterId, members));
        _view = SnapshotView.Begin(context.Databases, extras, sink, compress: true, isForOldVersions);
        _pacedAllocation = applyLoop.AllocatedBytes;
        _pace = MeasurePace(context.Databases.UsedMemory);
        applyLoop.IsSlowed = _pace > 0;
        backpressure.OnApplied(allocated: 0, _pace);
        applyLoop.OnSnapshotCaptured();
        return new SnapshotCapture(file => Write(sink, keys, file), IsConcurrent: true, Release: ReleaseView);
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
                ReleaseView();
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
            Extras(new SnapshotFields(applyLoop.LastApplied, applyLoop.ClusterTime, self.ClusterId, members));
        using (SnapshotView view = SnapshotView.Begin(context.Databases, extras, sink, compress: true))
        {
            while (!view.Step(int.MaxValue))
            {
            }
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

    private void AdvanceTo(long bytes, DelayLimit limit) => AdvanceWhile(view => view.BytesWritten < bytes, limit);

    /// <summary>Serializes slices on this thread while the condition holds, within the time limits.</summary>
    private void AdvanceWhile(Func<SnapshotView, bool> isBehind, DelayLimit limit)
    {
        long startedAt = Platform.Timestamp;
        long progressedAt = startedAt;
        while (_view is { } view && isBehind(view) && Platform.ElapsedSince(startedAt) < limit.Total)
        {
            bool waitsForDisk = view.IsWaitingForSink;
            bool hasEnded = view.Step(SliceBytes);
            if (hasEnded)
                return;

            if (!waitsForDisk)
                progressedAt = Platform.Timestamp;
            else if (Platform.ElapsedSince(progressedAt) < limit.WithoutProgress)
                Platform.Sleep(1);
            else
                return;
        }
    }

    /// <summary>What the file holds besides keys: Raft's metadata, and the rest of the replicated state.</summary>
    private RdbExtras Extras(SnapshotFields fields)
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
        BackgroundThread slices = BackgroundThread.Start("snapshot slices", () => Serialize(sink));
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

    private void Serialize(SnapshotSink sink)
    {
        try
        {
            // Runs slices on the apply loop until the first function returns true, and pauses while the sink is full.
            applyLoop.InvokeInSlices(() => sink.IsAborted || _view!.Step(SliceBytes), () => sink.IsFull);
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

    /// <summary>How long a snapshot may delay the apply loop: in all, and while its disk makes no progress.</summary>
    private readonly record struct DelayLimit(TimeSpan Total, TimeSpan WithoutProgress);
}
