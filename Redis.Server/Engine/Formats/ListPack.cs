using System.Buffers.Binary;
using System.Runtime.CompilerServices;

namespace Redis.Server.Engine.Formats;

/// <summary>
/// Redis 7's listpack: small elements stored contiguously, byte for byte as in RDB files and DUMP payloads. A position
/// is the byte offset of an entry, and <see cref="None"/> is past either end. Changing an element invalidates the
/// positions of the later ones. This is a mutable struct over an array or a slice of one, to save an object per
/// collection; copy the struct only to transfer ownership.
/// </summary>
/// <remarks>
/// A header is followed by one entry for each element, and a terminating byte. An entry is the encoded element and then
/// its size, the "back length", which allows walking backwards.
/// </remarks>
internal struct ListPack
{
    public const int None = -1;
    public const int HeaderSize = 6; // the total size (4 bytes) and the element count (2 bytes)
    private const int EmptySize = HeaderSize + 1;
    private const int CountAt = 4;
    private const int HeapAlignment = 8;
    private const int MaxEncodingLength = 5;
    private const int MaxUntrimmedBytes = 512;
    private const int ShrinkSlackBytes = 64;
    private const int CountUnknown = ushort.MaxValue; // the header's count if the real one does not fit

    private byte[] _array;
    private int _start;
    private int _capacity;

    private ListPack(byte[] array)
        : this(array, 0, array.Length)
    {
    }

    /// <summary>
    /// Wraps a listpack in a slice of a shared array. It moves to its own array when it outgrows
    /// <paramref name="sliceLength"/>.
    /// </summary>
    public ListPack(byte[] array, int start, int sliceLength)
    {
        _array = array;
        _start = start;
        _capacity = sliceLength;
    }

    /// <summary>Bytes in use, header and terminator included.</summary>
    public readonly int Size => BinaryPrimitives.ReadInt32LittleEndian(Storage);

    /// <summary>The listpack's bytes, as Redis stores them.</summary>
    public readonly ReadOnlySpan<byte> Bytes => _array.AsSpan(_start, Size);

    public readonly int Capacity => _capacity;

    public readonly bool IsEmpty => Size == EmptySize;

    public readonly byte[] BackingArray => _array;

    /// <summary>Whether the listpack is a slice of a shared array.</summary>
    public readonly bool IsSlice => _start > 0;

    /// <summary>The number of elements. It is O(1) up to 65,534 and requires a scan beyond that.</summary>
    public readonly int Count
    {
        get
        {
            int count = HeaderCount;
            return count != CountUnknown ? count : CountFrom(First);
        }
    }

    public readonly int First => Storage[HeaderSize] == ListPackCodec.End ? None : HeaderSize;

    public readonly int Last => Before(TerminatorAt);

    private readonly int TerminatorAt => Size - 1;

    private readonly int HeaderCount => BinaryPrimitives.ReadUInt16LittleEndian(Storage[CountAt..]);

    private readonly Span<byte> Storage => _array.AsSpan(_start, _capacity);

    public static ListPack Create(int capacity = 16)
    {
        byte[] array = GC.AllocateUninitializedArray<byte>(Math.Max(capacity, EmptySize));
        return CreateIn(array, 0, array.Length);
    }

    /// <summary>Creates an empty listpack in a slice of a shared array.</summary>
    public static ListPack CreateIn(byte[] array, int start, int sliceLength)
    {
        ListPack pack = new(array, start, sliceLength);
        pack.Clear();
        return pack;
    }

    /// <summary>
    /// Validates an untrusted listpack and takes ownership of its array. Returns false if it is malformed.
    /// </summary>
    public static bool TryLoad(byte[] array, out ListPack pack)
    {
        ReadOnlySpan<byte> bytes = array;
        pack = default;
        if (bytes.Length < EmptySize || BinaryPrimitives.ReadUInt32LittleEndian(bytes) != bytes.Length)
            return false;
        int count = 0;
        int position = HeaderSize;
        int end = bytes.Length - 1;
        while (position < end)
        {
            if (end - position < EncodingLength(bytes[position]))
                return false;
            int size = ListPackCodec.SizeAt(bytes[position..]);
            if (size <= 0 || size > end - position)
                return false;
            int next = position + size + ListPackCodec.BackLengthSize(size);
            if (next > end || ListPackCodec.ReadBackLength(bytes, next) != size)
                return false;
            position = next;
            count++;
        }
        int headerCount = BinaryPrimitives.ReadUInt16LittleEndian(bytes[CountAt..]);
        if (bytes[end] != ListPackCodec.End || (headerCount != CountUnknown && headerCount != count))
            return false;
        pack = new ListPack(array);
        return true;
    }

    public readonly ListPack Clone() => new(Bytes.ToArray());

    public readonly PackedElement this[int position] => ListPackCodec.Read(Storage[position..]);

    /// <summary>Reads an element that is known to be an integer.</summary>
    public readonly long IntegerAt(int position)
    {
        byte first = Storage[position];
        return IsOneByteInteger(first) ? first : this[position].Integer;
    }

    public readonly int Next(int position)
    {
        int next = position + EntrySize(position);
        return Storage[next] == ListPackCodec.End ? None : next;
    }

    public readonly int Previous(int position) => Before(position);

    /// <summary>Position of the element at <paramref name="index"/>, from the end when negative.</summary>
    public readonly int Seek(int index)
    {
        int count = HeaderCount;
        if (count != CountUnknown)
        {
            if (index < 0)
                index += count;
            if (index < 0 || index >= count)
                return None;
            // Walk from the nearer end: a negative index walks backwards.
            if (index > count / 2)
                index -= count;
        }
        int position;
        if (index >= 0)
        {
            for (position = First; index > 0 && position != None; index--)
                position = Next(position);
            return position;
        }
        for (position = Last; index < -1 && position != None; index++)
            position = Previous(position);
        return position;
    }

    /// <summary>
    /// Returns the position of the first match at or after <paramref name="from"/>, skipping <paramref name="skip"/>
    /// elements after each comparison.
    /// </summary>
    public readonly int Find(PackedElement element, int from, int skip = 0)
    {
        if (from == None)
            return None;
        ReadOnlySpan<byte> bytes = Storage;
        int position = from;
        int leftToSkip = 0;
        int wantedLength = element.IsInteger ? -1 : element.Text.Length;
        while (bytes[position] != ListPackCodec.End)
        {
            if (leftToSkip == 0)
            {
                bool isMatch = ListPackCodec.IsShortText(bytes[position], out int length)
                    ? length == wantedLength && HasSameBytes(bytes.Slice(position + 1, length), element.Text)
                    : ListPackCodec.Read(bytes[position..]).Equals(element);
                if (isMatch)
                    return position;
                leftToSkip = skip;
            }
            else
            {
                leftToSkip--;
            }
            position = ListPackCodec.Skip(bytes, position);
        }
        return None;
    }

    public void Append(in PackedElement element) => Splice(TerminatorAt, removed: 0, element);

    /// <summary>
    /// Inserts an element at a position, shifting the rest, or appends it if the position is <see cref="None"/>.
    /// </summary>
    public void InsertBefore(int position, in PackedElement element) =>
        Splice(position == None ? TerminatorAt : position, removed: 0, element);

    public void Replace(int position, in PackedElement element) =>
        Splice(position, EntrySize(position), element, isReplacement: true);

    /// <summary>Removes the element at a position, and returns the position of its successor.</summary>
    public int Remove(int position) => RemoveRange(position, 1);

    /// <summary>
    /// Removes up to <paramref name="count"/> elements from a position on, and returns the position of the next one.
    /// </summary>
    public int RemoveRange(int position, int count)
    {
        if (position == None || count <= 0)
            return position;
        int end = position;
        int removed = 0;
        for (; removed < count && Storage[end] != ListPackCodec.End; removed++)
            end += EntrySize(end);
        int headerCount = HeaderCount;
        Resize(position, removed: end - position, added: 0);
        if (headerCount != CountUnknown)
            SetHeaderCount(headerCount - removed);
        return Storage[position] == ListPackCodec.End ? None : position;
    }

    /// <summary>Moves the elements from position <paramref name="tail"/> on to an earlier position.</summary>
    public readonly void MoveTail(int tail, int position)
    {
        // Three reversals rotate the bytes in place.
        Storage[position..tail].Reverse();
        Storage[tail..TerminatorAt].Reverse();
        Storage[position..TerminatorAt].Reverse();
    }

    public void AppendAll(in ListPack other)
    {
        int count = Math.Min(Count + other.Count, CountUnknown);
        int at = TerminatorAt;
        ReadOnlySpan<byte> entries = other.Bytes[HeaderSize..^1];
        Resize(at, removed: 0, added: entries.Length);
        entries.CopyTo(Storage[at..]);
        SetHeaderCount(count);
    }

    /// <summary>Returns the size of the entry for an element with this text.</summary>
    public static int SizeOf(ReadOnlySpan<byte> text)
    {
        if (Numbers.TryParseInteger(text, out long integer))
            return SizeOf(integer);
        int size = ListPackCodec.SizeOfBytes(text.Length);
        return size + ListPackCodec.BackLengthSize(size);
    }

    /// <summary>Returns the size of an integer's entry, whose back length takes one byte.</summary>
    public static int SizeOf(long integer) => ListPackCodec.SizeOf(integer) + 1;

    /// <summary>Reserves capacity for more bytes of elements, to avoid repeated reallocation.</summary>
    public void Reserve(int bytes)
    {
        int needed = checked(Size + bytes);
        if (needed > _capacity)
            MoveToOwnArray(IsEmpty ? needed : CapacityFor(needed));
    }

    /// <summary>
    /// Appends space for encoded elements, which the caller must fill. If the array has to grow, it gets at least
    /// <paramref name="capacity"/> bytes.
    /// </summary>
    public Span<byte> Extend(int elements, int bytes, int capacity)
    {
        int at = TerminatorAt;
        int size = checked(Size + bytes);
        if (size > _capacity)
            MoveToOwnArray(Math.Max(CapacityFor(size), capacity));
        BinaryPrimitives.WriteInt32LittleEndian(Storage, size);
        SetHeaderCount(Math.Min(HeaderCount + elements, CountUnknown));
        Storage[size - 1] = ListPackCodec.End;
        return Storage.Slice(at, bytes);
    }

    /// <summary>Moves the listpack from a shared array to its own.</summary>
    public void Detach()
    {
        if (IsSlice)
            MoveToOwnArray(Size);
    }

    /// <summary>Releases all unused capacity.</summary>
    public void Trim()
    {
        if (_capacity - Size >= HeapAlignment)
            MoveToOwnArray(Size);
    }

    /// <summary>
    /// Unlike <c>Trim</c>, leaves some space to grow, and acts only if clearly more is unused than the eighth
    /// that growth reserves.
    /// </summary>
    public void TrimExcess()
    {
        if (!IsSlice && _capacity > MaxUntrimmedBytes && _capacity - Size > Size / 5)
            MoveToOwnArray(Size + (Size / 16));
    }

    /// <summary>
    /// Shrinks the slice to the bytes in use, and returns the array offset at which the freed space begins.
    /// </summary>
    public int ShrinkSlice()
    {
        int alignedSize = (Size + HeapAlignment - 1) & ~(HeapAlignment - 1);
        _capacity = Math.Min(alignedSize, _capacity);
        return _start + _capacity;
    }

    private readonly int EntrySize(int position) => ListPackCodec.Skip(Storage, position) - position;

    private readonly int Before(int position)
    {
        if (position == HeaderSize)
            return None;
        int size = ListPackCodec.ReadBackLength(Storage, position);
        return position - size - ListPackCodec.BackLengthSize(size);
    }

    private readonly int CountFrom(int position)
    {
        int count = 0;
        for (; position != None; position = Next(position))
            count++;
        return count;
    }

    private readonly void Clear()
    {
        BinaryPrimitives.WriteInt32LittleEndian(Storage, EmptySize);
        SetHeaderCount(0);
        Storage[HeaderSize] = ListPackCodec.End;
    }

    private readonly void SetHeaderCount(int count) =>
        BinaryPrimitives.WriteUInt16LittleEndian(Storage[CountAt..], (ushort)count);

    public void MoveToOwnArray(int capacity)
    {
        byte[] own = GC.AllocateUninitializedArray<byte>(capacity);
        Bytes.CopyTo(own);
        this = new ListPack(own);
    }

    private void Splice(int position, int removed, in PackedElement element, bool isReplacement = false)
    {
        int size = ListPackCodec.SizeOf(element);
        int added = size + ListPackCodec.BackLengthSize(size);
        if (added != removed)
            Resize(position, removed, added);
        ListPackCodec.Write(Storage[position..], element, size);
        int headerCount = HeaderCount;
        if (!isReplacement && headerCount != CountUnknown)
            SetHeaderCount(headerCount + 1);
    }

    /// <summary>
    /// Replaces <paramref name="removed"/> bytes at a position with space for <paramref name="added"/> bytes.
    /// </summary>
    private void Resize(int position, int removed, int added)
    {
        int oldSize = Size;
        int newSize = checked(oldSize + added - removed);
        Span<byte> old = Storage;
        // Reallocate to grow, or to shrink if more than about a third of the capacity would be unused.
        if (newSize > _capacity || newSize + ShrinkSlackBytes + newSize / 2 < _capacity)
        {
            this = new ListPack(GC.AllocateUninitializedArray<byte>(CapacityFor(newSize)));
            old[..position].CopyTo(Storage);
        }

        old[(position + removed)..oldSize].CopyTo(Storage[(position + added)..]);
        BinaryPrimitives.WriteInt32LittleEndian(Storage, newSize);
    }

    /// <summary>
    /// Adds an eighth of spare capacity, which amortizes growth at little memory cost, and rounds up to the heap's
    /// 8-byte alignment.
    /// </summary>
    private static int CapacityFor(int size) => (int)Math.Min(((long)size + size / 8 + 7) & ~7L, Array.MaxLength);

    /// <summary>Compares texts of equal length. Names often share a prefix, so the last byte usually decides.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static bool HasSameBytes(ReadOnlySpan<byte> text, ReadOnlySpan<byte> other) =>
        text.IsEmpty || (text[^1] == other[^1] && text.SequenceEqual(other));

    private static bool IsOneByteInteger(byte first) => first < ListPackCodec.Text6;

    /// <summary>The length of an entry's encoding, which gives its kind and size.</summary>
    private static int EncodingLength(byte first) => first switch
    {
        ListPackCodec.Text32 => MaxEncodingLength,
        >= ListPackCodec.Integer13 and < ListPackCodec.Text32 => 2,
        _ => 1,
    };
}
