using System.Globalization;
using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// Uploads committed entries to one backup store during one term of leadership, for point-in-time restores. Whenever
/// IsDue is true, the thread of <see cref="LogArchiver"/> calls Upload, and after its success CoverImport and
/// EnforceBudget.
/// </summary>
/// <remarks>
/// A replay starts from a backup or from a <i>base</i>, a snapshot that this class stores, and continues through files
/// of entries. The <i>budget</i> is the most that those files may take.
/// <para>
/// The <i>checkpoint</i> is the replicated record of the last archived entry. It only says that some leader stored the
/// entries somewhere: nodes may not share their destination, and files may be deleted. So the leader <i>inspects</i>
/// the store when its term begins, and then periodically. It stores again what a replay would lack. If its log no
/// longer has those entries, it stores a base and reports a <i>gap</i>.
/// </para>
/// </remarks>
internal sealed class ArchiveTerm : IDisposable
{
    /// <summary>Bytes that are copied at a time under the consensus lock.</summary>
    private const int SliceBytes = 64 * 1024;

    // An upload does not wait for its interval once this much is unarchived, or this fraction of the log's size limit.
    private const long MaxBacklogBytes = 8 << 20;
    private const int BacklogDivisor = 16;

    /// <summary>
    /// The minimum number of upload intervals between two bases that bridge gaps. Without it, a store that cannot keep
    /// up would be flooded with snapshots.
    /// </summary>
    private const int IntervalsBetweenBases = 10;

    private const int IntervalsBetweenInspections = 10;

    private const int ChecksPerBudget = 8;

    private static readonly TimeSpan CommitTimeout = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan SnapshotPollInterval = TimeSpan.FromMilliseconds(50);

    private readonly ModuleContext _node;
    private readonly ILogger _logger;
    private readonly IBackupStore _store;
    private readonly Func<bool> _isCurrent;
    private readonly ArchiveWriter _writer; // buffers entries, and stores them as one file at each Flush
    private readonly ArchiveInventory _inventory; // the store's contents as of its last Refresh
    private readonly ArchivedSkips _skips; // stores which entries operators have skipped, for a replay to skip too
    private long _retainAfter;
    private long? _uploadedAt; // when the last successful Upload began; null before this term's first
    private long? _gapBridgedAt;
    private bool _isStoreFull;
    private ImportCheck _importCheck;
    private long _loggedGapEnd;
    private long _lackedFilesAt; // when an inspection last found archived entries missing
    private volatile bool _lacksBackup;

    // When the store was last inspected, and the time of the newest backup then.
    private (long At, long BackupTime)? _inspection;

    // The budget is checked after each inspection, and once this much more is stored.
    private long _bytesUntilBudgetCheck = long.MaxValue;
    private bool _isBudgetCheckRequested;

    /// <param name="node">The node.</param>
    /// <param name="logger">Receives gaps and deletions.</param>
    /// <param name="store">The destination.</param>
    /// <param name="term">The term in which this node leads.</param>
    /// <param name="isCurrent">Whether it still leads in that term, with that destination.</param>
    /// <param name="stop">Cancels a transfer.</param>
    public ArchiveTerm(ModuleContext node, ILogger logger, IBackupStore store, long term, Func<bool> isCurrent,
        CancellationToken stop)
    {
        _node = node;
        _logger = logger;
        _store = store;
        _isCurrent = isCurrent;
        string groupId = node.Group.Self.ClusterId;
        _inventory = new ArchiveInventory(store, BackupName.ShortId(groupId), stop);
        _skips = new ArchivedSkips(store, BackupName.ShortId(groupId), term);
        _writer = new ArchiveWriter(store, groupId, term, Checkpoint.Last, stop);
        _writer.Stored += (file, size) =>
        {
            _inventory.OnStored(file, size);
            _bytesUntilBudgetCheck -= size;
        };
        _retainAfter = Position.Index;
    }

    /// <summary>The progress of <see cref="CoverImport"/>.</summary>
    private enum ImportCheck
    {
        AwaitsInspection,
        Due,
        Done,
    }

    /// <summary>The last entry that is stored and verified.</summary>
    public LogPoint Position => _writer.Position;

    /// <summary>
    /// Log compaction should keep the entries after this index, which are not yet copied. Thread-safe.
    /// </summary>
    public long RetainAfter => Volatile.Read(ref _retainAfter);

    /// <summary>Evidence that the nodes do not share their destination, or null. Thread-safe.</summary>
    public string? Warning
    {
        get
        {
            if (_lacksBackup)
                return "backup-to lacks the last scheduled backup: check that all nodes share it";
            if (_node.Group.Time - Volatile.Read(ref _lackedFilesAt) < TimeSpan.MillisecondsPerDay)
            {
                return "backup-to lacked entries that had been archived: check that it is mounted, "
                    + "and that all nodes share it. This warning stays for a day";
            }

            return null;
        }
    }

    /// <summary>Whether to upload now.</summary>
    public bool IsDue => (HasElapsed(_uploadedAt, intervals: 1) || HasLargeBacklog()) && !IsPausedForBackup;

    private ArchiveCheckpoint Checkpoint => ArchiveState.Of(_node.Engine).Current;

    private BackupTimes Backups => BackupTimes.Of(_node.Engine);

    private TimeSpan Interval => _node.Options.Backups.ArchiveEvery;

    private bool HasSnapshot => _node.Control.Snapshots.Latest.Last.Index != 0;

    private bool IsBackupRunning => Backups.IsRunningAt(_node.Group.Time);

    /// <summary>Uploads to a full store must not take the space that a running backup has freed for itself.</summary>
    private bool IsPausedForBackup => _isStoreFull && IsBackupRunning;

    private bool IsInspectionDue =>
        HasElapsed(_inspection?.At, IntervalsBetweenInspections) || _inspection?.BackupTime != Backups.LastAt;

    /// <summary>Stores all committed entries.</summary>
    /// <exception cref="IOException">The store has failed.</exception>
    public void Upload()
    {
        long startedAt = Platform.Timestamp;
        if (IsInspectionDue)
            Inspect();

        // This checkpoint's own entry is archived below. Its timestamp proves that the archive is complete up to now,
        // even if the group is idle.
        if (HasElapsed(_uploadedAt, intervals: 1))
            CommitCheckpoint("ARCHIVED");

        long through = _node.Group.Status?.Cursors.Committed ?? 0;
        while (Position.Index < through && _isCurrent())
        {
            try
            {
                UploadNextFile(through);
            }
            catch (IOException exception) when (BackupStores.IsFull(exception))
            {
                _isStoreFull = true;
                if (!TryMakeSpace())
                    throw;
            }
        }

        _uploadedAt = startedAt;
        _isStoreFull = false;
    }

    /// <summary>Keeps the archived log within backup-archive-max-size and the store's space.</summary>
    /// <exception cref="IOException">The store has failed.</exception>
    public void EnforceBudget()
    {
        bool isCheckDue = _isBudgetCheckRequested || _bytesUntilBudgetCheck < 0;
        if (!isCheckDue || !_isCurrent())
            return;

        long maxSize = _node.Options.Backups.ArchiveMaxSize;
        long budget = maxSize > 0 ? maxSize : long.MaxValue;

        // There is no limit if none is configured and the store does not report its free space.
        if (budget == long.MaxValue && _store.FreeBytes is null)
            return;

        // Set the next check first, so that a failure of the store is not retried after every upload.
        _isBudgetCheckRequested = false;
        _bytesUntilBudgetCheck = budget / ChecksPerBudget;
        _inventory.Refresh();

        // If measuring the files takes too long, continue after the next upload.
        if (!_inventory.TryFetchSizes(Interval / 2))
        {
            _isBudgetCheckRequested = true;
            return;
        }

        if (_store.FreeBytes is { } free)
            budget = Math.Min(budget, SpaceForLog(free));

        _bytesUntilBudgetCheck = budget / ChecksPerBudget;

        // Shrink deletes nothing below the budget, but from half of it on may store the base that a deletion needs.
        if (TotalLogBytes() > budget / 2)
            Shrink(budget);
    }

    /// <summary>
    /// Repairs an archive that an earlier release began without a base. Keys that were imported at bootstrap are in no
    /// log entry, so a replay would lack them. This node may lack them too, so it stores its snapshot only if the
    /// digest (hash) of its data agrees with those of all voters. This is tried once per inspection.
    /// </summary>
    /// <exception cref="IOException">The store has failed.</exception>
    public void CoverImport()
    {
        if (_importCheck != ImportCheck.Due || !HasSnapshot || !AgreesWithAllVoters())
            return;

        _importCheck = ImportCheck.AwaitsInspection; // in case the store fails
        _inventory.Refresh();
        if (_inventory.MayLackImport())
            WriteBase(after: 0);

        _importCheck = ImportCheck.Done;
    }

    public void Dispose() => _writer.Dispose();

    private void UploadNextFile(long through)
    {
        _skips.Store(_node.Control.Holds.Skipped);
        bool isInLog = TryCopyFromLog(through);
        if (_writer.Flush()) // false if no entries were buffered
            CommitCheckpoint("ARCHIVED");

        if (!isInLog)
            BridgeGapWithBase();
    }

    /// <summary>
    /// Deletes the oldest files that exceed the budget. Entries can only be deleted up to a backup or base, so this
    /// also stores a new base once the entries after the newest one exceed both half the budget and the size of a
    /// snapshot.
    /// </summary>
    private void Shrink(long budget)
    {
        DeleteOldestBeyond(budget);
        long start = _inventory.NewestStart()?.Index ?? 0;
        if (_inventory.LogBytesAfter(start) > Math.Max(budget / 2, _node.Control.Snapshots.Latest.Size))
        {
            TakeSnapshot();
            WriteBase(after: start);
            _inventory.Refresh();
            DeleteOldestBeyond(budget);
        }
    }

    private void DeleteOldestBeyond(long budget)
    {
        while (TotalLogBytes() > budget && _isCurrent())
        {
            if (_inventory.DeleteOldest() is not { } newStart)
                return;

            _logger.LogInformation("The log archive exceeded {Budget}, and now begins at {Time}",
                InfoText.HumanBytes(budget), LogPoint.Format(newStart.Time));
        }
    }

    /// <summary>
    /// How much of the store the archived log may take. It leaves space for the next backup, and for a snapshot of the
    /// node in case this is its own disk.
    /// </summary>
    private long SpaceForLog(long freeBytes)
    {
        long space = freeBytes + TotalLogBytes();
        long reserve = Math.Clamp(2 * _node.Control.Snapshots.Latest.Size, min: space / 5, max: space / 2);
        return space - reserve;
    }

    private long TotalLogBytes() => _inventory.LogBytesAfter(0);

    private bool AgreesWithAllVoters()
    {
        if (_node.Group.Status?.Configuration.Members is not { } members)
            return false;
        if (members.Count == 1)
            return true;
        return _node.Control.Digests.Latest is { } latest
            && members.All(member => !member.IsVoter || latest.Agreeing.Contains(member.Id));
    }

    /// <summary>Whether this many upload intervals have passed since a timestamp. True if there is none yet.</summary>
    private bool HasElapsed(long? since, int intervals) =>
        since is not { } timestamp || Platform.ElapsedSince(timestamp) >= Interval * intervals;

    /// <summary>Lists the store. If it lacks archived entries, moves Position back to upload them again.</summary>
    private void Inspect()
    {
        _inspection = (Platform.Timestamp, Backups.LastAt);
        long scheduledAt = Backups.ScheduledAt; // start of the last scheduled backup that this node saw complete, or 0
        (long Index, long Time) replayEnd;
        try
        {
            _inventory.Refresh();
            _skips.OnListed(_inventory.Names);
            replayEnd = _inventory.FindReplayEnd(Position.Index);
        }
        catch (IOException)
        {
            return; // a store need not permit listing, and the upload reports an outage
        }

        _isBudgetCheckRequested = true;
        if (_importCheck == ImportCheck.AwaitsInspection)
            _importCheck = ImportCheck.Due;

        _lacksBackup = scheduledAt > 0 && !_inventory.HasBackupSince(scheduledAt);
        if (replayEnd.Index >= Position.Index)
        {
            // The latest moment can be restored, but there may be a gap before the newest backup or base.
            if (ArchiveCatalog.LatestGap(_inventory.Files.Where(file => file.First <= Position.Index)) is { } gap)
                ReportGap(gap.From, gap.To);
        }
        else if (_uploadedAt is null || !IsBackupRunning)
        {
            // The store lacks archived entries, so store them again. After this term's first upload, that is deferred
            // during a backup, which may have deleted them to make space.
            Volatile.Write(ref _lackedFilesAt, _node.Group.Time);
            MoveTo(replayEnd.Index, replayEnd.Time);
        }
    }

    /// <summary>
    /// Handles a full store: deletes the oldest files, or else skips the entries that a newer backup covers. Returns
    /// false if only another backup or the operator can help.
    /// </summary>
    private bool TryMakeSpace()
    {
        _inventory.Refresh();
        if (_inventory.DeleteOldest() is { } newStart)
        {
            _logger.LogWarning(
                "backup-to is full, so the log archive now begins at {Time}", LogPoint.Format(newStart.Time));
            return true;
        }

        if (_inventory.NewestStart() is not { } start || start.Index <= Position.Index || !start.Verify())
            return false;

        // Skip the entries that do not fit, since a backup has their result.
        LogPoint before = Position;
        MoveTo(start.Index, start.Time);
        CommitJump(before);
        return true;
    }

    /// <summary>
    /// Makes uploads continue after an entry that the store has. If the log no longer has that entry, its term is
    /// unknown. That is harmless, because the next upload is then a base, which does not record the preceding entry.
    /// </summary>
    private void MoveTo(long index, long time)
    {
        Volatile.Write(ref _retainAfter, index);
        _writer.MoveTo(new LogPoint(new EntryId(_node.Control.TermAt(index), index), time));
    }

    /// <summary>Estimates the unarchived bytes from the average size of an entry.</summary>
    private bool HasLargeBacklog()
    {
        if (_node.Group.Status is not { } status)
            return false;
        long unarchivedEntries = status.Cursors.Committed - _writer.Position.Index;
        long logEntries = status.LastEntry.Index - status.LogBase.Index + 1;
        double unarchivedBytes = (double)unarchivedEntries * _node.Group.Statistics.LogBytes / logEntries;
        return unarchivedBytes > Math.Min(MaxBacklogBytes, _node.Options.Raft.BaseLogLimit / BacklogDivisor);
    }

    /// <summary>
    /// Adds committed entries to the writer until its archive file is full or <paramref name="through"/> is reached.
    /// Returns false if the next entry has already been compacted away.
    /// </summary>
    private bool TryCopyFromLog(long through)
    {
        bool isInLog = true;
        while (isInLog && !_writer.IsFull && _writer.NextIndex <= through)
        {
            int count = (int)Math.Min(through - _writer.NextIndex + 1, int.MaxValue);
            isInLog = _node.Control.ReadLog(_writer.NextIndex, count, SliceBytes, entry => _writer.Add(entry))
                ?? throw new OperationCanceledException(); // the node has stopped
        }

        Volatile.Write(ref _retainAfter, _writer.NextIndex - 1);
        return isInLog;
    }

    /// <summary>Bridges entries that the log no longer has with the node's snapshot.</summary>
    private void BridgeGapWithBase()
    {
        if (!HasElapsed(_gapBridgedAt, IntervalsBetweenBases))
            throw new IOException("it cannot keep up with the writes, and has another gap");

        LogPoint before = Position;
        Volatile.Write(ref _retainAfter, _node.Control.Snapshots.Latest.Last.Index);
        _writer.MoveTo(WriteBase(after: before.Index));
        _gapBridgedAt = Platform.Timestamp;
        CommitJump(before);
    }

    /// <summary>
    /// Stores the node's latest snapshot if it reaches beyond the given index. Returns the snapshot's last entry either
    /// way.
    /// </summary>
    private LogPoint WriteBase(long after)
    {
        using Stream snapshot = _node.Control.Snapshots.OpenLatest();
        LogPoint last = SnapshotFile.ReadPosition(snapshot).Last;
        snapshot.Position = 0;
        if (last.Index > after)
            _writer.WriteBase(snapshot, last);

        return last;
    }

    /// <summary>Waits for a new snapshot, but not so long that uploads are delayed. An older one serves too.</summary>
    private void TakeSnapshot()
    {
        long startedAt = Platform.Timestamp;
        Task<string?> taken = _node.Control.Snapshots.TakeAsync(keepsTail: true); // keeps entries for lagging followers
        while (!taken.IsCompleted && _isCurrent() && !HasElapsed(startedAt, intervals: 1))
            Platform.Sleep(SnapshotPollInterval);
    }

    /// <summary>Records that the archive jumps from an entry to <see cref="Position"/>.</summary>
    private void CommitJump(LogPoint before)
    {
        if (before.Index <= 0)
        {
            CommitCheckpoint("ARCHIVED"); // this is no gap, because the archive only begins
            return;
        }

        // GAP works with older members too, but only for a gap that begins at the checkpoint. ReportGap records any
        // other gap with MISSING, which needs GroupVersion.ArchiveInspection.
        WarnOfGapOnce(before.Time, Position.Time);
        CommitCheckpoint(before == Checkpoint.Last ? "GAP" : "ARCHIVED");
        ReportGap(before.Time, Position.Time);
    }

    /// <summary>Warns of a gap between two times and replicates it, unless the checkpoint has it already.</summary>
    private void ReportGap(long from, long to)
    {
        if (to <= Checkpoint.GapTo)
            return;

        WarnOfGapOnce(from, to);
        if (_node.Group.AppliedVersion >= GroupVersion.ArchiveInspection)
            Commit("MISSING", from, to);
    }

    private void WarnOfGapOnce(long from, long to)
    {
        if (to <= _loggedGapEnd)
            return;

        _loggedGapEnd = to;
        _logger.LogWarning("The log archive has a gap between {From} and {To}: backup-to was too slow, unavailable or "
            + "full, or has lost files. No moment in between can be restored",
            LogPoint.Format(from), LogPoint.Format(to));
    }

    private void CommitCheckpoint(string kind) => Commit(kind, Position.Id.Term, Position.Index, Position.Time);

    /// <summary>
    /// Proposes RAFT.BACKUP and waits for it. A failure is ignored: it only makes the next leader archive some entries
    /// twice, or find the gap again.
    /// </summary>
    /// <remarks>
    /// <code>
    /// ARCHIVED term index time   advances the checkpoint to this entry
    /// GAP term index time        does the same, and records a gap from the old checkpoint to the new one
    /// MISSING from to            only records a gap between two times
    /// </code>
    /// </remarks>
    private void Commit(string kind, params long[] numbers)
    {
        string[] words = Array.ConvertAll(numbers, number => number.ToString(CultureInfo.InvariantCulture));
        byte[] payload = RespClient.Request(["RAFT.BACKUP", kind, .. words]).ToArray();
        object gate = new();
        bool isDone = false;
        if (_isCurrent() && _node.Proposer.ProposeAsLeader(payload, _ => OnResolved()))
        {
            lock (gate)
                Platform.Wait(gate, () => isDone, (int)CommitTimeout.TotalMilliseconds);
        }

        void OnResolved()
        {
            lock (gate)
            {
                isDone = true;
                Monitor.Pulse(gate);
            }
        }
    }
}
