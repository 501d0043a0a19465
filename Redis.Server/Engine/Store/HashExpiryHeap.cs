using System.Runtime.InteropServices;

namespace Redis.Server.Engine.Store;

/// <summary>
/// The hashes with expiring fields, by the earliest expiry of each. A <see cref="KeyEntry"/> has no space for a second
/// slot, so this class keeps the slots by key index, in pages that are created on first use.
/// </summary>
internal sealed class HashExpiryHeap(KeyTable keys) : ExpiryHeap(keys)
{
    private const int PageBits = 8;
    private const int PageSize = 1 << PageBits;

    private readonly List<int[]?> _slots = [];

    public override bool Remove(int entry) => Contains(entry) && base.Remove(entry);

    /// <summary>Follows the key table, whose last key has filled the gap of one that is not in this heap.</summary>
    public void OnKeyRemoved(int index, int last)
    {
        if (Contains(last))
        {
            Point(SlotOf(last), index);
            SlotOf(last) = 0;
        }

        // One spare page stays, for a number of keys that oscillates.
        if (_slots.Count > (last >> PageBits) + 2)
            _slots.RemoveAt(_slots.Count - 1);
    }

    /// <summary>Follows the key table, whose key i has moved to <paramref name="indexes"/>[i].</summary>
    public void Permute(ReadOnlySpan<int> indexes)
    {
        foreach (int[]? page in _slots)
            page.AsSpan().Clear();
        for (int position = 0; position < Count; position++)
            Point(slot: position + 1, indexes[KeyIndexAt(position)]);
    }

    protected override ref int SlotOf(int entry)
    {
        int page = entry >> PageBits;
        if (page >= _slots.Count)
            CollectionsMarshal.SetCount(_slots, page + 1);
        int[] slots = _slots[page] ??= new int[PageSize];
        return ref slots[entry & (PageSize - 1)];
    }

    private bool Contains(int entry) =>
        entry >> PageBits < _slots.Count && _slots[entry >> PageBits]?[entry & (PageSize - 1)] > 0;

    private void Point(int slot, int entry)
    {
        UpdateKeyIndex(slot, entry);
        SlotOf(entry) = slot;
    }
}
