using Raft.Core;

namespace Raft.Storage.Log;

/// <summary>
/// Recovers the log at startup: replays the segments' records, finds the end of the log, and prepares the files for
/// appending.
/// </summary>
/// <remarks>
/// A crash may leave a torn tail: partly written records at the end of the log. To distinguish that from corruption,
/// each record's header holds the position up to which the log had been synced when the record was written. Everything
/// before such a position is "proven durable", so an unreadable record there is corruption. Recovery is itself
/// crash-safe because of the order of its writes: it zeroes the torn tail, rewrites the valid records that are not
/// proven durable, and then syncs.
/// </remarks>
internal sealed class LogRecovery
{
    private readonly IDisk _disk;
    private readonly string _directory;
    private readonly string _logName;
    private readonly List<SegmentFile> _segments = [];

    // Segments that an interrupted compaction left behind. They are deleted at the end.
    private readonly List<SegmentFile> _leftovers = [];
    private readonly List<string> _emptyTail = [];
    private readonly List<string> _warnings = [];
    private readonly List<(long Index, byte[] Payload)> _configurations = [];

    // For each segment with records, the offset at which its valid records end.
    private readonly List<(uint Segment, long Bytes)> _usedBytes = [];

    private readonly EntryTable _entries = new();
    private readonly RaftLogOptions? _options; // null if the log is only inspected

    // The last compacted entry, according to the records replayed so far. _entries.Base may be ahead at first,
    // because _entries begins with the oldest remaining segment. The compaction that deleted the earlier segments was
    // recorded later, and the two are equal once that record has been replayed.
    private EntryId _recordedBase;

    // Whether a Start record, with which every segment begins, has been replayed.
    private bool _hasStart;

    // The highest position that any record's header reports as durable.
    private LogPosition _provenDurable;

    // The position after the last valid record.
    private LogPosition _end;

    private LogRecovery(IDisk disk, string directory, string logName, RaftLogOptions? options)
    {
        _disk = disk;
        _directory = directory;
        _logName = logName;
        _options = options;
    }

    public EntryTable Entries => _entries;

    public IReadOnlyList<SegmentFile> Segments => _segments;

    public IReadOnlyList<string> Warnings => _warnings;

    /// <inheritdoc cref="RaftLog.NotedIndexes"/>
    public List<long> NotedIndexes { get; } = [];

    /// <summary>Where the log's writer continues. <c>Inspect</c> does not set it.</summary>
    public LogTail Tail { get; private set; }

    /// <summary>The position after the last valid record.</summary>
    public LogPosition End => _end;

    /// <summary>The position after the last record that is not a mark.</summary>
    public LogPosition EndOfChanges { get; private set; } = new(1, SegmentFile.HeaderSize);

    /// <summary>Recovers a log for use, or creates it.</summary>
    /// <param name="directory">The data directory.</param>
    /// <param name="options">The log's settings.</param>
    /// <param name="verify">Gets the replayed log, or null if there is none. It may throw: no file has changed.</param>
    public static LogRecovery Run(DataDirectory directory, RaftLogOptions options, Action<LogRecovery?>? verify)
    {
        LogRecovery recovery = new(directory.Disk, directory.Path, options.FileName, options);
        try
        {
            recovery.OpenSegments(DiskOpen.ReadWrite);
            if (recovery._segments.Count == 0)
            {
                verify?.Invoke(null);
                recovery.DeleteUnfinishedAndSpareFiles();
                recovery._segments.Add(SegmentFile.Create(directory, options, 1));
                recovery.Tail = new LogTail(new LogPosition(1, SegmentFile.HeaderSize), []);
                return recovery;
            }

            recovery.Replay();
            verify?.Invoke(recovery);
            recovery.DeleteUnfinishedAndSpareFiles();
            recovery.PrepareForAppending();
            return recovery;
        }
        catch
        {
            recovery.Close();
            throw;
        }
    }

    /// <summary>Reads any node's log without modifying it.</summary>
    public static LogRecovery Inspect(IDisk disk, string directory, string logName)
    {
        LogRecovery recovery = new(disk, directory, logName, options: null);
        try
        {
            recovery.OpenSegments(DiskOpen.Read);
            recovery.Replay();
            return recovery;
        }
        finally
        {
            recovery.Close();
        }
    }

    /// <summary>The members as of the log's last entry; null if no entry after the index names them.</summary>
    public ClusterConfiguration? LatestConfigurationAfter(long index)
    {
        (long found, byte[] payload) = _configurations.FindLast(entry => entry.Index <= _entries.Last.Index);
        return found > index ? ClusterConfiguration.Decode(payload) : null;
    }

    private void Close()
    {
        _segments.ForEach(segment => segment.Dispose());
        _leftovers.ForEach(segment => segment.Dispose());
    }

    private void DeleteUnfinishedAndSpareFiles()
    {
        foreach (string name in _disk.List(_directory))
        {
            bool isScratch = IsSegmentWith(SegmentFile.UnfinishedSuffix) || IsSegmentWith(SegmentFile.SpareSuffix);
            if (isScratch || _emptyTail.Contains(name))
                _disk.Delete(Path.Combine(_directory, name));

            bool IsSegmentWith(string suffix) => name.EndsWith(suffix, StringComparison.Ordinal)
                && SegmentFile.TryParseName(_logName, name[..^suffix.Length], out _);
        }
    }

    private void OpenSegments(DiskOpen how)
    {
        SortedList<uint, string> names = [];
        foreach (string name in _disk.List(_directory))
        {
            if (SegmentFile.TryParseName(_logName, name, out uint sequence))
                names.Add(sequence, name);
        }

        if (_options is { DropsEmptyTail: true })
            RemoveEmptyTail(names);

        foreach ((uint sequence, string name) in names)
        {
            if (_segments.Count > 0 && _segments[^1].Sequence + 1 != sequence)
            {
                // A gap in the sequence: either an interrupted compaction left the earlier files, or files are missing.
                // Replaying the records after the gap shows which.
                _leftovers.AddRange(_segments);
                _segments.Clear();
            }

            _segments.Add(SegmentFile.Open(_disk, Path.Combine(_directory, name), sequence, _options, how));
        }
    }

    private void RemoveEmptyTail(SortedList<uint, string> names)
    {
        foreach ((uint sequence, string name) in names.Reverse())
        {
            if (!SegmentFile.IsEmpty(_disk, Path.Combine(_directory, name), sequence))
                return;

            _emptyTail.Add(name);
            names.Remove(sequence);
        }
    }

    private void Replay()
    {
        _end = new LogPosition(_segments[0].Sequence, SegmentFile.HeaderSize);
        for (int i = 0; i < _segments.Count; i++)
        {
            SegmentFile segment = _segments[i];
            RecordReader reader = new(segment);
            LogPosition stop = ReplayValidRecords(segment, reader);
            Remainder remainder = CheckRemainder(i, reader, stop);
            if (remainder == Remainder.TornTail)
                WarnOfTornTail(segment, stop);

            if (remainder != Remainder.NextSegment)
                break;
        }

        bool areEarlierEntriesCompacted = _entries.Base == _recordedBase;
        bool hasValidBeginning = _hasStart || _segments[0].Sequence <= 1; // only a new log has no Start record
        if (!areEarlierEntriesCompacted || !hasValidBeginning)
        {
            throw new LogDamagedException(
                _segments[0].File.Path, 0, $"it begins after entry {_entries.Base}, but files before it are missing.");
        }
    }

    /// <summary>Replays a segment up to its first unreadable position, and returns that position.</summary>
    private LogPosition ReplayValidRecords(SegmentFile segment, RecordReader reader)
    {
        long offset = SegmentFile.HeaderSize;
        while (reader.TryRead(offset, out LogRecord record))
        {
            ReplayRecord(segment, reader, record);
            NoteIndexIfWanted(reader, record);
            if (record.IsEntry)
                TrackConfigurations(reader, record);

            offset += record.Size;
            _end = record.End;
            if (record.Kind != RecordKind.Mark)
                EndOfChanges = record.End;

            if (record.Durable > _provenDurable)
                _provenDurable = record.Durable;
        }

        if (offset > SegmentFile.HeaderSize)
            _usedBytes.Add((segment.Sequence, offset));

        return new LogPosition(segment.Sequence, (uint)offset);
    }

    /// <summary>Finds what follows a segment's first unreadable position, and throws if it is corruption.</summary>
    private Remainder CheckRemainder(int current, RecordReader reader, LogPosition stop)
    {
        SegmentFile unreadable = _segments[current];
        ThrowIfProvenDurable(unreadable, stop, reader, from: stop.Offset);
        bool hasTornTail = reader.HasContent(stop.Offset);
        for (int i = current + 1; i < _segments.Count; i++)
        {
            RecordReader later = new(_segments[i]);
            if (later.TryRead(SegmentFile.HeaderSize, out LogRecord start) && start.Durable == stop)
                return Remainder.NextSegment; // it was started when the log was synced exactly up to "stop"

            ThrowIfProvenDurable(unreadable, stop, later, from: SegmentFile.HeaderSize);
            hasTornTail |= later.HasContent(SegmentFile.HeaderSize);
        }

        return hasTornTail ? Remainder.TornTail : Remainder.Nothing;
    }

    /// <summary>Searches the reader's segment for a record that proves the unreadable position durable.</summary>
    private static void ThrowIfProvenDurable(SegmentFile unreadable, LogPosition stop, RecordReader reader, long from)
    {
        RecordScan scan = reader.Scan(from, record => record.Durable > stop, out LogRecord later);
        if (scan is RecordScan.Found or RecordScan.Abandoned)
        {
            throw new LogDamagedException(unreadable.File.Path, stop.Offset, scan == RecordScan.Abandoned
                ? "what follows cannot be read."
                : $"there is no valid record, although entry {later.Id} was written later.");
        }
    }

    private void WarnOfTornTail(SegmentFile segment, LogPosition stop) => _warnings.Add(
        $"The log ends in a record that was not completely written: '{segment.File.Path}' was cut "
        + $"off at offset {stop.Offset}. The last entry is {_entries.Last}. "
        + "A crash during a write leaves such a record.");

    private void ReplayRecord(SegmentFile segment, RecordReader reader, in LogRecord record)
    {
        bool fits = record.Kind switch
        {
            RecordKind.Start => TryStart(reader, record),
            _ when !_hasStart => false,
            RecordKind.Truncate => TryTruncate(record.Id),
            RecordKind.Compact => TryCompact(record.Id),
            RecordKind.Reset => TryReset(record.Id),
            RecordKind.Mark => true,
            _ => TryAdd(record),
        };

        if (!fits)
        {
            throw new LogDamagedException(
                segment.File.Path,
                record.Position.Offset, $"{record.Kind} {record.Id} does not follow entry {_entries.Last}.");
        }
    }

    private void TrackConfigurations(RecordReader reader, in LogRecord entry)
    {
        while (_configurations.Count > 0 && _configurations[^1].Index >= entry.Id.Index)
            _configurations.RemoveAt(_configurations.Count - 1); // it was truncated

        if (entry.Kind == RecordKind.Configuration)
            _configurations.Add((entry.Id.Index, reader.Payload(entry).ToArray()));
    }

    /// <summary>Lists a small entry in NotedIndexes if its first byte is the one that the options ask for.</summary>
    private void NoteIndexIfWanted(RecordReader reader, in LogRecord record)
    {
        if (_options?.NotedKind is { } kind
            && record is { Kind: RecordKind.Application, Size: <= RecordReader.WindowSize }
            && reader.Payload(record).StartsWith(kind))
        {
            NotedIndexes.Add(record.Id.Index);
        }
    }

    /// <summary>
    /// Replays a Start record, which identifies the log's last entry and last compacted entry as of the segment's
    /// creation. The first such record initializes the replay; later ones must agree with it.
    /// </summary>
    private bool TryStart(RecordReader reader, in LogRecord record)
    {
        if (record.PayloadLength != LogRecord.StartPayloadSize)
            return false;

        EntryId @base = LogRecord.ReadBase(reader.Payload(record));
        if (_hasStart)
            return record.Id == _entries.Last && @base == _recordedBase;

        _hasStart = true;
        _recordedBase = @base;
        _entries.ResetTo(record.Id);
        return @base.Index <= record.Id.Index;
    }

    private bool TryAdd(in LogRecord record)
    {
        EntryId last = _entries.Last;
        if (record.Id.Index != last.Index + 1 || record.Id.Term < last.Term)
            return false;

        _entries.AddUncached(record.Id, record.Position);
        return true;
    }

    /// <summary>Replays a truncation, which may refer to an entry in a segment that has since been deleted.</summary>
    private bool TryTruncate(EntryId last)
    {
        if (last.Index < _entries.Base.Index)
        {
            _entries.ResetTo(last);
            return last.Index >= _recordedBase.Index;
        }

        bool isInLog = last.Index <= _entries.Last.Index && _entries.IdAt(last.Index) == last;
        if (isInLog)
            _entries.TruncateAfter(last);

        return isInLog;
    }

    private bool TryCompact(EntryId through)
    {
        if (through.Index < _recordedBase.Index || through.Index > _entries.Last.Index)
            return false;

        _recordedBase = through;
        if (through.Index < _entries.Base.Index)
            return true; // these entries were in deleted segments

        bool isInLog = _entries.IdAt(through.Index) == through;
        if (isInLog)
            _entries.CompactThrough(through);

        return isInLog;
    }

    private bool TryReset(EntryId snapshot)
    {
        _recordedBase = snapshot;
        _entries.ResetTo(snapshot);
        return true;
    }

    /// <summary>Clears the torn tail and makes the recovered log durable, so that appending can continue.</summary>
    private void PrepareForAppending()
    {
        foreach (SegmentFile segment in _segments.Where(s => s.Sequence >= _end.Segment))
        {
            uint from = segment.Sequence == _end.Segment ? _end.Offset : SegmentFile.HeaderSize;
            if (new RecordReader(segment).HasContent(from))
                segment.Clear(from);
        }

        foreach (SegmentFile segment in _segments.Where(s => s.Sequence >= _provenDurable.Segment))
        {
            RewriteUnproven(segment);
            segment.File.Sync();
        }

        Tail = new LogTail(_end, [.. _usedBytes.Where(u => u.Segment < _end.Segment)]);
        DeleteCompactedSegments();
    }

    /// <summary>
    /// Rewrites the records that are not proven durable. If an fsync failed in an earlier run, these records may exist
    /// only in the page cache, in pages that are marked clean. A sync alone would then report success and write
    /// nothing.
    /// </summary>
    private void RewriteUnproven(SegmentFile segment)
    {
        long from = segment.Sequence == _provenDurable.Segment
            ? Math.Max(_provenDurable.Offset, SegmentFile.HeaderSize) : SegmentFile.HeaderSize;
        long to =
            segment.Sequence == _end.Segment ? _end.Offset : _usedBytes.Find(u => u.Segment == segment.Sequence).Bytes;
        byte[] buffer = new byte[64 * 1024];
        while (from < to)
        {
            Span<byte> part = buffer.AsSpan(0, (int)Math.Min(buffer.Length, to - from));
            segment.File.Read(part, from);
            segment.File.Write(part, from);
            from += part.Length;
        }
    }

    /// <summary>Completes an interrupted compaction by deleting the segments before the first entry.</summary>
    private void DeleteCompactedSegments()
    {
        uint first = (_entries.FirstPosition ?? Tail.Next).Segment;
        _leftovers.AddRange(_segments.Where(segment => segment.Sequence < first));
        _segments.RemoveAll(segment => segment.Sequence < first);
        Invariant.Check(_segments[0].Sequence == first, "the segment of the first live record is kept");
        foreach (SegmentFile segment in _leftovers)
        {
            segment.Dispose();
            _disk.Delete(segment.File.Path);
        }

        Tail = Tail with { FullSegments = [.. Tail.FullSegments.Where(u => u.Segment >= first)] };
    }

    /// <summary>What follows the valid records of a segment.</summary>
    private enum Remainder
    {
        Nothing,
        TornTail,
        NextSegment,
    }
}
