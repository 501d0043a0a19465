using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Store;

/// <summary>
/// Counts and lists the keys of a cluster hash slot without a scan of the database, as CLUSTER GETKEYSINSLOT needs.
/// Each slot has a doubly linked list of keys. That costs 8 bytes per key, so the lists exist only while needed.
/// </summary>
/// <remarks>
/// A key is identified by its index in the <see cref="KeyTable"/>. The lists are built in steps, and hold only the
/// first <see cref="_indexedCount"/> keys of the table. Results are therefore partial until IsComplete.
/// </remarks>
internal sealed class SlotIndex(KeyTable keys)
{
    private const int ChunkBits = 12;
    private const int ChunkSize = 1 << ChunkBits;
    private const int StepSize = 64;
    private const int PrefetchDistance = 8;

    // A link is a key index + 1; 0 means none.
    private readonly int[] _heads = new int[KeySlot.Count];
    private readonly int[] _counts = new int[KeySlot.Count];
    private readonly List<Links[]> _chunks = [];
    private int _indexedCount;

    private struct Links
    {
        public int Next;
        public int Previous;
    }

    public bool IsComplete => _indexedCount == keys.Count;

    /// <summary>
    /// The number of keys in a slot once <see cref="IsComplete"/>, including expired ones not yet removed.
    /// </summary>
    public int CountOf(int slot) => _counts[slot];

    /// <summary>Indexes some more of the existing keys.</summary>
    public void Step(int maxKeys = StepSize)
    {
        for (; maxKeys > 0 && _indexedCount < keys.Count; maxKeys--)
        {
            if (Prefetch.IsSupported && _indexedCount + PrefetchDistance < keys.Count)
                keys.PrefetchValue(_indexedCount + PrefetchDistance);
            Link(_indexedCount++);
        }
    }

    public void Complete() => Step(int.MaxValue);

    /// <summary>
    /// Indexes a key that was appended to the table, unless the incremental build will reach it later.
    /// </summary>
    public void OnKeyAdded(int keyIndex, ReadOnlySpan<byte> key)
    {
        if (keyIndex == _indexedCount)
            Link(_indexedCount++, KeySlot.Of(key));
    }

    /// <summary>Updates the index before a key is removed and the last key takes its place.</summary>
    public void OnKeyRemoving(int keyIndex)
    {
        int last = keys.Count - 1;
        bool wasIndexed = keyIndex < _indexedCount;
        if (wasIndexed)
            Unlink(keyIndex);
        // The last key moves to the removed key's position. If the last key is already linked, its links move with it.
        // If not, it is linked now, provided that the incremental build has already passed that position.
        if (last < _indexedCount)
        {
            if (keyIndex != last)
                Renumber(last, keyIndex);
            _indexedCount = last;
        }
        else if (wasIndexed)
        {
            Link(keyIndex, KeySlot.Of(keys.KeyAt(last)));
        }
    }

    /// <summary>
    /// Enumerates the last <paramref name="count"/> keys of a slot's list, which are its oldest. A scan resumes by
    /// passing the number of keys that it has yet to visit. New keys are inserted at the head, so the scan misses no
    /// key even if keys were added or removed meanwhile.
    /// </summary>
    public IEnumerable<int> EnumerateOldest(int slot, int count)
    {
        int link = _heads[slot];
        for (int toSkip = _counts[slot] - count; toSkip > 0; toSkip--)
            link = At(link - 1).Next;
        for (; link != 0; link = At(link - 1).Next)
            yield return link - 1;
    }

    public IEnumerable<int> KeysOf(int slot) => EnumerateOldest(slot, _counts[slot]);

    private void Link(int keyIndex) => Link(keyIndex, KeySlot.Of(keys.KeyAt(keyIndex)));

    private void Link(int keyIndex, int slot)
    {
        if (keyIndex >> ChunkBits == _chunks.Count)
            _chunks.Add(new Links[ChunkSize]);
        int head = _heads[slot];
        At(keyIndex) = new Links { Next = head };
        if (head != 0)
            At(head - 1).Previous = keyIndex + 1;
        _heads[slot] = keyIndex + 1;
        _counts[slot]++;
    }

    private void Unlink(int keyIndex)
    {
        Links links = At(keyIndex);
        int slot = KeySlot.Of(keys.KeyAt(keyIndex));
        IncomingLink(slot, links) = links.Next;
        if (links.Next != 0)
            At(links.Next - 1).Previous = links.Previous;
        _counts[slot]--;
    }

    private void Renumber(int from, int to)
    {
        Links links = At(from);
        At(to) = links;
        IncomingLink(KeySlot.Of(keys.KeyAt(from)), links) = to + 1;
        if (links.Next != 0)
            At(links.Next - 1).Previous = to + 1;
    }

    /// <summary>
    /// Given a key's own links, returns the link that points to that key: the head of the slot's list, or the previous
    /// key's Next.
    /// </summary>
    private ref int IncomingLink(int slot, in Links links) =>
        ref links.Previous == 0 ? ref _heads[slot] : ref At(links.Previous - 1).Next;

    private ref Links At(int keyIndex) => ref _chunks[keyIndex >> ChunkBits][keyIndex & (ChunkSize - 1)];
}
