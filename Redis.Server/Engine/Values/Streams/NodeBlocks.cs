using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>
/// Provides the memory for the nodes (listpacks of entries) of one Redis stream. A large stream gets adjacent slices of
/// large arrays, called blocks. Compared with one array per node, this wastes no space after a full node, and gives the
/// garbage collector fewer objects to move.
/// </summary>
/// <remarks>
/// AllocateNode reserves a generous slice at the end of the current block. When the node is full, SealNode shrinks the
/// slice, and the next node begins right after it:
/// <code>
/// | gap of a removed node | sealed node | sealed node | last node, still growing | free |
/// </code>
/// The first matching row decides what a new node gets:
/// <code>
/// mode          size                    allocation
/// any           first entry over 4 KB   its own array, grown on demand
/// ReusesNodes   any                     a removed node's array, or a new one of 4 KB
/// SavesMemory   stream under 32 KB      its own array, grown on demand
/// SavesMemory   stream under 2 MB       its own array of 4 KB
/// neither       stream under 128 KB     its own array of 4 KB
/// otherwise                             a slice of a block
/// </code>
/// Gaps are never filled. Instead, a block is "vacated": its nodes are copied to arrays of their own, in two ways.
/// <list type="bullet">
/// <item>OnNodeRemoved vacates the removed node's block if it is nearly empty, and may keep it for reuse.</item>
/// <item>TrimExcess vacates and drops every block that is over a tenth unused, if the total unused space exceeds an
/// eighth of the stream.</item>
/// </list>
/// In all methods, streamBytes is the size of all the stream's nodes.
/// </remarks>
internal sealed class NodeBlocks(IdTable<StreamNode> nodes)
{
    // The default of stream-node-max-bytes, and the space reserved for a node. The reserved space is larger because a
    // node's last entry may exceed the limit.
    public const int DefaultNodeSize = 4096;
    private const int NodeCapacity = DefaultNodeSize + 512;

    // No node starts at offset 0 of a block, because ListPack takes offset 0 to mean that it owns the whole array.
    private const int FirstNodeOffset = 8;

    private const int MinBlockSize = 16 * 1024;
    private const int MaxBlockSize = 256 * 1024;

    // A block is no larger than the stream's size divided by this number, which bounds the unused space.
    private const int MinBlockCount = 8;

    // These replace MinBlockSize and MinBlockCount while SavesMemory is set. A stream then uses blocks from a size of
    // 2 MB on (32 times 64 KB), instead of 128 KB (8 times 16 KB).
    private const int SavingMinBlockSize = 64 * 1024;
    private const int SavingMinBlockCount = 32;

    // The block that is being filled, and where its next node begins.
    private byte[]? _currentBlock;
    private int _nextOffset;

    // An emptied block that is kept for reuse.
    private byte[]? _spareBlock;

    // With ReusesNodes, the array of the last removed node.
    private byte[]? _spareNode;

    /// <summary>
    /// Whether a new node takes the array of the last removed node, instead of a slice. It is set for the server's
    /// stream of key changes, which loses old nodes as fast as it gains new ones, and so needs no new arrays.
    /// </summary>
    public bool ReusesNodes { get; set; }

    /// <summary>
    /// Whether blocks are a smaller share of the stream, and a small stream's nodes grow on demand. The stream sets it
    /// from GroupVersion.MemoryBudget on. It changes MEMORY USAGE, whose result a script may store, so log entries of
    /// earlier versions must run without it.
    /// </summary>
    public bool SavesMemory { get; set; }

    /// <summary>
    /// An upper bound of the blocks' bytes that hold no node. It only grows until <see cref="TrimExcess"/> measures it.
    /// </summary>
    public long UnusedBytes { get; private set; }

    /// <summary>Allocates a new last node. Call <see cref="SealNode"/> on the previous last node first.</summary>
    public ListPack AllocateNode(int entryBytes, long streamBytes)
    {
        // ListPack.Create gives the node an array of its own, which grows as needed.
        if (entryBytes > DefaultNodeSize)
            return ListPack.Create();
        if (ReusesNodes)
            return TakeSpareNodeOrCreate();

        bool isSmallStream = streamBytes < MinBlockCount * DefaultNodeSize;
        if (SavesMemory && isSmallStream)
            return ListPack.Create();

        // If the stream is too small for a worthwhile block, the node gets a full-sized array of its own.
        int blockSize = BlockSizeFor(streamBytes);
        int minBlockSize = SavesMemory ? SavingMinBlockSize : MinBlockSize;
        return blockSize < minBlockSize ? ListPack.Create(DefaultNodeSize) : AllocateSlice(blockSize);
    }

    private ListPack TakeSpareNodeOrCreate()
    {
        byte[]? spare = _spareNode;
        _spareNode = null;
        return spare is null ? ListPack.Create(DefaultNodeSize) : ListPack.CreateIn(spare, 0, spare.Length);
    }

    private int BlockSizeFor(long streamBytes)
    {
        int minBlockCount = SavesMemory ? SavingMinBlockCount : MinBlockCount;
        return (int)Math.Min(streamBytes / minBlockCount, MaxBlockSize);
    }

    private ListPack AllocateSlice(int newBlockSize)
    {
        if (_currentBlock is null || _nextOffset + NodeCapacity > _currentBlock.Length)
        {
            _currentBlock = _spareBlock?.Length >= newBlockSize
                ? _spareBlock
                : GC.AllocateUninitializedArray<byte>(newBlockSize);
            _spareBlock = null;
            _nextOffset = FirstNodeOffset;
            UnusedBytes += _currentBlock.Length; // it all counts as unused until TrimExcess measures it
        }

        // SealNode advances _nextOffset, once the node's final size is known.
        return ListPack.CreateIn(_currentBlock, _nextOffset, NodeCapacity);
    }

    /// <summary>Releases the unused capacity of the last node once it is full.</summary>
    public void SealNode(ref StreamNode node)
    {
        if (node.Pack.BackingArray == _currentBlock)
            _nextOffset = node.ShrinkSlice();
        else
            node.Trim();
    }

    /// <summary>
    /// Returns the allocator for a copy of the stream. The current block is now shared, so neither allocator puts
    /// further nodes into it.
    /// </summary>
    public NodeBlocks Share(IdTable<StreamNode> copy)
    {
        _currentBlock = null;
        return new NodeBlocks(copy) { UnusedBytes = UnusedBytes };
    }

    /// <summary>Counts a node's slice as a gap, when the node is removed or about to get its own array.</summary>
    public void OnNodeLeaving(in StreamNode node) => UnusedBytes += node.Pack.IsSlice ? node.Pack.Capacity : 0;

    /// <summary>
    /// If the blocks have much unused space, copies the nodes of the emptier ones to separate arrays. Returns the
    /// change in the memory size of those nodes.
    /// </summary>
    public long TrimExcess(long streamBytes)
    {
        // UnusedBytes is only an upper bound, so it is measured and checked again before anything is copied.
        if (!HasMuchUnusedSpace(streamBytes))
            return 0;

        Dictionary<byte[], long> unused = MeasureUnusedByBlock();
        UnusedBytes = unused.Values.Sum() + (_spareBlock?.Length ?? 0);
        if (_currentBlock is not null && !unused.ContainsKey(_currentBlock))
            _currentBlock = null; // all its nodes are gone
        return HasMuchUnusedSpace(streamBytes) ? VacateSparseBlocks(unused) : 0;
    }

    private bool HasMuchUnusedSpace(long streamBytes) => UnusedBytes > streamBytes / 8;

    private long VacateSparseBlocks(Dictionary<byte[], long> unused)
    {
        long memoryChange = 0;
        for (IdPosition at = nodes.First; !nodes.IsNone(at); at = nodes.Next(at))
        {
            ListPack pack = nodes.ValueAt(at).Pack;
            if (pack.IsSlice && IsSparse(pack.BackingArray))
                memoryChange += MoveToOwnArray(at);
        }

        _currentBlock = _spareBlock = null;
        UnusedBytes = unused.Sum(block => IsSparse(block.Key) ? 0 : block.Value);
        return memoryChange;

        bool IsSparse(byte[] block) => unused[block] > block.Length / 10;
    }

    /// <summary>
    /// Reclaims the space of a node that was removed from the table. Returns the change in the memory size of the other
    /// nodes, which may have to move for that.
    /// </summary>
    public long OnNodeRemoved(StreamId id, in StreamNode removed, long streamBytes)
    {
        if (!AllowsSpareBlock(streamBytes))
            _spareBlock = null;
        OnNodeLeaving(removed);
        if (removed.Pack.IsSlice)
            return VacateBlockIfNearlyEmpty(id, removed, streamBytes);

        byte[] ownArray = removed.Pack.BackingArray;
        if (ReusesNodes && ownArray.Length == DefaultNodeSize && !MayBeSharedWithCopy(removed))
            _spareNode = ownArray;
        return 0;
    }

    // A spare block would be a large part of a small stream.
    private static bool AllowsSpareBlock(long streamBytes) => streamBytes >= MaxBlockSize;

    // Copying the stream, as for a snapshot, raises the table's generation. Both streams share the older nodes.
    private bool MayBeSharedWithCopy(in StreamNode node) => !node.IsUnshared(nodes.Generation);

    /// <summary>
    /// Moves the other nodes out of a removed node's block if few remain, and returns the change in their memory size.
    /// </summary>
    private long VacateBlockIfNearlyEmpty(StreamId id, in StreamNode removed, long streamBytes)
    {
        byte[] block = removed.Pack.BackingArray;
        (IdPosition first, IdPosition end, int liveBytes) = FindNeighboursIn(block, id);
        IdPosition before = nodes.Previous(first);

        // Keep the block if more than a quarter of it is in use. Keep a long stream's first block until that block is
        // empty, because its nodes will be trimmed soon anyway.
        bool isFirstOfLongStream = nodes.IsNone(before) && streamBytes > MaxBlockSize;
        int maxCopiedBytes = isFirstOfLongStream ? 0 : block.Length / 4;
        if (liveBytes > maxCopiedBytes)
            return 0;
        long memoryChange = 0;
        for (IdPosition at = first; at != end; at = nodes.Next(at))
            memoryChange += MoveToOwnArray(at);

        if (_currentBlock == block)
            _currentBlock = null;

        // Reuse overwrites the block, so neither a copy of the stream nor a more distant node may still lie in it.
        bool isUnreferenced = !MayBeSharedWithCopy(removed) && IsBlockBoundary(before) && IsBlockBoundary(end);
        if (isUnreferenced && AllowsSpareBlock(streamBytes))
            _spareBlock = block;
        return memoryChange;
    }

    /// <summary>Finds the consecutive nodes around a removed one that lie in its block. End is exclusive.</summary>
    private (IdPosition First, IdPosition End, int LiveBytes) FindNeighboursIn(byte[] block, StreamId removedId)
    {
        IdPosition first = nodes.Seek(removedId); // finds its successor
        while (IsIn(block, nodes.Previous(first)))
            first = nodes.Previous(first);
        IdPosition end = first;
        int liveBytes = 0;
        for (; IsIn(block, end); end = nodes.Next(end))
            liveBytes += nodes.ValueAt(end).Pack.Capacity;

        return (first, end, liveBytes);
    }

    /// <summary>For each block that holds a node, the bytes that belong to no node.</summary>
    private Dictionary<byte[], long> MeasureUnusedByBlock()
    {
        Dictionary<byte[], long> unused = [];
        for (IdPosition at = nodes.First; !nodes.IsNone(at); at = nodes.Next(at))
        {
            ListPack pack = nodes.ValueAt(at).Pack;
            if (!pack.IsSlice)
                continue;
            byte[] block = pack.BackingArray;
            unused[block] = unused.GetValueOrDefault(block, block.Length) - pack.Capacity;
        }

        return unused;
    }

    private long MoveToOwnArray(IdPosition place)
    {
        ref StreamNode node = ref nodes.ValueForWrite(place);
        long before = node.MemoryBytes;
        node.Detach(nodes.Generation);
        return node.MemoryBytes - before;
    }

    private bool IsIn(byte[] block, IdPosition place) =>
        !nodes.IsNone(place) && nodes.ValueAt(place).Pack.BackingArray == block;

    /// <summary>
    /// Whether the position is past an end of the table or holds a node of another block. A node with its own array is
    /// no boundary, because more nodes of the block may lie beyond it.
    /// </summary>
    private bool IsBlockBoundary(IdPosition place) => nodes.IsNone(place) || nodes.ValueAt(place).Pack.IsSlice;
}
