using System.ComponentModel;
using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Driver;

namespace Raft.Storage.LowLevel;

/// <summary>Takes a replica's snapshots and compacts its log, and installs the snapshots that a leader sends.</summary>
/// <remarks>
/// <para>
/// Taking: the state is captured on the apply loop, written to a temporary file, synced and renamed. Only then may Raft
/// discard the entries that it covers. A failed attempt changes nothing, and is repeated after a pause.
/// </para>
/// <para>
/// Installing: the received file is verified before it replaces the node's own, so a damaged one changes nothing. The
/// file is then loaded. Finally, a single step reports the installation to Raft and moves the applied index to the
/// snapshot's last entry. A "step" is one call into the Raft server under the consensus lock.
/// </para>
/// </remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
[Experimental(LowLevelApi.Id)]
public sealed class SnapshotManager
{
    private const string Busy = "a snapshot is in progress already";
    private const string Loading = "the node is loading its data";
    private const string Stopped = "the node has stopped";

    // The pause after a failure, such as a full disk: a fixed time plus a multiple of what the attempt took.
    private const int RetryMilliseconds = 5000;
    private const int RetryFactor = 4;

    // The fixed time doubles with each failure of an optional snapshot, up to about ten minutes.
    private const int MaxRetryDoublings = 7;

    // The log may grow to this multiple of its size limit while a follower receives the latest snapshot.
    private const int TransferLimitFactor = 4;

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(10);

    private readonly RaftReplica _replica;
    private readonly ApplyLoop _loop;
    private readonly ISnapshotFormat _format;
    private readonly ReplicaOptions _options;
    private readonly TimeProvider _time;
    private readonly ILogger _logger;
    private readonly ReplayCost _replayCost;
    private BackgroundThread? _writer;
    private BackgroundThread? _installer;
    private volatile bool _isInstalling;
    private int _isBusy;
    private long _startedAt;
    private string? _exportPath; // set if the snapshot in progress is an export
    private bool _mayFail; // whether the snapshot in progress is optional, and the replica survives any exception
    private int _optionalFailures;
    private long _optionalRetryAt = long.MinValue;
    private long _retryAt = long.MinValue;
    private long _sizeAtFailure;
    private long _logSizeBefore;
    private long _formerLogSizeBefore;
    private long _capturedTime;
    private long _receivedBeforeCapture;

    // Cached from the SnapshotStore, whose lock is held while it reads a chunk from disk. The apply loop must not wait
    // for that lock.
    private long _latestIndex;
    private long _latestSize;

    internal SnapshotManager(RaftReplica replica, ApplyLoop loop, ISnapshotFormat format, ReplicaOptions options)
    {
        (_replica, _loop, _format, _options) = (replica, loop, format, options);
        (_time, _logger) = (options.TimeProvider, options.Logger);
        _replayCost = new ReplayCost(loop, _time);
        LastTakenAt = _time.GetUtcNow();
    }

    private enum Urgency
    {
        None,

        /// <summary>As <see cref="InTurn"/>, but the size of the log does not ask for it.</summary>
        Optional,
        InTurn,
        Immediate,
    }

    /// <summary>The latest snapshot; the default value if there is none.</summary>
    public SnapshotId Latest => _replica.Files?.Snapshots.Id ?? default;

    /// <summary>Whether a snapshot is being taken.</summary>
    public bool IsInProgress => Volatile.Read(ref _isBusy) != 0;

    /// <summary>
    /// Whether the last attempt failed, or the log is over its limit although no snapshot runs or waits for its turn.
    /// </summary>
    public bool IsOverdue => ConsecutiveFailures > 0 || (!IsInProgress && !_replica.Rotation.IsRequesting
        && _format.MaxLogBytes is > 0 and var limit && _replica.Read(static (_, log) => log.FileSize, 0L) > limit);

    /// <summary>The last entry of the snapshot that is being taken, or <see cref="EntryId.None"/>.</summary>
    public EntryId InProgress { get; private set; }

    /// <summary>How long the snapshot in progress has taken so far; null if there is none.</summary>
    public TimeSpan? CurrentDuration =>
        IsInProgress ? TimeSpan.FromMilliseconds(_time.Milliseconds() - _startedAt) : null;

    /// <summary>How long the last successful snapshot took; null before the first.</summary>
    public TimeSpan? LastDuration { get; private set; }

    /// <summary>When the last successful snapshot ended; before the first, when the replica was created.</summary>
    public DateTimeOffset LastTakenAt { get; private set; }

    /// <summary>The number of failed attempts since the last successful one.</summary>
    public int ConsecutiveFailures { get; private set; }

    /// <summary>The number of snapshots taken since the start.</summary>
    public long TakenCount { get; private set; }

    /// <summary>The number of snapshots received from a leader, and found intact, since the start.</summary>
    public long ReceivedCount { get; private set; }

    /// <summary>
    /// Returns the index after which a reader outside the cluster, such as an archiver, still needs the entries. These
    /// entries survive compaction while they take at most half of the log's size limit. An automatic snapshot is also
    /// postponed for them, as for a lagging follower. Both the retention and the postponement are limited, so a slow
    /// reader never fills the disk.
    /// </summary>
    public Func<long>? RetainAfter { get; set; }

    /// <summary>Whether the host wants a snapshot, once it is this member's turn. Called by any thread.</summary>
    internal Func<bool>? IsRequested { get; set; }

    /// <summary>Called under the consensus lock once Raft has a snapshot that was loaded, taken or received.</summary>
    internal Action<RaftServer, SnapshotId>? Reported { get; set; }

    /// <summary>Whether the snapshot in progress only serves to shorten a restart, and may fail.</summary>
    internal bool IsOnlyForReplay => _mayFail && IsRequested?.Invoke() != true;

    private SnapshotStore Store => _replica.Files!.Snapshots;

    /// <summary>Takes a snapshot that holds every entry applied before this call.</summary>
    /// <param name="keepsTail">Whether the end of the log is kept for followers that lag a little.</param>
    /// <param name="waits">Whether to wait for a snapshot that is in progress, instead of failing.</param>
    /// <returns>Null when the snapshot is on disk; otherwise the reason why none was taken.</returns>
    public async Task<string?> TakeAsync(bool keepsTail, bool waits = false)
    {
        string? failure;
        while ((failure = await Begin(keepsTail).ConfigureAwait(false)) == Busy && waits)
            await Platform.Delay(PollInterval).ConfigureAwait(false);

        return failure;
    }

    /// <summary>Opens the file of the latest snapshot.</summary>
    /// <exception cref="StorageException">There is none.</exception>
    public Stream OpenLatest() => Store.OpenRead();

    /// <summary>Begins a snapshot if the log is too long or too slow to replay. Call it outside a step.</summary>
    internal void TakeIfDue()
    {
        Affinity.Forbid(ThreadRole.Consensus);
        if (IsInProgress)
            return;

        Urgency urgency = GetUrgency();
        if (urgency == Urgency.None)
            _replica.Rotation.Withdraw();
        else if (_replica.Rotation.TryAcquire() || urgency == Urgency.Immediate)
            _ = Begin(keepsTail: true, isOptional: urgency == Urgency.Optional);
    }

    /// <summary>Begins a snapshot, unless one is in progress or has just failed. Call it outside a step.</summary>
    internal void TakeUnlessPaused()
    {
        Affinity.Forbid(ThreadRole.Consensus);
        if (MayRetry())
            _ = Begin(keepsTail: true);
    }

    /// <summary>Writes the state to another file. The node's own snapshot and its log stay as they are.</summary>
    /// <returns>Null when the file is on disk; otherwise the reason why it was not written.</returns>
    internal Task<string?> ExportAsync(string path) => Begin(keepsTail: true, path);

    /// <summary>At startup: loads the snapshot on disk, if there is one.</summary>
    internal RaftSnapshot? LoadLatest() => Store.Exists ? _format.Load(Store) : null;

    /// <summary>At startup: lets the apply loop continue after the snapshot that was loaded.</summary>
    internal void StartFrom(RaftSnapshot snapshot) => _loop.Invoke(() =>
    {
        Adopt(snapshot);
        _loop.ResetTo(snapshot);
    });

    /// <summary>Called within the step that completes a snapshot from the leader.</summary>
    internal void OnReceived(RaftSnapshot snapshot)
    {
        Affinity.Require(ThreadRole.Consensus);

        // Take no snapshot from here on: the state is about to be replaced, so the state machine may abort an entry and
        // leave it half applied.
        _isInstalling = true;
        _format.OnReceived();
        _loop.Enqueue(() => BeginInstall(snapshot));
    }

    /// <summary>Waits until no background thread writes a snapshot.</summary>
    internal void JoinWriter() => _writer?.Join();

    /// <summary>Waits for the thread that loads a snapshot, which the program has cancelled.</summary>
    internal void JoinInstaller(TimeSpan timeout) => _installer?.Join(timeout);

    private Urgency GetUrgency()
    {
        if (!_replica.IsStarted || _loop.AppliedIndex <= Volatile.Read(ref _latestIndex))
            return Urgency.None;

        if (_replica.Digests.IsDiverged)
            return Urgency.None; // this node's state has diverged, so keep the old snapshot and log, which may be right

        // A snapshot acknowledges its entries, so the leader would send more although those still wait for the disk.
        if (_replica.Steps.Backlog.IsFull && _replica.State.Role != RaftRole.Leader)
            return Urgency.None;

        long size = _replica.Files!.Log!.FileSize;
        Urgency urgency = _options.SnapshotInterval is { } interval
            ? UrgencyByGrowth(interval(Volatile.Read(ref _latestSize)), size)
            : UrgencyBySize(size);
        if (urgency == Urgency.None && IsOptionalDue(size))
            urgency = Urgency.Optional;

        return urgency != Urgency.None && GetBlockedReason() is null ? urgency : Urgency.None;
    }

    /// <summary>Whether a snapshot is due, for members that have a snapshot interval.</summary>
    private Urgency UrgencyByGrowth(long interval, long size)
    {
        _logSizeBefore = Math.Min(_logSizeBefore, size);
        long growth = size - _logSizeBefore;
        if ((growth < interval && !_replica.Disk.IsLimitedByDisk) || !MayRetry())
            return Urgency.None;

        long limit = _replica.Disk.LogLimit;

        // If the log is over its limit and has grown by a quarter of that limit, take the snapshot at once. Otherwise
        // wait until the leader grants this member its turn (Rotation).
        return size > limit && growth > limit / 4 ? Urgency.Immediate
            : growth >= interval ? Urgency.InTurn : Urgency.None;
    }

    /// <summary>
    /// Whether a snapshot is due, for members that limit the size of their log. A new snapshot forces a follower that
    /// is still receiving the previous one to start over. If writes are faster than its link, that follower would never
    /// finish. So during a transfer, the new snapshot is postponed until the log reaches a hard limit.
    /// </summary>
    private Urgency UrgencyBySize(long size)
    {
        long limit = _replica.Disk.LogLimit;
        if (size <= limit || !MayRetry())
            return Urgency.None;

        // The hard limit is at most 25% above the log's share of the disk.
        long space = _replica.Disk.SpaceForLog;
        if (size > Math.Min(TransferLimitFactor * limit, space + (space / 4)))
            return Urgency.Immediate;

        if (_replica.Read(server => server.IsSendingSnapshot || IsReaderLagging(), false))
            return Urgency.None;

        return size > Math.Min(limit + (limit / 2), space) ? Urgency.Immediate : Urgency.InTurn;
    }

    /// <summary>
    /// Whether a snapshot is due to shorten a restart, or for the host. It is never urgent, so it waits for a transfer.
    /// It waits for a lagging reader only if compaction might not keep that reader's entries (see
    /// <see cref="RetainAfter"/>).
    /// </summary>
    private bool IsOptionalDue(long size) => (_replayCost.IsTooHigh || IsRequested?.Invoke() == true)
        && _time.Milliseconds() > Volatile.Read(ref _optionalRetryAt) && MayRetry() && !MustWaitForOthers(size);

    private bool MustWaitForOthers(long size) => _replica.Read(
        server => server.IsSendingSnapshot || (size > _replica.Disk.LogLimit / 2 && IsReaderLagging()), false);

    /// <summary>
    /// Within a step: whether <see cref="RetainAfter"/> asks for more entries than compaction is likely to keep.
    /// Compaction is assumed to keep a third of the log's entries.
    /// </summary>
    private bool IsReaderLagging()
    {
        RaftLog log = _replica.Files!.Log!;
        return RetainedCount(log.Last.Index) > (log.Last.Index - log.Base.Index) / 3;
    }

    /// <summary>
    /// Within a step: counts the entries, up to the given index, that the external reader still needs (see
    /// <see cref="RetainAfter"/>). Returns 0 if some of those entries have already been compacted.
    /// </summary>
    internal long RetainedCount(long through)
    {
        Affinity.Require(ThreadRole.Consensus);
        return RetainAfter?.Invoke() is { } after && after >= _replica.Files!.Log!.Base.Index
            ? Math.Max(0, through - after) : 0;
    }

    /// <summary>
    /// Whether a snapshot may be attempted now. After a failure there is a pause, which ends early if the state has
    /// shrunk by a sixteenth, because the snapshot may now fit on the disk.
    /// </summary>
    private bool MayRetry() => ConsecutiveFailures == 0 || _time.Milliseconds() > Volatile.Read(ref _retryAt)
        || _format.MaxSnapshotBytes < _sizeAtFailure / 16 * 15;

    /// <summary>Why no snapshot can be taken now, or null.</summary>
    private string? GetBlockedReason() => _isInstalling || (_replica.Files is { IsMember: true } && !_replica.IsStarted)
        ? Loading
        : _replica.Holds?.IsBeforeItsSkip(_loop.AppliedIndex) == true ? "an entry is being skipped"
        : _format.BlockedReason ?? (_loop.AppliedIndex == 0 ? "nothing has been applied yet" : null);

    private Task<string?> Begin(bool keepsTail, string? exportPath = null, bool isOptional = false)
    {
        if (GetBlockedReason() is { } obstacle)
            return Task.FromResult<string?>(obstacle);

        if (Interlocked.Exchange(ref _isBusy, 1) != 0)
            return Task.FromResult<string?>(Busy);

        _startedAt = _time.Milliseconds();
        _exportPath = exportPath;
        _mayFail = isOptional && _options.SurvivesOptionalSnapshots;
        Completion<string?> done = new();
        _loop.Post(() => Capture(keepsTail, done));
        return done.Task;
    }

    /// <summary>On the apply loop: captures the state at the last applied entry, and starts writing it.</summary>
    private void Capture(bool keepsTail, Completion<string?> done)
    {
        Affinity.Require(ThreadRole.Apply);
        EntryId last = _loop.LastApplied;
        ClusterConfiguration members = _replica.ConfigurationAt(last.Index);

        // The configuration is empty if the node has stopped.
        if ((members.UsedIds.Count == 0 ? Stopped : GetBlockedReason()) is { } obstacle)
        {
            End(done, obstacle);
            return;
        }

        InProgress = last;
        Store.IsLocalSnapshotObsolete = false;
        _formerLogSizeBefore = _logSizeBefore;
        _logSizeBefore = _replica.Files!.Log!.FileSize;
        _capturedTime = _loop.ClusterTime;
        _receivedBeforeCapture = ReceivedCount;
        _replayCost.OnCapturing();
        SnapshotCapture capture;
        try
        {
            capture = _format.Capture(last, _loop.ClusterTime, members);
        }
        catch (Exception exception) when (_mayFail)
        {
            Record(exception.Message);
            End(done, exception.Message);
            return;
        }

        string? failure;
        if (!capture.IsConcurrent)
        {
            failure = Write(capture, last, keepsTail);
        }
        else
        {
            try
            {
                _writer = BackgroundThread.Start("snapshot", () => WriteInBackground(capture, last, keepsTail, done));
                return;
            }
            catch (IOException exception)
            {
                failure = exception.Message;
            }
        }

        capture.Release?.Invoke();
        Record(failure);
        End(done, failure);
    }

    private void WriteInBackground(SnapshotCapture capture, EntryId last, bool keepsTail, Completion<string?> done)
    {
        string? failure = Stopped;
        try
        {
            failure = Write(capture, last, keepsTail);
            if (capture.Release is { } release)
                _loop.Invoke(release);

            Record(failure);
        }
        catch (OperationCanceledException) when (_loop.HasStopped)
        {
            // The node is stopping.
        }
        catch (Exception exception)
        {
            _replica.Fail(exception);
        }

        End(done, failure);
    }

    private string? Write(SnapshotCapture capture, EntryId last, bool keepsTail)
    {
        try
        {
            if (_exportPath is { } path)
            {
                using SnapshotStream export =
                    new(Store, last, path, _replica.Files!.Directory, reserve: 0) { IsThrottled = true };
                capture.Write(export);
                export.Keep();
                return null;
            }

            using SnapshotStream file = Store.Create(last);
            ulong checksum = capture.Write(file);
            if (file.Commit(checksum) is { } id)
            {
                _replica.Step(server =>
                {
                    if (Store.IsLocalSnapshotObsolete)
                        return;

                    _replica.Files!.Log!.SnapshotTime = _capturedTime;
                    _replica.Disk.SnapshotTaken(server, id, keepsTail, RetainedCount(id.Last.Index));
                    Reported?.Invoke(server, id);
                });
                _logger.LogInformation(
                    "Snapshot up to entry {Last}: {Bytes} bytes in {File}", id.Last, id.Size, Store.Path);
            }

            SetLatest(Store.Id);
            _replayCost.OnWritten();
            return null;
        }
        catch (Exception exception) when (
            _mayFail || exception is IOException or StorageException or UnauthorizedAccessException)
        {
            // A snapshot from the leader that was stored meanwhile holds all that this one would have held.
            return _exportPath is null && ReceivedCount > _receivedBeforeCapture ? null : exception.Message;
        }
    }

    private void Record(string? failure)
    {
        if (_exportPath is not null)
            return;

        long now = _time.Milliseconds();
        if (failure is null)
        {
            TakenCount++;
            LastTakenAt = _time.GetUtcNow();
            LastDuration = TimeSpan.FromMilliseconds(now - _startedAt);
            ConsecutiveFailures = _optionalFailures = 0;
            Volatile.Write(ref _optionalRetryAt, long.MinValue);
        }
        else if (_mayFail)
        {
            // Otherwise each attempt would postpone the regular snapshot, and the log would grow without a limit.
            _logSizeBefore = _formerLogSizeBefore;
            long pause = (long)RetryMilliseconds << _optionalFailures;
            _optionalFailures = Math.Min(_optionalFailures + 1, MaxRetryDoublings);
            Volatile.Write(ref _optionalRetryAt, now + pause + (RetryFactor * (now - _startedAt)));
            _logger.LogWarning("No snapshot was taken, so a restart replays the log as before: {Reason}", failure);
        }
        else
        {
            Volatile.Write(ref _retryAt, now + RetryMilliseconds + (RetryFactor * (now - _startedAt)));
            _sizeAtFailure = _format.MaxSnapshotBytes;
            ConsecutiveFailures++;
            _logger.LogWarning("No snapshot was taken: {Reason}", failure);
        }
    }

    private void End(Completion<string?> done, string? failure)
    {
        InProgress = EntryId.None;
        _replica.Rotation.Release();
        Volatile.Write(ref _isBusy, 0);
        done.SetResult(failure);
    }

    private void BeginInstall(RaftSnapshot snapshot)
    {
        Affinity.Require(ThreadRole.Apply);
        SnapshotId id = snapshot.Id;
        _loop.IsInstallingSnapshot = true;

        // If this node's state differs from the majority's, a local snapshot that is still being written must not
        // replace the snapshot from the leader.
        Store.IsLocalSnapshotObsolete = _replica.Digests.IsDiverged;
        _format.OnInstallStarted();
        if (id.Size == 0)
            EndInstall(id, StoreMetadata(snapshot));
        else if (_format.LoadsInBackground)
            _installer = BackgroundThread.Start("snapshot install", () => InstallInBackground(id));
        else
            EndInstall(id, VerifyAndLoad(id));
    }

    /// <summary>
    /// A witness (a member that votes but stores no data) receives no file. It writes one of its own, with the metadata
    /// and its empty state.
    /// </summary>
    private RaftSnapshot StoreMetadata(RaftSnapshot snapshot)
    {
        SnapshotCapture capture = _format.Capture(snapshot.Id.Last, snapshot.Time, snapshot.Configuration);
        using (SnapshotStream file = Store.Create(snapshot.Id.Last))
            file.Commit(capture.Write(file));

        capture.Release?.Invoke();
        return _format.Load(Store);
    }

    private void InstallInBackground(SnapshotId id)
    {
        try
        {
            RaftSnapshot? loaded = VerifyAndLoad(id);
            _loop.Post(() => EndInstall(id, loaded));
        }
        catch (OperationCanceledException)
        {
            // The node is stopping.
        }
        catch (Exception exception)
        {
            _replica.Fail(exception);
        }
    }

    /// <returns>Null if the snapshot is rejected.</returns>
    private RaftSnapshot? VerifyAndLoad(SnapshotId id)
    {
        string? fault;
        using (Stream file = Store.OpenReceived(id))
            fault = _format.Verify(file, id);

        if (fault is not null)
        {
            _logger.LogWarning(
                "The snapshot up to entry {Last} is rejected, and will be sent again: {Reason}", id.Last, fault);
            Store.DropReceived();
            return null;
        }

        Store.Install(id);
        ReceivedCount++;
        return _format.Load(Store);
    }

    private void EndInstall(SnapshotId id, RaftSnapshot? loaded)
    {
        Affinity.Require(ThreadRole.Apply);
        if (loaded is not null)
            Adopt(loaded);
        else
            _format.OnRejected();

        _replica.Step(server =>
        {
            _isInstalling = false;
            if (loaded is null)
            {
                _loop.IsInstallingSnapshot = false;
                server.SnapshotRejected(id);
                return;
            }

            // First fail this node's pending proposals that the snapshot may include, since their results are unknown.
            // Then let reads resume, before any later entry is applied.
            _replica.FailProposalsInSnapshot(id.Last, loaded.Configuration, _format.Proposals);
            _loop.Enqueue(() => _loop.IsInstallingSnapshot = false);
            server.SnapshotInstalled(id);
            Reported?.Invoke(server, id);
            _loop.ResetTo(loaded);
        });
        _format.OnInstallEnded(loaded is not null);
    }

    private void Adopt(RaftSnapshot snapshot)
    {
        Affinity.Require(ThreadRole.Apply);
        Store.Adopt(snapshot.Id);
        SetLatest(snapshot.Id);
        _replayCost.OnLoaded(snapshot.Id.Size);
        _format.OnLoaded(snapshot);
    }

    private void SetLatest(SnapshotId id)
    {
        Volatile.Write(ref _latestSize, id.Size);
        Volatile.Write(ref _latestIndex, id.Last.Index);
    }
}
