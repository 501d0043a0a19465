using System.Buffers.Binary;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Once;

/// <summary>
/// An append-only block of the replies that <see cref="StoredReplies"/> keeps. An open-addressing hash index finds a
/// record by its request's token.
/// </summary>
internal sealed class StoredReplyBlock
{
    /// <summary>
    /// The maximum block size, limited by the 16-bit offsets in the index. A larger record gets a block of its own.
    /// </summary>
    public const int MaxBytes = (1 << OffsetBits) * Alignment;

    public const int Alignment = 8;

    // The index has one slot per this many bytes of the block. Most records are longer; if they are shorter, the index
    // fills up before the block does.
    private const int BytesPerSlot = 40;
    private const int OffsetBits = 16;

    // The index. A slot's upper 48 bits are those of the token's hash. Its lower 16 bits are (record offset /
    // Alignment) + 1, so that a slot of 0 means empty.
    private readonly ulong[] _slots;

    public StoredReplyBlock(int size)
    {
        Bytes = GC.AllocateUninitializedArray<byte>(size);
        // An oversized block holds a single record. Its second slot stays empty, which ends a search.
        _slots = new ulong[size > MaxBytes ? 2 : size / BytesPerSlot];
    }

    public byte[] Bytes { get; }

    /// <summary>The number of bytes in use.</summary>
    public int Length { get; private set; }

    public int Count { get; private set; }

    /// <summary>The latest expiry time of any record in the block.</summary>
    public long ExpiresAt { get; private set; }

    public long MemoryBytes => HeapSize.Array(Bytes.Length) + HeapSize.Array(_slots.Length * sizeof(ulong));

    public ReadOnlyMemory<byte> Records => Bytes.AsMemory(0, Length);

    /// <summary>Returns the space for the next record; empty if the block is full, or its index 7/8 full.</summary>
    public Span<byte> GetFreeSpan(int length) =>
        Bytes.Length - Length >= length && Count <= _slots.Length / 8 * 7 ? Bytes.AsSpan(Length, length) : default;

    /// <summary>Indexes the record that was just written to the span returned by <see cref="GetFreeSpan"/>.</summary>
    public void Add(int length, ulong hash, long expiresAt)
    {
        int slot = HomeSlot(hash);
        while (_slots[slot] != 0)
            slot = NextSlot(slot);

        _slots[slot] = (hash >> OffsetBits << OffsetBits) | (uint)(Length / Alignment + 1);
        Length += length;
        Count++;
        ExpiresAt = Math.Max(ExpiresAt, expiresAt);
    }

    /// <summary>Makes every record expire at <paramref name="time"/> at the latest.</summary>
    public void ExpireBy(long time)
    {
        if (ExpiresAt <= time)
            return;

        for (Span<byte> left = Bytes.AsSpan(0, Length); !left.IsEmpty;)
        {
            StoredReply answer = StoredReplies.ReadFirst(left);
            // A record begins with its expiry time.
            BinaryPrimitives.WriteInt64LittleEndian(left, Math.Min(answer.ExpiresAt, time));
            left = left[answer.Length..];
        }

        ExpiresAt = time;
    }

    /// <summary>Prefetches the token's first index slot into the CPU cache.</summary>
    public void Prefetch(ulong hash) => Values.Prefetch.Struct(ref _slots[HomeSlot(hash)]);

    /// <summary>Finds the newest record of a token.</summary>
    public bool TryFind(ReadOnlySpan<byte> token, ulong hash, out StoredReply answer)
    {
        answer = default;
        for (int slot = HomeSlot(hash); _slots[slot] != 0; slot = NextSlot(slot))
        {
            ulong found = _slots[slot];
            if (found >> OffsetBits != hash >> OffsetBits)
                continue;

            int offset = ((ushort)found - 1) * Alignment;
            StoredReply other = StoredReplies.ReadFirst(Bytes.AsSpan(offset));
            if (other.Token.SequenceEqual(token))
                answer = other; // a newer record of the token may follow
        }

        return answer.Length > 0;
    }

    /// <summary>
    /// Adds the tokens in the next <paramref name="count"/> index slots to a Bloom filter. Returns false when no slots
    /// remain.
    /// </summary>
    public bool AddToFilter(ref int slot, int count, TokenFilter filter)
    {
        // A slot serves as its token's hash, because the filter ignores the lower 16 bits.
        Span<ulong> slots = _slots.AsSpan(slot, Math.Min(count, _slots.Length - slot));
        foreach (ulong hash in slots)
            filter.Prefetch(hash);

        foreach (ulong hash in slots)
        {
            if (hash != 0)
                filter.Add(hash);
        }

        slot += slots.Length;
        return slot < _slots.Length;
    }

    /// <summary>The first slot to probe: the upper 32 bits of the hash, scaled to the size of the index.</summary>
    private int HomeSlot(ulong hash) => (int)(((hash >> 32) * (ulong)_slots.Length) >> 32);

    private int NextSlot(int slot) => slot + 1 < _slots.Length ? slot + 1 : 0;
}
