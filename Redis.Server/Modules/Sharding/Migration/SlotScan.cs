namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Lists one page of the keys in some slots, to find those that have yet to migrate. As with SCAN, a full iteration
/// returns every key that exists throughout. Each page needs a new instance, and examines about <c>size</c> keys.
/// </summary>
/// <remarks>
/// The scan uses the keyspace's index of keys by slot, if there is one. A cursor has one of three forms:
/// <code>
/// 0                               the start, or the end
/// below 2^32                      an ordinary SCAN cursor over the whole keyspace
/// (slot + 1) * 2^32 + remaining   continue in the index, where that many keys of the slot remain
/// </code>
/// A slot's keys are visited from the newest to the oldest, so the remaining ones are its oldest. Adding a key does not
/// affect them, and deleting one can only make the next page repeat a key.
/// </remarks>
internal sealed class SlotScan(ShardState state, Keyspace keyspace, List<SlotRange> ranges, int size)
{
    private const int SlotShift = 32;

    // While the index is incomplete, each call indexes this many keys (about 10 ms of work) and lists none of them.
    private const int IndexingStep = 100_000;

    private readonly List<byte[]> _found = [];

    public IReadOnlyList<byte[]> Found => _found;

    /// <summary>Fills <see cref="Found"/> and returns the next cursor.</summary>
    public long Next(long cursor)
    {
        if (cursor == 0)
        {
            // An unfinished migration may have left the target group a copy of a key that has since been deleted here.
            // Such keys are listed too, because migrating them deletes the copy.
            _found.AddRange(state.Moving.Keys.Where(key => Includes(KeySlot.Of(key)) && keyspace.Peek(key).IsNone));
        }

        bool isOrdinaryCursor = cursor is > 0 and < 1L << SlotShift;
        if (keyspace.Slots is not { } index || isOrdinaryCursor)
            return NextOfAll((ulong)cursor);

        index.Step(IndexingStep);
        if (!index.IsComplete)
            return CursorOf(slot: 0, remaining: int.MaxValue); // the start again; a cursor of 0 would end the scan
        return NextOfSlots(index, cursor);
    }

    private static long CursorOf(int slot, int remaining) => ((long)(slot + 1) << SlotShift) | (uint)remaining;

    private long NextOfSlots(SlotIndex index, long cursor)
    {
        int first = Math.Max(0, (int)(cursor >> SlotShift) - 1);
        int examined = 0;
        for (int slot = first; slot < KeySlot.Count; slot++)
        {
            if (index.CountOf(slot) == 0 || !Includes(slot))
                continue;

            int remaining = index.CountOf(slot);
            if (slot == first && cursor != 0)
                remaining = Math.Min((int)cursor, remaining); // resume within the slot

            foreach (int entry in index.EnumerateOldest(slot, remaining))
            {
                if (examined == size)
                    return CursorOf(slot, remaining);

                examined++;
                remaining--;
                Add(entry);
            }
        }

        return 0;
    }

    private long NextOfAll(ulong cursor)
    {
        List<int> entries = [];
        do
        {
            cursor = keyspace.Scan(cursor, entries);
        }
        while (cursor != 0 && entries.Count < size);
        entries.ForEach(entry =>
        {
            if (Includes(KeySlot.Of(keyspace.KeyAt(entry))))
                Add(entry);
        });
        return (long)cursor;
    }

    private void Add(int entry)
    {
        if (!keyspace.IsExpiredAt(entry))
            _found.Add(keyspace.KeyAt(entry).ToArray());
    }

    private bool Includes(int slot) => ranges.Exists(range => range.Includes(slot));
}
