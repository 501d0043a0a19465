using Raft.Core;

namespace Raft.Storage.Log;

/// <summary>
/// The in-memory index of the log: each entry's term and file position, and a cache of the newest entries. It is stored
/// in fixed-size chunks, so that growing copies nothing and a slice is a view into a chunk.
/// </summary>
/// <remarks>
/// Chunk n covers the 1024 log indexes starting at n * 1024. The cache holds the entries from <c>_firstCached</c> to
/// the end of the log. It also holds a counted reference to the pooled memory of each cached payload
/// (<see cref="PayloadBlock"/>), and releases it when the entry leaves the cache. The exception is a chunk that is
/// compacted as a whole. It is "retired": its payloads wait for <see cref="ReleaseRetired"/>, because releasing
/// hundreds of thousands at once would stall consensus for milliseconds.
/// </remarks>
internal sealed class EntryTable
{
    private const int ChunkBits = 10;
    private const int ChunkSize = 1 << ChunkBits;

    // The bytes that a cached entry counts for in addition to its payload.
    private const int EntryOverhead = 64;

    // The most chunks, and the most entry arrays, that are kept for reuse.
    private const int MaxSpares = 16;
    private const int MaxRetiredChunkBytes = 4 * 1024 * 1024;

    private readonly List<Chunk> _chunks = [];
    private readonly List<TermRun> _terms = [];
    private readonly Stack<LogEntry[]> _spareEntries = new();
    private readonly Stack<Chunk> _spareChunks = new();

    // The entry arrays of retired chunks, whose payloads have not been released yet.
    private readonly Queue<LogEntry[]> _retired = new();

    // The chunk number of _chunks[0].
    private long _firstChunk;
    private long _firstCached = 1;
    private long _cacheBytes;
    private long _cacheEntries;
    private LogPosition _lastPosition;

    /// <summary>The last compacted entry, which precedes the first entry in the table.</summary>
    public EntryId Base { get; private set; }

    public EntryId Last { get; private set; }

    /// <summary>Bytes of the cached entries. Readable from any thread.</summary>
    public long CacheBytes => Volatile.Read(ref _cacheBytes);

    /// <summary>The number of cached entries. Readable from any thread.</summary>
    public long CacheEntries => Volatile.Read(ref _cacheEntries);

    public bool Holds(long index) => index > Base.Index && index <= Last.Index;

    public bool IsCached(long index) => index >= _firstCached;

    public long TermAt(long index)
    {
        if (index == Base.Index)
            return Base.Term;

        if (!Holds(index))
        {
            throw new ArgumentOutOfRangeException(
                nameof(index), index, $"The log holds the entries after {Base.Index} up to {Last.Index}.");
        }

        int run = _terms.Count - 1;
        if (_terms[run].First > index)
            run = RunOf(index);

        return _terms[run].Term;
    }

    public EntryId IdAt(long index) => new(TermAt(index), index);

    public LogPosition PositionAt(long index) => LogPosition.Unpack(ChunkOf(index).Positions[Slot(index)]);

    /// <summary>The file position of the first entry, or null if the log is empty.</summary>
    public LogPosition? FirstPosition => Last.Index > Base.Index ? PositionAt(Base.Index + 1) : null;

    public void Add(in LogEntry entry, LogPosition position)
    {
        Chunk chunk = AddPosition(entry.Id, position);
        chunk.Entries ??= _spareEntries.TryPop(out LogEntry[]? spare) ? spare : new LogEntry[ChunkSize];
        chunk.Entries[Slot(entry.Index)] = entry;
        PayloadBlock.Retain(entry.Payload);
        AddToCacheTotals(chunk, 1, entry.Payload.Length);
    }

    /// <summary>Adds the next entry to the index only, during recovery. The cache must be empty.</summary>
    public void AddUncached(EntryId id, LogPosition position)
    {
        Invariant.Check(_cacheEntries == 0, "no uncached entry follows a cached one");
        AddPosition(id, position);
        _firstCached = id.Index + 1;
    }

    /// <summary>Cached entries from an index on, within one chunk.</summary>
    public ReadOnlyMemory<LogEntry> Slice(long first, int maxCount, long maxBytes)
    {
        int slot = Slot(first);
        int limit = (int)Math.Min(Math.Min(maxCount, ChunkSize - slot), Last.Index - first + 1);
        LogEntry[] entries = ChunkOf(first).Entries!;
        Invariant.Check(entries[slot].Index == first, "a slice begins at the requested entry");
        int count = 1; // the first entry is returned even if it exceeds maxBytes
        for (long bytes = entries[slot].Payload.Length; count < limit; count++)
        {
            bytes += entries[slot + count].Payload.Length;
            if (bytes > maxBytes)
                break;
        }

        return entries.AsMemory(slot, count);
    }

    public void TruncateAfter(EntryId last)
    {
        CheckCache();
        for (long index = Math.Max(last.Index + 1, _firstCached); index <= Last.Index; index++)
            Uncache(index, ChunkOf(index));

        long keptChunks = last.Index > Base.Index ? ChunksBefore(last.Index) + 1 : 0;
        RemoveChunks((int)keptChunks, _chunks.Count - (int)keptChunks);
        while (_terms.Count > 0 && _terms[^1].First > last.Index)
            _terms.RemoveAt(_terms.Count - 1);

        Last = last;
        _firstCached = Math.Min(_firstCached, last.Index + 1);
    }

    public void CompactThrough(EntryId through)
    {
        CheckCache();
        RemoveWholeChunksThrough(through.Index);

        // The first remaining chunk may begin with compacted entries.
        long chunkStart = _firstChunk << ChunkBits;
        long firstStillCached = Math.Max(Math.Max(_firstCached, Base.Index + 1), chunkStart);
        for (long index = firstStillCached; index <= through.Index; index++)
            Uncache(index, _chunks[0]);

        if (through.Index == Last.Index)
            _terms.Clear();
        else
            _terms.RemoveRange(0, RunOf(through.Index + 1));

        Base = through;
        _firstCached = Math.Max(_firstCached, through.Index + 1);
    }

    public void ResetTo(EntryId snapshot)
    {
        TruncateAfter(Base);
        Base = snapshot;
        Last = snapshot;
        _firstCached = snapshot.Index + 1;
    }

    /// <summary>
    /// Evicts the oldest entries until the cache fits in <paramref name="maxBytes"/>. An entry is evicted only if its
    /// index is at most <paramref name="through"/> and it lies before the file position <paramref name="durable"/>.
    /// </summary>
    public void Evict(long maxBytes, long through, LogPosition durable)
    {
        CheckCache();
        while (_cacheBytes > maxBytes && _firstCached <= through && _firstCached <= Last.Index
            && PositionAt(_firstCached) < durable)
        {
            Uncache(_firstCached, ChunkOf(_firstCached));
            _firstCached++;

            // Slot 0 starts a new chunk, so the previous chunk has no cached entries left.
            if (Slot(_firstCached) == 0)
                RecycleCacheArray(ChunkOf(_firstCached - 1));
        }
    }

    public void ReleaseRetired()
    {
        if (_retired.TryDequeue(out LogEntry[]? entries))
            ReleaseAndRecycle(entries);
    }

    private void ReleaseAndRecycle(LogEntry[] entries)
    {
        foreach (ref readonly LogEntry entry in entries.AsSpan())
            PayloadBlock.Release(entry.Payload);

        Array.Clear(entries);
        KeepAsSpare(entries);
    }

    private void CheckCache() => Invariant.Check(
        _firstCached > Base.Index && _cacheEntries == Last.Index - _firstCached + 1,
        "the cache holds exactly the end of the log");

    private static int Slot(long index) => (int)index & (ChunkSize - 1);

    private long ChunksBefore(long index) => (index >> ChunkBits) - _firstChunk;

    private Chunk ChunkOf(long index) => _chunks[(int)ChunksBefore(index)];

    private Chunk AddPosition(EntryId id, LogPosition position)
    {
        Invariant.Check(id.Index == Last.Index + 1 && id.Term >= Last.Term,
            "indexes have no gap, and terms never fall");
        Invariant.Check(position > _lastPosition, "positions grow, even across a truncation");
        _lastPosition = position;
        long number = id.Index >> ChunkBits;
        if (_chunks.Count == 0)
            _firstChunk = number;

        if (number - _firstChunk == _chunks.Count)
            _chunks.Add(_spareChunks.TryPop(out Chunk? spare) ? spare : new Chunk());

        if (_terms.Count == 0 || _terms[^1].Term != id.Term)
            _terms.Add(new TermRun(id.Index, id.Term));

        Chunk chunk = _chunks[^1];
        chunk.Positions.Set(Slot(id.Index), position.Packed);
        Last = id;
        return chunk;
    }

    /// <summary>Finds the position in <c>_terms</c> of the run that contains a log index.</summary>
    private int RunOf(long index)
    {
        int low = 0;
        int high = _terms.Count - 1;
        while (low < high)
        {
            int middle = (low + high + 1) / 2;
            if (_terms[middle].First <= index)
                low = middle;
            else
                high = middle - 1;
        }

        return low;
    }

    private void Uncache(long index, Chunk chunk)
    {
        ref LogEntry entry = ref chunk.Entries![Slot(index)];
        Invariant.Check(entry.Index == index, "a cached payload is released once");
        AddToCacheTotals(chunk, -1, -entry.Payload.Length);
        PayloadBlock.Release(entry.Payload);
        entry = default;
    }

    private void AddToCacheTotals(Chunk chunk, int entries, int payload)
    {
        int bytes = payload + (entries * EntryOverhead);
        chunk.CacheEntries += entries;
        chunk.CacheBytes += bytes;
        Volatile.Write(ref _cacheEntries, _cacheEntries + entries);
        Volatile.Write(ref _cacheBytes, _cacheBytes + bytes);
    }

    private void RemoveWholeChunksThrough(long index)
    {
        long count = index < Last.Index ? ChunksBefore(index + 1) : _chunks.Count;
        for (int i = 0; i < count; i++)
            Retire(_chunks[i]);

        RemoveChunks(0, (int)count);
        _firstChunk += count;
    }

    /// <summary>Takes a compacted chunk out of the cache, and queues its payloads for a later release.</summary>
    private void Retire(Chunk chunk)
    {
        if (chunk.CacheEntries > 0)
        {
            if (chunk.CacheBytes > MaxRetiredChunkBytes)
                ReleaseAndRecycle(chunk.Entries!); // too much memory to keep waiting in the queue
            else
                _retired.Enqueue(chunk.Entries!);

            chunk.Entries = null;
            Volatile.Write(ref _cacheEntries, _cacheEntries - chunk.CacheEntries);
            Volatile.Write(ref _cacheBytes, _cacheBytes - chunk.CacheBytes);
            chunk.CacheEntries = 0;
            chunk.CacheBytes = 0;
        }
    }

    private void RemoveChunks(int first, int count)
    {
        for (int i = first; i < first + count; i++)
        {
            RecycleCacheArray(_chunks[i]);
            if (_spareChunks.Count < MaxSpares)
            {
                _chunks[i].Positions.Clear();
                _spareChunks.Push(_chunks[i]);
            }
        }

        _chunks.RemoveRange(first, count);
    }

    private void RecycleCacheArray(Chunk chunk)
    {
        Invariant.Check(chunk.CacheEntries == 0 && chunk.CacheBytes == 0, "a recycled chunk holds no payload");
        if (chunk.Entries is { } entries)
            KeepAsSpare(entries);

        chunk.Entries = null;
    }

    private void KeepAsSpare(LogEntry[] entries)
    {
        if (_spareEntries.Count < MaxSpares)
            _spareEntries.Push(entries);
    }

    private sealed class Chunk
    {
        /// <summary>The cached entries by slot. May be null if none is cached.</summary>
        public LogEntry[]? Entries { get; set; }

        public PositionTable Positions { get; } = new(ChunkSize);

        public int CacheEntries { get; set; }

        public long CacheBytes { get; set; }
    }

    /// <summary>Consecutive entries with the same term, starting at index First.</summary>
    private readonly record struct TermRun(long First, long Term);
}
