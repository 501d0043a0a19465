using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// Uploads committed entries to one backup store during one term of leadership, for point-in-time restores.
/// </summary>
/// <remarks>
/// The checkpoint only says that some leader stored the entries somewhere: nodes may not share their destination, and
/// files may be deleted. So the leader inspects the store when its term begins, and then periodically. It stores again
/// what a replay would lack. If its log no longer has those entries, it stores a base and reports a gap.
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

    private readonly ModuleContext _node;
    private readonly ILogger _logger;
    private readonly Func<bool> _isCurrent;
    private readonly ArchiveWriter _writer; // buffers entries, and stores them as one file at each Flush
    private readonly ArchiveInventory _inventory; // the store's contents as of its last Refresh
    private readonly ArchivedSkips _skips; // stores which entries operators have skipped, for a replay to skip too
    private readonly ArchiveBudget _budget;
    private readonly CheckpointProposer _checkpoints;
    private readonly long _term;
    private long _retainAfter;
    private long? _uploadedAt; // when the last successful Upload began; null before this term's first
    private long? _gapBridgedAt;
    private bool _isStoreFull;
    private ImportCheck _importCheck;
    private long _lackedFilesAt; // when an inspection last found archived entries missing
    private volatile bool _lacksBackup;

    // The time at which an abandoned branch ends, from the inspection that finds it until CoverBranch has succeeded.
    private long? _abandonedEnd;

    // When the store was last inspected, and the time of the newest backup then.
    private (long At, long BackupTime)? _inspection;

    public ArchiveTerm(ModuleContext node, ILogger logger, IBackupStore store, long term, Func<bool> isCurrent,
        CancellationToken stop)
    {
        _node = node;
        _logger = logger;
        _isCurrent = isCurrent;
        _term = term;
        string groupId = node.Group.Self.ClusterId;
        _inventory = new ArchiveInventory(store, BackupName.ShortId(groupId), node.SnapshotCheck, stop);
        _skips = new ArchivedSkips(store, BackupName.ShortId(groupId), term);
        _writer = new ArchiveWriter(store, groupId, term, Checkpoint.Last, stop);
        _budget = new ArchiveBudget(node, logger, store, _inventory, isCurrent, index => WriteBase(after: index));
        _checkpoints = new CheckpointProposer(node, logger, isCurrent);
        _writer.Stored += (file, size) =>
        {
            _inventory.OnStored(file, size);
            _budget.OnStored(size);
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

    private bool IsFirstUpload => _uploadedAt is null;

    private bool HasSnapshot => _node.Control.Snapshots.Latest.Last.Index != 0;

    private bool HasSnapshotOfTerm => _node.Control.Snapshots.Latest.Last.Term == _term;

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

        // Propose a checkpoint even if Position has not moved. That appends a log entry with the present time, which
        // the loop below archives. A restore can then tell an idle group from an archive that ends early.
        if (HasElapsed(_uploadedAt, intervals: 1))
            _checkpoints.Advance(Position);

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
    public void EnforceBudget() => _budget.Enforce();

    /// <summary>
    /// Repairs an archive that an earlier release began without a base. Keys that were imported at bootstrap are in no
    /// log entry, so a replay would lack them. This node may lack them too, so it stores its snapshot only if the
    /// digest of its data agrees with those of all voters. This is tried once per inspection.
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

    /// <summary>Stores a base for a new branch, because all backups that are kept may be of the old one.</summary>
    /// <exception cref="IOException">The store has failed.</exception>
    public void CoverBranch()
    {
        // A deposed leader lacks its successor's entries too, but it commits no later one.
        if (_abandonedEnd is not { } end || Position.Time <= end || !_isCurrent())
            return;

        if (!HasSnapshotOfTerm)
            _budget.TakeSnapshot();
        if (!HasSnapshotOfTerm)
            return;

        WriteBase(after: 0);
        _abandonedEnd = null;
        _logger.LogWarning("backup-to has entries that this node's log lacks, up to {Time}. The archive goes on "
            + "without them. To get them, restore into another cluster with that time as --until",
            LogPoint.Format(end));
    }

    public void Dispose() => _writer.Dispose();

    private void UploadNextFile(long through)
    {
        _skips.Store(_node.Control.Holds.Skipped);
        bool isInLog = TryCopyFromLog(through);
        if (_writer.Flush()) // false if no entries were buffered
            _checkpoints.Advance(Position);

        if (!isInLog)
            BridgeGapWithBase();
    }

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
        long lastScheduledBackupAt = Backups.ScheduledAt; // 0 if this node has seen none complete
        (long Index, long Time) replayEnd;
        try
        {
            _inventory.Refresh();
            _skips.OnListed(_inventory.Names);
            if (IsFirstUpload)
                _abandonedEnd ??= BranchCheck.FindAbandonedEnd(_node, _inventory);

            replayEnd = _inventory.FindReplayEnd(Position.Index);
        }
        catch (IOException)
        {
            return; // a store need not permit listing, and the upload reports an outage
        }

        _budget.RequestCheck();
        if (_importCheck == ImportCheck.AwaitsInspection)
            _importCheck = ImportCheck.Due;

        _lacksBackup = lastScheduledBackupAt > 0 && !_inventory.HasBackupSince(lastScheduledBackupAt);
        if (replayEnd.Index >= Position.Index)
        {
            // The latest moment can be restored, but there may be a gap before the newest backup or base.
            if (ArchiveCatalog.LatestGap(_inventory.Files.Where(file => file.First <= Position.Index)) is { } gap)
                _checkpoints.ReportGap(gap.From, gap.To);
        }
        else if (IsFirstUpload || !IsBackupRunning)
        {
            // The store lacks archived entries, so store them again. A running backup may have deleted them to make
            // space, so they then wait for a later inspection. Only this term's first upload never waits.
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
        _checkpoints.Jump(before, Position);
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
        // Uploads will continue after the snapshot, so have compaction keep those entries while the base is stored.
        Volatile.Write(ref _retainAfter, _node.Control.Snapshots.Latest.Last.Index);
        _writer.MoveTo(WriteBase(after: before.Index));
        _gapBridgedAt = Platform.Timestamp;
        _checkpoints.Jump(before, Position);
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
}
