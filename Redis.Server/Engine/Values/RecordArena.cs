using System.Numerics;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace Redis.Server.Engine.Values;

/// <summary>
/// Allocates records (a key's name and its small value) in large byte arrays, called blocks. Compared with separate
/// arrays, this saves 24 bytes per record and reduces garbage collection time.
/// </summary>
/// <remarks>
/// Free only queues a record, because the running command may still read it. Recycle then puts its space into the free
/// list for its size. Once more than an eighth of the arena is free, larger free ranges are split for smaller records.
/// <para>
/// "Evacuation" removes the remaining fragmentation, by moving all live records to new blocks. The owner calls
/// <see cref="BeginEvacuation"/>, and then repeats three steps between log entries while IsEvacuating: it calls
/// TryGetNextToEvacuate, calls TryMove, and points the record's key to the new address.
/// </para>
/// </remarks>
internal sealed class RecordArena
{
    /// <summary>The allocation unit in bytes. Record addresses and sizes are expressed in these units.</summary>
    public const int Unit = 8;

    /// <summary>The null address.</summary>
    public const uint NullAddress = uint.MaxValue;

    // An address is the block's index, followed by BlockBits bits for the offset within the block, in units.
    private const int BlockBits = 14;
    private const int BlockUnits = 1 << BlockBits;
    private const int FirstBlockUnits = 1 << 7;

    // Free space up to this many units never triggers defragmentation.
    private const long DefragmentThresholdUnits = 64 * 1024;

    // The most blocks that one search for a record to evacuate scans. After a mass deletion, gigabytes may hold no live
    // record.
    private const int MaxBlocksPerSearch = 16;

    // An evacuation keeps up to this many emptied blocks for reuse. Without reuse, it would create as much garbage as
    // there is data.
    private const int MaxSpareBlocks = 32;

    // _pendingFrees is trimmed if it has grown beyond this capacity.
    private const int MaxPendingFreesCapacity = 16 * 1024;

    private readonly int _maxBlocks;
    private readonly uint[] _freeLists = new uint[RecordHeader.MaxUnits + 1]; // free list heads, by size in units

    // Bit n is set if the free list for size n is not empty.
    private readonly ulong[] _nonEmptyLists = new ulong[(RecordHeader.MaxUnits / 64) + 1];
    private readonly List<uint> _pendingFrees = new(8);
    private readonly Queue<int> _blocksToEvacuate = new();
    private readonly Stack<int> _unusedBlockIndexes = new();
    private readonly Stack<byte[]> _spareBlocks = new();
    private byte[]?[] _blocks = [];
    private bool[] _awaitsEvacuation = [];
    private int _blockCount;

    // The addresses at which the unallocated rest of the current block begins and ends.
    private uint _nextAddress;
    private uint _endAddress;
    private uint _evacuationCursor; // the offset, in units, within the first block of _blocksToEvacuate
    private long _totalUnits; // the size of all blocks
    private long _freeUnits; // the size of all ranges in the free lists

    /// <summary>Creates an empty arena.</summary>
    /// <param name="maxBlocks">The maximum number of blocks. Addresses have 31 bits, which allows 16 GB.</param>
    public RecordArena(int maxBlocks = 1 << (31 - BlockBits))
    {
        _maxBlocks = maxBlocks;
        Array.Fill(_freeLists, NullAddress);
    }

    /// <summary>The bytes used by records. May be read from any thread.</summary>
    public long UsedBytes { get; private set; }

    /// <summary>The bytes of the records that were added since <see cref="Recycle"/>.</summary>
    public long AddedBytes { get; private set; }

    /// <summary>The bytes of the records that were freed since <see cref="Recycle"/>.</summary>
    public long FreedBytes { get; private set; }

    /// <summary>The allocated bytes that hold no record. May be read from any thread.</summary>
    public long SpareBytes => (_totalUnits * Unit) - UsedBytes;

    /// <summary>Whether an evacuation should start, because over a fifth of the arena is free.</summary>
    public bool IsFragmented => IsSlightlyFragmented && _freeUnits > _totalUnits / 5;

    /// <summary>Whether an evacuation should start if memory is short, because over a tenth is free.</summary>
    public bool IsSlightlyFragmented =>
        _freeUnits > DefragmentThresholdUnits && _freeUnits > _totalUnits / 10 && !IsEvacuating;

    public bool IsEvacuating => _blocksToEvacuate.Count > 0;

    /// <summary>Returns the block that contains a record, with its header and the offset of its value.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public byte[] Open(uint address, out RecordHeader header, out int valueStart)
    {
        byte[] block = Locate(address, out int offset);
        header = new RecordHeader(MemoryMarshal.Read<uint>(block.AsSpan(offset)));
        valueStart = offset + RecordHeader.Size + header.NameLength;
        return block;
    }

    public RecordHeader HeaderAt(uint address)
    {
        byte[] block = Locate(address, out int offset);
        return new RecordHeader(MemoryMarshal.Read<uint>(block.AsSpan(offset)));
    }

    public void SetHeader(uint address, RecordHeader header)
    {
        byte[] block = Locate(address, out int offset);
        MemoryMarshal.Write(block.AsSpan(offset), header.Bits);
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public ReadOnlySpan<byte> NameAt(uint address)
    {
        byte[] block = Open(address, out RecordHeader header, out int end);
        return block.AsSpan(end - header.NameLength, header.NameLength);
    }

    public Span<byte> ValueAt(uint address)
    {
        byte[] block = Open(address, out RecordHeader header, out int start);
        return block.AsSpan(start, header.ValueLength);
    }

    public void PrefetchAt(uint address)
    {
        byte[] block = Locate(address, out int offset);
        Prefetch.Bytes(ref block[offset]);
    }

    /// <summary>
    /// Allocates a record with a header and a name; the caller writes the value. Returns <see cref="NullAddress"/> if
    /// the arena is full.
    /// </summary>
    public uint Add(RecordHeader header, ReadOnlySpan<byte> name)
    {
        uint address = Allocate(header.Units);
        if (address == NullAddress)
            return NullAddress;
        AddedBytes += header.Units * Unit;
        SetHeader(address, header);
        byte[] block = Locate(address, out int offset);
        name.CopyTo(block.AsSpan(offset + RecordHeader.Size));
        return address;
    }

    /// <summary>Frees a record. It stays readable until <see cref="Recycle"/>.</summary>
    public void Free(uint address)
    {
        int bytes = HeaderAt(address).Units * Unit;
        UsedBytes -= bytes;
        FreedBytes += bytes;
        _pendingFrees.Add(address);
    }

    /// <summary>Makes freed records reusable. Called after each log entry, when no view of them remains.</summary>
    public void Recycle()
    {
        foreach (uint address in _pendingFrees)
        {
            int units = HeaderAt(address).Units;
            SetHeader(address, RecordHeader.ForFreeRange(units));
            if (!_awaitsEvacuation[address >> BlockBits])
                PushFreeRange(address, units);
        }

        AddedBytes = FreedBytes = 0;
        _pendingFrees.Clear();
        if (_pendingFrees.Capacity > MaxPendingFreesCapacity)
            _pendingFrees.TrimExcess();
    }

    /// <summary>
    /// Starts evacuating all existing blocks (see <see cref="TryGetNextToEvacuate"/>). New records go to new blocks.
    /// </summary>
    public void BeginEvacuation()
    {
        CloseBlock(reusesRest: false);
        for (int block = 0; block < _blockCount; block++)
        {
            if (_blocks[block] is not null)
            {
                _blocksToEvacuate.Enqueue(block);
                _awaitsEvacuation[block] = true;
            }
        }

        Array.Fill(_freeLists, NullAddress);
        Array.Clear(_nonEmptyLists);
        _freeUnits = 0;
        _evacuationCursor = 0;
    }

    /// <summary>
    /// Finds the next live record to evacuate with <see cref="TryMove"/>, and releases emptied blocks. Returns false
    /// when the evacuation is complete, or when a later call must continue the search.
    /// </summary>
    public bool TryGetNextToEvacuate(out uint address)
    {
        for (int passed = 0; passed < MaxBlocksPerSearch && _blocksToEvacuate.TryPeek(out int block); passed++)
        {
            uint end = (uint)_blocks[block]!.Length / Unit;
            while (_evacuationCursor < end)
            {
                address = (uint)block << BlockBits | _evacuationCursor;
                RecordHeader header = HeaderAt(address);
                _evacuationCursor += (uint)header.Units;
                if (header.Kind != RecordKind.Free)
                    return true;
            }

            _blocksToEvacuate.Dequeue();
            ReleaseEvacuatedBlock(block, units: end);
            _evacuationCursor = 0;
        }

        address = NullAddress;
        return false;
    }

    /// <summary>
    /// Copies the record that <see cref="TryGetNextToEvacuate"/> returned. Returns false if the arena is full. In that
    /// case the next search for a record to evacuate finds the same record again.
    /// </summary>
    public bool TryMove(uint address, out uint copy)
    {
        int units = HeaderAt(address).Units;
        copy = Allocate(units);
        if (copy == NullAddress)
        {
            _evacuationCursor -= (uint)units;
            return false;
        }

        UsedBytes -= units * Unit; // Allocate has counted the record a second time
        byte[] from = Locate(address, out int start), to = Locate(copy, out int target);
        from.AsSpan(start, units * Unit).CopyTo(to.AsSpan(target));
        return true;
    }

    private void ReleaseEvacuatedBlock(int block, uint units)
    {
        bool wasLast = _blocksToEvacuate.Count == 0;
        if (wasLast)
            _spareBlocks.Clear();
        else if (units == BlockUnits && _spareBlocks.Count < MaxSpareBlocks)
            _spareBlocks.Push(_blocks[block]!);

        _blocks[block] = null;
        _awaitsEvacuation[block] = false;
        _unusedBlockIndexes.Push(block);
        _totalUnits -= units;
    }

    /// <summary>Resolves an address to its block and byte offset.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private byte[] Locate(uint address, out int offset)
    {
        offset = (int)(address & (BlockUnits - 1)) * Unit;
        return _blocks[address >> BlockBits]!;
    }

    /// <summary>
    /// Takes a free range of exactly this size, or else the next units of the current block, or else other space.
    /// Returns <see cref="NullAddress"/> if the arena is full.
    /// </summary>
    private uint Allocate(int units)
    {
        uint address = _freeLists[units];
        if (address != NullAddress)
        {
            PopFreeRange(address, units);
        }
        else if (_nextAddress + units <= _endAddress)
        {
            address = _nextAddress;
            _nextAddress += (uint)units;
        }
        else
        {
            address = AllocateBeyondCurrentBlock(units);
        }

        if (address != NullAddress)
            UsedBytes += units * Unit;
        return address;
    }

    /// <summary>
    /// Splits a larger free range, or opens a new block. Returns <see cref="NullAddress"/> if the arena is full.
    /// </summary>
    private uint AllocateBeyondCurrentBlock(int units)
    {
        // The last blocks are reserved for an evacuation, which could not start without them.
        int reservedBlocks = IsEvacuating ? 0 : _maxBlocks / 64;
        bool isFull = _blockCount - _unusedBlockIndexes.Count >= _maxBlocks - reservedBlocks;
        bool prefersSplit = isFull || _freeUnits > _totalUnits / 8;
        if (prefersSplit && TrySplit(units, out uint split))
            return split;
        if (isFull)
            return NullAddress;

        CloseBlock(reusesRest: true);
        OpenBlock(units);
        uint address = _nextAddress;
        _nextAddress += (uint)units;
        return address;
    }

    /// <summary>Makes a new block of at least this many units the current one.</summary>
    private void OpenBlock(int units)
    {
        // Double the arena, up to the maximum block size, so that a small keyspace stays small.
        int size = (int)Math.Clamp(BitOperations.RoundUpToPowerOf2((ulong)_totalUnits), FirstBlockUnits, BlockUnits);
        size = Math.Max(size, (int)BitOperations.RoundUpToPowerOf2((uint)units));
        if (!_unusedBlockIndexes.TryPop(out int block))
        {
            block = _blockCount++;
            if (block == _blocks.Length)
            {
                int length = Math.Max(4, block + (block / 2));
                Array.Resize(ref _blocks, length);
                Array.Resize(ref _awaitsEvacuation, length);
            }
        }

        if (size == BlockUnits && _spareBlocks.TryPop(out byte[]? emptied))
            _blocks[block] = emptied;
        else
            _blocks[block] = GC.AllocateUninitializedArray<byte>(size * Unit);
        _totalUnits += size;
        _nextAddress = (uint)block << BlockBits;
        _endAddress = _nextAddress + (uint)size;
    }

    /// <summary>Marks the unused rest of the current block as a free range, which an evacuation can skip.</summary>
    private void CloseBlock(bool reusesRest)
    {
        int rest = (int)(_endAddress - _nextAddress);
        if (rest > 0)
        {
            SetHeader(_nextAddress, RecordHeader.ForFreeRange(rest));
            if (reusesRest)
                PushFreeRange(_nextAddress, rest);
        }

        _nextAddress = _endAddress = 0;
    }

    /// <summary>Allocates from the smallest free range that is larger than the request.</summary>
    private bool TrySplit(int units, out uint address)
    {
        if (!TryFindFreeSize(minUnits: units + 1, out int found))
        {
            address = NullAddress;
            return false;
        }

        address = _freeLists[found];
        PopFreeRange(address, found);
        uint rest = address + (uint)units;
        SetHeader(rest, RecordHeader.ForFreeRange(found - units));
        PushFreeRange(rest, found - units);
        return true;
    }

    /// <summary>Finds the smallest size, from minUnits on, whose free list is not empty.</summary>
    private bool TryFindFreeSize(int minUnits, out int units)
    {
        int word = minUnits / 64;
        ulong bits = word < _nonEmptyLists.Length ? _nonEmptyLists[word] & (ulong.MaxValue << (minUnits & 63)) : 0;
        while (bits == 0 && ++word < _nonEmptyLists.Length)
            bits = _nonEmptyLists[word];
        units = (word * 64) + BitOperations.TrailingZeroCount(bits);
        return bits != 0;
    }

    /// <summary>Pushes a range onto its free list. The address of the next range is stored after the header.</summary>
    private void PushFreeRange(uint address, int units)
    {
        byte[] block = Locate(address, out int offset);
        MemoryMarshal.Write(block.AsSpan(offset + RecordHeader.Size), _freeLists[units]);
        _freeLists[units] = address;
        _nonEmptyLists[units / 64] |= 1UL << (units & 63);
        _freeUnits += units;
    }

    private void PopFreeRange(uint address, int units)
    {
        byte[] block = Locate(address, out int offset);
        _freeLists[units] = MemoryMarshal.Read<uint>(block.AsSpan(offset + RecordHeader.Size));
        if (_freeLists[units] == NullAddress)
            _nonEmptyLists[units / 64] &= ~(1UL << (units & 63));
        else if (Prefetch.IsSupported)
            PrefetchAt(_freeLists[units]); // free ranges lie anywhere, and the next record of this size goes there
        _freeUnits -= units;
    }
}
