using System.ComponentModel;
using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Driver;

namespace Raft.Storage.LowLevel;

/// <summary>Takes a replica's snapshots and compacts its log.</summary>
/// <remarks>
/// The state is captured on the apply loop, written to a temporary file, synced and renamed. Only then may Raft discard
/// the entries that it covers. A failed attempt changes nothing, and is repeated after a pause.
/// <para>
/// Members normally take their automatic snapshots in turns, which the leader grants (<c>SnapshotRotation</c>). A
/// snapshot is optional if the log's size does not require it: it shortens a restart, or the host has requested it. An
/// "export" takes the same steps, but writes another file and compacts nothing.
/// </para>
/// </remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
[Experimental(LowLevelApi.Id)]
public sealed class SnapshotManager
{
    private const string Busy = "a snapshot is in progress already";
    private const string Loading = "the node is loading its data";
    private const string Stopped = "the node has stopped";

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(10);

    private readonly RaftReplica _replica;
    private readonly ApplyLoop _loop;
    private readonly ISnapshotFormat _format;
    private readonly ReplicaOptions _options;
    private readonly TimeProvider _time;
    private readonly ILogger _logger;
    private readonly SnapshotSchedule _schedule;
    private BackgroundThread? _writer;
    private int _isBusy;

    // These describe the attempt in progress.
    private long _startedAt;
    private string? _exportPath;
    private bool _keepsTail;

    // An I/O error only ends the attempt. Any other exception fails the replica, unless this is set.
    private bool _toleratesAnyFailure;

    // The cluster time and ReceivedCount at the moment of the capture.
    private long _capturedTime;
    private long _receivedBeforeCapture;

    internal SnapshotManager(RaftReplica replica, ApplyLoop loop, ISnapshotFormat format, ReplicaOptions options)
    {
        _replica = replica;
        _loop = loop;
        _format = format;
        _options = options;
        _time = options.TimeProvider;
        _logger = options.Logger;
        _schedule = new SnapshotSchedule(replica, loop, format, options);
        Installer = new SnapshotInstaller(replica, loop, format, _schedule, _logger);
        LastTakenAt = _time.GetUtcNow();
    }

    /// <summary>The latest snapshot; the default value if there is none.</summary>
    internal SnapshotId Latest => _replica.Files?.Snapshots.Id ?? default;

    /// <summary>Whether a snapshot is being taken.</summary>
    internal bool IsInProgress => Volatile.Read(ref _isBusy) != 0;

    /// <summary>
    /// Whether the last attempt failed, or the log is over its limit although no snapshot runs or waits for its turn.
    /// </summary>
    internal bool IsOverdue
    {
        get
        {
            if (ConsecutiveFailures > 0)
                return true;

            if (IsInProgress || _replica.Rotation.IsRequesting)
                return false;

            long limit = _format.MaxLogBytes;
            long size = _replica.Read(static (_, log) => log.FileSize, otherwise: 0L);
            return limit > 0 && size - _schedule.CatchUpBytes > limit;
        }
    }

    /// <summary>The last entry of the snapshot that is being taken, or <see cref="EntryId.None"/>.</summary>
    internal EntryId InProgress { get; private set; }

    /// <summary>How long the snapshot in progress has taken so far; null if there is none.</summary>
    internal TimeSpan? CurrentDuration =>
        IsInProgress ? TimeSpan.FromMilliseconds(_time.Milliseconds() - _startedAt) : null;

    /// <summary>How long the last successful snapshot took; null before the first.</summary>
    internal TimeSpan? LastDuration { get; private set; }

    /// <summary>When the last successful snapshot ended; before the first, when the replica was created.</summary>
    internal DateTimeOffset LastTakenAt { get; private set; }

    /// <summary>The number of failed attempts since the last successful one.</summary>
    internal int ConsecutiveFailures => _schedule.ConsecutiveFailures;

    /// <summary>The number of snapshots taken since the start.</summary>
    internal long TakenCount { get; private set; }

    /// <summary>The number of snapshots received from a leader, and found intact, since the start.</summary>
    internal long ReceivedCount => Installer.ReceivedCount;

    /// <summary>
    /// Returns the index after which a reader outside the cluster, such as an archiver, still needs the entries. These
    /// entries survive compaction while they take at most half of the log's size limit. An automatic snapshot is also
    /// postponed for them, as for a lagging follower. Both the retention and the postponement are limited, so a slow
    /// reader never fills the disk.
    /// </summary>
    internal Func<long>? RetainAfter { get; set; }

    /// <summary>Whether the host wants a snapshot, once it is this member's turn. Called by any thread.</summary>
    internal Func<bool>? IsRequested { get; set; }

    /// <summary>Called under the consensus lock once Raft has a snapshot that was loaded, taken or received.</summary>
    internal Action<RaftServer, SnapshotId>? Reported { get; set; }

    /// <summary>Whether the snapshot in progress only serves to shorten a restart, and may fail.</summary>
    internal bool IsOnlyForReplay => _toleratesAnyFailure && IsRequested?.Invoke() != true;

    internal SnapshotInstaller Installer { get; }

    private SnapshotStore Store => _replica.Files!.Snapshots;

    /// <summary>Takes a snapshot that holds every entry applied before this call.</summary>
    /// <param name="keepsTail">Whether the end of the log is kept for followers that lag a little.</param>
    /// <param name="waits">Whether to wait for a snapshot that is in progress, instead of failing.</param>
    /// <returns>Null when the snapshot is on disk; otherwise the reason why none was taken.</returns>
    public async Task<string?> TakeAsync(bool keepsTail, bool waits = false)
    {
        while (true)
        {
            string? failure = await BeginAttempt(keepsTail).ConfigureAwait(false);
            if (failure != Busy || !waits)
                return failure;

            await Platform.Delay(PollInterval).ConfigureAwait(false);
        }
    }

    /// <summary>Opens the file of the latest snapshot.</summary>
    /// <exception cref="StorageException">There is none.</exception>
    internal Stream OpenLatest() => Store.OpenRead();

    /// <summary>Begins a snapshot if the log is too long or too slow to replay. Call it outside a step.</summary>
    internal void TakeIfDue()
    {
        Affinity.Forbid(ThreadRole.Consensus);
        if (IsInProgress)
            return;

        SnapshotUrgency urgency = _schedule.GetUrgency();
        if (urgency == SnapshotUrgency.None || GetBlockedReason() is not null)
        {
            // Cancel any earlier request for a turn, which would hold up the other members.
            _replica.Rotation.Withdraw();
            return;
        }

        // TryAcquire requests a turn, and returns whether this member has it. An immediate snapshot does not wait.
        bool isOwnTurn = _replica.Rotation.TryAcquire();
        if (isOwnTurn || urgency == SnapshotUrgency.Immediate)
            _ = BeginAttempt(keepsTail: true, isOptional: urgency == SnapshotUrgency.Optional);
    }

    /// <summary>Begins a snapshot, unless one is in progress or has just failed. Call it outside a step.</summary>
    internal void TakeUnlessPaused()
    {
        Affinity.Forbid(ThreadRole.Consensus);
        if (_schedule.MayRetry())
            _ = BeginAttempt(keepsTail: true);
    }

    /// <summary>
    /// Within a step: sends a member a snapshot that includes an entry, or first takes one for its next request.
    /// </summary>
    internal void Provide(RaftServer server, int member, long index)
    {
        if (server.Role != RaftRole.Leader || _loop.AppliedIndex < index)
            return;

        RaftStatus status = server.Status();
        if ((status.Snapshot?.Last.Index ?? 0) < index)
            _loop.Enqueue(TakeUnlessPaused);
        else if (!status.Peers.Any(peer => peer.Id == member && peer.State == PeerState.Snapshot))
            server.SendSnapshot(member);
    }

    /// <summary>Writes the state to another file. The node's own snapshot and its log stay as they are.</summary>
    /// <returns>Null when the file is on disk; otherwise the reason why it was not written.</returns>
    internal Task<string?> ExportAsync(string path) => BeginAttempt(keepsTail: true, exportPath: path);

    /// <summary>Waits until no background thread writes a snapshot.</summary>
    internal void JoinWriter() => _writer?.Join();

    /// <summary>
    /// Within a step: counts the entries, up to the given index, that the external reader still needs (see
    /// <see cref="RetainAfter"/>). Returns 0 if some of those entries have already been compacted.
    /// </summary>
    internal long RetainedCount(long through)
    {
        Affinity.Require(ThreadRole.Consensus);
        if (RetainAfter?.Invoke() is not { } after || after < _replica.Files!.Log!.Base.Index)
            return 0;

        return Math.Max(0, through - after);
    }

    /// <summary>Why no snapshot can be taken now, or null.</summary>
    private string? GetBlockedReason()
    {
        bool isStarting = _replica.Files is { IsMember: true } && !_replica.IsStarted;
        if (Installer.IsInstalling || isStarting)
            return Loading;

        // An operator can skip an entry, and a later entry records that. A snapshot between the two would hide the
        // skip.
        if (_replica.Holds?.IsBeforeItsSkip(_loop.AppliedIndex) == true)
            return "an entry is being skipped";

        if (_format.BlockedReason is { } reason)
            return reason;

        return _loop.AppliedIndex == 0 ? "nothing has been applied yet" : null;
    }

    private Task<string?> BeginAttempt(bool keepsTail, string? exportPath = null, bool isOptional = false)
    {
        if (GetBlockedReason() is { } blockedReason)
            return Task.FromResult<string?>(blockedReason);

        if (Interlocked.Exchange(ref _isBusy, 1) != 0)
            return Task.FromResult<string?>(Busy);

        _startedAt = _time.Milliseconds();
        _exportPath = exportPath;
        _keepsTail = keepsTail;
        _toleratesAnyFailure = isOptional && _options.SurvivesOptionalSnapshots;
        Completion<string?> done = new();
        _loop.Post(() => Capture(done));
        return done.Task;
    }

    /// <summary>On the apply loop: captures the state at the last applied entry, and starts writing it.</summary>
    private void Capture(Completion<string?> done)
    {
        Affinity.Require(ThreadRole.Apply);
        EntryId last = _loop.LastApplied;
        ClusterConfiguration members = _replica.ConfigurationAt(last.Index);

        // The configuration is empty if the node has stopped.
        string? blockedReason = members.UsedIds.Count == 0 ? Stopped : GetBlockedReason();
        if (blockedReason is not null)
        {
            EndAttempt(done, blockedReason);
            return;
        }

        InProgress = last;
        // The installer sets this flag if the leader's snapshot replaces a diverged state while this one is written.
        Store.IsLocalSnapshotObsolete = false;
        _capturedTime = _loop.ClusterTime;
        _receivedBeforeCapture = ReceivedCount;
        _schedule.OnCapturing();
        SnapshotCapture capture;
        try
        {
            capture = _format.Capture(last, _loop.ClusterTime, members);
        }
        catch (Exception exception) when (_toleratesAnyFailure)
        {
            RecordOutcome(exception.Message);
            EndAttempt(done, exception.Message);
            return;
        }

        // A concurrent capture can be written while the state changes. Any other occupies the apply loop meanwhile.
        if (capture.IsConcurrent)
        {
            StartWriter(capture, last, done);
        }
        else
        {
            string? failure = Write(capture, last);
            ReleaseAndEnd(capture, done, failure);
        }
    }

    private void StartWriter(SnapshotCapture capture, EntryId last, Completion<string?> done)
    {
        try
        {
            _writer = BackgroundThread.Start("snapshot", () => WriteInBackground(capture, last, done));
        }
        catch (IOException exception)
        {
            ReleaseAndEnd(capture, done, exception.Message);
        }
    }

    private void ReleaseAndEnd(SnapshotCapture capture, Completion<string?> done, string? failure)
    {
        capture.Release?.Invoke();
        RecordOutcome(failure);
        EndAttempt(done, failure);
    }

    private void WriteInBackground(SnapshotCapture capture, EntryId last, Completion<string?> done)
    {
        string? failure = Stopped;
        try
        {
            failure = Write(capture, last);
            if (capture.Release is { } release)
                _loop.Invoke(release);

            RecordOutcome(failure);
        }
        catch (OperationCanceledException) when (_loop.HasStopped)
        {
            // The node is stopping.
        }
        catch (Exception exception)
        {
            _replica.Fail(exception);
        }

        EndAttempt(done, failure);
    }

    /// <summary>Returns the reason for a failure, or null.</summary>
    private string? Write(SnapshotCapture capture, EntryId last)
    {
        try
        {
            if (_exportPath is { } path)
                WriteExport(capture, last, path);
            else
                StoreAndCompact(capture, last);

            return null;
        }
        catch (Exception exception) when (
            _toleratesAnyFailure || exception is IOException or StorageException or UnauthorizedAccessException)
        {
            // A snapshot from the leader that was stored meanwhile holds all that this one would have held.
            bool isSuperseded = _exportPath is null && ReceivedCount > _receivedBeforeCapture;
            return isSuperseded ? null : exception.Message;
        }
    }

    private void WriteExport(SnapshotCapture capture, EntryId last, string path)
    {
        using SnapshotStream export =
            new(Store, last, path, _replica.Files!.Directory, reserve: 0) { IsThrottled = true };
        capture.Write(export);
        export.Keep();
    }

    private void StoreAndCompact(SnapshotCapture capture, EntryId last)
    {
        using SnapshotStream file = Store.Create(last);
        ulong checksum = capture.Write(file);

        // Commit returns null if a snapshot from the leader has superseded this one.
        if (file.Commit(checksum) is { } id)
        {
            _replica.Step(server => CompactLog(server, id));
            _logger.LogInformation(
                "Snapshot up to entry {Last}: {Bytes} bytes in {File}", id.Last, id.Size, Store.Path);
        }

        _schedule.OnWritten(Store.Id);
    }

    private void CompactLog(RaftServer server, SnapshotId id)
    {
        if (Store.IsLocalSnapshotObsolete)
            return;

        // Compaction reads the time of the snapshot's last entry. The log returns this value if that entry is damaged.
        _replica.Files!.Log!.SnapshotTime = _capturedTime;
        bool isFollowerCatchingUp = _replica.Disk.SnapshotTaken(server, id, _keepsTail, RetainedCount(id.Last.Index));
        _schedule.OnCompacted(isFollowerCatchingUp);
        Reported?.Invoke(server, id);
    }

    /// <summary>Counts and logs the outcome of an attempt, and schedules the next. Null means success.</summary>
    private void RecordOutcome(string? failure)
    {
        if (_exportPath is not null)
            return;

        long took = _time.Milliseconds() - _startedAt;
        if (failure is null)
        {
            TakenCount++;
            LastTakenAt = _time.GetUtcNow();
            LastDuration = TimeSpan.FromMilliseconds(took);
            _schedule.OnSucceeded();
        }
        else if (_toleratesAnyFailure)
        {
            _schedule.OnOptionalFailed(took);
            _logger.LogWarning("No snapshot was taken, so a restart replays the log as before: {Reason}", failure);
        }
        else
        {
            _schedule.OnFailed(took);
            _logger.LogWarning("No snapshot was taken: {Reason}", failure);
        }
    }

    private void EndAttempt(Completion<string?> done, string? failure)
    {
        InProgress = EntryId.None;
        _replica.Rotation.Release();
        Volatile.Write(ref _isBusy, 0);
        done.SetResult(failure);
    }
}
