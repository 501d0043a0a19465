using System.Buffers.Binary;
using Raft.Core;

namespace Raft.Storage;

/// <summary>
/// Takes the fields of a frame or an entry one after the other, as <see cref="ByteWriter"/> put them. Where they end
/// too early it throws <see cref="FormatException"/>.
/// </summary>
internal ref struct ByteReader
{
    private readonly ReadOnlyMemory<byte> _memory;
    private readonly ReadOnlySpan<byte> _span;
    private int _position;

    /// <summary>For bytes of which parts are kept (<see cref="Bytes"/>, <see cref="Rest"/>).</summary>
    public ByteReader(ReadOnlyMemory<byte> bytes, int from)
        : this(bytes.Span, from) => _memory = bytes;

    /// <summary>For bytes that are only looked at (<see cref="Take"/>).</summary>
    public ByteReader(ReadOnlySpan<byte> bytes, int from)
    {
        _span = bytes;
        _position = from;
    }

    public readonly bool IsAtEnd => _position == _span.Length;

    public byte Byte() => _span[Advance(1)];

    public int Int() => BinaryPrimitives.ReadInt32LittleEndian(_span[Advance(4)..]);

    public long Long() => BinaryPrimitives.ReadInt64LittleEndian(_span[Advance(8)..]);

    /// <summary>A field that newer versions append to a frame; 0 if the frame ends before it.</summary>
    public long LongIfAny() => _span.Length - _position >= sizeof(long) ? Long() : 0;

    /// <summary>
    /// The same for a field further behind, which is not taken: what stands before it is the reader's next.
    /// </summary>
    public readonly long LongBehind(int distance) => _span.Length - _position - distance >= sizeof(long)
        ? BinaryPrimitives.ReadInt64LittleEndian(_span[(_position + distance)..]) : 0;

    public EntryId Id() => new(Long(), Long());

    public SnapshotId SnapshotId() => new(Id(), Long(), (ulong)Long());

    public ReadOnlySpan<byte> Take(int length) => _span.Slice(Advance(length), length);

    public ReadOnlyMemory<byte> Bytes(int length) => _memory.Slice(Advance(length), length);

    public ReadOnlyMemory<byte> Rest() => Bytes(_span.Length - _position);

    /// <summary>
    /// A number of items of at least <paramref name="itemSize"/> bytes each, which the frame must be able to hold.
    /// </summary>
    public int Count(int itemSize)
    {
        int count = Int();
        return count >= 0 && (long)count * itemSize <= _span.Length - _position
            ? count
            : throw new FormatException($"A frame or entry that claims {count} items.");
    }

    private int Advance(int length)
    {
        if (length < 0 || length > _span.Length - _position)
            throw new FormatException("A frame or entry that ends too early.");

        int start = _position;
        _position += length;
        return start;
    }
}
