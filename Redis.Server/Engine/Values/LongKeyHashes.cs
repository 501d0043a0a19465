namespace Redis.Server.Engine.Values;

/// <summary>
/// The hashes of the long keys in <see cref="ElementBlocks"/>, by their place. Compaction looks up several keys for
/// each one that was removed, and would otherwise spend most of its time on hashing. This costs 1/64 of a block.
/// </summary>
internal struct LongKeyHashes
{
    /// <summary>At most one long key begins in each stretch of this length, which thus needs one slot.</summary>
    public const int MinKeyBytes = 256;

    /// <summary>A key that really has this hash is just hashed again.</summary>
    public const uint Unknown = 0;

    // For a smaller block, the array's header would cost too much.
    private const int MinBlockBytes = 4096;

    private uint[]?[]? _blocks;

    public readonly uint Get(int block, int offset) =>
        block < _blocks?.Length && _blocks[block] is { } hashes && offset / MinKeyBytes < hashes.Length
            ? hashes[offset / MinKeyBytes] : Unknown;

    public void Set(int block, int blockBytes, int offset, uint hash)
    {
        if (blockBytes < MinBlockBytes)
            return;
        if (_blocks is null || block >= _blocks.Length)
            Array.Resize(ref _blocks, block + (block / 2) + 1);

        ref uint[]? hashes = ref _blocks[block];
        if (hashes is null || offset / MinKeyBytes >= hashes.Length)
            Array.Resize(ref hashes, blockBytes / MinKeyBytes);
        hashes[offset / MinKeyBytes] = hash;
    }

    public readonly void Release(int block)
    {
        if (block < _blocks?.Length)
            _blocks[block] = null;
    }
}
