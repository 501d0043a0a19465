using Raft.Core;

namespace Raft.Storage.Log;

/// <summary>
/// Writes and syncs the log in batches (group commit): all records that are appended during one sync are written
/// together by the next sync. <see cref="SyncScheduler"/> provides the thread that calls <c>SyncOnce</c>.
/// </summary>
/// <remarks>
/// A segment is synced before the next one gets its first record, so only one file ever has unsynced bytes. A failed
/// write or sync is never retried, because the kernel may have dropped the dirty pages and would then report success.
/// </remarks>
internal sealed class LogSyncer : IDisposable
{
    // A larger batch is written and synced in pieces of this size, so that it is not mistaken for a stalled disk.
    private const int SyncPieceBytes = 8 * 1024 * 1024;

    // The disk begins to write a part of this size while the next part is copied into the page cache.
    private const int WritebackBytes = 1024 * 1024;

    // How often to check that the data directory still exists. Writes to the open files would keep succeeding even if
    // the directory had been deleted.
    private static readonly TimeSpan PresenceCheckInterval = TimeSpan.FromMilliseconds(250);

    private readonly DataDirectory _directory;
    private readonly RaftLogOptions _options;
    private readonly LogWriter _writer; // buffers the appended records until SyncOnce takes them
    private readonly SegmentSet _segments;
    private readonly FreeSpaceTracker _freeSpace;
    private readonly SyncScheduler _scheduler;
    private readonly ILogObserver? _observer; // records the synced position elsewhere, to detect a lost tail

    // How far the records are written, fsynced, and reported as durable. After a batch, all three are equal, except
    // that _synced lags if fsync is off.
    private LogPosition _written;
    private LogPosition _synced;
    private ulong _durable; // a packed LogPosition

    private LogPosition _endOfChanges;
    private bool _needsMark; // no mark follows the last change yet

    private WriteBatch _batch = new();
    private SegmentFile? _segment;
    private long _presenceCheckedAt;
    private long _writtenBytes;
    private int _unsyncedBytes;
    private volatile bool _failed;

    public LogSyncer(DataDirectory directory, RaftLogOptions options, LogWriter writer, SegmentSet segments,
        FreeSpaceTracker freeSpace, LogRecovery recovery, ILogObserver? observer)
    {
        LogPosition next = recovery.Tail.Next;
        _endOfChanges = recovery.EndOfChanges;
        _observer = observer;
        observer?.OnRecovered(_endOfChanges);
        _freeSpace = freeSpace;
        _directory = directory;
        _options = options;
        _writer = writer;
        _segments = segments;
        Maintenance = new SegmentMaintenance(options, segments);
        _written = next;
        _synced = next;
        _durable = next.Packed;
        DoesSync = options.Fsync;
        _scheduler = new SyncScheduler(this, options);
    }

    /// <summary>Called on the syncing thread when a batch with changes has become durable.</summary>
    public Action? Synced { get; set; }

    public Action<Exception>? Failed { get; set; }

    public SegmentMaintenance Maintenance { get; }

    public SyncStatistics Statistics { get; } = new();

    /// <inheritdoc cref="RaftLogOptions.HasThread"/>
    public bool HasThread => _options.HasThread;

    /// <summary>Total bytes of records written. Readable from any thread.</summary>
    public long WrittenBytes => Volatile.Read(ref _writtenBytes);

    /// <summary>Whether writes are synced before they count as durable.</summary>
    public bool DoesSync { get; set; }

    /// <summary>Records before this position count as durable.</summary>
    public LogPosition Durable => LogPosition.Unpack(Volatile.Read(ref _durable));

    public bool ShouldMarkWhenIdle => _needsMark && !_failed;

    /// <summary>Wakes the thread if there are records to write.</summary>
    public void Signal()
    {
        if (_writer.HasPending)
            _scheduler.Request();
    }

    public bool TakeRequest() => _scheduler.TakeRequest();

    /// <summary>Writes and syncs one batch.</summary>
    /// <returns>False when there was nothing to do or the log has failed.</returns>
    public bool SyncOnce()
    {
        if (_failed || !_writer.TryTake(ref _batch))
            return false;

        bool changesLog = _batch.ChangesLog;
        if (!TryMakeDurable())
            return false;

        if (changesLog)
            Synced?.Invoke();

        Maintenance.PrepareNextSegment(_segment!.Sequence, usedBytes: _written.Offset);
        Maintenance.DeleteSpares();
        return true;
    }

    /// <summary>
    /// Writes a mark when the log is idle. Every record's header states how far the log was synced, so the mark proves
    /// to recovery that the last batch was durable.
    /// </summary>
    public void MarkIdle()
    {
        if (ShouldMarkWhenIdle)
        {
            _writer.Mark();
            SyncOnce();
        }
    }

    /// <inheritdoc cref="SegmentMaintenance.Schedule"/>
    public void Schedule(Action work) => Maintenance.Schedule(work);

    /// <summary>Writes the remaining records and a mark, and stops the thread.</summary>
    public void Dispose() => _scheduler.Dispose();

    /// <summary>At a stop: writes and syncs the remaining records and a mark.</summary>
    public void Drain()
    {
        while (SyncOnce())
        {
        }

        // With fsync off, force one more mark. Its batch is synced because of the stop, and all earlier ones with it.
        if (_synced < _written)
            _needsMark = true;

        MarkIdle();
    }

    private bool TryMakeDurable()
    {
        Statistics.RestartStallTimer();
        try
        {
            Maintenance.ThrowIfFaulted();
            CheckDirectory();
            Write();
            SyncIfNeeded();
            ReportDurable();
            _needsMark = _batch.ChangesLog; // a batch without changes consists of marks
            RemoveFreed(_batch.FreeBelow);
            return true;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or StorageException
            or RaftInvariantException || _options.HasThread) // a background thread has no caller to catch others
        {
            _failed = true;
            _writer.Close();
            Failed?.Invoke(
                new StorageException($"The log in '{_directory.Path}' could not be written: {e.Message}", e));
            return false;
        }
        finally
        {
            _batch.Clear();
            Statistics.StopStallTimer();
        }
    }

    private void Write()
    {
        for (int i = 0; i < _batch.BlockCount; i++)
            WriteBlock(_batch.BlockAt(i));
    }

    /// <summary>
    /// Seals the records of a block (adds the synced position and the checksum to their headers), and writes them in as
    /// few calls as possible. A new segment needs a separate write. So does a large payload, which is not in the block
    /// because the batch only references it.
    /// </summary>
    private void WriteBlock(Span<byte> block)
    {
        // The records from start to end are sealed, but not yet written.
        int start = 0;
        int end = 0;
        while (end < block.Length)
        {
            (LogPosition position, int length) = LogRecord.Peek(block[end..]);
            if (position.Segment != _segment?.Sequence)
            {
                WriteRange(block[start..end]);
                start = end;
                SwitchSegment(position);
            }

            Invariant.Check(position == _written.Plus(end - start),
                "a record is written at the position that it states");
            if (length < WriteBatch.MinReferencedPayloadSize)
            {
                Span<byte> record = block.Slice(end, LogRecord.HeadSize + length);
                LogRecord.Seal(record, _synced, separatePayload: default, _segment!.Salt);
                end += record.Length;
            }
            else
            {
                end += LogRecord.HeadSize;
                WriteWithReferencedPayload(block[start..end], length);
                start = end;
            }
        }

        WriteRange(block[start..]);
    }

    /// <summary>Seals the header with which the bytes end, writes the bytes, and then writes its payload.</summary>
    private void WriteWithReferencedPayload(Span<byte> bytes, int payloadLength)
    {
        ReadOnlyMemory<byte> payload = _batch.NextReferenced();
        Invariant.Check(payload.Length == payloadLength, "a referenced payload belongs to its header");
        LogRecord.Seal(bytes[^LogRecord.HeadSize..], _synced, payload.Span, _segment!.Salt);
        WriteRange(bytes);
        WriteRange(payload.Span);
        PayloadBlock.Release(payload);
    }

    private void WriteRange(ReadOnlySpan<byte> bytes)
    {
        while (!bytes.IsEmpty)
        {
            int count = Math.Min(Math.Min(SyncPieceBytes - _unsyncedBytes, WritebackBytes), bytes.Length);
            long growth = _written.Offset + count - _segment!.Length;
            if (growth > 0)
            {
                _freeSpace.Allocate(growth);
                _segment.Length += growth;
            }

            _directory.Load.OnWriting(_unsyncedBytes + count); // allows time for these bytes before a stall is assumed
            _segment.File.Write(bytes[..count], _written.Offset);
            if (count == WritebackBytes && DoesSync)
                _segment.File.BeginSync(_written.Offset, count);

            _written = _written.Plus(count);
            Volatile.Write(ref _writtenBytes, _writtenBytes + count);
            _unsyncedBytes += count;
            bytes = bytes[count..];
            if (_unsyncedBytes == SyncPieceBytes)
                SyncPiece();
        }
    }

    /// <summary>Syncs part of a large batch. Nothing is reported as durable until the whole batch is.</summary>
    private void SyncPiece()
    {
        if (DoesSync)
            _segment!.File.Sync();

        _unsyncedBytes = 0;
        Statistics.RestartStallTimer();
    }

    private void SwitchSegment(LogPosition position)
    {
        Invariant.Check(
            position == _written || position == new LogPosition(_written.Segment + 1, SegmentFile.HeaderSize),
            "segments are written in order, each from its start");
        if (_segment is not null)
            SyncSegment(); // even with fsync off, because recovery relies on it

        Invariant.Check(_synced == _written, "only one segment has unsynced bytes");
        _segment = _segments.GetOrCreate(position.Segment);
        Maintenance.OnSegmentStarted();
        _written = position;
    }

    private void SyncIfNeeded()
    {
        Invariant.Check(_synced <= _written && Durable <= _written, "only written records are synced or durable");
        Invariant.Check(_writtenBytes <= _writer.Appended, "only appended records are written");
        if (NeedsSync())
            SyncSegment();
    }

    private void ReportDurable()
    {
        if (_batch.ChangesLog)
            _endOfChanges = _written;

        LogPosition endOfSyncedChanges = _synced < _endOfChanges ? _synced : _endOfChanges;
        _observer?.OnWritten(endOfSyncedChanges, _written.Segment, isIdle: !_batch.ChangesLog);
        Volatile.Write(ref _durable, _written.Packed);
    }

    /// <summary>
    /// Even with fsync off, a compaction is synced before its segments are removed, or a power cut would leave a log
    /// whose first files seem lost. The log is also synced at a stop, so that the next start can treat a missing tail
    /// as a loss.
    /// </summary>
    private bool NeedsSync() => DoesSync || _scheduler.IsStopping || BatchFreesSegment();

    // A batch frees the segments whose numbers are below its FreeBelow. The numbers begin at 1.
    private bool BatchFreesSegment() => _batch.FreeBelow > 1 && _segments.Find(_batch.FreeBelow - 1) is not null;

    private void SyncSegment()
    {
        long started = Platform.Timestamp;
        _segment!.File.Sync();
        Statistics.Count(Platform.ElapsedSince(started));
        Statistics.RestartStallTimer(); // the disk makes progress, although this batch may need another sync
        _unsyncedBytes = 0;
        _synced = _written;
    }

    private void CheckDirectory()
    {
        if (Platform.ElapsedSince(_presenceCheckedAt) >= PresenceCheckInterval)
        {
            _directory.EnsurePresent();
            _freeSpace.Refresh();
            _presenceCheckedAt = Platform.Timestamp;
        }
    }

    private void RemoveFreed(uint below)
    {
        Invariant.Check(below <= Durable.Segment, "a segment is removed only after a later one has durable records");
        if (below != 0)
            Maintenance.RemoveBelow(below);
    }
}
