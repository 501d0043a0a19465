using Raft.Core;

namespace Raft.Storage.Driver;

internal enum SnapshotUrgency
{
    None,

    /// <summary>Only to shorten a restart, or at the host's request. It waits like <see cref="InTurn"/>.</summary>
    Optional,

    /// <summary>
    /// The log is too large, but the snapshot can wait for this member's turn. Saving slows a member down, so the
    /// leader permits one at a time (<see cref="SnapshotRotation"/>).
    /// </summary>
    InTurn,

    /// <summary>The log is so large that the snapshot must not wait for a turn.</summary>
    Immediate,
}

/// <summary>Decides when a snapshot is due, and how long to pause after an attempt has failed.</summary>
/// <remarks>
/// The server takes a snapshot when the log exceeds a size. RaftNode sets a SnapshotInterval instead, and takes one
/// whenever the log has grown by that many bytes. A "reader" is a consumer of the log outside the cluster, such as an
/// archiver, which loses the entries that are compacted before it has read them.
/// <para>
/// The log's "share of the disk" is the size that the disk allows it (SpaceForLog). Its "limit" is the configured size,
/// capped at that share. Its "hard limit" is 4 times the limit, but at most 25% above the share. A "transfer" is the
/// sending of the latest snapshot to a follower. The entries that a compaction has kept for a follower that is catching
/// up count only against the share of the disk.
/// </para>
/// Unless a failure or a check at the top of GetUrgency rules a snapshot out, the first matching row applies:
/// <code>
/// mode       condition                                                      urgency
/// both       the log is within DiskBudget.CatchUpLimit, during a transfer   None
/// by size    it is over its hard limit                                      Immediate
/// by size    it is over its limit, during a transfer or a reader's lag      None
/// by size    it is 50% over its limit, or over its share of the disk        Immediate
/// by size    it is over its limit                                           InTurn
/// by growth  it is over its limit, has grown by over a quarter of that,
///            and has grown by the interval or is on a small disk            Immediate
/// by growth  it has grown by the interval                                   InTurn
/// both       replay is too slow or the host asks, unless MustOptionalWait   Optional
/// </code>
/// </remarks>
internal sealed class SnapshotSchedule(
    RaftReplica replica, ApplyLoop loop, ISnapshotFormat format, ReplicaOptions options)
{
    // The pause after a failure, such as a full disk: a fixed time plus a multiple of what the attempt took.
    private const int RetryMilliseconds = 5000;
    private const int RetryFactor = 4;

    // The fixed time doubles with each failure of an optional snapshot, up to about ten minutes.
    private const int MaxRetryDoublings = 7;

    // The log may grow to this multiple of its size limit while a follower receives the latest snapshot.
    private const int TransferLimitFactor = 4;

    // Estimates how long a restart would take to replay the entries since the latest snapshot.
    private readonly ReplayCost _replayCost = new(loop, options.TimeProvider);
    private int _optionalFailures;
    private long _optionalRetryAt = long.MinValue;
    private long _retryAt = long.MinValue;
    private long _stateSizeAtFailure;

    // The log size from which growth is measured. A capture sets it to the current size, UrgencyByGrowth lowers it when
    // the log has shrunk, and the failure of an optional snapshot restores its value from before the capture.
    private long _growthBaseline;
    private long _previousGrowthBaseline;

    // Cached from the SnapshotStore, whose lock is held while it reads a chunk from disk. The apply loop must not wait
    // for that lock.
    private long _latestIndex;
    private long _latestSize;

    private long _catchUpBytes;

    /// <inheritdoc cref="SnapshotManager.ConsecutiveFailures"/>
    public int ConsecutiveFailures { get; private set; }

    /// <summary>The log's size after the last compaction, if that kept entries for a follower; otherwise 0.</summary>
    public long CatchUpBytes => Volatile.Read(ref _catchUpBytes);

    private long Now => options.TimeProvider.Milliseconds();

    /// <summary>Called on the apply loop before the state is captured.</summary>
    public void OnCapturing()
    {
        _previousGrowthBaseline = _growthBaseline;
        _growthBaseline = replica.Files!.Log!.FileSize;
        _replayCost.OnCapturing();
    }

    /// <summary>
    /// Called once a snapshot is on disk, with the store's latest, which may be a newer one from the leader.
    /// </summary>
    public void OnWritten(SnapshotId latest)
    {
        SetLatest(latest);
        _replayCost.OnWritten();
    }

    public void OnCompacted(bool isFollowerCatchingUp) =>
        Volatile.Write(ref _catchUpBytes, isFollowerCatchingUp ? replica.Files!.Log!.FileSize : 0);

    public void OnLoaded(SnapshotId latest)
    {
        Volatile.Write(ref _catchUpBytes, 0);
        SetLatest(latest);
        _replayCost.OnLoaded(latest.Size);
    }

    /// <summary>Called after OnWritten, when the whole attempt has succeeded. Forgets earlier failures.</summary>
    public void OnSucceeded()
    {
        ConsecutiveFailures = 0;
        _optionalFailures = 0;
        Volatile.Write(ref _optionalRetryAt, long.MinValue);
    }

    /// <summary>Pauses all snapshots after a failure.</summary>
    public void OnFailed(long attemptMilliseconds)
    {
        Volatile.Write(ref _retryAt, Now + RetryMilliseconds + (RetryFactor * attemptMilliseconds));
        _stateSizeAtFailure = format.MaxSnapshotBytes;
        ConsecutiveFailures++;
    }

    /// <summary>Pauses only the optional snapshots.</summary>
    public void OnOptionalFailed(long attemptMilliseconds)
    {
        // Measure the log's growth from the previous capture again. Otherwise each attempt would postpone the regular
        // snapshot, and the log would grow without a limit.
        _growthBaseline = _previousGrowthBaseline;
        long pause = (long)RetryMilliseconds << _optionalFailures;
        _optionalFailures = Math.Min(_optionalFailures + 1, MaxRetryDoublings);
        Volatile.Write(ref _optionalRetryAt, Now + pause + (RetryFactor * attemptMilliseconds));
    }

    /// <summary>
    /// Whether a snapshot may be attempted now. After a failure there is a pause, which ends early if the state has
    /// shrunk by a sixteenth, because the snapshot may now fit on the disk.
    /// </summary>
    public bool MayRetry() => ConsecutiveFailures == 0 || Now > Volatile.Read(ref _retryAt)
        || format.MaxSnapshotBytes < _stateSizeAtFailure / 16 * 15;

    /// <summary>Called periodically. It also lowers the baseline of the log's growth after a compaction.</summary>
    public SnapshotUrgency GetUrgency()
    {
        if (!replica.IsStarted || loop.AppliedIndex <= Volatile.Read(ref _latestIndex))
            return SnapshotUrgency.None;

        // This node's state differs from the majority's. Its old snapshot and log may still be right, so keep them.
        if (replica.Digests.IsDiverged)
            return SnapshotUrgency.None;

        // This follower's disk is behind. Entries in a snapshot count as durable, so the follower would acknowledge
        // them, and the leader would send even more.
        if (replica.Steps.Backlog.IsFull && replica.State.Role != RaftRole.Leader)
            return SnapshotUrgency.None;

        long size = replica.Files!.Log!.FileSize;

        SnapshotUrgency urgency = options.SnapshotInterval is { } intervalForSize
            ? UrgencyByGrowth(intervalForSize(Volatile.Read(ref _latestSize)), size)
            : UrgencyBySize(size);
        if (urgency == SnapshotUrgency.None && IsOptionalDue(size))
            return SnapshotUrgency.Optional;

        return urgency == SnapshotUrgency.Immediate && MayAwaitTransfer(size) ? SnapshotUrgency.None : urgency;
    }

    // A limit that is small beside the snapshot would otherwise restart every transfer before it has ended.
    private bool MayAwaitTransfer(long size) =>
        size - CatchUpBytes <= replica.Disk.CatchUpLimit(Volatile.Read(ref _latestSize))
        && size <= replica.Disk.SpaceForCatchUp
        && replica.Read(static server => server.IsSendingSnapshot, otherwise: false);

    private SnapshotUrgency UrgencyByGrowth(long interval, long size)
    {
        _growthBaseline = Math.Min(_growthBaseline, size);
        long growth = size - _growthBaseline;

        // On a small disk, the log can exceed its limit before it has grown by the interval.
        bool mayBeDue = growth >= interval || replica.Disk.IsLimitedByDisk;
        if (!mayBeDue || !MayRetry())
            return SnapshotUrgency.None;

        // The log can still be over its limit after a capture. Requiring growth by a quarter of the limit keeps such a
        // log from causing one snapshot after another.
        long limit = replica.Disk.LogLimit;
        if (size > limit && growth > limit / 4)
            return SnapshotUrgency.Immediate;

        return growth >= interval ? SnapshotUrgency.InTurn : SnapshotUrgency.None;
    }

    /// <summary>
    /// A new snapshot forces a follower that is still receiving the previous one to start over. If writes are faster
    /// than its link, it would never finish. So during a transfer, or while a reader lags, the new snapshot is
    /// postponed until the log reaches a hard limit.
    /// </summary>
    private SnapshotUrgency UrgencyBySize(long size)
    {
        // With a limit of 100 MB on a large disk, a snapshot is due at 100, urgent at 150, and forced at 400 MB.
        long limit = replica.Disk.LogLimit;
        long space = replica.Disk.SpaceForLog;
        long counted = size - CatchUpBytes;
        if ((counted <= limit && size <= space) || !MayRetry())
            return SnapshotUrgency.None;

        // The hard limit is at most 25% above the log's share of the disk.
        if (counted > TransferLimitFactor * limit || size > space + (space / 4))
            return SnapshotUrgency.Immediate;

        if (replica.Read(server => server.IsSendingSnapshot || IsReaderLagging(), otherwise: false))
            return SnapshotUrgency.None;

        // The member waits for its turn until the log is 50% over its limit, or fills its share of the disk.
        return counted > limit + (limit / 2) || size > space ? SnapshotUrgency.Immediate : SnapshotUrgency.InTurn;
    }

    private bool IsOptionalDue(long size)
    {
        bool isWanted = _replayCost.IsTooHigh || replica.Snapshots.IsRequested?.Invoke() == true;
        if (!isWanted || Now <= Volatile.Read(ref _optionalRetryAt))
            return false;

        return MayRetry() && !MustOptionalWait(size);
    }

    // Compaction keeps a reader's entries up to half of the log's limit, so a smaller log need not wait for the reader.
    private bool MustOptionalWait(long size) => replica.Read(
        server => server.IsSendingSnapshot || (size > replica.Disk.LogLimit / 2 && IsReaderLagging()),
        otherwise: false);

    /// <summary>
    /// Under the consensus lock: whether compaction might drop entries that a reader still needs. It keeps them only up
    /// to half of the log's limit in bytes (<see cref="SnapshotManager.RetainAfter"/>). This estimate counts entries
    /// instead. If they are of equal size, a third of them fill that half when the log is 50% over its limit.
    /// </summary>
    private bool IsReaderLagging()
    {
        RaftLog log = replica.Files!.Log!;
        long neededByReader = replica.Snapshots.RetainedCount(log.Last.Index);
        long entriesInLog = log.Last.Index - log.Base.Index;
        return neededByReader > entriesInLog / 3;
    }

    private void SetLatest(SnapshotId id)
    {
        Volatile.Write(ref _latestSize, id.Size);
        Volatile.Write(ref _latestIndex, id.Last.Index);
    }
}
