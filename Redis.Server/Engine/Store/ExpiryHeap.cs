using System.Runtime.InteropServices;

namespace Redis.Server.Engine.Store;

/// <summary>
/// The keys with an expiry, earliest first: a 4-ary heap of (time, key index). Each <see cref="KeyEntry"/> stores its
/// heap position plus one as its <c>ExpirySlot</c>, where 0 means no expiry. Ties are broken by key name, so the order
/// is the same on every replica however its heap was built.
/// </summary>
internal class ExpiryHeap
{
    private const int Arity = 4;
    private const int MinCapacity = 16;

    // The items are stored in chunks, so that growing never copies more than one. Only the first chunk starts small.
    private const int ChunkBits = 13;
    private const int ChunkSize = 1 << ChunkBits;
    private const int MaxTtlSamples = 16 * 1024;

    private readonly KeyTable _keys;
    private readonly List<Item[]> _chunks = [[]];
    private int _capacity;

    private struct Item
    {
        public long At; // the expiry time
        public int Entry; // the key's index in the key table
    }

    public ExpiryHeap(KeyTable keys) => _keys = keys;

    public int Count { get; private set; }

    /// <summary>When the soonest key expires; long.MaxValue when none does.</summary>
    public long EarliestTime => Count == 0 ? long.MaxValue : ItemAt(0).At;

    public int EarliestKeyIndex => ItemAt(0).Entry;

    /// <summary>The mean remaining time to live at <paramref name="now"/> (INFO's avg_ttl).</summary>
    public double AverageTtl(long now)
    {
        double sum = 0;
        int samples = Math.Min(Count, MaxTtlSamples);
        for (long i = 0; i < samples; i++)
            sum += Math.Max(0, ItemAt((int)(i * Count / samples)).At - now);
        return samples == 0 ? 0 : sum / samples;
    }

    /// <summary>Returns the expiry time for a non-zero <see cref="KeyEntry.ExpirySlot"/>.</summary>
    public long TimeOf(int slot) => ItemAt(slot - 1).At;

    /// <summary>The index of the key at a zero-based position of the heap.</summary>
    public int KeyIndexAt(int position) => ItemAt(position).Entry;

    /// <summary>Sets or changes the expiry of the key at index <paramref name="entry"/>.</summary>
    public void Set(int entry, long at)
    {
        int position = SlotOf(entry) - 1;
        if (position < 0)
        {
            // The capacity doubles up to one chunk, and then grows by a chunk at a time.
            if (Count == _capacity)
                Resize(_capacity + Math.Clamp(_capacity, MinCapacity, ChunkSize));
            position = Count++;
        }

        Sift(position, new Item { At = at, Entry = entry });
    }

    /// <summary>Removes the expiry of the key at index <paramref name="entry"/>; false if it had none.</summary>
    public virtual bool Remove(int entry)
    {
        ref int slot = ref SlotOf(entry);
        int position = slot - 1;
        if (position < 0)
            return false;
        slot = 0;
        Count--;
        if (position != Count)
            Sift(position, ItemAt(Count));
        // Shrink once three quarters of the capacity, or two whole chunks, are unused.
        int shrinkBelow = Math.Max(_capacity / 4, _capacity - (2 * ChunkSize));
        if (_capacity > MinCapacity && Count < shrinkBelow)
            Resize(_capacity - Math.Min(_capacity / 2, ChunkSize));
        return true;
    }

    /// <summary>
    /// Updates a heap item after its key moved to index <paramref name="entry"/> of the key table.
    /// <paramref name="slot"/> is the key's <c>ExpirySlot</c>.
    /// </summary>
    public void UpdateKeyIndex(int slot, int entry) => ItemAt(slot - 1).Entry = entry;

    /// <summary>Where the slot of the key at an index is stored.</summary>
    protected virtual ref int SlotOf(int entry) => ref _keys.EntryAt(entry).ExpirySlot;

    private ref Item ItemAt(int position) => ref _chunks[position >> ChunkBits][position & (ChunkSize - 1)];

    /// <summary>Resizes the only chunk, or adds or removes one.</summary>
    private void Resize(int capacity)
    {
        if (Math.Max(capacity, _capacity) <= ChunkSize)
            Array.Resize(ref CollectionsMarshal.AsSpan(_chunks)[0], capacity);
        else if (capacity > _capacity)
            _chunks.Add(new Item[ChunkSize]);
        else
            _chunks.RemoveAt(_chunks.Count - 1);
        _capacity = capacity;
    }

    /// <summary>Places an item at a zero-based heap position, and moves it up or down to restore the order.</summary>
    private void Sift(int position, Item item)
    {
        int start = position;
        while (position > 0 && ExpiresBefore(item, ItemAt((position - 1) / Arity)))
        {
            Place(position, ItemAt((position - 1) / Arity));
            position = (position - 1) / Arity;
        }

        if (position == start)
        {
            while (TrySmallestChild(position, out int child) && ExpiresBefore(ItemAt(child), item))
            {
                Place(position, ItemAt(child));
                position = child;
            }
        }

        Place(position, item);
    }

    private bool TrySmallestChild(int position, out int child)
    {
        child = position * Arity + 1;
        if (child >= Count)
            return false;
        int end = Math.Min(child + Arity, Count);
        for (int other = child + 1; other < end; other++)
        {
            if (ExpiresBefore(ItemAt(other), ItemAt(child)))
                child = other;
        }

        return true;
    }

    private void Place(int position, Item item)
    {
        ItemAt(position) = item;
        SlotOf(item.Entry) = position + 1;
    }

    private bool ExpiresBefore(Item left, Item right) =>
        left.At != right.At
            ? left.At < right.At
            : _keys.KeyAt(left.Entry).SequenceCompareTo(_keys.KeyAt(right.Entry)) < 0;
}
