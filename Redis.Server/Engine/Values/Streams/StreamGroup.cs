namespace Redis.Server.Engine.Values;

/// <summary>
/// A consumer group. Each entry is delivered to one consumer, its owner, and is pending until it is acknowledged. XNACK
/// "releases" a pending entry: the entry loses its owner, so that any consumer can claim it.
/// </summary>
internal sealed class StreamGroup : INamed
{
    public const long UnknownCount = -1;

    private const int OverheadBytes = 250;

    // Pending entries refer to their consumer by number. This is the number for an entry without an owner.
    private const int NoOwner = -1;

    private readonly byte[] _name;
    private readonly MemoryCounter _memory;
    private readonly IdTable<Delivery> _pending;
    private readonly NameTable<StreamConsumer> _consumers;

    // The consumers by number. The numbers of deleted consumers are reused.
    private readonly List<StreamConsumer?> _consumersByNumber;
    private readonly Stack<int> _freeNumbers;

    // An index of the pending entries by delivery time, built on first use.
    private DeliveryOrder? _deliveryOrder;

    public StreamGroup(ReadOnlySpan<byte> name, MemoryCounter memory)
    {
        _name = name.ToArray();
        _memory = memory;
        _pending = new IdTable<Delivery>(memory);
        _consumers = new NameTable<StreamConsumer>();
        _consumersByNumber = [];
        _freeNumbers = [];
        memory.AddGroupOrConsumer(MemoryBytes);
    }

    private StreamGroup(StreamGroup other, MemoryCounter memory)
    {
        _name = other._name;
        _memory = memory;
        _pending = other._pending.Share(memory);
        _consumers = new NameTable<StreamConsumer>(other._consumers.Select(consumer => consumer.Share(memory)));
        _consumersByNumber =
            [.. other._consumersByNumber.Select(consumer => consumer is null ? null : _consumers.Find(consumer.Name))];
        _freeNumbers = new Stack<int>(other._freeNumbers);
        LastDeliveredId = other.LastDeliveredId;
        EntriesRead = other.EntriesRead;
        ReleasedCount = other.ReleasedCount;
        LastReleaseSequence = other.LastReleaseSequence;
        AddPendingMemory(_pending.Count);
        memory.AddGroupOrConsumer(MemoryBytes);
    }

    public ReadOnlySpan<byte> Name => _name;

    /// <summary>The last delivered id. Later entries are new to the group.</summary>
    public StreamId LastDeliveredId { get; set; }

    /// <summary>A cached position of the last delivered entry; not replicated state.</summary>
    public StreamBookmark LastDeliveredBookmark { get; set; }

    /// <summary>
    /// The number of entries since the stream's creation that the group has read or skipped, or -1 if unknown.
    /// </summary>
    public long EntriesRead { get; set; } = UnknownCount;

    /// <summary>The consumers, sorted by name.</summary>
    public IReadOnlyList<StreamConsumer> Consumers => _consumers;

    /// <summary>Entries that were delivered and not acknowledged.</summary>
    public int PendingCount => _pending.Count;

    /// <summary>The number of pending entries that were released (XNACK) and have no owner.</summary>
    public int ReleasedCount { get; private set; }

    /// <summary>
    /// Numbers the releases. A released entry stores its number in place of its delivery time. XCLAIM can set so early
    /// a time too, so the claim order depends on the numbers themselves.
    /// </summary>
    public long LastReleaseSequence { get; private set; }

    /// <summary>
    /// The pending entries in claim order: first the released ones, then the delivered ones, oldest first.
    /// </summary>
    public IEnumerable<StreamId> InClaimOrder => (_deliveryOrder ??= BuildDeliveryOrder()).Ids;

    /// <summary>The lowest pending id. There must be a pending entry.</summary>
    public StreamId FirstPendingId => _pending.IdAt(_pending.First);

    /// <summary>The highest pending id. There must be a pending entry.</summary>
    public StreamId LastPendingId => _pending.IdAt(_pending.Last);

    /// <summary>The group's memory, excluding consumers and pending entries.</summary>
    public long MemoryBytes => OverheadBytes + HeapSize.Array(_name.Length);

    /// <summary>Returns a copy of the group, which shares its tables with this one until either is modified.</summary>
    public StreamGroup Share(MemoryCounter memory) => new(this, memory);

    /// <summary>Advances the last delivered id and the read count if the entry is new to the group.</summary>
    public void RecordRead(StreamValue stream, StreamId id)
    {
        if (id <= LastDeliveredId)
            return;
        bool mayHaveSkippedEntries = LastDeliveredId < stream.FirstId || stream.HasDeletedFrom(LastDeliveredId);
        if (EntriesRead != UnknownCount && !mayHaveSkippedEntries)
            EntriesRead++;
        else if (stream.EntriesAdded > 0)
            EntriesRead = stream.EntriesReadAt(id);
        LastDeliveredId = id;
    }

    public StreamConsumer? FindConsumer(ReadOnlySpan<byte> name) => _consumers.Find(name);

    /// <summary>
    /// Adds a consumer with <paramref name="now"/> as its seen time. Returns null if the name is taken.
    /// </summary>
    public StreamConsumer? AddConsumer(ReadOnlySpan<byte> name, long now)
    {
        if (_consumers.Find(name) is not null)
            return null;
        if (!_freeNumbers.TryPop(out int number))
        {
            number = _consumersByNumber.Count;
            _consumersByNumber.Add(null);
        }

        StreamConsumer added = new(name.ToArray(), number, _memory) { SeenTime = now };
        _consumersByNumber[number] = added;
        _consumers.TryAdd(added);
        return added;
    }

    /// <summary>Removes a consumer with its pending entries, and returns their number.</summary>
    public int RemoveConsumer(StreamConsumer consumer)
    {
        int count = consumer.PendingCount;
        IdTable<StreamConsumer.Nothing> ids = consumer.Pending;
        while (ids.Count > 0)
        {
            if (_pending.TryFind(ids.IdAt(ids.Last), out IdPosition place))
                RemoveAt(place);
            ids.RemoveAt(ids.Last);
        }

        _consumers.Remove(consumer.Name);
        _consumersByNumber[consumer.Number] = null;
        _freeNumbers.Push(consumer.Number);
        _memory.AddGroupOrConsumer(consumer.MemoryBytes, sign: -1);
        return count;
    }

    /// <summary>Subtracts the group's memory from the stream's memory counter when the group is deleted.</summary>
    public void ReleaseMemory()
    {
        foreach (StreamConsumer consumer in _consumers)
        {
            consumer.Pending.Release();
            _memory.AddGroupOrConsumer(consumer.MemoryBytes, sign: -1);
        }

        _deliveryOrder?.Release();
        _pending.Release();
        _memory.AddGroupOrConsumer(MemoryBytes, sign: -1);
        AddPendingMemory(-_pending.Count);
    }

    public void TrimExcess()
    {
        _pending.TrimExcess();
        foreach (StreamConsumer consumer in _consumers)
            consumer.Pending.TrimExcess();
    }

    public bool TryFindPending(StreamId id, out PendingEntry entry)
    {
        bool isFound = _pending.TryFind(id, out IdPosition place);
        entry = isFound ? EntryAt(place) : default;
        return isFound;
    }

    /// <summary>Makes an entry pending for a consumer, replacing any previous owner.</summary>
    public void SetPending(StreamId id, StreamConsumer consumer, long deliveryTime, long deliveryCount) =>
        Store(id, consumer, deliveryTime, deliveryCount);

    /// <summary>Makes an entry pending without an owner (XNACK).</summary>
    public void ReleaseEntry(StreamId id, long deliveryCount)
    {
        LastReleaseSequence++;
        Store(id, owner: null, LastReleaseSequence, deliveryCount);
    }

    public bool Acknowledge(StreamId id)
    {
        if (!_pending.TryFind(id, out IdPosition place))
            return false;
        RemoveFromOwner(_pending.ValueAt(place).Consumer, id);
        RemoveAt(place);
        return true;
    }

    /// <summary>The pending entries between two ids, both included.</summary>
    public PendingCursor Pending(StreamId from, StreamId to) => new(this, null, from, to);

    /// <summary>One consumer's pending entries between two ids, inclusive.</summary>
    public PendingCursor PendingOf(StreamConsumer consumer, StreamId from, StreamId to) =>
        new(this, consumer, from, to);

    /// <summary>
    /// Loads a pending entry without an owner; an RDB file lists the owners afterwards (<see cref="TryLoadOwner"/>).
    /// Returns false for a duplicate.
    /// </summary>
    public bool TryLoadPending(StreamId id, long deliveryTime, long deliveryCount) =>
        TryAddPending(id, new Delivery(deliveryTime, deliveryCount, NoOwner));

    /// <summary>
    /// Marks a loaded entry as released. Call it in the order of the releases. Returns false if it is not pending or
    /// has an owner.
    /// </summary>
    public bool TryLoadReleased(StreamId id)
    {
        if (!_pending.TryFind(id, out IdPosition place) || _pending.ValueAt(place).Consumer != NoOwner)
            return false;
        ref Delivery found = ref _pending.ValueForWrite(place);
        LastReleaseSequence++;
        found = found with { TimeOrSequence = LastReleaseSequence };
        ReleasedCount++;
        return true;
    }

    /// <summary>Returns the released entries in the order of their release.</summary>
    public List<StreamId> GetReleased() => GetReleases().ConvertAll(static entry => entry.Id);

    /// <summary>The same, with the number of each release.</summary>
    public List<(long Sequence, StreamId Id)> GetReleases()
    {
        List<(long Sequence, StreamId Id)> found = [];
        for (IdPosition at = _pending.First; found.Count < ReleasedCount && !_pending.IsNone(at);
            at = _pending.Next(at))
        {
            if (_pending.ValueAt(at).Consumer == NoOwner)
                found.Add((_pending.ValueAt(at).TimeOrSequence, _pending.IdAt(at)));
        }

        found.Sort();
        return found;
    }

    /// <summary>Gives the released entries new numbers, in the order of their release.</summary>
    public void RenumberReleases(Func<int, long> sequenceAt, long last)
    {
        foreach ((int index, StreamId id) in GetReleased().Index())
        {
            TryFindPending(id, out PendingEntry released);
            Store(id, owner: null, sequenceAt(index), released.DeliveryCount);
        }

        LastReleaseSequence = last;
    }

    /// <summary>Assigns the owner of a loaded entry. Returns false if it is not pending or already has one.</summary>
    public bool TryLoadOwner(StreamId id, StreamConsumer consumer)
    {
        if (!_pending.TryFind(id, out IdPosition place) || _pending.ValueAt(place).Consumer != NoOwner)
            return false;
        ref Delivery found = ref _pending.ValueForWrite(place);
        found = found with { Consumer = consumer.Number };
        return consumer.Pending.TryAdd(id, default);
    }

    /// <summary>Adds or replaces a pending entry. Without an owner, it is a released one.</summary>
    private void Store(StreamId id, StreamConsumer? owner, long timeOrSequence, long deliveryCount)
    {
        Delivery delivery = new(timeOrSequence, deliveryCount, owner?.Number ?? NoOwner);

        _deliveryOrder?.Add(delivery.TimeOrSequence, id);
        if (TryAddPending(id, delivery))
            AddToOwner(owner, id);
        else
            ReplacePending(id, owner, delivery);
    }

    private void ReplacePending(StreamId id, StreamConsumer? owner, Delivery delivery)
    {
        _pending.TryFind(id, out IdPosition place);
        ref Delivery found = ref _pending.ValueForWrite(place);
        Delivery before = found;
        found = delivery;

        // The order is a set of (time, id) pairs. If the time is unchanged, the old pair is also the new one.
        if (before.TimeOrSequence != delivery.TimeOrSequence)
            _deliveryOrder?.Remove(before.TimeOrSequence, id);
        if (before.Consumer != delivery.Consumer)
        {
            RemoveFromOwner(before.Consumer, id);
            AddToOwner(owner, id);
        }
    }

    private void AddToOwner(StreamConsumer? owner, StreamId id)
    {
        if (owner is null)
            ReleasedCount++;
        else
            owner.Pending.TryAdd(id, default);
    }

    /// <summary>Removes an entry from its owner's pending list, or from the count of released entries.</summary>
    private void RemoveFromOwner(int consumer, StreamId id)
    {
        if (consumer == NoOwner)
            ReleasedCount--;
        else if (_consumersByNumber[consumer]!.Pending.TryFind(id, out IdPosition place))
            _consumersByNumber[consumer]!.Pending.RemoveAt(place);
    }

    private void RemoveAt(IdPosition place)
    {
        _deliveryOrder?.Remove(_pending.ValueAt(place).TimeOrSequence, _pending.IdAt(place));
        _pending.RemoveAt(place);
        AddPendingMemory(-1);
    }

    private bool TryAddPending(StreamId id, Delivery delivery)
    {
        bool isNew = _pending.TryAdd(id, delivery);
        if (isNew)
            AddPendingMemory(1);
        return isNew;
    }

    private void AddPendingMemory(long entries) => _memory.CountedBytes += entries * CountedSize.PendingEntry;

    private DeliveryOrder BuildDeliveryOrder()
    {
        DeliveryOrder order = new(_memory);
        for (IdPosition at = _pending.First; !_pending.IsNone(at); at = _pending.Next(at))
            order.Add(_pending.ValueAt(at).TimeOrSequence, _pending.IdAt(at));
        return order;
    }

    private PendingEntry EntryAt(IdPosition place)
    {
        Delivery delivery = _pending.ValueAt(place);
        StreamId id = _pending.IdAt(place);
        if (delivery.Consumer == NoOwner)
            return new PendingEntry(id, null, 0, delivery.Count);
        return new PendingEntry(id, _consumersByNumber[delivery.Consumer], delivery.TimeOrSequence, delivery.Count);
    }

    /// <summary>
    /// Enumerates pending entries. During the enumeration their owner, delivery time and delivery count may change, but
    /// no entry may be added or removed.
    /// </summary>
    internal struct PendingCursor
    {
        private readonly StreamGroup _group;
        private readonly StreamConsumer? _consumer;
        private readonly StreamId _to;
        private IdPosition _next;

        public PendingCursor(StreamGroup group, StreamConsumer? consumer, StreamId from, StreamId to)
        {
            _group = group;
            _consumer = consumer;
            _to = to;
            _next = consumer is null ? group._pending.Seek(from) : consumer.Pending.Seek(from);
        }

        public PendingEntry Current { get; private set; }

        public bool MoveNext() => _consumer is null ? MoveNextOfGroup() : MoveNextOf(_consumer);

        private bool MoveNextOfGroup()
        {
            IdTable<Delivery> pending = _group._pending;
            if (pending.IsNone(_next) || pending.IdAt(_next) > _to)
                return false;

            Current = _group.EntryAt(_next);
            _next = pending.Next(_next);
            return true;
        }

        private bool MoveNextOf(StreamConsumer consumer)
        {
            IdTable<StreamConsumer.Nothing> ids = consumer.Pending;
            if (ids.IsNone(_next) || ids.IdAt(_next) > _to)
                return false;

            _group._pending.TryFind(ids.IdAt(_next), out IdPosition placeInGroup);
            Current = _group.EntryAt(placeInGroup);
            _next = ids.Next(_next);
            return true;
        }
    }

    private readonly record struct Delivery(long TimeOrSequence, long Count, int Consumer);
}
