namespace Redis.Server.Engine;

/// <summary>
/// The keys with an expiry, earliest first: a 4-ary heap of (time, key index). Each <see cref="KeyEntry"/> stores its
/// heap position plus one as its <c>ExpirySlot</c>, where 0 means no expiry. Ties are broken by key name, so the order
/// is the same on every replica however its heap was built.
/// </summary>
internal sealed class ExpiryHeap
{
    private const int Arity = 4;

    private readonly KeyTable _keys;
    private Item[] _items = [];

    private struct Item
    {
        public long At; // the expiry time
        public int Entry; // the key's index in the key table
    }

    public ExpiryHeap(KeyTable keys) => _keys = keys;

    /// <summary>Number of expiring keys.</summary>
    public int Count { get; private set; }

    /// <summary>Bytes of the heap.</summary>
    public long TableBytes => _items.Length * 16L;

    /// <summary>When the soonest key expires; long.MaxValue when none does.</summary>
    public long EarliestTime => Count == 0 ? long.MaxValue : _items[0].At;

    /// <summary>The index of the key that expires first.</summary>
    public int EarliestKeyIndex => _items[0].Entry;

    /// <summary>The mean remaining time to live at <paramref name="now"/> (INFO's avg_ttl).</summary>
    public double AverageTtl(long now)
    {
        double sum = 0;
        for (int i = 0; i < Count; i++)
            sum += Math.Max(0, _items[i].At - now);
        return Count == 0 ? 0 : sum / Count;
    }

    /// <summary>Returns the expiry time for a non-zero <see cref="KeyEntry.ExpirySlot"/>.</summary>
    public long TimeOf(int slot) => _items[slot - 1].At;

    /// <summary>Sets or changes the expiry of the key at index <paramref name="entry"/>.</summary>
    public void Set(int entry, long at)
    {
        int slot = _keys.EntryAt(entry).ExpirySlot - 1;
        if (slot < 0)
        {
            if (Count == _items.Length)
                Array.Resize(ref _items, Math.Max(16, Count + Count / 2));
            slot = Count++;
        }

        Sift(slot, new Item { At = at, Entry = entry });
    }

    /// <summary>Removes the expiry of the key at index <paramref name="entry"/>; false if it had none.</summary>
    public bool Remove(int entry)
    {
        ref KeyEntry key = ref _keys.EntryAt(entry);
        int slot = key.ExpirySlot - 1;
        if (slot < 0)
            return false;
        key.ExpirySlot = 0;
        Count--;
        if (slot != Count)
            Sift(slot, _items[Count]);
        if (Count < _items.Length / 4)
            Array.Resize(ref _items, _items.Length / 2);
        return true;
    }

    /// <summary>
    /// Updates a heap item after its key moved to index <paramref name="entry"/> of the key table.
    /// <paramref name="slot"/> is the key's <c>ExpirySlot</c>.
    /// </summary>
    public void UpdateKeyIndex(int slot, int entry) => _items[slot - 1].Entry = entry;

    /// <summary>Empties the heap. The key table must be cleared with it.</summary>
    public void Clear()
    {
        Count = 0;
        _items = [];
    }

    /// <summary>Places an item at a zero-based heap position, and moves it up or down to restore the order.</summary>
    private void Sift(int slot, Item item)
    {
        int start = slot;
        while (slot > 0 && ExpiresBefore(item, _items[(slot - 1) / Arity]))
        {
            Place(slot, _items[(slot - 1) / Arity]);
            slot = (slot - 1) / Arity;
        }

        if (slot == start)
        {
            while (TrySmallestChild(slot, out int child) && ExpiresBefore(_items[child], item))
            {
                Place(slot, _items[child]);
                slot = child;
            }
        }

        Place(slot, item);
    }

    private bool TrySmallestChild(int slot, out int child)
    {
        child = slot * Arity + 1;
        if (child >= Count)
            return false;
        int end = Math.Min(child + Arity, Count);
        for (int other = child + 1; other < end; other++)
        {
            if (ExpiresBefore(_items[other], _items[child]))
                child = other;
        }

        return true;
    }

    private void Place(int slot, Item item)
    {
        _items[slot] = item;
        _keys.EntryAt(item.Entry).ExpirySlot = slot + 1;
    }

    private bool ExpiresBefore(Item left, Item right) =>
        left.At != right.At
            ? left.At < right.At
            : _keys.KeyAt(left.Entry).SequenceCompareTo(_keys.KeyAt(right.Entry)) < 0;
}
