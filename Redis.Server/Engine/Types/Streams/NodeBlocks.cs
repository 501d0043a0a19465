namespace Redis.Server.Engine;

/// <summary>
/// Allocates the nodes (listpacks of entries) of a large stream as adjacent slices of large arrays, called blocks. A
/// full node wastes no space, the garbage collector has nothing to move, and a stream that is trimmed as it grows
/// reuses its blocks.
/// </summary>
internal sealed class NodeBlocks(IdTable<StreamNode> nodes)
{
    // The default of stream-node-max-bytes, and the space reserved for a node. The reserve is larger because a node's
    // last entry may exceed the limit.
    private const int DefaultNodeSize = 4096;
    private const int NodeCapacity = DefaultNodeSize + 512;

    // Offset 0 is skipped, because it marks a listpack that has its own array.
    private const int FirstNodeOffset = 8;

    private const int MinBlockSize = 16 * 1024;
    private const int MaxBlockSize = 256 * 1024;

    // A block is no larger than the stream's size divided by this number, which bounds the unused space.
    private const int MinBlockCount = 8;

    // The block that is being filled, and where its next node begins.
    private byte[]? _block;
    private int _next;

    // An emptied block that is kept for reuse.
    private byte[]? _spareBlock;

    /// <summary>Allocates a new last node. The previous one must have been closed.</summary>
    /// <param name="entryBytes">The size of the node's first entry.</param>
    /// <param name="streamBytes">The size of all the stream's nodes.</param>
    public ListPack AllocateNode(int entryBytes, long streamBytes)
    {
        if (entryBytes > DefaultNodeSize)
            return ListPack.Create();
        if (streamBytes < MinBlockCount * MinBlockSize)
            return ListPack.Create(DefaultNodeSize);
        if (_block is null || _next + NodeCapacity > _block.Length)
        {
            int size = (int)Math.Min(streamBytes / MinBlockCount, MaxBlockSize);
            _block = _spareBlock?.Length >= size ? _spareBlock : GC.AllocateUninitializedArray<byte>(size);
            _spareBlock = null;
            _next = FirstNodeOffset;
        }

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

    /// <summary>Stops filling the current block, because a copy of the stream now shares it.</summary>
    public void Share() => _block = null;

    /// <summary>
    /// Handles a removed node. If few nodes remain in its block, they are copied to arrays of their own, and the block
    /// is kept for reuse unless a copy of the stream shares it. Returns the change in the moved nodes' memory.
    /// </summary>
    public long Remove(StreamId id, in StreamNode removed, long streamBytes)
    {
        if (streamBytes < MaxBlockSize)
            _spareBlock = null;
        byte[] block = removed.Pack.BackingArray;
        if (!removed.Pack.IsSlice)
            return 0;

        // The nodes of a block are adjacent in the table too, apart from those that have already moved out.
        IdPosition first = nodes.Seek(id);
        IdPosition before = nodes.Previous(first);
        for (; IsIn(block, before); before = nodes.Previous(before))
            first = before;
        IdPosition end = first;
        int liveBytes = 0;
        for (; IsIn(block, end); end = nodes.Next(end))
            liveBytes += nodes.ValueAt(end).Pack.Capacity;

        // Nodes at the start of a long stream will be trimmed soon, so they are not worth moving.
        if (liveBytes > (nodes.IsNone(before) && streamBytes > MaxBlockSize ? 0 : block.Length / 4))
            return 0;
        long memoryChange = 0;
        for (IdPosition at = first; at != end; at = nodes.Next(at))
        {
            ref StreamNode node = ref nodes.ValueForWrite(at);
            memoryChange -= node.MemoryBytes;
            node.Detach(nodes.Generation);
            memoryChange += node.MemoryBytes;
        }

        if (_block == block)
            _block = null;
        if (removed.IsUnshared(nodes.Generation) && IsBlockBoundary(before) && IsBlockBoundary(end)
            && streamBytes >= MaxBlockSize)
        {
            _spareBlock = block;
        }
        return memoryChange;
    }

    private bool IsIn(byte[] block, IdPosition place) =>
        !nodes.IsNone(place) && nodes.ValueAt(place).Pack.BackingArray == block;

    /// <summary>
    /// Whether the position is past an end of the table or holds a node of another block. A node with its own array is
    /// no boundary, because more nodes of the block may lie beyond it.
    /// </summary>
    private bool IsBlockBoundary(IdPosition place) => nodes.IsNone(place) || nodes.ValueAt(place).Pack.IsSlice;
}
