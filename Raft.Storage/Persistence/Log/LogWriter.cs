using Raft.Core;

namespace Raft.Storage.Log;

/// <summary>
/// Buffers log records between the Raft code, which appends them, and <see cref="LogSyncer"/>, the thread that writes
/// them to the log's segment files. It encodes records, assigns their file positions, and batches them until the syncer
/// takes the batch. The lock is held only to encode or swap, never during I/O.
/// </summary>
internal sealed class LogWriter
{
    private const int StartSize = LogRecord.HeadSize + LogRecord.StartPayloadSize;

    private readonly Lock _gate = new();
    private readonly RaftLogOptions _options;

    // The used bytes of each live segment before the current one.
    private readonly Queue<(uint Segment, long Bytes)> _fullSegments;
    private WriteBatch _pending = new();
    private LogPosition _next; // where the next record goes
    private LogPosition _firstLive; // the first record that compaction has not discarded
    private EntryId _last;
    private EntryId _base; // the last entry that compaction has discarded
    private bool _isOpen = true;
    private long _fullSegmentBytes;
    private long _liveBytes;
    private long _appended;

    public LogWriter(RaftLogOptions options, LogTail tail, EntryId last, EntryId @base, LogPosition? firstLive)
    {
        _options = options;
        _next = tail.Next;
        _fullSegments = new Queue<(uint Segment, long Bytes)>(tail.FullSegments);
        _fullSegmentBytes = _fullSegments.Sum(s => s.Bytes);
        _last = last;
        _base = @base;
        _firstLive = firstLive ?? _next;
        UpdateLiveBytes();
    }

    /// <summary>Bytes of the records that compaction has not discarded.</summary>
    public long LiveBytes => Volatile.Read(ref _liveBytes);

    /// <summary>Total bytes of records appended. Readable from any thread.</summary>
    public long Appended => Volatile.Read(ref _appended);

    /// <summary>Whether any records wait to be written. Readable without the lock.</summary>
    public bool HasPending => !Volatile.Read(ref _pending).IsEmpty;

    /// <summary>The oldest segment that recovery needs. Earlier ones are about to be removed.</summary>
    public uint FirstSegmentInUse
    {
        get
        {
            lock (_gate)
                return _firstLive.Segment;
        }
    }

    /// <summary>Whether the current segment is still without its first record (see PutStart).</summary>
    private bool LacksStartRecord => _next.Offset == SegmentFile.HeaderSize;

    /// <summary>The bytes written to a full segment; 0 for the current segment or a discarded one.</summary>
    public long BytesOfFullSegment(uint segment)
    {
        lock (_gate)
            return _fullSegments.FirstOrDefault(full => full.Segment == segment).Bytes;
    }

    /// <summary>The bytes of the log from one position up to a later one, or else up to its end.</summary>
    public long BytesBetween(LogPosition from, LogPosition? to)
    {
        lock (_gate)
        {
            LogPosition end = to ?? _next;
            long betweenSegmentStarts = _fullSegments
                .Where(full => full.Segment >= from.Segment && full.Segment < end.Segment)
                .Sum(static full => full.Bytes);
            return betweenSegmentStarts + end.Offset - from.Offset;
        }
    }

    public LogPosition Append(in LogEntry entry)
    {
        lock (_gate)
        {
            Invariant.Check(entry.Index == _last.Index + 1, "entries are recorded without a gap");
            LogPosition position = Put((RecordKind)entry.Type, entry.Id, entry.Time, entry.Payload);
            _last = entry.Id;
            OnLogChanged();
            return position;
        }
    }

    /// <summary>Appends a record that removes the entries after <paramref name="last"/>.</summary>
    public void Truncate(EntryId last)
    {
        lock (_gate)
        {
            Invariant.Check(last.Index >= _base.Index && last.Index < _last.Index, "truncation stays within the log");
            PutWithoutPayload(RecordKind.Truncate, last);
            _last = last;
            OnLogChanged();
        }
    }

    /// <summary>
    /// Appends a compaction record. The segments before <paramref name="firstLive"/> are removed once the record is
    /// durable. Null means that no entry remains.
    /// </summary>
    public void Compact(EntryId through, LogPosition? firstLive)
    {
        lock (_gate)
        {
            Invariant.Check(through.Index > _base.Index && through.Index <= _last.Index,
                "compaction stays within the log");
            PutWithoutPayload(RecordKind.Compact, through);
            _base = through;
            FreeSegmentsBefore(firstLive);
            OnLogChanged();
        }
    }

    /// <summary>
    /// Appends a record that discards all entries. The log continues after the snapshot's last entry.
    /// </summary>
    public void Reset(EntryId snapshot)
    {
        lock (_gate)
        {
            PutWithoutPayload(RecordKind.Reset, snapshot);
            _base = snapshot;
            _last = snapshot;
            FreeSegmentsBefore(firstLive: null);
            OnLogChanged();
        }
    }

    /// <summary>Appends a mark, whose header proves to recovery that the earlier records were durable.</summary>
    public void Mark()
    {
        lock (_gate)
            PutWithoutPayload(RecordKind.Mark, _last);
    }

    /// <summary>Makes sure that further records go into a segment after <paramref name="segment"/>.</summary>
    public void EndSegment(uint segment)
    {
        lock (_gate)
        {
            // Even an empty segment needs its Start record before another one follows it.
            if (LacksStartRecord)
                PutStart();

            while (_next.Segment <= segment)
                BeginSegment();

            UpdateLiveBytes();
        }
    }

    /// <summary>Removes the segments before <paramref name="firstLive"/> once all records so far are durable.</summary>
    public void FreeSegments(LogPosition? firstLive)
    {
        lock (_gate)
        {
            PutWithoutPayload(RecordKind.Mark, _last); // the syncer would not take an empty batch
            FreeSegmentsBefore(firstLive);
            UpdateLiveBytes();
        }
    }

    /// <summary>Swaps the caller's empty batch for the pending one.</summary>
    /// <returns>False if no records are pending.</returns>
    public bool TryTake(ref WriteBatch batch)
    {
        Invariant.Check(batch.IsEmpty, "one batch is written at a time");
        lock (_gate)
        {
            if (_pending.IsEmpty)
                return false;

            (_pending, batch) = (batch, _pending);
            return true;
        }
    }

    /// <summary>Stops buffering after an I/O failure. Entries appended later exist only in memory.</summary>
    public void Close()
    {
        lock (_gate)
        {
            _isOpen = false;
            _pending.Clear();
        }
    }

    private void PutWithoutPayload(RecordKind kind, EntryId id) => Put(kind, id, time: 0, payload: default);

    /// <summary>Appends a record, in a new segment if necessary. A mark never begins a new segment.</summary>
    private LogPosition Put(RecordKind kind, EntryId id, long time, ReadOnlyMemory<byte> payload)
    {
        if (LacksStartRecord)
            PutStart();
        else if (kind != RecordKind.Mark && NeedsNewSegment(payload.Length))
            BeginSegment();

        return Encode(kind, id, time, payload);
    }

    /// <summary>A segment takes at least one record after its Start record, however large that is.</summary>
    private bool NeedsNewSegment(long payloadLength) =>
        _next.Offset + LogRecord.HeadSize + payloadLength > _options.BytesOf(_next.Segment)
        && _next.Offset > SegmentFile.HeaderSize + StartSize;

    private void BeginSegment()
    {
        _fullSegments.Enqueue((_next.Segment, _next.Offset));
        _fullSegmentBytes += _next.Offset;
        _next = new LogPosition(_next.Segment + 1, SegmentFile.HeaderSize);
        PutStart();
    }

    /// <summary>
    /// Appends the record with which every segment starts. It names the log's last entry, and the last entry that
    /// compaction has discarded.
    /// </summary>
    private void PutStart()
    {
        byte[] payload = new byte[LogRecord.StartPayloadSize];
        LogRecord.WriteBase(payload, _base);
        Encode(RecordKind.Start, _last, time: 0, payload);
    }

    private LogPosition Encode(RecordKind kind, EntryId id, long time, ReadOnlyMemory<byte> payload)
    {
        // The syncer fills in the durable position when it writes the record.
        LogRecord record = new(_next, default, id, time, kind, payload.Length);
        _next = record.End;
        if (!_isOpen)
            return record.Position;

        Volatile.Write(ref _appended, _appended + record.Size);

        // The batch keeps a reference to a large payload instead of a copy.
        if (payload.Length >= WriteBatch.MinReferencedPayloadSize)
        {
            record.Write(_pending.Reserve(LogRecord.HeadSize));
            _pending.Reference(payload);
        }
        else
        {
            Span<byte> space = _pending.Reserve((int)record.Size);
            record.Write(space);
            payload.Span.CopyTo(space[LogRecord.HeadSize..]);
        }

        return record.Position;
    }

    private void FreeSegmentsBefore(LogPosition? firstLive)
    {
        Invariant.Check(firstLive is not { } first || (first >= _firstLive && first < _next),
            "the first live record exists, and never moves back");
        _firstLive = firstLive ?? _next;
        _pending.FreeBelow = _firstLive.Segment;
        while (_fullSegments.TryPeek(out (uint Segment, long Bytes) full) && full.Segment < _firstLive.Segment)
        {
            _fullSegmentBytes -= full.Bytes;
            _fullSegments.Dequeue();
            Invariant.Check(_fullSegmentBytes >= 0, "a segment is freed once");
        }
    }

    private void OnLogChanged()
    {
        _pending.ChangesLog = true; // the syncer notifies Raft only after such a batch
        UpdateLiveBytes();
    }

    private void UpdateLiveBytes() =>
        Volatile.Write(ref _liveBytes, _fullSegmentBytes + _next.Offset - _firstLive.Offset);
}

/// <summary>The position at which a recovered log continues, and the used bytes of the earlier segments.</summary>
internal readonly record struct LogTail(LogPosition Next, IReadOnlyList<(uint Segment, long Bytes)> FullSegments);
