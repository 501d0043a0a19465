using System.Buffers.Binary;

namespace Redis.Server.Engine;

/// <summary>
/// An append-only block of <see cref="OnceAnswers"/> records, with an open-addressing hash index by token.
/// </summary>
internal sealed class AnswerBlock
{
    /// <summary>
    /// The maximum block size, limited by the 16-bit offsets in the index. A larger record gets a block of its own.
    /// </summary>
    public const int MostBytes = (1 << PlaceBits) * Unit;

    /// <summary>The alignment of records, in bytes.</summary>
    public const int Unit = 8;

    // Block bytes per index slot. Few records are this short; a block of such records fills its index first.
    private const int BytesASlot = 40;
    private const int PlaceBits = 16;

    // Each slot holds the upper 48 bits of a token's hash and the record's offset in units, plus one. 0 means empty.
    private readonly ulong[] _slots;

    public AnswerBlock(int size)
    {
        Bytes = GC.AllocateUninitializedArray<byte>(size);
        _slots = new ulong[size > MostBytes ? 2 : size / BytesASlot];
    }

    public byte[] Bytes { get; }

    /// <summary>The number of bytes in use.</summary>
    public int Length { get; private set; }

    /// <summary>The number of records.</summary>
    public int Count { get; private set; }

    /// <summary>The latest expiry time of any record in the block.</summary>
    public long Until { get; private set; }

    public long MemoryBytes => HeapSize.Array(Bytes.Length) + HeapSize.Array(_slots.Length * sizeof(ulong));

    public ReadOnlyMemory<byte> Records => Bytes.AsMemory(0, Length);

    /// <summary>Returns the space for the next record; empty if the block or its index is full.</summary>
    public Span<byte> Room(int length) =>
        Bytes.Length - Length >= length && Count <= _slots.Length / 8 * 7 ? Bytes.AsSpan(Length, length) : default;

    /// <summary>Indexes the record that was just written to the span returned by <see cref="Room"/>.</summary>
    public void Add(int length, ulong hash, long until)
    {
        int slot = HomeOf(hash);
        while (_slots[slot] != 0)
            slot = After(slot);

        _slots[slot] = (hash >> PlaceBits << PlaceBits) | (uint)(Length / Unit + 1);
        Length += length;
        Count++;
        Until = Math.Max(Until, until);
    }

    /// <inheritdoc cref="OnceAnswers.ExpireBy"/>
    public void ExpireBy(long time)
    {
        if (Until <= time)
            return;

        for (Span<byte> left = Bytes.AsSpan(0, Length); !left.IsEmpty;)
        {
            OnceAnswer answer = OnceAnswers.First(left);
            BinaryPrimitives.WriteInt64LittleEndian(left, Math.Min(answer.Until, time));
            left = left[answer.Length..];
        }

        Until = time;
    }

    /// <summary>Prefetches the token's first index slot into the CPU cache.</summary>
    public void Prefetch(ulong hash) => Engine.Prefetch.Struct(ref _slots[HomeOf(hash)]);

    /// <summary>Finds the newest record of a token.</summary>
    public bool TryFind(ReadOnlySpan<byte> token, ulong hash, out OnceAnswer answer)
    {
        answer = default;
        for (int slot = HomeOf(hash); _slots[slot] is not 0 and ulong found; slot = After(slot))
        {
            if (found >> PlaceBits != hash >> PlaceBits)
                continue;

            OnceAnswer other = OnceAnswers.First(Bytes.AsSpan(((ushort)found - 1) * Unit));
            if (other.Token.SequenceEqual(token))
                answer = other;
        }

        return answer.Length > 0;
    }

    /// <summary>
    /// Adds the tokens in the next <paramref name="count"/> index slots to a filter. Returns false when no slots
    /// remain.
    /// </summary>
    public bool TellOf(ref int slot, int count, TokenFilter filter)
    {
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

    private int HomeOf(ulong hash) => (int)(((hash >> 32) * (ulong)_slots.Length) >> 32);

    private int After(int slot) => slot + 1 < _slots.Length ? slot + 1 : 0;
}
