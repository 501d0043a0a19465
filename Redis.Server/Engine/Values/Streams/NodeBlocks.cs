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
    private const int DefaultNodeSize = 4096;
    private const int NodeCapacity = DefaultNodeSize + 512;

    // No node starts at offset 0 of a block, because ListPack takes offset 0 to mean that it owns the whole array.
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

    /// <summary>Allocates a new last node. Call <see cref="SealNode"/> on the previous last node first.</summary>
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
    /// Called after a node was removed from the table. If few nodes remain in its block, copies them to separate
    /// arrays, so that the block can be freed or reused. Returns the change in the memory size of the copied nodes.
    /// </summary>
    public long Remove(StreamId id, in StreamNode removed, long streamBytes)
    {
        if (streamBytes < MaxBlockSize)
            _spareBlock = null;
        byte[] block = removed.Pack.BackingArray;
        if (!removed.Pack.IsSlice)
            return 0;

        // Find the block's remaining nodes, from first up to end. They are the removed node's neighbors in the table.
        IdPosition first = nodes.Seek(id);
        IdPosition before = nodes.Previous(first);
        for (; IsIn(block, before); before = nodes.Previous(before))
            first = before;
        IdPosition end = first;
        int liveBytes = 0;
        for (; IsIn(block, end); end = nodes.Next(end))
            liveBytes += nodes.ValueAt(end).Pack.Capacity;

        // Keep the block if more than a quarter of it is in use. Keep a long stream's first block until that block is
        // empty, because its nodes will be trimmed soon anyway.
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

        // Reuse the block only if nothing refers to it: no copy of the stream, and no node further away in the table.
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
