namespace Raft.Storage.Log;

/// <summary>
/// Encoded log records that wait to be written to disk, in order. The records are held in fixed-size blocks, so that
/// the batch can grow without copying them.
/// </summary>
internal sealed class WriteBatch
{
    public const int MinReferencedPayloadSize = 64 * 1024;

    private const int BlockSize = 256 * 1024;
    private const int MaxIdleBlocks = 4;

    private readonly List<Block> _blocks = [];
    private readonly Queue<ReadOnlyMemory<byte>> _referenced = new();
    private int _usedBlocks;

    public bool IsEmpty => _usedBlocks == 0;

    /// <summary>
    /// Whether the batch contains an entry, a truncation or any other record that changes the log. Mark records, which
    /// only help recovery to detect corruption, do not count.
    /// </summary>
    public bool ChangesLog { get; set; }

    /// <summary>
    /// The log's segment files below this number can be removed once the batch is durable; 0 if there are none.
    /// </summary>
    public uint FreeBelow { get; set; }

    public int BlockCount => _usedBlocks;

    /// <summary>Reserves space for a record's header, and for its payload unless that is referenced.</summary>
    public Span<byte> Reserve(int size)
    {
        if (_usedBlocks == 0 || BlockSize - _blocks[_usedBlocks - 1].Length < size)
        {
            if (_usedBlocks == _blocks.Count)
                _blocks.Add(new Block());

            _usedBlocks++;
        }

        Block block = _blocks[_usedBlocks - 1];
        Span<byte> space = block.Bytes.AsSpan(block.Length, size);
        block.Length += size;
        return space;
    }

    /// <summary>
    /// Adds the payload of the most recently reserved record by reference, and keeps its pooled buffer alive.
    /// </summary>
    public void Reference(ReadOnlyMemory<byte> payload)
    {
        PayloadBlock.Retain(payload);
        _referenced.Enqueue(payload);
    }

    /// <summary>
    /// Dequeues the next referenced payload. The caller must release it with
    /// <see cref="PayloadBlock.Release(ReadOnlyMemory{byte})"/>.
    /// </summary>
    public ReadOnlyMemory<byte> NextReferenced() => _referenced.Dequeue();

    public Span<byte> BlockAt(int index) => _blocks[index].Bytes.AsSpan(0, _blocks[index].Length);

    public void Clear()
    {
        while (_referenced.TryDequeue(out ReadOnlyMemory<byte> payload))
            PayloadBlock.Release(payload);

        for (int i = 0; i < _usedBlocks; i++)
            _blocks[i].Length = 0;

        // Return surplus blocks to the pool. They are large objects, so dropping them after each large batch would
        // cause full garbage collections.
        while (_blocks.Count > MaxIdleBlocks)
        {
            BufferPool.Return(_blocks[^1].Bytes);
            _blocks.RemoveAt(_blocks.Count - 1);
        }

        _usedBlocks = 0;
        ChangesLog = false;
        FreeBelow = 0;
    }

    private sealed class Block
    {
        public byte[] Bytes { get; } = BufferPool.Rent(BlockSize);

        public int Length { get; set; }
    }
}
