using System.Buffers.Binary;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace Redis.Server.Engine.Values;

/// <summary>
/// An address in <see cref="ElementBlocks"/>, stored in six bytes. The offset needs only two of them, because every
/// element begins within the first 64 KB of its block.
/// </summary>
[StructLayout(LayoutKind.Sequential, Pack = 2)]
internal readonly struct ElementAddress(long address)
{
    private readonly int _block = (int)(address >> 32);
    private readonly ushort _offset = checked((ushort)(address & uint.MaxValue));

    public static implicit operator ElementAddress(long address) => new(address);

    public static implicit operator long(ElementAddress address) => ((long)address._block << 32) + address._offset;
}

/// <summary>
/// The bytes of one collection's elements, in blocks, so that the garbage collector sees no object per element. An
/// element is a key and a text (a hash field's value), each preceded by its length. Its address is its block's index in
/// the upper 32 bits, and its offset in the lower ones.
/// </summary>
/// <remarks>
/// Elements are only appended, and a freed range is never reused. A span, or a copy from <see cref="Freeze"/>, thus
/// stays readable. The owner reclaims memory by "evacuating" a block: it adds the live elements again, and frees the
/// old copies. A block whose elements are all freed is "emptied". Releasing it leaves its index "vacant", for reuse.
/// Only an array that the owner hands back as <see cref="Recycled"/> is overwritten.
/// </remarks>
internal sealed class ElementBlocks
{
    private const int MinGrowthBytes = 96;
    private const int MaxBlockBytes = 32 * 1024;

    // Up to this size, a full block is enlarged instead of starting another, because each block has an overhead.
    private const int MaxResizedBytes = 2048;

    // A longer element gets a block of its own.
    private const int MaxSharedBytes = MaxBlockBytes / 8;

    // A length below this value is stored in one byte. A greater or equal one is stored as this byte and then 32 bits.
    private const byte LongLength = byte.MaxValue;
    private const int None = -1;

    private Block[] _blocks = [];
    private int _indexCount; // including the vacant ones

    // The index of the block to which short elements are appended.
    private int _current = None;

    // The index after which BeginEvacuation continues its search.
    private int _lastEvacuated;

    // The heads of two lists, which are linked through Block.Next.
    private int _firstEmptied = None;
    private int _firstVacant = None;
    private int _vacantCount;

    private LongKeyHashes _hashes;

    private struct Block
    {
        public byte[]? Bytes;
        public int Length; // the bytes appended so far, including freed ones
        public int FreedBytes;
        public int Next;
    }

    /// <summary>The bytes of the elements that are in use.</summary>
    public long LiveBytes { get; private set; }

    /// <summary>The bytes of freed elements whose blocks are not yet released.</summary>
    public long FreedBytes { get; private set; }

    /// <summary>
    /// Whether _blocks, which never shrinks, is worth rebuilding: most of its indexes are vacant, and there is more
    /// than one vacant index for each KB of elements.
    /// </summary>
    public bool IsSparse => _vacantCount > 2 + (_indexCount / 2) && _vacantCount > LiveBytes / 1024;

    /// <summary>A released array that nothing reads any more. The next block of its size takes it.</summary>
    public byte[]? Recycled { get; set; }

    // The capacity that is added at a time. It follows the size of the collection, so that little stays unused.
    private int GrowthBytes => (int)Math.Clamp(LiveBytes / 16, MinGrowthBytes, MaxBlockBytes);

    public ReadOnlySpan<byte> KeyAt(long address)
    {
        int offset = OffsetOf(address);
        return Read(_blocks[BlockIndexOf(address)].Bytes!, ref offset);
    }

    public Span<byte> TextAt(long address)
    {
        byte[] bytes = _blocks[BlockIndexOf(address)].Bytes!;
        int offset = OffsetOf(address);
        Read(bytes, ref offset); // skips the key
        return Read(bytes, ref offset);
    }

    /// <summary>The bytes that an element takes in its block.</summary>
    public int SizeAt(long address) => SizeOf(KeyAt(address)) + SizeOf(TextAt(address));

    public static int SizeOf(ReadOnlySpan<byte> key, ReadOnlySpan<byte> text) => checked(SizeOf(key) + SizeOf(text));

    /// <summary>The hash that a key was added with, or <see cref="LongKeyHashes.Unknown"/>.</summary>
    public uint KeptHashAt(long address) => KeyAt(address).Length >= LongKeyHashes.MinKeyBytes
        ? _hashes.Get(BlockIndexOf(address), OffsetOf(address)) : LongKeyHashes.Unknown;

    /// <summary>Appends an element and returns its address.</summary>
    public long Add(ReadOnlySpan<byte> key, ReadOnlySpan<byte> text = default, uint hash = LongKeyHashes.Unknown)
    {
        int size = SizeOf(key, text);
        int index = size > MaxSharedBytes ? AddBlock(size) : SharedBlockFor(size);
        ref Block block = ref _blocks[index];
        long address = AddressOf(index, block.Length);
        if (key.Length >= LongKeyHashes.MinKeyBytes && size <= MaxSharedBytes)
            _hashes.Set(index, block.Bytes!.Length, block.Length, hash);
        Append(ref block, key);
        Append(ref block, text);
        LiveBytes += size;
        return address;
    }

    /// <summary>Frees an element. Its address stays valid until <see cref="ReleaseEmptied"/>.</summary>
    public void Free(long address)
    {
        int index = BlockIndexOf(address);
        int size = SizeAt(address);
        _blocks[index].FreedBytes += size;
        FreedBytes += size;
        LiveBytes -= size;
        if (index != _current) // the current block may get more elements, until CloseCurrent
            QueueIfEmptied(index);
    }

    /// <summary>Releases the blocks whose elements have all been freed.</summary>
    public void ReleaseEmptied()
    {
        while (_firstEmptied != None)
        {
            int index = _firstEmptied;
            ref Block block = ref _blocks[index];
            _firstEmptied = block.Next;
            FreedBytes -= block.FreedBytes;
            _vacantCount++;
            _hashes.Release(index);
            block = new Block { Next = _firstVacant };
            _firstVacant = index;
        }
    }

    /// <summary>
    /// Chooses a block with at least the average share of freed bytes, and returns the addresses at which its elements
    /// begin and end. Nothing more is added to that block. <see cref="FreedBytes"/> must be positive.
    /// </summary>
    public (long Start, long End) BeginEvacuation()
    {
        Block block;
        do
        {
            _lastEvacuated = (_lastEvacuated + 1) % _indexCount;
            block = _blocks[_lastEvacuated];
        }
        while (block.FreedBytes == 0 || IsLessFreedThanAverage(block));
        if (_lastEvacuated == _current)
            CloseCurrent();
        long start = AddressOf(_lastEvacuated, offset: 0);
        return (start, start + block.Length);
    }

    public byte[] ArrayAt(long address) => _blocks[BlockIndexOf(address)].Bytes!;

    /// <summary>Gives back the capacity that was reserved when the collection was larger.</summary>
    public void TrimExcess()
    {
        if (_current != None)
            TrimCurrent(GrowthBytes);
    }

    /// <summary>Returns a copy for reading, which shares the blocks and keeps all present addresses valid.</summary>
    public ElementBlocks Freeze() => new() { _blocks = _blocks[.._indexCount] };

    private static long AddressOf(int blockIndex, int offset) => ((long)blockIndex << 32) + offset;

    private static int BlockIndexOf(long address) => (int)(address >> 32);

    private static int OffsetOf(long address) => (int)address;

    private static int SizeOf(ReadOnlySpan<byte> part) =>
        part.Length + (part.Length < LongLength ? 1 : 1 + sizeof(int));

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static Span<byte> Read(byte[] bytes, scoped ref int offset)
    {
        int length = bytes[offset++];
        if (length == LongLength)
        {
            length = BinaryPrimitives.ReadInt32LittleEndian(bytes.AsSpan(offset));
            offset += sizeof(int);
        }

        offset += length;
        return bytes.AsSpan(offset - length, length);
    }

    private static void Append(ref Block block, ReadOnlySpan<byte> part)
    {
        Span<byte> target = block.Bytes.AsSpan(block.Length, SizeOf(part));
        target[0] = (byte)Math.Min(part.Length, LongLength);
        if (part.Length >= LongLength)
            BinaryPrimitives.WriteInt32LittleEndian(target[1..], part.Length);
        part.CopyTo(target[^part.Length..]);
        block.Length += target.Length;
    }

    /// <summary>Compares the freed share of one block with that of all blocks, without dividing.</summary>
    private bool IsLessFreedThanAverage(Block block) =>
        block.FreedBytes * (LiveBytes + FreedBytes) < block.Length * FreedBytes;

    /// <summary>Makes space for a short element in the current block or a new one, and returns its index.</summary>
    private int SharedBlockFor(int size)
    {
        if (_current != None && _blocks[_current].Length + size <= _blocks[_current].Bytes!.Length)
            return _current;
        // Grow by a multiple of this element's size. Elements often have equal sizes, and then fill the block exactly.
        int growth = Math.Max(1, GrowthBytes / size) * size;
        if (_current != None && _blocks[_current].Length + growth <= MaxResizedBytes)
        {
            Array.Resize(ref _blocks[_current].Bytes, _blocks[_current].Length + growth);
            return _current;
        }

        if (_current != None)
            TrimCurrent(maxSpareBytes: _blocks[_current].Length / 32);
        CloseCurrent();
        _current = AddBlock(growth);
        return _current;
    }

    private void TrimCurrent(int maxSpareBytes)
    {
        ref Block block = ref _blocks[_current];
        if (block.Bytes!.Length - block.Length > maxSpareBytes)
            Array.Resize(ref block.Bytes, block.Length);
    }

    private void CloseCurrent()
    {
        if (_current != None)
            QueueIfEmptied(_current);
        _current = None;
    }

    private void QueueIfEmptied(int index)
    {
        ref Block block = ref _blocks[index];
        if (block.FreedBytes == block.Length)
        {
            block.Next = _firstEmptied;
            _firstEmptied = index;
        }
    }

    private int AddBlock(int capacity)
    {
        int index = _firstVacant;
        if (index != None)
        {
            _firstVacant = _blocks[index].Next;
            _vacantCount--;
        }
        else
        {
            index = _indexCount++;
        }

        if (index == _blocks.Length)
            Array.Resize(ref _blocks, index + (index / 2) + 2);
        byte[] bytes = Recycled?.Length == capacity ? Recycled : GC.AllocateUninitializedArray<byte>(capacity);
        Recycled = null;
        _blocks[index] = new Block { Bytes = bytes };
        return index;
    }
}
