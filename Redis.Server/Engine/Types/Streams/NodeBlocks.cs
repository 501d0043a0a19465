namespace Redis.Server.Engine;

/// <summary>
/// Allocates the nodes of a large stream contiguously in blocks. A full node wastes no space, the garbage collector has
/// nothing to move, and a stream that is trimmed as it grows reuses its blocks.
/// </summary>
internal sealed class NodeBlocks(IdTable<StreamNode> nodes)
{
    // The default node size, and the space reserved for a node, which its last entry may overfill.
    private const int DefaultNodeSize = 4096;
    private const int NodeCapacity = DefaultNodeSize + 512;

    // Offset 0 is skipped, because it marks a listpack that has its own array.
    private const int FirstNode = 8;

    private const int MinBlockSize = 16 * 1024;
    private const int MaxBlockSize = 256 * 1024;

    // A block is at most this fraction of the stream, which bounds the unused space.
    private const int MinBlockCount = 8;

    // The block that is being filled, and where its next node begins.
    private byte[]? _block;
    private int _next;

    private byte[]? _empty;

    /// <summary>Allocates a new last node. The previous one must have been closed.</summary>
    /// <param name="entryBytes">The size of the node's first entry.</param>
    /// <param name="streamBytes">The size of all the stream's nodes.</param>
    public ListPack Begin(int entryBytes, long streamBytes)
    {
        if (entryBytes > DefaultNodeSize)
            return ListPack.Create();
        if (streamBytes < MinBlockCount * MinBlockSize)
            return ListPack.Create(DefaultNodeSize);
        if (_block is null || _next + NodeCapacity > _block.Length)
        {
            int size = (int)Math.Min(streamBytes / MinBlockCount, MaxBlockSize);
            _block = _empty?.Length >= size ? _empty : GC.AllocateUninitializedArray<byte>(size);
            _empty = null;
            _next = FirstNode;
        }

        return ListPack.CreateIn(_block, _next, NodeCapacity);
    }

    /// <summary>Releases the unused capacity of the last node once it is full.</summary>
    public void Close(ref StreamNode node)
    {
        if (node.Pack.BackingArray == _block)
            _next = node.ShrinkSlice();
        else
            node.Trim();
    }

    /// <summary>Stops filling the current block, because a copy of the stream now shares it.</summary>
    public void Share() => _block = null;

    /// <summary>
    /// Handles a removed node. If few nodes remain in its block they move out, and the block is reused unless a copy of
    /// the stream shares it. Returns the change in the moved nodes' memory.
    /// </summary>
    public long Remove(StreamId id, in StreamNode removed, long streamBytes)
    {
        if (streamBytes < MaxBlockSize)
            _empty = null;
        byte[] block = removed.Pack.BackingArray;
        if (!removed.Pack.IsSlice)
            return 0;

        // The nodes of a block are adjacent in the table too, apart from those that have already moved out.
        IdPosition first = nodes.Seek(id);
        IdPosition before = nodes.Previous(first);
        for (; IsIn(block, before); before = nodes.Previous(before))
            first = before;
        IdPosition end = first;
        int left = 0;
        for (; IsIn(block, end); end = nodes.Next(end))
            left += nodes.ValueAt(end).Pack.Capacity;

        // Nodes at the start of a long stream will be trimmed soon, so they are not worth moving.
        if (left > (nodes.IsNone(before) && streamBytes > MaxBlockSize ? 0 : block.Length / 4))
            return 0;
        long more = 0;
        for (IdPosition at = first; at != end; at = nodes.Next(at))
        {
            ref StreamNode node = ref nodes.ValueForWrite(at);
            more -= node.MemoryBytes;
            node.Detach(nodes.Generation);
            more += node.MemoryBytes;
        }

        if (_block == block)
            _block = null;
        if (removed.IsUnshared(nodes.Generation) && IsBlockBoundary(before) && IsBlockBoundary(end)
            && streamBytes >= MaxBlockSize)
        {
            _empty = block;
        }
        return more;
    }

    private bool IsIn(byte[] block, IdPosition place) =>
        !nodes.IsNone(place) && nodes.ValueAt(place).Pack.BackingArray == block;

    /// <summary>Whether the block can have no more nodes beyond this position.</summary>
    private bool IsBlockBoundary(IdPosition place) => nodes.IsNone(place) || nodes.ValueAt(place).Pack.IsSlice;
}
