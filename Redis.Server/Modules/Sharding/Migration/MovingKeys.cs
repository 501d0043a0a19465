using Raft.Core;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// The keys that are locked for migration, and the keys in doubt. A key is in doubt if an unfinished attempt may have
/// left a copy in the target group. Clients must not see that outdated copy. So this group keeps serving the key until
/// the next attempt overwrites or deletes the copy, even if a client deletes the key meanwhile. This class is part of
/// the replicated state.
/// </summary>
internal sealed class MovingKeys
{
    // The flags of a key in a snapshot.
    private const int LockedFlag = 1;
    private const int InDoubtFlag = 2;

    private readonly Dict<KeyState> _keys = new();

    private struct KeyState
    {
        /// <summary>The entry that last locked the key.</summary>
        public EntryId Lock;
        public bool IsLocked;
        public bool IsInDoubt;
    }

    /// <summary>The number of locked keys.</summary>
    public int Locked { get; private set; }

    public IEnumerable<byte[]> Keys => Enumerable.Range(0, _keys.Count).Select(_keys.KeyArrayAt);

    public bool IsLocked(ReadOnlySpan<byte> key)
    {
        if (Locked <= 0)
            return false;

        int index = _keys.IndexOf(key);
        return index >= 0 && _keys.ValueAt(index).IsLocked;
    }

    public bool IsLockedBy(ReadOnlySpan<byte> key, EntryId entry)
    {
        int index = _keys.IndexOf(key);
        if (index < 0)
            return false;

        KeyState state = _keys.ValueAt(index);
        return state.IsLocked && state.Lock == entry;
    }

    /// <summary>
    /// Whether the key is locked or in doubt. This group serves such a key even if the key does not exist.
    /// </summary>
    public bool Includes(ReadOnlySpan<byte> key) => _keys.Count > 0 && _keys.Contains(key);

    public void Lock(ReadOnlySpan<byte> key, EntryId entry)
    {
        ref KeyState state = ref _keys.GetOrAdd(key, out _);
        if (!state.IsLocked)
            Locked++;

        state.IsLocked = true;
        state.Lock = entry;
    }

    /// <summary>Records that the target may have a copy of the key.</summary>
    public void MarkPossiblyCopied(ReadOnlySpan<byte> key) => _keys.GetOrAdd(key, out _).IsInDoubt = true;

    public void Remove(ReadOnlySpan<byte> key)
    {
        if (IsLocked(key))
            Locked--;

        _keys.Remove(key);
    }

    /// <summary>Unlocks the keys of a failed attempt.</summary>
    /// <param name="entry">The entry that locked them; null for all attempts.</param>
    /// <param name="isInDoubt">Whether the target may have imported them anyway.</param>
    public void Release(EntryId? entry, bool isInDoubt)
    {
        for (int i = _keys.Count - 1; i >= 0 && Locked > 0; i--)
        {
            ref KeyState state = ref _keys.ValueAt(i);
            if (!state.IsLocked || (entry is { } one && state.Lock != one))
                continue;

            state.IsLocked = false;
            state.IsInDoubt |= isInDoubt;
            Locked--;
            if (!state.IsInDoubt)
                _keys.RemoveAt(i);
        }
    }

    /// <summary>Forgets the keys of slots that are no longer migrating.</summary>
    public void RetainMigrating(ShardTable table)
    {
        foreach (byte[] key in Keys.Where(key => table.PlaceOf(KeySlot.Of(key)) != SlotPlace.Migrating).ToArray())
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
            KeyState state = _keys.ValueAt(i);
            writer.Bytes(_keys.KeyAt(i)).Entry(state.Lock)
                .Byte((byte)((state.IsLocked ? LockedFlag : 0) | (state.IsInDoubt ? InDoubtFlag : 0)));
        }
    }

    public void Read(ref ShardReader reader)
    {
        Clear();
        for (int left = reader.Count(); left > 0; left--)
        {
            ref KeyState state = ref _keys.GetOrAdd(reader.Bytes(), out _);
            state.Lock = reader.Entry();
            byte flags = reader.Byte();
            state.IsLocked = (flags & LockedFlag) != 0;
            state.IsInDoubt = (flags & InDoubtFlag) != 0;
            Locked += state.IsLocked ? 1 : 0;
        }
    }
}
