using System.Buffers.Binary;

namespace Redis.Server.Engine.Values;

/// <summary>
/// Redis's intset: sorted integers of one width, byte for byte as in RDB files. This is a mutable struct over an array
/// or a slice of one; copy it only to transfer ownership.
/// </summary>
internal struct IntSet
{
    // The header holds the width of a value in bytes (4 bytes) and the count (4 bytes), both little-endian.
    private const int HeaderSize = 8;

    private byte[] _array;
    private int _start;
    private int _capacity;

    private IntSet(byte[] array)
        : this(array, 0, array.Length)
    {
    }

    /// <summary>
    /// Wraps an intset in a slice of a shared array. The intset moves to an array of its own when it outgrows
    /// <paramref name="sliceLength"/>.
    /// </summary>
    public IntSet(byte[] array, int start, int sliceLength)
    {
        _array = array;
        _start = start;
        _capacity = sliceLength;
    }

    public readonly int Count => BinaryPrimitives.ReadInt32LittleEndian(Storage[4..]);

    /// <summary>The set as Redis stores it.</summary>
    public readonly ReadOnlySpan<byte> Bytes => Storage[..(HeaderSize + Count * Width)];

    public readonly int Capacity => _capacity;

    private readonly int Width => Storage[0];

    private readonly Span<byte> Storage => _array.AsSpan(_start, _capacity);

    public static IntSet Create()
    {
        byte[] bytes = new byte[HeaderSize + 8];
        bytes[0] = sizeof(short);
        return new IntSet(bytes);
    }

    /// <summary>
    /// Validates and copies an untrusted intset. Returns false unless it is non-empty, strictly ascending and of a
    /// known width.
    /// </summary>
    public static bool TryLoad(ReadOnlySpan<byte> bytes, out IntSet set)
    {
        set = default;
        if (bytes.Length < HeaderSize)
            return false;
        uint width = BinaryPrimitives.ReadUInt32LittleEndian(bytes);
        uint count = BinaryPrimitives.ReadUInt32LittleEndian(bytes[4..]);
        if (width is not (2 or 4 or 8) || HeaderSize + (long)width * count != bytes.Length || count == 0)
            return false;
        IntSet loaded = new(bytes.ToArray());
        for (int index = 1; index < loaded.Count; index++)
        {
            if (loaded[index - 1] >= loaded[index])
                return false;
        }
        set = loaded;
        return true;
    }

    public readonly IntSet Clone() => new(Bytes.ToArray());

    /// <summary>The value of rank <paramref name="index"/>.</summary>
    public readonly long this[int index]
    {
        get
        {
            ReadOnlySpan<byte> at = Storage[(HeaderSize + index * Width)..];
            return Width switch
            {
                2 => BinaryPrimitives.ReadInt16LittleEndian(at),
                4 => BinaryPrimitives.ReadInt32LittleEndian(at),
                _ => BinaryPrimitives.ReadInt64LittleEndian(at),
            };
        }
    }

    public readonly bool Contains(long value) => Search(value) >= 0;

    public bool Add(long value)
    {
        int found = Search(value);
        if (found >= 0)
            return false;
        int at = ~found;
        int count = Count;
        int width = WidthOf(value);
        if (width > Width)
            Widen(width);
        width = Width;
        Reserve(HeaderSize + (count + 1) * width);
        Span<byte> values = Storage[HeaderSize..];
        values[(at * width)..(count * width)].CopyTo(values[((at + 1) * width)..]);
        Write(at, value);
        SetCount(count + 1);
        return true;
    }

    public bool Remove(long value)
    {
        int at = Search(value);
        if (at < 0)
            return false;
        int count = Count;
        int width = Width;
        Span<byte> values = Storage[HeaderSize..];
        values[((at + 1) * width)..(count * width)].CopyTo(values[(at * width)..]);
        SetCount(count - 1);
        int size = HeaderSize + (count - 1) * width;
        // Shrink the array if the unused space exceeds half the size, plus 64 bytes.
        if (size + 64 + size / 2 < _capacity)
            MoveTo(CapacityFor(size));
        return true;
    }

    /// <summary>
    /// If the intset lies in a shared array, moves it to an array of its own. An intset never starts at offset 0 of a
    /// shared array, so a positive offset shows that the array is shared.
    /// </summary>
    public void Detach()
    {
        if (_start > 0)
            MoveTo(Bytes.Length);
    }

    /// <inheritdoc cref="Formats.ListPack.TrimExcess"/>
    public void TrimExcess()
    {
        if (_capacity > RecordHeader.MaxBytes && _capacity - Bytes.Length > Bytes.Length / 5)
            MoveTo(Bytes.Length);
    }

    /// <summary>Index of <paramref name="value"/>, or the complement of where it would be.</summary>
    private readonly int Search(long value)
    {
        int low = 0;
        int high = Count - 1;
        if (high >= 0 && value > this[high])
            return ~(high + 1);
        while (low <= high)
        {
            int middle = (int)(((uint)low + (uint)high) >> 1);
            long candidate = this[middle];
            if (candidate == value)
                return middle;
            if (candidate < value)
                low = middle + 1;
            else
                high = middle - 1;
        }
        return ~low;
    }

    private static int WidthOf(long value) => value switch
    {
        >= short.MinValue and <= short.MaxValue => 2,
        >= int.MinValue and <= int.MaxValue => 4,
        _ => 8,
    };

    private void Widen(int width)
    {
        int count = Count;
        IntSet narrow = this;
        this = new IntSet(new byte[CapacityFor(HeaderSize + (count + 1) * width)]);
        Storage[0] = (byte)width;
        SetCount(count);
        for (int index = 0; index < count; index++)
            Write(index, narrow[index]);
    }

    private readonly void Write(int index, long value)
    {
        Span<byte> at = Storage[(HeaderSize + index * Width)..];
        switch (Width)
        {
            case 2: BinaryPrimitives.WriteInt16LittleEndian(at, (short)value); break;
            case 4: BinaryPrimitives.WriteInt32LittleEndian(at, (int)value); break;
            default: BinaryPrimitives.WriteInt64LittleEndian(at, value); break;
        }
    }

    private readonly void SetCount(int count) => BinaryPrimitives.WriteInt32LittleEndian(Storage[4..], count);

    private void Reserve(int size)
    {
        if (size > _capacity)
            MoveTo(CapacityFor(size));
    }

    private void MoveTo(int capacity)
    {
        byte[] own = new byte[capacity];
        Bytes.CopyTo(own);
        this = new IntSet(own);
    }

    /// <summary>Adds an eighth of spare capacity, and rounds up to a multiple of 8 bytes.</summary>
    private static int CapacityFor(int size) => (size + size / 8 + 7) & ~7;
}
