namespace Redis.Server.Data;

/// <summary>
/// What producers have added to a stream lately, each entry under an id of theirs, so that nothing is added twice (XADD
/// with IDMP). An entry is remembered for <see cref="Duration"/> from the time in its id on, and so many of each
/// producer.
/// </summary>
internal sealed class StreamProducers
{
    public const long LongestDuration = 86_400;
    public const long HighestMost = 10_000;
    public const long DefaultDuration = 100;
    public const long DefaultMost = 100;

    // Table entries, a place in a queue, and the headers of what they refer to.
    private const int BytesAnEntry = 120;

    private readonly MemoryTally _tally;
    private readonly IdTable<Sent> _sent;

    // Made from the table above when it is asked for: a copy that only a snapshot reads does without.
    private Dict<Producer>? _producers;
    private long _bytes;

    public StreamProducers(MemoryTally tally)
    {
        _tally = tally;
        _sent = new IdTable<Sent>(tally);
    }

    private StreamProducers(StreamProducers other, MemoryTally tally)
    {
        _tally = tally;
        _sent = other._sent.Share(tally);
        (Duration, Most, Added, Duplicates) = (other.Duration, other.Most, other.Added, other.Duplicates);
        Weigh(other._bytes);
    }

    /// <summary>In seconds.</summary>
    public long Duration { get; private set; } = DefaultDuration;

    /// <summary>Entries of one producer that are remembered.</summary>
    public long Most { get; private set; } = DefaultMost;

    /// <summary>Entries that came with an id of a producer.</summary>
    public long Added { get; set; }

    /// <summary>Those that were there already.</summary>
    public long Duplicates { get; set; }

    /// <summary>Whether there is nothing to tell of them.</summary>
    public bool IsIdle => (Duration, Most, Added, Duplicates) == (DefaultDuration, DefaultMost, 0, 0) && _sent.Count == 0;

    /// <summary>All that is remembered, some of it perhaps for too long, by the ids of the entries.</summary>
    public IdTable<Sent> All => _sent;

    private Dict<Producer> Producers => _producers ??= Index();

    /// <summary>A copy that changes apart from this one.</summary>
    public StreamProducers Share(MemoryTally tally) => new(this, tally);

    /// <summary>Other limits make it forget everything, as in Redis.</summary>
    public void Configure(long duration, long most)
    {
        if (duration == Duration && most == Most)
            return;
        (Duration, Most) = (duration, most);
        while (_sent.Count > 0)
            Forget(_sent.First);
    }

    /// <summary>The entry that a producer has added under an id, if it is remembered.</summary>
    public bool TryFind(ReadOnlySpan<byte> producer, ReadOnlySpan<byte> id, long now, out StreamId entry)
    {
        while (_sent.Count > 0 && IsOver(_sent.IdAt(_sent.First), now))
            Forget(_sent.First);
        entry = default;
        int index = Producers.IndexOf(producer);
        int place = index < 0 ? -1 : Producers.ValueAt(index).Entries.IndexOf(id);
        if (place >= 0)
            entry = Producers.ValueAt(index).Entries.ValueAt(place);
        return place >= 0;
    }

    /// <summary>Remembers an entry, behind which there is none yet.</summary>
    public void Add(ReadOnlySpan<byte> producer, ReadOnlySpan<byte> id, StreamId entry)
    {
        int index = Producers.IndexOf(producer);
        while (index >= 0 && Producers.ValueAt(index).Order.Count >= Most)
        {
            _sent.TryFind(Producers.ValueAt(index).Order.Peek(), out IdPlace oldest);
            Forget(oldest);
            index = Producers.IndexOf(producer);
        }

        byte[] name = index < 0 ? producer.ToArray() : Producers.KeyArrayAt(index);
        TryLoad(entry, new Sent(name, id.ToArray()));
        Added++;
    }

    /// <summary>How many producers and how many ids are remembered at a time.</summary>
    public (int Producers, int Ids) CountAt(long now)
    {
        Dict<bool> names = new();
        int ids = 0;
        for (IdPlace at = _sent.Last; !_sent.IsNone(at) && !IsOver(_sent.IdAt(at), now); at = _sent.Previous(at), ids++)
            names.GetOrAdd(_sent.ValueAt(at).Producer, out _) = true;
        return (names.Count, ids);
    }

    /// <summary>Where the entries of each producer are, first ones first.</summary>
    public List<(byte[] Name, List<IdPlace> Places)> ByName()
    {
        Dict<List<IdPlace>> byName = new();
        for (IdPlace at = _sent.First; !_sent.IsNone(at); at = _sent.Next(at))
            (byName.GetOrAdd(_sent.ValueAt(at).Producer, out _) ??= []).Add(at);
        return [.. Enumerable.Range(0, byName.Count).Select(i => (byName.KeyArrayAt(i), byName.ValueAt(i)))];
    }

    /// <summary>Sets what a file says, before its entries come.</summary>
    public void Load(long duration, long most, long added, long duplicates) =>
        (Duration, Most, Added, Duplicates) = (duration, most, added, duplicates);

    /// <summary>Remembers an entry without counting it; false when something is remembered of it.</summary>
    public bool TryLoad(StreamId entry, in Sent sent)
    {
        if (!_sent.TryAdd(entry, sent))
            return false;
        Weigh(CostOf(sent));
        if (_producers is not null)
            Index(_producers, entry, sent);
        return true;
    }

    private static long CostOf(in Sent sent) => BytesAnEntry + HeapSize.Array(sent.Id.Length);

    private static void Index(Dict<Producer> producers, StreamId entry, in Sent sent)
    {
        ref Producer producer = ref producers.GetOrAdd(sent.Producer, out bool existed);
        if (!existed)
            producer = new Producer(new Dict<StreamId>(), new Queue<StreamId>());
        producer.Entries.GetOrAdd(sent.Id, out _) = entry;
        producer.Order.Enqueue(entry);
    }

    private Dict<Producer> Index()
    {
        Dict<Producer> producers = new();
        for (IdPlace at = _sent.First; !_sent.IsNone(at); at = _sent.Next(at))
            Index(producers, _sent.IdAt(at), _sent.ValueAt(at));
        return producers;
    }

    private bool IsOver(StreamId entry, long now) =>
        now > 0 && entry.Milliseconds < (ulong)now && (ulong)now - entry.Milliseconds >= (ulong)(Duration * 1000);

    /// <summary>Forgets an entry that is the oldest of its producer.</summary>
    private void Forget(IdPlace place)
    {
        Sent sent = _sent.ValueAt(place);
        ref Producer producer = ref Producers.Find(sent.Producer);
        producer.Order.Dequeue();
        int index = producer.Entries.IndexOf(sent.Id);
        if (index >= 0 && producer.Entries.ValueAt(index) == _sent.IdAt(place))
            producer.Entries.RemoveAt(index);
        if (producer.Order.Count == 0)
            Producers.Remove(sent.Producer);
        _sent.RemoveAt(place);
        Weigh(-CostOf(sent));
    }

    private void Weigh(long bytes)
    {
        _bytes += bytes;
        _tally.Bytes += bytes;
    }

    /// <summary>An entry that a producer has added.</summary>
    /// <param name="Producer">Its name.</param>
    /// <param name="Id">What it calls the entry.</param>
    internal readonly record struct Sent(byte[] Producer, byte[] Id);

    private readonly record struct Producer(Dict<StreamId> Entries, Queue<StreamId> Order);
}
