namespace Raft.Storage.Driver;

/// <summary>
/// Decides when the log since the last snapshot would take too long to replay. The log's size does not show that,
/// because a short entry can take seconds. Without this rule, the time of a restart would grow with the node's age.
/// </summary>
/// <remarks>
/// A replay is assumed to take as long as applying the entries did. <see cref="IsTooHigh"/> may be read by any thread.
/// Only one snapshot is taken at a time.
/// </remarks>
internal sealed class ReplayCost(ApplyLoop loop, TimeProvider time)
{
    // A replay may take this many times as long as a snapshot, so that snapshots add at most a tenth to the work.
    private const int SnapshotFactor = 10;

    // Estimates the time to write a snapshot that this process has only loaded, and so could not measure.
    private const double AssumedBytesPerSecond = 32 * 1024 * 1024;

    private static readonly TimeSpan MinLimit = TimeSpan.FromSeconds(5);

    // When the latest snapshot began, and two running totals of the apply loop then. InEntries is the time spent
    // applying entries. A snapshot may be serialized in slices between entries, and SliceDelay is the part of that time
    // during which a slice had to wait.
    private (long At, TimeSpan InEntries, TimeSpan SliceDelay) _capture;

    // The loop's total time in entries at which the next snapshot is due.
    private long _dueAtTicks = MinLimit.Ticks;

    public bool IsTooHigh => loop.TimeInEntries.Ticks >= Volatile.Read(ref _dueAtTicks);

    /// <summary>Called on the apply loop before the state is captured.</summary>
    public void OnCapturing() => _capture = (time.GetTimestamp(), loop.TimeInEntries, loop.SliceDelay);

    /// <summary>Called when that state is on disk. Waiting for slow entries is no part of a snapshot's cost.</summary>
    public void OnWritten() => SetNextDue(
        covered: _capture.InEntries,
        snapshotCost: time.GetElapsedTime(_capture.At) - (loop.SliceDelay - _capture.SliceDelay));

    /// <summary>Called on the apply loop when a snapshot of this size has replaced the state.</summary>
    public void OnLoaded(long bytes) =>
        SetNextDue(loop.TimeInEntries, TimeSpan.FromSeconds(bytes / AssumedBytesPerSecond));

    private void SetNextDue(TimeSpan covered, TimeSpan snapshotCost) => Volatile.Write(
        ref _dueAtTicks, covered.Ticks + Math.Max(MinLimit.Ticks, SnapshotFactor * snapshotCost.Ticks));
}
