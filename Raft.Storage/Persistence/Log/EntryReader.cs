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

    private readonly List<LogEntry> _loading = [];

    // One for the state machine and one for replication, so that neither discards the other's read.
    private readonly BackgroundRead?[] _background = new BackgroundRead?[2];
    private LogEntry[] _window = [];

    public bool IsInWindow(long index) =>
        _window.Length > 0 && index >= _window[0].Index && index <= _window[^1].Index;

    /// <summary>Returns consecutive entries from an index on, up to the end of one window.</summary>
    public ReadOnlyMemory<LogEntry> Slice(long first, int maxCount, long maxBytes)
    {
        if (!IsInWindow(first))
            LoadWindow(first);

        int start = (int)(first - _window[0].Index);
        int count = 1; // the first entry is returned even if it exceeds maxBytes
        for (long bytes = _window[start].Payload.Length; start + count < _window.Length && count < maxCount; count++)
        {
            bytes += _window[start + count].Payload.Length;
            if (bytes > maxBytes)
                break;
        }

        return _window.AsMemory(start, count);
    }

    /// <summary>Discards the window. Call it when the log is truncated, compacted or reset.</summary>
    public void Invalidate()
    {
        _window = [];
        Array.Clear(_background);
    }

    /// <summary>
    /// Starts or polls the read of a large entry on another thread, and returns whether that read has ended. The window
    /// then holds the entry. After a failure it is empty, so <see cref="Slice"/> reads again and reports the damage.
    /// </summary>
    /// <param name="index">The entry's index.</param>
    /// <param name="size">At least the length of its payload.</param>
    /// <param name="schedule">Runs the read.</param>
    /// <param name="onRead">Called when the read ends, if this method has returned false because of it.</param>
    public bool TryLoadInBackground(long index, long size, Action<Action> schedule, Action? onRead)
    {
        LogPosition position = entries.PositionAt(index);

        int slot = SlotFor(position);

        // A running read of another entry must end first. A finished one is replaced, and its result is dropped.
        BackgroundRead? read = _background[slot];
        if (read is null || (read.IsDone && read.Position != position))
        {
            read = new BackgroundRead(SegmentOf(position, index), position, size);
            _background[slot] = read;
            schedule(() => read.Run(onRead));
        }

        bool isStillRunning = read.TryRequestCallback();
        if (isStillRunning || read.Position != position)
            return false;

        _window = read.Entry is { } entry && entry.Id == entries.IdAt(index) ? [entry] : [];
        _background[slot] = null;
        return true;
    }

    public LogRecord HeaderOf(long index)
    {
        LogPosition position = entries.PositionAt(index);
        SegmentFile segment = SegmentOf(position, index);
        ReadOnlyMemory<byte> header = Read(segment, position.Offset, LogRecord.HeadSize);
        if (!TryParseHeader(header.Span, position, index, out LogRecord record))
            throw ReportDamage(segment, position.Offset, $"entry {index} cannot be read there any more");

        return record;
    }

    /// <summary>The slot that reads this position, or else a free one, or else one whose read has ended.</summary>
    private int SlotFor(LogPosition position)
    {
        int slot = Array.FindIndex(_background, read => read?.Position == position);
        if (slot < 0)
            slot = Array.IndexOf(_background, null);

        return slot >= 0 ? slot : Math.Max(0, Array.FindIndex(_background, static read => read!.IsDone));
    }

    private SegmentFile SegmentOf(LogPosition position, long index) => segments.Find(position.Segment)
        ?? throw new InvalidOperationException($"Segment {position.Segment} was removed while entry {index} is held.");

    private void LoadWindow(long first)
    {
        LogPosition start = entries.PositionAt(first);
        SegmentFile segment = SegmentOf(start, first);
        ReadOnlyMemory<byte> bytes = ReadWindowBytes(segment, start, first);

        // The window ends before a damaged record, so that the entries before it stay readable.
        for (long index = first; entries.Holds(index) && !entries.IsCached(index); index++)
        {
            if (ParseEntry(bytes, segment, start, index) is not { } entry)
                break;

            _loading.Add(entry);
        }

        if (_loading.Count == 0)
            throw ReportDamage(segment, start.Offset, $"entry {first} cannot be read there any more");

        _window = [.. _loading];
        _loading.Clear();
    }

    /// <summary>Returns null if the entry is damaged, or not wholly in the bytes, which begin at start.</summary>
    private LogEntry? ParseEntry(ReadOnlyMemory<byte> bytes, SegmentFile segment, LogPosition start, long index)
    {
        LogPosition position = entries.PositionAt(index);
        long at = (long)position.Offset - start.Offset;
        if (position.Segment != start.Segment || at + LogRecord.HeadSize > bytes.Length)
            return null;

        if (!TryParseHeader(bytes.Span[(int)at..], position, index, out LogRecord record))
            return null;

        if (at + record.Size > bytes.Length)
            return null;

        ReadOnlyMemory<byte> whole = bytes.Slice((int)at, (int)record.Size);
        if (LogRecord.ChecksumIn(whole.Span) != LogRecord.ChecksumOf(whole.Span, segment.Salt))
            return null;

        return new LogEntry(record.Id, (EntryType)record.Kind, record.Time, whole[LogRecord.HeadSize..]);
    }

    private ReadOnlyMemory<byte> ReadWindowBytes(SegmentFile segment, LogPosition start, long first)
    {
        ReadOnlyMemory<byte> bytes = Read(segment, start.Offset, WindowSize);
        if (!TryParseHeader(bytes.Span, start, first, out LogRecord record) || record.Size <= bytes.Length)
            return bytes;

        bool isSizePlausible = record.Size <= Math.Min(segment.File.Length - start.Offset, Array.MaxLength);
        return isSizePlausible ? Read(segment, start.Offset, (int)record.Size) : bytes;
    }

    /// <summary>Reads into a new array rather than a pooled one, because callers may keep the payloads.</summary>
    private ReadOnlyMemory<byte> Read(SegmentFile segment, long offset, int size)
    {
        byte[] bytes = BufferPool.Allocate(size);
        try
        {
            return bytes.AsMemory(0, segment.File.Read(bytes, offset));
        }
        catch (IOException exception)
        {
            throw ReportDamage(segment, offset, exception.Message);
        }
    }

    private bool TryParseHeader(ReadOnlySpan<byte> bytes, LogPosition position, long index, out LogRecord record)
    {
        record = default;
        return bytes.Length >= LogRecord.HeadSize && LogRecord.TryRead(bytes, position, out record)
            && record.IsEntry && record.Id == entries.IdAt(index);
    }

    private LogDamagedException ReportDamage(SegmentFile segment, long offset, string what)
    {
        segments.ReportDamage(segment, new FileDamage(segment.File.Path, $"at offset {offset}, {what}"));
        return new LogDamagedException(segment.File.Path, offset, $"{what}.");
    }

    /// <summary>Reads and verifies one record, without touching the window or the table of entries.</summary>
    private sealed class BackgroundRead(SegmentFile segment, LogPosition position, long size)
    {
        private const int Running = 0;
        private const int RunningWithCallback = 1;
        private const int Done = 2;

        private int _state;

        public LogPosition Position => position;

        public bool IsDone => Volatile.Read(ref _state) == Done;

        /// <summary>Null if the record could not be read.</summary>
        public LogEntry? Entry { get; private set; }

        /// <summary>Makes Run invoke its callback at the end. Returns false if the read has already ended.</summary>
        public bool TryRequestCallback() =>
            Interlocked.CompareExchange(ref _state, RunningWithCallback, Running) != Done;

        public void Run(Action? onRead)
        {
            try
            {
                Entry = Read();
            }
            catch (Exception exception) when (exception is IOException or ObjectDisposedException
                or OutOfMemoryException)
            {
                // Either the segment has been removed, or the caller's own read fails in the same way.
            }

            if (Interlocked.Exchange(ref _state, Done) == RunningWithCallback)
                onRead?.Invoke();
        }

        private LogEntry? Read()
        {
            long length = Math.Min(LogRecord.HeadSize + size, segment.File.Length - position.Offset);
            byte[] bytes = GC.AllocateUninitializedArray<byte>((int)Math.Clamp(length, 0, Array.MaxLength));
            int count = segment.File.Read(bytes, position.Offset);
            if (count < LogRecord.HeadSize || !LogRecord.TryRead(bytes, position, out LogRecord record))
                return null;
            if (!record.IsEntry || record.Size > count)
                return null;
            if (LogRecord.ChecksumIn(bytes) != LogRecord.ChecksumOf(bytes.AsSpan(0, (int)record.Size), segment.Salt))
                return null;
            return new LogEntry(record.Id, (EntryType)record.Kind, record.Time,
                bytes.AsMemory(LogRecord.HeadSize, record.PayloadLength));
        }
    }
}
