using Raft.Core;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Keys of this group that are on their way to another, and those of which nobody knows whether they have arrived
/// there. The latter are served here as if nothing had happened, also once they are deleted: what the other group may
/// have of them is overwritten or removed by the next attempt. Part of the replicated state.
/// </summary>
internal sealed class MovingKeys
{
    private readonly Dict<Fate> _keys = new();

    private struct Fate
    {
        /// <summary>The entry that locked it last.</summary>
        public EntryId Lock;
        public bool IsLocked;
        public bool IsInDoubt;
    }

    public int Count => _keys.Count;

    /// <summary>How many may not be changed at the moment.</summary>
    public int Locked { get; private set; }

    public IEnumerable<byte[]> Names => Enumerable.Range(0, _keys.Count).Select(_keys.KeyArrayAt);

    public bool IsLocked(ReadOnlySpan<byte> key) =>
        Locked > 0 && _keys.IndexOf(key) is >= 0 and int index && _keys.ValueAt(index).IsLocked;

    public bool IsLockedBy(ReadOnlySpan<byte> key, EntryId entry) =>
        _keys.IndexOf(key) is >= 0 and int index && _keys.ValueAt(index) is { IsLocked: true } fate
            && fate.Lock == entry;

    /// <summary>Whether the key belongs here although it may not exist.</summary>
    public bool Includes(ReadOnlySpan<byte> key) => _keys.Count > 0 && _keys.Contains(key);

    public void Lock(ReadOnlySpan<byte> key, EntryId entry)
    {
        ref Fate fate = ref _keys.GetOrAdd(key, out _);
        Locked += fate.IsLocked ? 0 : 1;
        fate.IsLocked = true;
        fate.Lock = entry;
    }

    /// <summary>The other group may have a copy of the key from now on.</summary>
    public void MarkInDoubt(ReadOnlySpan<byte> key) => _keys.GetOrAdd(key, out _).IsInDoubt = true;

    /// <summary>The key has gone, or is to be forgotten.</summary>
    public void Remove(ReadOnlySpan<byte> key)
    {
        Locked -= IsLocked(key) ? 1 : 0;
        _keys.Remove(key);
    }

    /// <summary>The attempt of an entry, or every attempt (null), is over without success.</summary>
    /// <param name="entry">The entry that locked the keys.</param>
    /// <param name="isInDoubt">Whether they may have arrived all the same.</param>
    public void Release(EntryId? entry, bool isInDoubt)
    {
        for (int i = _keys.Count - 1; i >= 0 && Locked > 0; i--)
        {
            ref Fate fate = ref _keys.ValueAt(i);
            if (!fate.IsLocked || (entry is { } one && fate.Lock != one))
                continue;

            fate.IsLocked = false;
            fate.IsInDoubt |= isInDoubt;
            Locked--;
            if (!fate.IsInDoubt)
                _keys.RemoveAt(i);
        }
    }

    /// <summary>Forgets the keys of slots that are no longer migrating.</summary>
    public void RetainMigrating(ShardTable table)
    {
        foreach (byte[] key in Names.Where(key => table.PlaceOf(KeySlot.Of(key)) != SlotPlace.Migrating).ToArray())
            Remove(key);
    }

    public void Clear()
    {
        _keys.Clear();
        Locked = 0;
    }

    public void Write(ShardWriter writer)
    {
        writer.Count(_keys.Count);
        for (int i = 0; i < _keys.Count; i++)
        {
            Fate fate = _keys.ValueAt(i);
            writer.Bytes(_keys.KeyAt(i)).Entry(fate.Lock)
                .Byte((byte)((fate.IsLocked ? 1 : 0) | (fate.IsInDoubt ? 2 : 0)));
        }
    }

    public void Read(ref ShardReader reader)
    {
        Clear();
        for (int left = reader.Count(); left > 0; left--)
        {
            ref Fate fate = ref _keys.GetOrAdd(reader.Bytes(), out _);
            fate.Lock = reader.Entry();
            byte flags = reader.Byte();
            (fate.IsLocked, fate.IsInDoubt) = ((flags & 1) != 0, (flags & 2) != 0);
            Locked += fate.IsLocked ? 1 : 0;
        }
    }
}
