using System.Diagnostics;
using System.Globalization;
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
internal sealed class LogArchiver(ClientServices services, ILogger logger) : IDisposable
{
    /// <summary>Bytes that are copied at a time under the consensus lock.</summary>
    private const int SliceBytes = 64 * 1024;

    private const long MaxBacklogBytes = 8 << 20;

    /// <summary>
    /// The minimum number of upload intervals between two base snapshots. Without this minimum, a store that cannot
    /// keep up would be flooded with snapshots.
    /// </summary>
    private const int IntervalsBetweenBases = 10;

    /// <summary>How long the archive may be overdue before <see cref="Warning"/> reports it.</summary>
    private const double LateSeconds = 30;

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan MaxRetryDelay = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan FailureLogInterval = TimeSpan.FromMinutes(5);
    private static readonly TimeSpan CommitTimeout = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan StopTimeout = TimeSpan.FromSeconds(2);

    private readonly ArchiveState _state = services.Context.Archive;
    private readonly CancellationTokenSource _stop = new();
    private readonly AutoResetEvent _wake = new(initialState: false);
    private readonly Lock _lock = new();
    private Thread? _thread;
    private long _enabledAt;
    private long? _failureLoggedAt;

    // On the leader, the index of the last entry that the writer has copied, which may be ahead of the committed
    // checkpoint. -1 on other nodes.
    private long _retainAfter = -1;

    /// <summary>The number of seconds by which the archive's lag exceeds backup-archive-every. Thread-safe.</summary>
    public double OverdueSeconds => !IsActive ? 0 : Math.Max(0, ((services.Host.Time
        - Math.Max(_state.Current.Last.Time, Volatile.Read(ref _enabledAt))) / 1000.0) - Interval.TotalSeconds);

    /// <summary>Whether the archive has a gap whose end lies within the last day. Thread-safe.</summary>
    public bool HasRecentGap =>
        _state.Current.GapTo is > 0 and long end && services.Host.Time - end < TimeSpan.MillisecondsPerDay;

    /// <summary>The warning that the <c>status</c> subcommand shows, or null. Thread-safe.</summary>
    public string? Warning =>
        OverdueSeconds > LateSeconds ? $"the log archive is {OverdueSeconds:0} s overdue; the leader's log says why"
        : HasRecentGap && _state.Current is var state
            ? $"the log archive has a gap from {LogPoint.Format(state.GapFrom)} to {LogPoint.Format(state.GapTo)}"
        : null;

    private IConsensus Consensus => services.Host.Consensus;

    private TimeSpan Interval => services.Options.Backups.ArchiveEvery;

    private string Destination => services.Options.Backups.Destination;

    private bool IsEnabled => Interval > TimeSpan.Zero && Destination.Length > 0;

    private bool IsActive => IsEnabled && services.Host.Admission.State == NodeState.Up
        && services.Host.AppliedGroupVersion >= GroupVersion.LogArchive;

    public void Start()
    {
        services.Host.Snapshots.RetainAfter = () => !IsEnabled ? long.MaxValue
            : Volatile.Read(ref _retainAfter) is >= 0 and long own ? own : _state.Current.Last.Index;
        services.Options.Table.Changed += _ => OnOptionsChanged();
        OnOptionsChanged();
    }

    public void Wake() => _wake.Set();

    public void WriteInfo(StringBuilder text)
    {
        if (IsEnabled && _state.Current is var state)
        {
            InfoText.Fields(text, ("raft_archived_index", state.Last.Index), ("raft_archived_time", state.Last.Time),
                ("raft_archive_gaps", state.Gaps));
        }
    }

    /// <summary>
    /// Stops the thread, and kills a storage program that is running. <c>_wake</c> is not disposed, because a later
    /// change of leader still calls <see cref="Wake"/>.
    /// </summary>
    public void Dispose()
    {
        _stop.Cancel();
        Wake();
        _thread?.Join(StopTimeout);
    }

    private void OnOptionsChanged()
    {
        lock (_lock)
        {
            Volatile.Write(ref _enabledAt, !IsEnabled ? 0 : _enabledAt > 0 ? _enabledAt : services.Host.Time);
            if (_thread is null && IsEnabled)
            {
                _thread = new Thread(Run) { Name = "log archive", IsBackground = true };
                _thread.Start();
            }
        }

        Wake();
    }

    private void Run()
    {
        while (!_stop.IsCancellationRequested)
        {
            bool leads = IsEnabled && Consensus.State.Role == RaftRole.Leader;
            if (leads && IsActive && Consensus.IsUpToDateLeader)
                Attempt(ArchiveWhileLeading);
            else
                _wake.WaitOne(leads ? PollInterval : Timeout.InfiniteTimeSpan);
        }
    }

    private void ArchiveWhileLeading()
    {
        (RaftChange leadership, string destination) = (Consensus.State, Destination);
        IBackupStore store =
            BackupStores.Open(services.Options.ResolvePath(destination), BackupStores.DefaultTimeout, _stop.Token);
        using ArchiveWriter writer =
            new(store, services.Host.Self.ClusterId, leadership.Term, FindStart(store), _stop.Token);
        long? uploadedAt = null;
        long? baseAt = null;
        try
        {
            while (IsCurrent())
            {
                Volatile.Write(ref _retainAfter, writer.NextIndex - 1);
                bool isDue = uploadedAt is not { } last || Stopwatch.GetElapsedTime(last) >= Interval;
                if (!isDue && !HasLargeBacklog(writer))
                {
                    _wake.WaitOne(PollInterval);
                }
                else if (Attempt(() => Upload(isDue)) && _failureLoggedAt is not null)
                {
                    logger.LogInformation("The log is archived again, up to {Entry}", writer.Position);
                    _failureLoggedAt = null;
                }
            }
        }
        finally
        {
            Volatile.Write(ref _retainAfter, -1);
        }

        bool IsCurrent() => !_stop.IsCancellationRequested && IsEnabled && Destination == destination
            && Consensus.State is { Role: RaftRole.Leader } state && state.Term == leadership.Term;

        void Upload(bool isPeriodic)
        {
            long startedAt = Stopwatch.GetTimestamp();
            if (isPeriodic)
                CommitCheckpoint(writer.Position, isAfterGap: false);

            long through = Consensus.Read(static (server, _) => server.Cursors.Committed, 0L);
            while (writer.Position.Index < through && IsCurrent())
            {
                bool isInLog = Fill(writer, through);
                if (writer.Flush())
                    CommitCheckpoint(writer.Position, isAfterGap: false);

                if (!isInLog)
                {
                    if (baseAt is { } last && Stopwatch.GetElapsedTime(last) < Interval * IntervalsBetweenBases)
                        throw new IOException("it cannot keep up with the writes, and has another gap");

                    WriteBase(writer);
                    baseAt = Stopwatch.GetTimestamp();
                }
            }

            uploadedAt = startedAt;
        }
    }

    /// <summary>
    /// Returns the entry after which archiving continues, normally the checkpoint. The store's files may end before the
    /// checkpoint, if backup-to has changed or differs between nodes. Archiving then restarts at the beginning of the
    /// log, or with a base snapshot if the log has been compacted.
    /// </summary>
    private LogPoint FindStart(IBackupStore store)
    {
        LogPoint checkpoint = _state.Current.Last;
        string group = BackupName.ShortId(services.Host.Self.ClusterId);
        try
        {
            return ArchiveName.ParseAll(store.List())
                .Exists(name => name.Group == group && name.Last >= checkpoint.Index)
                ? checkpoint : default;
        }
        catch (IOException)
        {
            return checkpoint; // a store need not permit listing
        }
    }

    /// <summary>
    /// Whether so much is unarchived that an upload should not wait for the interval. The bytes are estimated as the
    /// number of unarchived entries times the average size of an entry.
    /// </summary>
    private bool HasLargeBacklog(ArchiveWriter writer) => Consensus.Read((server, log) =>
        (double)(server.Cursors.Committed - writer.Position.Index) * log.FileSize
            / (log.Last.Index - log.Base.Index + 1)
            > Math.Min(MaxBacklogBytes, services.Options.Raft.LogMaxFileSize / 16), false);

    /// <summary>
    /// Adds committed entries to the writer until its archive file is full or <paramref name="through"/> is reached.
    /// Returns false if the next entry has already been compacted away.
    /// </summary>
    private bool Fill(ArchiveWriter writer, long through)
    {
        bool isInLog = true;
        while (isInLog && !writer.IsFull && writer.NextIndex <= through)
        {
            // Read returns its last argument, null, if the node has stopped.
            isInLog = Consensus.Read<bool?>((_, log) =>
            {
                // The payloads are pooled, and valid only under the lock.
                int count = (int)Math.Min(through - writer.NextIndex + 1, int.MaxValue);
                ReadOnlySpan<LogEntry> entries = log.Slice(writer.NextIndex, count, SliceBytes).Span;
                foreach (ref readonly LogEntry entry in entries)
                    writer.Add(entry);

                return !entries.IsEmpty;
            }, null) ?? throw new OperationCanceledException();
        }

        Volatile.Write(ref _retainAfter, writer.NextIndex - 1);
        return isInLog;
    }

    private void WriteBase(ArchiveWriter writer)
    {
        LogPoint before = writer.Position;
        using Stream snapshot = services.Host.Snapshots.OpenLatest();
        LogPoint last = SnapshotFile.ReadPosition(snapshot).Last;
        snapshot.Position = 0;
        Volatile.Write(ref _retainAfter, last.Index);
        writer.WriteBase(snapshot, last);
        if (before.Index > 0)
        {
            logger.LogWarning("The log archive has a gap between {Before} and {After}: the log was compacted "
                + "before those entries were archived. No moment in between can be restored", before, last);
        }

        CommitCheckpoint(last, isAfterGap: before.Index > 0);
    }

    /// <summary>
    /// Proposes a checkpoint and waits for it. A failure is ignored: it only makes the next leader archive some entries
    /// twice.
    /// </summary>
    private void CommitCheckpoint(LogPoint last, bool isAfterGap)
    {
        string[] position = [.. new[] { last.Id.Term, last.Index, last.Time }
            .Select(number => number.ToString(CultureInfo.InvariantCulture))];
        byte[] payload = RespClient.Request(["RAFT.BACKUP", isAfterGap ? "GAP" : "ARCHIVED", .. position]).ToArray();
        TaskCompletionSource done = new();
        if (Consensus.ProposeAsLeader(payload, _ => done.TrySetResult()))
            done.Task.Wait(CommitTimeout, _stop.Token);
    }

    /// <summary>Runs work whose failure must not stop the node. A failure is logged, and delays the retry.</summary>
    private bool Attempt(Action work)
    {
        try
        {
            work();
            return true;
        }
        catch (OperationCanceledException)
        {
            // The node is stopping.
        }
        catch (Exception exception)
        {
            if (_failureLoggedAt is not { } last || Stopwatch.GetElapsedTime(last) > FailureLogInterval)
            {
                bool isBug =
                    exception is not (IOException or InvalidDataException or FormatException or StorageException);
                logger.LogWarning(isBug ? exception : null, "The log cannot be archived: {Reason}", exception.Message);
                _failureLoggedAt = Stopwatch.GetTimestamp();
            }
        }

        _stop.Token.WaitHandle.WaitOne(Interval < MaxRetryDelay ? Interval : MaxRetryDelay);
        return false;
    }
}
