using System.Buffers.Binary;

namespace Redis.Server.Data;

/// <summary>Records of <see cref="OnceAnswers"/>, one behind the other, and where the one of a token stands.</summary>
internal sealed class AnswerBlock
{
    /// <summary>The largest but for one that has a single record: a place takes 16 bits.</summary>
    public const int MostBytes = (1 << PlaceBits) * Unit;

    /// <summary>Records begin at a multiple of it.</summary>
    public const int Unit = 8;

    // Few records are so short. A block with more is full before its bytes are.
    private const int BytesASlot = 40;
    private const int PlaceBits = 16;

    // The upper 48 bits of a token's hash, and one more than the place of its record.
    private readonly ulong[] _slots;

    public AnswerBlock(int size)
    {
        Bytes = GC.AllocateUninitializedArray<byte>(size);
        _slots = new ulong[size > MostBytes ? 2 : size / BytesASlot];
    }

    public byte[] Bytes { get; }

    /// <summary>Bytes of its records.</summary>
    public int Length { get; private set; }

    /// <summary>Number of them.</summary>
    public int Count { get; private set; }

    /// <summary>When all of them are due.</summary>
    public long Until { get; private set; }

    public long MemoryBytes => HeapSize.Array(Bytes.Length) + HeapSize.Array(_slots.Length * sizeof(ulong));

    public ReadOnlyMemory<byte> Records => Bytes.AsMemory(0, Length);

    /// <summary>Room for the next record; empty if there is not so much.</summary>
    public Span<byte> Room(int length) =>
        Bytes.Length - Length >= length && Count <= _slots.Length / 8 * 7 ? Bytes.AsSpan(Length, length) : default;

    /// <summary>A record was written there.</summary>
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

    /// <summary>Brings the place where a token is looked for first into the processor's cache.</summary>
    public void Prefetch(ulong hash) => Data.Prefetch.Struct(ref _slots[HomeOf(hash)]);

    /// <summary>The latest record of a token.</summary>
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

    /// <summary>Adds the tokens in some of its slots to a filter. False: there are no more.</summary>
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
