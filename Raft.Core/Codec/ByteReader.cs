using System.Buffers.Binary;

// Raft.Storage compiles this file too, and so does the server's engine, which must not reference Raft.
#if REDIS_SERVER
namespace Redis.Server.Engine.Formats;
#elif RAFT_CORE
namespace Raft.Core.Codec;
#else
namespace Raft.Storage;
#endif

/// <summary>
/// Reads the fields of a frame or an entry in sequence, as <see cref="ByteWriter"/> wrote them. Throws
/// <see cref="FormatException"/> if the input is truncated.
/// </summary>
internal ref struct ByteReader
{
    private readonly ReadOnlyMemory<byte> _memory;
    private readonly ReadOnlySpan<byte> _span;
    private int _position;

    /// <summary>
    /// Creates a reader that can also return memory slices (<see cref="Bytes"/>, <see cref="Rest"/>).
    /// </summary>
    public ByteReader(ReadOnlyMemory<byte> bytes, int from)
        : this(bytes.Span, from) => _memory = bytes;

    /// <summary>
    /// Creates a reader over a span, which does not support <see cref="Bytes"/> or <see cref="Rest"/>.
    /// </summary>
    public ByteReader(ReadOnlySpan<byte> bytes, int from)
    {
        _span = bytes;
        _position = from;
    }

    public readonly bool IsAtEnd => _position == _span.Length;

    public readonly int Remaining => _span.Length - _position;

    public byte Byte() => _span[Advance(1)];

    public int Int() => BinaryPrimitives.ReadInt32LittleEndian(_span[Advance(4)..]);

    public long Long() => BinaryPrimitives.ReadInt64LittleEndian(_span[Advance(8)..]);

    /// <summary>Reads an optional trailing field that newer versions add; 0 if the frame ends before it.</summary>
    public long OptionalLong() => _span.Length - _position >= sizeof(long) ? Long() : 0;

    /// <summary>
    /// Peeks at an optional field <paramref name="distance"/> bytes ahead without advancing; 0 if the frame ends before
    /// it.
    /// </summary>
    public readonly long PeekLongAt(int distance) => _span.Length - _position - distance >= sizeof(long)
        ? BinaryPrimitives.ReadInt64LittleEndian(_span[(_position + distance)..]) : 0;

    public ReadOnlySpan<byte> Take(int length) => _span.Slice(Advance(length), length);

    public ReadOnlyMemory<byte> Bytes(int length) => _memory.Slice(Advance(length), length);

    public ReadOnlyMemory<byte> Rest() => Bytes(_span.Length - _position);

    /// <summary>
    /// Reads an item count and checks that the remaining bytes can hold that many items of at least
    /// <paramref name="itemSize"/> bytes.
    /// </summary>
    public int Count(int itemSize)
    {
        int count = Int();
        return count >= 0 && (long)count * itemSize <= _span.Length - _position
            ? count
            : throw new FormatException($"The frame or entry has an invalid item count: {count}.");
    }

    private int Advance(int length)
    {
        if (length < 0 || length > _span.Length - _position)
            throw new FormatException("The frame or entry is truncated.");

        int start = _position;
        _position += length;
        return start;
    }
}
