using System.Text;
using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// While this node leads, copies committed entries to the backup store (the option backup-to), for point-in-time
/// recovery.
/// </summary>
/// <remarks>
/// <para>
/// After each upload the leader commits a checkpoint, a log entry that records the last archived entry
/// (<see cref="ArchiveState"/>). Every node keeps the entries after the checkpoint when it compacts its log, so a new
/// leader continues without a gap. The leader also commits a checkpoint before each periodic upload. The timestamp of
/// that checkpoint proves to a restore that the archive is complete up to that time, even if the group was idle.
/// </para>
/// <para>
/// The amount of log that is kept for the archive is bounded (<see cref="SnapshotManager.RetainAfter"/>), so a slow or
/// failed store never fills the disk. If entries were discarded before they were archived, the leader reports a gap and
/// stores its latest snapshot as a new "base", from which later replays start. Only the moments inside the gap cannot
/// be restored.
/// </para>
/// </remarks>
internal sealed class LogArchiver(ModuleContext node, ILogger logger) : IDisposable
{
    public const string ThreadName = "log archive";

    private const string UploadFailure = "The log cannot be archived";
    private const string BaseFailure = "The first snapshot of the log archive cannot be stored";
    private const string BudgetFailure = "The log archive cannot be kept within its size limit";

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan MaxRetryDelay = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan FailureLogInterval = TimeSpan.FromMinutes(5);
    private static readonly TimeSpan StopTimeout = TimeSpan.FromSeconds(2);

    private readonly ArchiveState _state = ArchiveState.Of(node.Engine);
    private readonly CancellationTokenSource _stop = new();

    // _wakeGate guards _isWoken, and _optionsLock serializes OnOptionsChanged.
    private readonly object _wakeGate = new();
    private readonly Lock _optionsLock = new();
    private readonly StoreActivity _activity = new(); // tells MeasureDelay whether the store fails or hangs
    private BackgroundThread? _thread;
    private bool _isWoken;
    private long _enabledAt; // in Unix milliseconds; 0 while the archive is off

    // When TryRun last logged each kind of failure, or null. A successful upload resets the first.
    private long? _uploadFailureLoggedAt;
    private long? _baseFailureLoggedAt;
    private long? _budgetFailureLoggedAt;

    // Does the uploads for one Raft term and one destination. Null unless this node leads.
    private volatile ArchiveTerm? _term;

    /// <summary>Describes a gap of the archive whose end lies within the last day; else null. Thread-safe.</summary>
    public string? RecentGap =>
        _state.Current is { GapTo: > 0 } state && node.Group.Time - state.GapTo < TimeSpan.MillisecondsPerDay
            ? $"the log archive has a gap from {LogPoint.Format(state.GapFrom)} to {LogPoint.Format(state.GapTo)}"
            : null;

    /// <summary>What this node has found wrong with its own destination as leader, or null. Thread-safe.</summary>
    public string? DestinationWarning => _term?.Warning;

    private TimeSpan Interval => node.Options.Backups.ArchiveEvery;

    private TimeSpan RetryDelay => Interval < MaxRetryDelay ? Interval : MaxRetryDelay;

    private string Destination => node.Options.Backups.Destination;

    private bool IsEnabled => Interval > TimeSpan.Zero && Destination.Length > 0;

    private bool CanArchive => IsEnabled && node.Status.State == NodeState.Up
        && node.Group.AppliedVersion >= GroupVersion.LogArchive;

    /// <summary>Measures the seconds by which the archive's lag exceeds backup-archive-every. Thread-safe.</summary>
    public Reading MeasureDelay()
    {
        // The lag counts from the last archived entry, or from when the archive was enabled if that is later.
        long lag = node.Group.Time - Math.Max(_state.Current.Last.Time, Volatile.Read(ref _enabledAt));
        double overdue = CanArchive ? Math.Max(0, (lag / 1000.0) - Interval.TotalSeconds) : 0;
        string cause = node.Group.State.Role != RaftRole.Leader ? "the leader's log says why"
            : _activity.Obstacle ?? "the leader is catching up. If that lasts, backup-to is too slow";
        return new Reading(overdue, $"the log archive is {(long)overdue} s overdue; {cause}");
    }

    public void Start()
    {
        node.Control.Snapshots.RetainAfter = LastIndexToCompact;
        node.Options.Table.Changed += _ => OnOptionsChanged();
        OnOptionsChanged();
    }

    public void Wake()
    {
        lock (_wakeGate)
        {
            _isWoken = true;
            Monitor.Pulse(_wakeGate);
        }
    }

    public void WriteInfo(StringBuilder text)
    {
        if (IsEnabled)
        {
            ArchiveCheckpoint state = _state.Current;
            InfoText.Fields(text, ("raft_archived_index", state.Last.Index), ("raft_archived_time", state.Last.Time),
                ("raft_archive_gaps", state.Gaps));
        }
    }

    /// <summary>Stops the thread, and kills a storage program that is running.</summary>
    public void Dispose()
    {
        _stop.Cancel();
        Wake();
        _thread?.Join(StopTimeout);
    }

    /// <summary>The archive still needs the entries after this index.</summary>
    private long LastIndexToCompact()
    {
        if (!IsEnabled)
            return long.MaxValue;

        // The leader knows how far it has copied. Other nodes go by the last checkpoint.
        return _term?.RetainAfter ?? _state.Current.Last.Index;
    }

    private void OnOptionsChanged()
    {
        lock (_optionsLock)
        {
            if (!IsEnabled)
                Volatile.Write(ref _enabledAt, 0);
            else if (_enabledAt <= 0)
                Volatile.Write(ref _enabledAt, node.Group.Time);
            if (_thread is null && IsEnabled)
                _thread = BackgroundThread.Start(ThreadName, Run);
        }

        Wake();
    }

    private void Run()
    {
        while (!_stop.IsCancellationRequested)
        {
            bool leads = IsEnabled && node.Group.State.Role == RaftRole.Leader;
            if (!leads)
                Wait(Timeout.InfiniteTimeSpan); // until the leader or an option changes
            else if (!CanArchive || !node.Group.IsUpToDateLeader)
                Wait(PollInterval);
            else if (!TryRun(ArchiveWhileLeading, UploadFailure, ref _uploadFailureLoggedAt))
                Wait(RetryDelay);
        }
    }

    private void ArchiveWhileLeading()
    {
        RaftChange leadership = node.Group.State;
        string destination = Destination;
        IBackupStore store = node.Options.Backups.OpenStore(
            node.Options.ResolvePath(destination), BackupStores.DefaultTimeout, _stop.Token);
        using ArchiveTerm term = new(node, logger, store, leadership.Term, IsCurrent, _stop.Token);
        _term = term;

        // TryRun times its work in _activity, to detect a store that hangs. This method runs within TryRun for the
        // whole term, so stop that timing now.
        _activity.End(failure: "");
        try
        {
            while (IsCurrent())
            {
                if (!term.IsDue)
                    Wait(PollInterval);
                else if (TryRun(term.Upload, UploadFailure, ref _uploadFailureLoggedAt))
                    AfterUpload(term);
                else
                    Wait(RetryDelay);
            }
        }
        finally
        {
            _term = null;
        }

        bool IsCurrent() => !_stop.IsCancellationRequested && IsEnabled && Destination == destination
            && node.Group.State is { Role: RaftRole.Leader } state && state.Term == leadership.Term;
    }

    private void AfterUpload(ArchiveTerm term)
    {
        if (_uploadFailureLoggedAt is not null)
            logger.LogInformation("The log is archived again, up to {Entry}", term.Position);

        _uploadFailureLoggedAt = null;

        // Keys that the cluster imported from a file are in no log entry, so the archive may need a snapshot of them.
        TryRun(term.CoverImport, BaseFailure, ref _baseFailureLoggedAt);
        TryRun(term.CoverBranch, BaseFailure, ref _baseFailureLoggedAt);
        TryRun(term.EnforceBudget, BudgetFailure, ref _budgetFailureLoggedAt);
    }

    /// <summary>Waits for this long, or until <see cref="Wake"/> is called.</summary>
    private void Wait(TimeSpan time)
    {
        lock (_wakeGate)
        {
            Platform.Wait(_wakeGate, () => _isWoken || _stop.IsCancellationRequested, (int)time.TotalMilliseconds);
            _isWoken = false;
        }
    }

    /// <summary>Runs work whose failure must not stop the node. A failure is logged, but not each time.</summary>
    private bool TryRun(Action work, string failure, ref long? loggedAt)
    {
        try
        {
            _activity.Begin();
            work();
            _activity.End(failure: "");
            return true;
        }
        catch (OperationCanceledException)
        {
            // The node is stopping.
        }
        catch (Exception exception)
        {
            _activity.End(exception.Message);
            if (loggedAt is not { } last || Platform.ElapsedSince(last) > FailureLogInterval)
            {
                bool isBug = !_stop.IsCancellationRequested
                    && exception is not (IOException or InvalidDataException or FormatException or StorageException);
                logger.Log(isBug ? LogLevel.Error : LogLevel.Warning, isBug ? exception : null,
                    "{Failure}: {Reason}", failure, exception.Message);
                loggedAt = Platform.Timestamp;
            }
        }

        return false;
    }
}
