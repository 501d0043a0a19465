using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>
/// Makes "XADD key IDMP producer id ..." safe to retry. It remembers which stream entry was added for each recent pair
/// of a producer's name and an idempotency id, so that a retry gets that entry instead of adding another. An id is kept
/// for <see cref="Duration"/> seconds from its entry's timestamp, and at most <see cref="MaxSize"/> per producer.
/// </summary>
internal sealed class StreamProducers
{
    public const long MaxDuration = 86_400;
    public const long MaxSizeLimit = 10_000;
    public const long DefaultDuration = 100;
    public const long DefaultMaxSize = 100;

    // The estimated overhead per id: table entries, a queue slot and object headers.
    private const int BytesPerEntry = 120;

    private readonly MemoryCounter _memory;
    private readonly IdTable<IdempotencyRecord> _records;

    // An index of _records by producer name. It is built on first use, so a copy made for a snapshot never builds it.
    private Dict<Producer>? _producers;

    // What AddMemory has added to _memory. A copy adds the same amounts to the counter of its own stream.
    private long _bytes;
    private long _countedBytes;

    public StreamProducers(MemoryCounter memory)
    {
        _memory = memory;
        _records = new IdTable<IdempotencyRecord>(memory);
    }

    private StreamProducers(StreamProducers other, MemoryCounter memory)
    {
        _memory = memory;
        _records = other._records.Share(memory);
        Duration = other.Duration;
        MaxSize = other.MaxSize;
        Added = other.Added;
        Duplicates = other.Duplicates;
        AddMemory(other._bytes, other._countedBytes);
    }

    /// <summary>How long an id is kept, in seconds.</summary>
    public long Duration { get; private set; } = DefaultDuration;

    /// <summary>The most ids kept per producer.</summary>
    public long MaxSize { get; private set; } = DefaultMaxSize;

    /// <summary>The number of entries added with an idempotency id.</summary>
    public long Added { get; set; }

    public long Duplicates { get; set; }

    public bool IsDefault =>
        Duration == DefaultDuration && MaxSize == DefaultMaxSize && Added == 0 && Duplicates == 0
        && _records.Count == 0;

    /// <summary>
    /// All stored idempotency ids, keyed by the id of their stream entry, possibly including expired ones.
    /// </summary>
    public IdTable<IdempotencyRecord> All => _records;

    private Dict<Producer> Producers => _producers ??= BuildIndex();

    public StreamProducers Share(MemoryCounter memory) => new(this, memory);

    /// <summary>Lets the next use order each producer's ids by their entries.</summary>
    public void DropIndex() => _producers = null;

    /// <summary>Sets the limits. As in Redis, changing them discards all ids.</summary>
    public void Configure(long duration, long maxSize)
    {
        if (duration == Duration && maxSize == MaxSize)
            return;
        Duration = duration;
        MaxSize = maxSize;
        while (_records.Count > 0)
            Evict(_records.First);
    }

    /// <summary>
    /// Finds the stream entry that a producer added with an idempotency id, after discarding expired ids.
    /// </summary>
    public bool TryFind(ReadOnlySpan<byte> producer, ReadOnlySpan<byte> id, long now, out StreamId entry)
    {
        while (_records.Count > 0 && IsExpired(_records.IdAt(_records.First), now))
            Evict(_records.First);
        entry = default;
        int index = Producers.IndexOf(producer);
        if (index < 0)
            return false;
        Dict<StreamId> entries = Producers.ValueAt(index).EntriesByIdempotencyId;
        int place = entries.IndexOf(id);
        if (place >= 0)
            entry = entries.ValueAt(place);
        return place >= 0;
    }

    /// <summary>Records the idempotency id of an entry, evicting the producer's oldest if needed.</summary>
    public void Add(ReadOnlySpan<byte> producer, ReadOnlySpan<byte> id, StreamId entry, int groupVersion)
    {
        int index = Producers.IndexOf(producer);
        while (index >= 0 && Producers.ValueAt(index).OldestFirst.Count >= MaxSize)
        {
            _records.TryFind(Producers.ValueAt(index).OldestFirst.Peek(), out IdPosition oldest);
            Evict(oldest); // removes the producer too if this was its only id
            index = Producers.IndexOf(producer);
        }

        byte[] name = index < 0 ? producer.ToArray() : Producers.KeyArrayAt(index);
        bool isOutOfOrder = index >= 0 && entry < Producers.ValueAt(index).Last;
        TryLoad(entry, new IdempotencyRecord(name, id.ToArray()));
        Added++;

        // Expiry and snapshots know only the order of the entries, not that in which they were recorded.
        if (isOutOfOrder && groupVersion >= GroupVersion.WholeSnapshots)
            SortIndexOf(name);
    }

    /// <summary>Counts the producers and ids that have not expired at a time.</summary>
    public (int Producers, int Ids) CountAt(long now)
    {
        Dict<bool> names = new();
        int ids = 0;
        IdPosition at = _records.Last;
        while (!_records.IsNone(at) && !IsExpired(_records.IdAt(at), now))
        {
            names.GetOrAdd(_records.ValueAt(at).Producer, out _) = true;
            ids++;
            at = _records.Previous(at);
        }
        return (names.Count, ids);
    }

    /// <summary>Returns the positions of each producer's ids, oldest first.</summary>
    public List<(byte[] Name, List<IdPosition> Places)> ByName()
    {
        Dict<List<IdPosition>> byName = new();
        for (IdPosition at = _records.First; !_records.IsNone(at); at = _records.Next(at))
        {
            ref List<IdPosition> places = ref byName.GetOrAdd(_records.ValueAt(at).Producer, out _);
            places ??= [];
            places.Add(at);
        }
        return [.. Enumerable.Range(0, byName.Count).Select(i => (byName.KeyArrayAt(i), byName.ValueAt(i)))];
    }

    public void Load(long duration, long maxSize, long added, long duplicates)
    {
        Duration = duration;
        MaxSize = maxSize;
        Added = added;
        Duplicates = duplicates;
    }

    /// <summary>
    /// Stores an idempotency id without incrementing <see cref="Added"/>. Returns false if the entry already has one.
    /// </summary>
    public bool TryLoad(StreamId entry, in IdempotencyRecord item)
    {
        if (!_records.TryAdd(entry, item))
            return false;
        AddMemory(MemoryBytesOf(item), CountedBytesOf(item));
        if (_producers is not null)
            AddToIndex(_producers, entry, item);
        return true;
    }

    private static long MemoryBytesOf(in IdempotencyRecord item) => BytesPerEntry + HeapSize.Array(item.Id.Length);

    private static long CountedBytesOf(in IdempotencyRecord item) => MemoryBytesOf(item) + item.Producer.Length;

    private static void AddToIndex(Dict<Producer> producers, StreamId entry, in IdempotencyRecord item)
    {
        ref Producer producer = ref producers.GetOrAdd(item.Producer, out bool existed);
        if (!existed)
            producer = new Producer(new Dict<StreamId>(), new Queue<StreamId>(), entry);
        producer.EntriesByIdempotencyId.GetOrAdd(item.Id, out _) = entry;
        producer.OldestFirst.Enqueue(entry);
        producer.Last = entry;
    }

    private void SortIndexOf(byte[] name)
    {
        Queue<StreamId> entries = Producers.Find(name).OldestFirst;
        Producers.Remove(name);
        foreach (StreamId entry in entries.Order())
        {
            _records.TryFind(entry, out IdPosition place);
            AddToIndex(Producers, entry, _records.ValueAt(place));
        }
    }

    private Dict<Producer> BuildIndex()
    {
        Dict<Producer> producers = new();
        for (IdPosition at = _records.First; !_records.IsNone(at); at = _records.Next(at))
            AddToIndex(producers, _records.IdAt(at), _records.ValueAt(at));
        return producers;
    }

    private bool IsExpired(StreamId entry, long now) =>
        now > 0 && entry.Milliseconds < (ulong)now && (ulong)now - entry.Milliseconds >= (ulong)(Duration * 1000);

    /// <summary>Discards an id, which must be its producer's oldest.</summary>
    private void Evict(IdPosition place)
    {
        IdempotencyRecord evicted = _records.ValueAt(place);
        ref Producer producer = ref Producers.Find(evicted.Producer);
        producer.OldestFirst.Dequeue();
        int index = producer.EntriesByIdempotencyId.IndexOf(evicted.Id);
        // Keep the mapping if the same idempotency id now refers to a newer entry.
        if (index >= 0 && producer.EntriesByIdempotencyId.ValueAt(index) == _records.IdAt(place))
            producer.EntriesByIdempotencyId.RemoveAt(index);
        if (producer.OldestFirst.Count == 0)
            Producers.Remove(evicted.Producer);
        _records.RemoveAt(place);
        AddMemory(-MemoryBytesOf(evicted), -CountedBytesOf(evicted));
    }

    /// <summary>Adds to the nominal size, and to the size that counts towards maxmemory.</summary>
    private void AddMemory(long bytes, long countedBytes)
    {
        _countedBytes += countedBytes;
        _memory.CountedBytes += countedBytes;
        _bytes += bytes;
        _memory.Bytes += bytes;
    }

    /// <summary>The producer and idempotency id of an entry.</summary>
    internal readonly record struct IdempotencyRecord(byte[] Producer, byte[] Id);

    private record struct Producer(Dict<StreamId> EntriesByIdempotencyId, Queue<StreamId> OldestFirst, StreamId Last);
}
