using Raft.Core;
using Raft.Storage.Disk;

namespace Raft.Storage.Log;

/// <summary>
/// Reads log entries that are no longer cached in memory from the log's segment files. It reads a window of consecutive
/// records at a time, and keeps the last window. It is designed for one sequential consumer; two consumers would keep
/// evicting each other's window.
/// </summary>
internal sealed class EntryReader(SegmentSet segments, EntryTable entries)
{
    /// <summary>Bytes that are read at once, unless a single record has more.</summary>
    public const int WindowSize = 64 * 1024;

    // Load collects a window's entries in this list, and then stores them in the array below.
    private readonly List<LogEntry> _loading = [];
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
        SegmentFile segment = SegmentOf(position, index);
        return TryParse(Read(segment, position.Offset, LogRecord.HeadSize).Span, position, index, out LogRecord record)
            ? record : throw Damaged(segment, position.Offset, $"entry {index} cannot be read there any more");
    }

    private SegmentFile SegmentOf(LogPosition position, long index) => segments.Find(position.Segment)
        ?? throw new InvalidOperationException($"Segment {position.Segment} was removed while entry {index} is held.");

    /// <summary>Replaces the window with one that starts at the entry <paramref name="first"/>.</summary>
    private void Load(long first)
    {
        LogPosition start = entries.PositionAt(first);
        SegmentFile segment = SegmentOf(start, first);
        ReadOnlyMemory<byte> bytes = Read(segment, start.Offset, WindowSize);
        // If the first record is larger than a window, read that record in full.
        if (TryParse(bytes.Span, start, first, out LogRecord record) && record.Size > bytes.Length
            && record.Size <= Math.Min(segment.File.Length - start.Offset, Array.MaxLength))
        {
            bytes = Read(segment, start.Offset, (int)record.Size);
        }

        // The window ends before a damaged record, so that the entries before it stay readable.
        for (long index = first; entries.Holds(index) && !entries.IsCached(index); index++)
        {
            LogPosition position = entries.PositionAt(index);
            long at = (long)position.Offset - start.Offset;
            if (position.Segment != start.Segment || at + LogRecord.HeadSize > bytes.Length)
                break;

            if (!TryParse(bytes.Span[(int)at..], position, index, out record) || at + record.Size > bytes.Length)
                break;

            ReadOnlyMemory<byte> whole = bytes.Slice((int)at, (int)record.Size);
            if (LogRecord.ChecksumIn(whole.Span) != LogRecord.ChecksumOf(whole.Span, segment.Salt))
                break;

            _loading.Add(new LogEntry(record.Id, (EntryType)record.Kind, record.Time, whole[LogRecord.HeadSize..]));
        }

        if (_loading.Count == 0)
            throw Damaged(segment, start.Offset, $"entry {first} cannot be read there any more");

        _slice = [.. _loading];
        _loading.Clear();
    }

    /// <summary>Reads into a new array rather than a pooled one, because callers may keep the payloads.</summary>
    private ReadOnlyMemory<byte> Read(SegmentFile segment, long offset, int size)
    {
        byte[] bytes = GC.AllocateUninitializedArray<byte>(size);
        try
        {
            return bytes.AsMemory(0, segment.File.Read(bytes, offset));
        }
        catch (IOException exception)
        {
            throw Damaged(segment, offset, exception.Message);
        }
    }

    private bool TryParse(ReadOnlySpan<byte> bytes, LogPosition position, long index, out LogRecord record)
    {
        record = default;
        return bytes.Length >= LogRecord.HeadSize && LogRecord.TryRead(bytes, position, out record)
            && record.IsEntry && record.Id == entries.IdAt(index);
    }

    /// <summary>Marks the segment for repair, and returns the exception to throw.</summary>
    private LogDamagedException Damaged(SegmentFile segment, long offset, string what)
    {
        segments.ReportDamage(segment, new FileDamage(segment.File.Path, $"at offset {offset}, {what}"));
        return new LogDamagedException(segment.File.Path, offset, $"{what}.");
    }
}
