using Raft.Core;

namespace Redis.Server.Snapshots;

/// <summary>
/// Holds the view of the snapshot in progress, and hurries that snapshot when memory is short. A view retains the old
/// values of changed keys until it has serialized them, so a burst of writes could otherwise fill the heap. Apply
/// thread only.
/// </summary>
/// <remarks>
/// <para>
/// The pace is the number of bytes that the snapshot must write for each byte that entries allocate. The pace is 0
/// while the heap has ample space.
/// </para>
/// <para>
/// The pace is enforced in two ways. This class serializes the bytes that are owed, up to a time limit, and forgets any
/// shortfall. <see cref="SnapshotBackpressure"/> remembers the same bytes as a "debt" until they reach the file, and
/// makes a leader's new writes wait while that debt is large.
/// </para>
/// </remarks>
internal sealed class SnapshotPacer(
    ServerApplyLoop applyLoop, IGroupView group, SnapshotBackpressure backpressure, CommandContext context)
{
    // About a third of a millisecond of work, which is how long a request may have to wait for a slice.
    private const int SliceBytes = 64 * 1024;

    // A leader can hold new writes back, so it works on the snapshot briefly, and never waits for the disk.
    private static readonly DelayLimit LeaderPacingDelay = new(
        Total: TimeSpan.FromMilliseconds(5), WithoutProgress: TimeSpan.Zero);

    // Any other node must delay applying entries until the snapshot has caught up.
    private static readonly DelayLimit PacingDelay = new(
        Total: TimeSpan.FromSeconds(2), WithoutProgress: TimeSpan.FromMilliseconds(250));

    // In a full heap, the only alternative to waiting is to abandon the snapshot.
    private static readonly DelayLimit FullHeapDelay = new(
        Total: TimeSpan.FromSeconds(30), WithoutProgress: TimeSpan.FromSeconds(5));

    // The snapshot in progress. Keep no other reference, or the keys could not be collected.
    private SnapshotView? _view;

    // How much of the apply loop's AllocatedBytes the pacing has accounted for.
    private long _pacedAllocation;
    private long _pace;

    /// <summary>Computes the pace from the data's size. The simulator, which has no heap, replaces it.</summary>
    public Func<long, long> MeasurePace { get; set; } = HeapPressure.SnapshotPaceFor;

    /// <summary>Whether a snapshot in progress may hold old values.</summary>
    public bool IsCapturing => _view is { IsFinished: false };

    public void Begin(SnapshotView view)
    {
        _view = view;
        _pacedAllocation = applyLoop.AllocatedBytes;
        _pace = MeasurePace(context.Databases.UsedMemory);
        applyLoop.IsSlowed = _pace > 0;
        ReportWithoutDebt();
    }

    /// <summary>Returns true once the whole view has been serialized.</summary>
    public bool SerializeSlice() => _view!.Step(SliceBytes);

    /// <summary>Abandons the snapshot in progress, unless it is finished.</summary>
    public void ReleaseView()
    {
        _view?.Dispose();
        _view = null;
        applyLoop.IsSlowed = false;
        backpressure.End();
    }

    /// <summary>
    /// Writes the large values of which the snapshot holds a copy-on-write ("frozen") copy. It may be called
    /// within a command.
    /// </summary>
    public void WriteFrozenValues() => AdvanceWhile(static view => view.HoldsFrozenValues, FullHeapDelay);

    /// <summary>Writes the rest of the snapshot. It may be called within a command.</summary>
    public void Finish() => AdvanceWhile(static _ => true, FullHeapDelay);

    /// <summary>Advances the snapshot in proportion to what entries have allocated. Called between batches.</summary>
    public void KeepPace()
    {
        if (_view is not { IsFinished: false } view)
            return;

        // Pacing is due once the entries have allocated another slice's worth of bytes.
        long allocated = applyLoop.AllocatedBytes - _pacedAllocation;
        bool isPacingDue = allocated >= SliceBytes;
        if (isPacingDue)
            _pace = MeasurePace(context.Databases.UsedMemory);

        bool mustSlowApplyLoop = _pace > 0 && !applyLoop.IsSlowed;
        if (mustSlowApplyLoop)
        {
            // This may be a network thread, which must not wait for the snapshot. IsSlowed moves later batches to the
            // apply loop's own thread, which then catches up.
            applyLoop.IsSlowed = true;
            ReportWithoutDebt();
        }
        else if (isPacingDue)
        {
            AddDebtAndCatchUp(view, allocated);
        }
        else
        {
            ReportWithoutDebt();
        }
    }

    // The backpressure admits a limited volume of writes after each OnApplied, so every batch must call it. Passing 0
    // adds no debt: what the batch has allocated is left for the next AddDebtAndCatchUp.
    private void ReportWithoutDebt() => backpressure.OnApplied(allocated: 0, _pace);

    private void AddDebtAndCatchUp(SnapshotView view, long allocated)
    {
        _pacedAllocation += allocated;
        backpressure.OnApplied(allocated, _pace);
        if (_pace > 0)
            AdvanceTo(view.BytesWritten + (allocated * _pace), CanHoldWritesBack() ? LeaderPacingDelay : PacingDelay);
    }

    // Under REPLICAOF (IsReplica), the writes come from an upstream Redis, and bypass the backpressure.
    private bool CanHoldWritesBack() => group.State.Role == RaftRole.Leader && !context.State.IsReplica;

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

    /// <summary>How long a snapshot may delay the apply loop: in all, and while its disk makes no progress.</summary>
    private readonly record struct DelayLimit(TimeSpan Total, TimeSpan WithoutProgress);
}
