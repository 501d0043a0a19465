using System.Buffers.Binary;

namespace Redis.Server.Engine;

/// <summary>Reads the little-endian fields of an entry's payload, beginning at an offset.</summary>
/// <exception cref="FormatException">The payload is truncated.</exception>
internal ref struct PayloadReader(ReadOnlySpan<byte> payload, int from)
{
    private ReadOnlySpan<byte> _rest = from <= payload.Length ? payload[from..] : throw Truncated();

    public readonly bool IsAtEnd => _rest.IsEmpty;

    public readonly int Remaining => _rest.Length;

    public byte Byte() => Take(1)[0];

    public int Int() => BinaryPrimitives.ReadInt32LittleEndian(Take(sizeof(int)));

    public long Long() => BinaryPrimitives.ReadInt64LittleEndian(Take(sizeof(long)));

    public EntryPosition Position() => new(Long(), Long());

    /// <summary>Reads a count, and checks that the rest can hold as many items of at least the given size.</summary>
    public int Count(int itemSize) => Int() is >= 0 and int count && (long)count * itemSize <= _rest.Length
        ? count : throw new FormatException("The entry has an invalid item count.");

    public ReadOnlySpan<byte> Take(int length)
    {
        if ((uint)length > (uint)_rest.Length)
            throw Truncated();

        ReadOnlySpan<byte> field = _rest[..length];
        _rest = _rest[length..];
        return field;
    }

    private static FormatException Truncated() => new("The entry is truncated.");
}

/// <summary>
/// Writes fields for <see cref="PayloadReader"/>. Each call returns a writer for the remaining space.
/// </summary>
internal readonly ref struct PayloadWriter(Span<byte> space)
{
    private readonly Span<byte> _space = space;

    public PayloadWriter Put(byte value)
    {
        _space[0] = value;
        return new PayloadWriter(_space[1..]);
    }

    public PayloadWriter Put(int value)
    {
        BinaryPrimitives.WriteInt32LittleEndian(_space, value);
        return new PayloadWriter(_space[sizeof(int)..]);
    }

    public PayloadWriter Put(long value)
    {
        BinaryPrimitives.WriteInt64LittleEndian(_space, value);
        return new PayloadWriter(_space[sizeof(long)..]);
    }

    public PayloadWriter Put(EntryPosition position) => Put(position.Term).Put(position.Index);

    public PayloadWriter Put(ReadOnlySpan<byte> bytes)
    {
        bytes.CopyTo(_space);
        return new PayloadWriter(_space[bytes.Length..]);
    }

    /// <summary>Asserts that the payload is full, which shows that its length was computed correctly.</summary>
    public void End()
    {
        if (!_space.IsEmpty)
            throw new InvalidOperationException($"The payload is {_space.Length} bytes too long.");
    }
}
