using System.Buffers.Binary;
using System.Collections;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Once;

/// <summary>The records that a block had at one moment. Later appends and releases do not affect them.</summary>
internal readonly struct FrozenReplies(ReadOnlyMemory<byte> records, BitArray? released, int liveBytes)
{
    /// <summary>Returns the records that were not released, which takes a copy if some were. Thread-safe.</summary>
    public ReadOnlyMemory<byte> Read()
    {
        if (released is null)
            return records;

        byte[] live = GC.AllocateUninitializedArray<byte>(liveBytes);
        for (int offset = 0, copied = 0; offset < records.Length;)
        {
            int length = StoredReplies.ReadFirst(records.Span[offset..]).Length;
            if (!released[StoredReplyBlock.BitOf(offset)])
            {
                records.Span.Slice(offset, length).CopyTo(live.AsSpan(copied));
                copied += length;
            }

            offset += length;
        }

        return live;
    }
}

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

    // The released records (BitOf); null while there are none. Their bytes stay, because a snapshot may need them.
    private BitArray? _released;

    // An oversized block holds a single record. Its second slot stays empty, which ends a search.
    public StoredReplyBlock(int size)
        : this(size, slots: size > MaxBytes ? 2 : size / BytesPerSlot)
    {
    }

    private StoredReplyBlock(int size, int slots)
    {
        Bytes = GC.AllocateUninitializedArray<byte>(size);
        _slots = new ulong[slots];
    }

    public byte[] Bytes { get; }

    /// <summary>The number of bytes in use.</summary>
    public int Length { get; private set; }

    /// <summary>The number of records, including the released ones.</summary>
    public int Count { get; private set; }

    /// <summary>The number of records that have not been released.</summary>
    public int LiveCount { get; private set; }

    /// <summary>The part of <see cref="Length"/> that has not been released.</summary>
    public int LiveBytes { get; private set; }

    public int ReleasedBytes => Length - LiveBytes;

    /// <summary>The latest expiry time of any record in the block.</summary>
    public long ExpiresAt { get; private set; }

    public long MemoryBytes => HeapSize.Array(Bytes.Length) + HeapSize.Array(_slots.Length * sizeof(ulong));

    /// <summary>A number for the record at an offset. It is unique, because every record has a header.</summary>
    public static int BitOf(int offset) => offset / StoredReplies.HeaderSize;

    /// <summary>Copies the live records of some blocks, in their order, into a block without free space.</summary>
    public static StoredReplyBlock Merge(List<StoredReplyBlock> blocks)
    {
        StoredReplyBlock merged = new(
            blocks.Sum(static block => block.LiveBytes), slots: 2 * blocks.Sum(static block => block.LiveCount));
        foreach (StoredReplyBlock block in blocks)
        {
            for (int offset = 0; offset < block.Length;)
            {
                StoredReply record = block.RecordAt(offset);
                if (!block.IsReleased(offset))
                {
                    block.Bytes.AsSpan(offset, record.Length).CopyTo(merged.Bytes.AsSpan(merged.Length));
                    merged.Add(record.Length, SipHash.Hash(record.Token), record.ExpiresAt);
                }

                offset += record.Length;
            }
        }

        return merged;
    }

    public FrozenReplies Freeze() =>
        new(Bytes.AsMemory(0, Length), _released is null ? null : new BitArray(_released), LiveBytes);

    public StoredReply RecordAt(int offset) => StoredReplies.ReadFirst(Bytes.AsSpan(offset));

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
        LiveBytes += length;
        Count++;
        LiveCount++;
        ExpiresAt = Math.Max(ExpiresAt, expiresAt);
    }

    /// <summary>Hides a record that <see cref="Find"/> has returned.</summary>
    public void Release(int offset)
    {
        // An oversized block has its only record at offset 0.
        _released ??= new BitArray(BitOf(Math.Min(Bytes.Length, MaxBytes)));
        _released[BitOf(offset)] = true;
        LiveBytes -= RecordAt(offset).Length;
        LiveCount--;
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

    /// <summary>The offset of a token's newest record that has not been released; -1 if there is none.</summary>
    public int Find(ReadOnlySpan<byte> token, ulong hash)
    {
        int newest = -1;
        for (int slot = HomeSlot(hash); _slots[slot] != 0; slot = NextSlot(slot))
        {
            ulong found = _slots[slot];
            if (found >> OffsetBits != hash >> OffsetBits)
                continue;

            int offset = OffsetOf(found);
            if (!IsReleased(offset) && RecordAt(offset).Token.SequenceEqual(token))
                newest = offset; // a newer record of the token may follow
        }

        return newest;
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
            if (hash != 0 && !IsReleased(OffsetOf(hash)))
                filter.Add(hash);
        }

        slot += slots.Length;
        return slot < _slots.Length;
    }

    private static int OffsetOf(ulong slot) => ((ushort)slot - 1) * Alignment;

    private bool IsReleased(int offset) => _released is not null && _released[BitOf(offset)];

    /// <summary>The first slot to probe: the upper 32 bits of the hash, scaled to the size of the index.</summary>
    private int HomeSlot(ulong hash) => (int)(((hash >> 32) * (ulong)_slots.Length) >> 32);

    private int NextSlot(int slot) => slot + 1 < _slots.Length ? slot + 1 : 0;
}
