using Raft.Core;

namespace Raft.Storage;

/// <summary>
/// Reads uncached entries from the segment files, one window of consecutive records at a time. It is designed for one
/// sequential consumer; two would keep evicting each other's window.
/// </summary>
internal sealed class EntryReader(SegmentSet segments, EntryTable entries)
{
    /// <summary>Bytes that are read at once, unless a single record has more.</summary>
    public const int WindowSize = 64 * 1024;

    private readonly List<LogEntry> _window = [];
    private LogEntry[] _slice = [];

    /// <summary>Returns consecutive entries from an index on, up to the end of one window.</summary>
    public ReadOnlyMemory<LogEntry> Slice(long first, int maxCount, long maxBytes)
    {
        if (_slice.Length == 0 || first < _slice[0].Index || first > _slice[^1].Index)
            Load(first);

        int start = (int)(first - _slice[0].Index);
        int count = 1;
        for (long bytes = _slice[start].Payload.Length; start + count < _slice.Length && count < maxCount; count++)
        {
            bytes += _slice[start + count].Payload.Length;
            if (bytes > maxBytes)
                break;
        }

        return _slice.AsMemory(start, count);
    }

    /// <summary>Discards the window. Call it when the log is truncated, compacted or reset.</summary>
    public void Invalidate() => _slice = [];

    /// <summary>Reads the header of an entry's record without its payload.</summary>
    public LogRecord HeaderOf(long index)
    {
        LogPosition position = entries.PositionAt(index);
        IDiskFile file = SegmentOf(position, index).File;
        return Check(file, position, Read(file, position.Offset, LogRecord.HeadSize).Span, index);
    }

    private SegmentFile SegmentOf(LogPosition position, long index) => segments.Find(position.Segment)
        ?? throw new InvalidOperationException($"Segment {position.Segment} was removed while entry {index} is held.");

    private void Load(long first)
    {
        LogPosition start = entries.PositionAt(first);
        SegmentFile segment = SegmentOf(start, first);
        IDiskFile file = segment.File;

        ReadOnlyMemory<byte> bytes = Read(file, start.Offset, WindowSize);
        LogRecord record = Check(file, start, bytes.Span, first);
        if (record.Size > bytes.Length)
            bytes = Read(file, start.Offset, checked((int)record.Size));

        for (long index = first; entries.Holds(index) && !entries.IsCached(index); index++)
        {
            LogPosition position = entries.PositionAt(index);
            long at = (long)position.Offset - start.Offset;
            if (position.Segment != start.Segment || at + LogRecord.HeadSize > bytes.Length)
                break;

            record = Check(file, position, bytes.Span[(int)at..], index);
            if (at + record.Size > bytes.Length)
                break;

            ReadOnlyMemory<byte> whole = bytes.Slice((int)at, (int)record.Size);
            if (LogRecord.ChecksumIn(whole.Span) != LogRecord.ChecksumOf(whole.Span, segment.Salt))
                throw new LogDamagedException(file.Path, position.Offset, $"entry {index} fails its checksum.");

            _window.Add(new LogEntry(record.Id, (EntryType)record.Kind, record.Time, whole[LogRecord.HeadSize..]));
        }

        _slice = [.. _window];
        _window.Clear();
    }

    /// <summary>Reads into a new array rather than a pooled one, because callers may keep the payloads.</summary>
    private static ReadOnlyMemory<byte> Read(IDiskFile file, long offset, int size)
    {
        byte[] bytes = GC.AllocateUninitializedArray<byte>(size);
        return bytes.AsMemory(0, file.Read(bytes, offset));
    }

    private LogRecord Check(IDiskFile file, LogPosition position, ReadOnlySpan<byte> bytes, long index) =>
        bytes.Length >= LogRecord.HeadSize
        && LogRecord.TryRead(bytes, position, out LogRecord record)
        && record.IsEntry
        && record.Id == entries.IdAt(index)
            ? record
            : throw new LogDamagedException(file.Path,
                position.Offset, $"entry {index} cannot be read there any more.");
}
