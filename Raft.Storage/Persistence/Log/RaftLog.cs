using Raft.Core;
using Raft.Storage.Disk;
using Raft.Storage.Log;

namespace Raft.Storage;

/// <summary>
/// A durable <see cref="IRaftLog"/> in segment files. The methods of that interface must be called one at a time, by
/// the consensus thread. A background thread, the syncer, writes and syncs appended entries and reports when they are
/// durable.
/// </summary>
/// <remarks>
/// The files are append-only: truncation and compaction are written as records, so durable data is never overwritten
/// and truncated entries cannot reappear.
/// </remarks>
public sealed class RaftLog : IRaftLog, IDisposable
{
    /// <summary>
    /// This many bytes of the newest entries stay cached even when all members have them. A follower that becomes
    /// leader can then send them to slightly lagging members without reading the disk.
    /// </summary>
    internal const long NewestBytes = 64 * 1024;

    private readonly EntryTable _entries;
    private readonly LogWriter _writer;
    private readonly LogSyncer _syncer;
    private readonly SegmentSet _segments;
    private readonly EntryReader _reader;
    private readonly FreeSpaceTracker _freeSpace;
    private readonly int _largeEntryBytes;
    private long _maxCacheBytes;
    private long _appliedIndex;
    private long _durableIndex; // a lower bound, which each read of Durable brings up to date

    private RaftLog(DataDirectory directory, RaftLogOptions options, LogRecovery recovery, ILogObserver? observer)
    {
        _entries = recovery.Entries;
        _freeSpace = new FreeSpaceTracker(directory, options);
        _segments = new SegmentSet(directory, options, _freeSpace, recovery.Segments);
        _reader = new EntryReader(_segments, _entries);
        _writer = new LogWriter(options, recovery.Tail, _entries.Last, _entries.Base, _entries.FirstPosition);
        _syncer = new LogSyncer(directory, options, _writer, _segments, _freeSpace, recovery, observer);
        _largeEntryBytes = options.LargeEntryBytes;
        _maxCacheBytes = options.MaxCacheBytes;
        _durableIndex = _entries.Last.Index;
        Warnings = recovery.Warnings;
        NotedIndexes = recovery.NotedIndexes;
        Load = directory.Load;
    }

    /// <summary>Warnings from recovery, for logging. Empty after a clean shutdown.</summary>
    public IReadOnlyList<string> Warnings { get; }

    /// <summary>
    /// The indexes at which recovery found small entries of <see cref="RaftLogOptions.NotedKind"/>, which saves the
    /// program a second pass over the log. Those entries may since have been overwritten or compacted.
    /// </summary>
    internal IReadOnlyList<long> NotedIndexes { get; }

    /// <inheritdoc/>
    public EntryId Base => _entries.Base;

    /// <inheritdoc/>
    public EntryId Last => _entries.Last;

    /// <summary>
    /// The last entry that is durable. An entry appended after a truncation counts only once its own record is synced.
    /// Only the consensus thread may read this property.
    /// </summary>
    public EntryId Durable
    {
        get
        {
            Invariant.Check(_durableIndex >= Base.Index && _durableIndex <= Last.Index,
                "the durable index lies within the log");
            LogPosition durable = _syncer.Durable;
            while (_durableIndex < Last.Index && _entries.PositionAt(_durableIndex + 1) < durable)
                _durableIndex++;

            return _entries.IdAt(_durableIndex);
        }
    }

    /// <summary>
    /// Called on the syncer's thread when more entries are durable; consensus then reads <see cref="Durable"/>. The
    /// next sync waits for it to return. Set it before the first append.
    /// </summary>
    /// <remarks>
    /// It must not throw. It can run until <see cref="Dispose"/> returns, even if <see cref="Durable"/> already shows
    /// the last entry, so dispose of the log before anything that the callback uses.
    /// </remarks>
    public Action? Synced
    {
        get => _syncer.Synced;
        set => _syncer.Synced = value;
    }

    /// <summary>
    /// Called once, on the syncer's thread, when a write or sync fails. Nothing is retried, and no further entry
    /// becomes durable. The exception's message names the cause.
    /// </summary>
    public Action<Exception>? Failed
    {
        get => _syncer.Failed;
        set => _syncer.Failed = value;
    }

    /// <summary>
    /// Bytes on disk after <see cref="Base"/>, which compaction could free. Readable from any thread.
    /// </summary>
    internal long FileSize => _writer.LiveBytes;

    /// <inheritdoc cref="SegmentSet.SpareBytes"/>
    internal long SpareBytes => _segments.SpareBytes;

    /// <summary>
    /// The estimated free disk space once all appended entries are written, or <see cref="long.MaxValue"/> if unknown.
    /// It makes no system call; writes and <see cref="LookForRoom"/> refresh the estimate. Readable from any thread.
    /// </summary>
    internal long FreeBytes
    {
        get
        {
            long free = _freeSpace.Free;
            return free == long.MaxValue ? free : Math.Max(0, free - UnwrittenBytes);
        }
    }

    /// <summary>Bytes of the records that wait in memory for the disk. Readable from any thread.</summary>
    internal long UnwrittenBytes => _writer.Appended - _syncer.WrittenBytes;

    /// <summary>Bytes of the cached entries. Readable from any thread.</summary>
    internal long CacheBytes => _entries.CacheBytes;

    /// <summary>The number of cached entries. Readable from any thread.</summary>
    internal long CacheEntries => _entries.CacheEntries;

    /// <summary>The count and duration of syncs. Readable from any thread.</summary>
    internal SyncStatistics Statistics => _syncer.Statistics;

    /// <summary>
    /// Payload bytes of committed entries to cache for lagging members (raft.log-max-cache-size). Settable from any
    /// thread.
    /// </summary>
    internal long MaxCacheBytes
    {
        get => Volatile.Read(ref _maxCacheBytes);
        set => Volatile.Write(ref _maxCacheBytes, value);
    }

    /// <summary>
    /// Whether writes are synced before they count as durable (raft.log-fsync). Settable from any thread.
    /// </summary>
    internal bool Fsync
    {
        get => _syncer.DoesSync;
        set => _syncer.DoesSync = value;
    }

    internal DiskLoad Load { get; }

    /// <summary>
    /// Called on another thread when an entry for which <see cref="TryPrefetch"/> returned false has been loaded.
    /// </summary>
    internal Action? Prefetched { get; set; }

    internal LogSyncer Syncer => _syncer;

    internal SegmentSet Segments => _segments;

    /// <inheritdoc cref="LogWriter.FirstSegmentInUse"/>
    internal uint FirstSegmentInUse => _writer.FirstSegmentInUse;

    /// <summary>
    /// Whether the log's owner repairs damage, by compacting the damaged entries. If not, every read of one throws.
    /// </summary>
    internal bool CanRepairDamage { get; set; }

    /// <summary>
    /// The timestamp of the latest snapshot's last entry, which <see cref="TimeAt"/> returns for a damaged entry. That
    /// is exact for compaction, which asks only about the snapshot's last entry, and approximate for status reports.
    /// </summary>
    internal long SnapshotTime { get; set; }

    /// <summary>Whether the directory holds a log.</summary>
    internal static bool Exists(DataDirectory directory, string fileName) =>
        directory.Disk.List(directory.Path).Any(name => SegmentFile.TryParseName(fileName, name, out _));

    /// <summary>
    /// Recovers the log in a directory, or creates an empty one. All entries that it then holds are durable. An
    /// incomplete last record is cut off and <see cref="Warnings"/> says so.
    /// </summary>
    /// <exception cref="LogDamagedException">Entries that were durable are damaged or missing.</exception>
    /// <exception cref="ForeignFileException">The log belongs to another node or cluster.</exception>
    /// <exception cref="StorageException">The files cannot be read or written.</exception>
    public static RaftLog Open(DataDirectory directory, RaftLogOptions options) =>
        Open(directory, options, verify: null, observer: null);

    /// <summary>Opens a log, which <c>verify</c> may refuse by throwing before any file has changed.</summary>
    internal static RaftLog Open(
        DataDirectory directory, RaftLogOptions options, Action<LogRecovery?>? verify, ILogObserver? observer)
    {
        options.Validate();
        try
        {
            return new RaftLog(directory, options, LogRecovery.Run(directory, options, verify), observer);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new StorageException($"The log in '{directory.Path}' cannot be opened: {e.Message}", e);
        }
    }

    /// <inheritdoc/>
    public long TermAt(long index) => _entries.TermAt(index);

    /// <inheritdoc/>
    public ReadOnlyMemory<LogEntry> Slice(long first, int maxCount, long maxBytes)
    {
        if (!_entries.Holds(first) || maxCount <= 0)
            return default;

        return _entries.IsCached(first)
            ? _entries.Slice(first, maxCount, maxBytes)
            : _reader.Slice(first, maxCount, maxBytes);
    }

    /// <inheritdoc/>
    public ReadOnlyMemory<LogEntry> SliceIfIntact(long first, int maxCount, long maxBytes)
    {
        try
        {
            return Slice(first, maxCount, maxBytes);
        }
        catch (LogDamagedException) when (CanRepairDamage)
        {
            return default;
        }
    }

    /// <inheritdoc/>
    public bool TryPrefetch(long index)
    {
        if (!IsOnlyOnDisk(index) || _reader.IsInWindow(index))
            return true;
        long size = SizeOf(index);
        return size < _largeEntryBytes || _reader.TryLoadInBackground(index, size, _syncer.Schedule, Prefetched);
    }

    /// <inheritdoc/>
    public long SizeOf(long index)
    {
        // Avoid a disk read: within a segment, the distance to the next entry is at least the size.
        if (index > Base.Index && index < Last.Index)
        {
            LogPosition position = _entries.PositionAt(index);
            LogPosition next = _entries.PositionAt(index + 1);
            if (position.Segment == next.Segment)
                return next.Offset - position.Offset - LogRecord.HeadSize;
        }

        try
        {
            return IsOnlyOnDisk(index) ? _reader.HeaderOf(index).PayloadLength
                : Slice(index, 1, long.MaxValue).Span[0].Payload.Length;
        }
        catch (LogDamagedException) when (CanRepairDamage)
        {
            return 0; // a damaged entry will be compacted, and never sent
        }
    }

    /// <inheritdoc/>
    public long TimeAt(long index)
    {
        try
        {
            return IsOnlyOnDisk(index) && SizeOf(index) > EntryReader.WindowSize
                ? _reader.HeaderOf(index).Time // skips the checksum, which would need the whole payload
                : Slice(index, 1, long.MaxValue).Span[0].Time;
        }
        catch (LogDamagedException) when (CanRepairDamage)
        {
            return SnapshotTime;
        }
    }

    /// <inheritdoc/>
    public void Append(in LogEntry entry)
    {
        if (entry.Index != Last.Index + 1 || entry.Term < Last.Term)
            throw new ArgumentException($"Entry {entry.Id} cannot follow {Last}.", nameof(entry));

        _entries.Add(entry, _writer.Append(entry));
    }

    /// <inheritdoc/>
    public void TruncateFrom(long index)
    {
        if (index > Last.Index)
            return;

        EntryId last = _entries.IdAt(index - 1);
        _reader.Invalidate();
        _durableIndex = Math.Min(_durableIndex, last.Index);
        _entries.TruncateAfter(last);
        _writer.Truncate(last);
    }

    private bool IsOnlyOnDisk(long index) => _entries.Holds(index) && !_entries.IsCached(index);

    /// <inheritdoc/>
    public void CompactThrough(EntryId through)
    {
        if (through.Index <= Base.Index)
            return;

        if (_entries.TermAt(through.Index) != through.Term)
            throw new ArgumentException($"The log does not hold entry {through}.", nameof(through));

        _reader.Invalidate();
        _durableIndex = Math.Max(_durableIndex, through.Index);
        _entries.CompactThrough(through);
        _writer.Compact(through, _entries.FirstPosition);
        _syncer.Signal(); // frees disk space without waiting for the next entry
    }

    /// <inheritdoc/>
    public void ResetTo(EntryId snapshot)
    {
        _reader.Invalidate();
        _durableIndex = snapshot.Index;
        _entries.ResetTo(snapshot);
        _writer.Reset(snapshot);
    }

    /// <summary>
    /// Wakes the syncer if there are records to write. Call it once after each batch of inputs (messages, proposals and
    /// ticks) to the Raft server.
    /// </summary>
    public void StartSync() => _syncer.Signal();

    /// <summary>
    /// Evicts applied entries from the cache, oldest first, down to <see cref="MaxCacheBytes"/>. It also releases part
    /// of the memory of compacted entries, so call it once after each batch of inputs. It invalidates slices.
    /// </summary>
    /// <param name="index">The last entry applied.</param>
    /// <param name="heldByAll">
    /// No member needs to be sent the entries up to this index (<see cref="RaftServer.HeldByAll"/>). These entries are
    /// evicted as soon as they are applied, except for the newest 64 KiB.
    /// </param>
    public void ReleaseApplied(long index, long heldByAll = 0)
    {
        _entries.ReleaseRetired();
        _appliedIndex = Math.Max(_appliedIndex, index);
        LogPosition durable = _syncer.Durable;
        long unneededThrough = Math.Min(_appliedIndex, heldByAll);
        _entries.Evict(Math.Min(NewestBytes, MaxCacheBytes), unneededThrough, durable);
        _entries.Evict(MaxCacheBytes, _appliedIndex, durable);
    }

    /// <summary>
    /// Evicts entries up to the commit index, applied or not, down to <see cref="MaxCacheBytes"/>. Those that have not
    /// been delivered are read again in their turn. It invalidates slices.
    /// </summary>
    internal void ReleaseCommitted(long index) => _entries.Evict(MaxCacheBytes, index, _syncer.Durable);

    /// <summary>
    /// Refreshes <see cref="FreeBytes"/>. If disk space is low, also deletes the old segment files that are kept for
    /// reuse. Call it periodically, from any thread.
    /// </summary>
    internal void LookForRoom()
    {
        _freeSpace.Refresh();
        _syncer.Maintenance.DeleteSpares();
    }

    /// <summary>Writes and syncs the pending records of a log that has no thread.</summary>
    internal void SyncNow()
    {
        Exception? failure = null;
        Failed = exception => failure = exception;
        _syncer.Drain();
        if (failure is not null)
            throw new StorageException($"The log could not be written: {failure.Message}", failure);
    }

    /// <summary>The length of the durable part of a segment, with its header. Callable from any thread.</summary>
    internal long DurableBytesOf(uint segment)
    {
        LogPosition durable = _syncer.Durable;
        if (segment == durable.Segment)
            return durable.Offset;
        if (segment < durable.Segment)
            return _writer.BytesOfFullSegment(segment);
        return SegmentFile.HeaderSize;
    }

    /// <summary>How many consecutive entries, ending at an index, fit in the given bytes on disk.</summary>
    internal long CountEntriesThatFit(long bytes, long last)
    {
        if (!_entries.Holds(last))
            return 0;

        LogPosition? end = last < Last.Index ? _entries.PositionAt(last + 1) : null;
        // Binary search: `fitting` entries are known to fit, and more than `most` do not.
        long fitting = 0;
        long most = last - Base.Index;
        while (fitting < most)
        {
            long count = (fitting + most + 1) / 2;
            bool fits = _writer.BytesBetween(_entries.PositionAt(last - count + 1), end) <= bytes;
            if (fits)
                fitting = count;
            else
                most = count - 1;
        }

        return fitting;
    }

    /// <summary>Ensures that all further records are written to segments after the given segment.</summary>
    /// <returns>The index up to which the log must be compacted before the given segment can be freed.</returns>
    internal long EndSegment(uint segment)
    {
        _writer.EndSegment(segment);
        _syncer.Signal();
        return LastIndexThrough(segment);
    }

    /// <summary>Finds the last entry in the given segment or an earlier one, by binary search.</summary>
    private long LastIndexThrough(uint segment)
    {
        long low = Base.Index;
        long high = Last.Index;
        while (low < high)
        {
            long middle = low + ((high - low + 1) / 2);
            if (_entries.PositionAt(middle).Segment <= segment)
                low = middle;
            else
                high = middle - 1;
        }

        return low;
    }

    /// <summary>Removes the segments before the first entry, even if there was nothing to compact.</summary>
    internal void FreeUnusedSegments()
    {
        _writer.FreeSegments(_entries.FirstPosition);
        _syncer.Signal();
    }

    /// <summary>Writes and syncs the pending records, marks the log as cleanly closed, and closes the files.</summary>
    public void Dispose()
    {
        _syncer.Dispose();
        _segments.Dispose();
    }
}
