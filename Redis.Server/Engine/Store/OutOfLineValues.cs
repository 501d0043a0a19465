using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Store;

/// <summary>
/// A key's value that is kept as a separate object because it is large, can grow, or is being modified.
/// </summary>
internal struct OutOfLineValue
{
    public RedisValue Value;

    /// <summary>The key's name, or null while the name is still in <see cref="Record"/>.</summary>
    public byte[]? Name;

    /// <summary>
    /// The address of the key's former record, if the current log entry has moved the value out of it, as HSET does
    /// with a small hash. That record keeps the name and the previous value until the entry has been applied. In a free
    /// slot, this field holds the index of the next free slot instead.
    /// </summary>
    public uint Record;

    /// <summary>The key's index in the keyspace's hash table, or -1 if this slot is free.</summary>
    public int KeyIndex;

    /// <summary>The key's size for the memory limits (<see cref="CountedSize"/>), as last measured.</summary>
    public KeySize Counted;

    /// <summary>The nominal size, as of the end of the last log entry.</summary>
    public long NominalBytes;

    public readonly bool IsFree => KeyIndex < 0;
}

/// <summary>A slab of <see cref="OutOfLineValue"/> slots. Slots never move, and free ones are reused.</summary>
internal sealed class OutOfLineValues
{
    private const int ChunkBits = 8;
    private const int ChunkSize = 1 << ChunkBits;

    private OutOfLineValue[][] _chunks = [];
    private int _count;
    private int _free = -1; // the head of the free list; -1 if it is empty

    public ref OutOfLineValue this[int number] => ref _chunks[number >> ChunkBits][number & (ChunkSize - 1)];

    /// <summary>Allocates a slot and returns its index. The caller must initialize the slot.</summary>
    public int Add()
    {
        if (_free >= 0)
        {
            int free = _free;
            _free = (int)this[free].Record;
            return free;
        }

        int chunk = _count >> ChunkBits;
        if (chunk == _chunks.Length)
            Array.Resize(ref _chunks, chunk + (chunk / 8) + 1);
        _chunks[chunk] ??= new OutOfLineValue[ChunkSize];
        return _count++;
    }

    public void Remove(int slot)
    {
        this[slot] = new OutOfLineValue { KeyIndex = -1, Record = (uint)_free };
        _free = slot;
    }
}
