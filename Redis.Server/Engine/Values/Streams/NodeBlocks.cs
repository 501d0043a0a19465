using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>
/// Allocates the nodes (listpacks of entries) of a large stream as adjacent slices of large arrays, called blocks.
/// Compared with one array per node, this wastes no space after a full node, and gives the garbage collector fewer
/// objects to move. A stream that is trimmed as it grows also reuses its blocks.
/// </summary>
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

    // With SavesMemory, a block's share of the stream is divided by this factor, and MinBlockSize is multiplied by it.
    private const int SavingFactor = 4;

    // The block that is being filled, and where its next node begins.
    private byte[]? _block;
    private int _next;

    // An emptied block that is kept for reuse.
    private byte[]? _spareBlock;

    // With ReusesNodes, the array of the last removed node.
    private byte[]? _spareNode;

    /// <summary>
    /// Whether each node gets its own array instead of a slice, and a new node reuses the array of the last removed
    /// node. A stream of any length that is trimmed as it grows then allocates no arrays for nodes.
    /// </summary>
    public bool ReusesNodes { get; set; }

    /// <summary>
    /// Whether less space is reserved ahead. This changes MEMORY USAGE, whose result scripts in old logs may store.
    /// </summary>
    public bool SavesMemory { get; set; }

    /// <summary>An upper bound of the blocks' bytes that hold no node. <see cref="TrimExcess"/> measures it.</summary>
    public long UnusedBytes { get; private set; }

    /// <summary>Allocates a new last node. Call <see cref="SealNode"/> on the previous last node first.</summary>
    /// <param name="entryBytes">The size of the node's first entry.</param>
    /// <param name="streamBytes">The size of all the stream's nodes.</param>
    public ListPack AllocateNode(int entryBytes, long streamBytes)
    {
        if (ReusesNodes && entryBytes <= DefaultNodeSize)
        {
            byte[]? spare = _spareNode;
            _spareNode = null;
            return spare is null ? ListPack.Create(DefaultNodeSize) : ListPack.CreateIn(spare, 0, spare.Length);
        }

        int factor = SavesMemory ? SavingFactor : 1;
        long allowedBlockSize = streamBytes / MinBlockCount / factor;
        int smallestUsefulBlock = factor * MinBlockSize;
        // A large entry or a small stream uses no block. Its node gets an array that grows, or one of the default size.
        if (entryBytes > DefaultNodeSize || (SavesMemory && streamBytes < MinBlockCount * DefaultNodeSize))
            return ListPack.Create();
        if (allowedBlockSize < smallestUsefulBlock)
            return ListPack.Create(DefaultNodeSize);
        if (_block is null || _next + NodeCapacity > _block.Length)
        {
            int size = (int)Math.Min(allowedBlockSize, MaxBlockSize);
            _block = _spareBlock?.Length >= size ? _spareBlock : GC.AllocateUninitializedArray<byte>(size);
            _spareBlock = null;
            _next = FirstNodeOffset;
            UnusedBytes += _block.Length;
        }

        // SealNode advances _next, once the node's final size is known.
        return ListPack.CreateIn(_block, _next, NodeCapacity);
    }

    /// <summary>Releases the unused capacity of the last node once it is full.</summary>
    public void SealNode(ref StreamNode node)
    {
        if (node.Pack.BackingArray == _block)
            _next = node.ShrinkSlice();
        else
            node.Trim();
    }

    /// <summary>
    /// Returns the allocator for a copy of the stream. The current block is now shared, so neither allocator puts
    /// further nodes into it.
    /// </summary>
    public NodeBlocks Share(IdTable<StreamNode> copy)
    {
        _block = null;
        return new NodeBlocks(copy) { UnusedBytes = UnusedBytes };
    }

    /// <summary>Called before a node is removed or copied to an array of its own.</summary>
    public void OnLeaving(in StreamNode node) => UnusedBytes += node.Pack.IsSlice ? node.Pack.Capacity : 0;

    /// <summary>
    /// If the blocks have much unused space, copies the nodes of the emptier ones to separate arrays. Returns the
    /// change in the memory size of those nodes.
    /// </summary>
    public long TrimExcess(long streamBytes)
    {
        // UnusedBytes is only an upper bound, so it is measured and checked again before anything is copied.
        if (UnusedBytes <= streamBytes / 8)
            return 0;

        Dictionary<byte[], long> unused = MeasureUnusedByBlock();
        UnusedBytes = unused.Values.Sum() + (_spareBlock?.Length ?? 0);
        if (_block is not null && !unused.ContainsKey(_block))
            _block = null; // all its nodes are gone
        if (UnusedBytes <= streamBytes / 8)
            return 0;

        long memoryChange = 0;
        for (IdPosition at = nodes.First; !nodes.IsNone(at); at = nodes.Next(at))
        {
            ListPack pack = nodes.ValueAt(at).Pack;
            if (pack.IsSlice && IsSparse(pack.BackingArray))
                memoryChange += Detach(at);
        }

        _block = _spareBlock = null;
        UnusedBytes = unused.Sum(block => IsSparse(block.Key) ? 0 : block.Value);
        return memoryChange;

        bool IsSparse(byte[] block) => unused[block] > block.Length / 10;
    }

    /// <summary>
    /// Called after a node was removed from the table. If few nodes remain in its block, copies them to separate
    /// arrays, so that the block can be freed or reused. Returns the change in the memory size of the copied nodes.
    /// </summary>
    public long Remove(StreamId id, in StreamNode removed, long streamBytes)
    {
        // A spare block would be a large part of a small stream.
        if (streamBytes < MaxBlockSize)
            _spareBlock = null;
        OnLeaving(removed);
        if (!removed.Pack.IsSlice)
        {
            byte[] ownArray = removed.Pack.BackingArray;
            if (ReusesNodes && ownArray.Length == DefaultNodeSize && removed.IsUnshared(nodes.Generation))
                _spareNode = ownArray;
            return 0;
        }

        // Find the block's remaining nodes, from first up to end. They are the removed node's neighbors in the table.
        byte[] block = removed.Pack.BackingArray;
        IdPosition first = nodes.Seek(id);
        while (IsIn(block, nodes.Previous(first)))
            first = nodes.Previous(first);
        IdPosition before = nodes.Previous(first);
        IdPosition end = first;
        int liveBytes = 0;
        for (; IsIn(block, end); end = nodes.Next(end))
            liveBytes += nodes.ValueAt(end).Pack.Capacity;

        // Keep the block if more than a quarter of it is in use. Keep a long stream's first block until that block is
        // empty, because its nodes will be trimmed soon anyway.
        bool isFirstOfLongStream = nodes.IsNone(before) && streamBytes > MaxBlockSize;
        int maxCopiedBytes = isFirstOfLongStream ? 0 : block.Length / 4;
        if (liveBytes > maxCopiedBytes)
            return 0;
        long memoryChange = 0;
        for (IdPosition at = first; at != end; at = nodes.Next(at))
            memoryChange += Detach(at);

        if (_block == block)
            _block = null;

        // Reuse the block only if nothing refers to it: no copy of the stream, and no node further away in the table.
        if (removed.IsUnshared(nodes.Generation) && IsBlockBoundary(before) && IsBlockBoundary(end)
            && streamBytes >= MaxBlockSize)
        {
            _spareBlock = block;
        }
        return memoryChange;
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

    private long Detach(IdPosition place)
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
