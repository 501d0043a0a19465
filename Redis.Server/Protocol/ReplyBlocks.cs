namespace Redis.Server.Protocol;

/// <summary>
/// The full buffers (blocks) of a long reply, in order. A <see cref="RespWriter"/> keeps them here while it writes the
/// rest of the reply into its current buffer.
/// </summary>
internal sealed class ReplyBlocks
{
    /// <summary>
    /// Equals the block size of the send queues, so that a queue can take these buffers without copying them.
    /// </summary>
    public const int BlockSize = 256 * 1024;

    private readonly List<Block> _blocks = [];

    /// <summary>The total bytes in the blocks.</summary>
    public int Length { get; private set; }

    /// <summary>The first block, or empty if there is none.</summary>
    public ReadOnlySpan<byte> Head => _blocks.Count > 0 ? _blocks[0].Bytes : default;

    /// <summary>Appends a buffer rented from <see cref="BufferPool"/> and takes ownership of it.</summary>
    public void Add(byte[] buffer, int length)
    {
        _blocks.Add(new Block(buffer, length));
        Length += length;
    }

    /// <summary>Inserts bytes at the offset <paramref name="offset"/>, which must be within the blocks.</summary>
    public void Insert(int offset, ReadOnlySpan<byte> bytes)
    {
        int index = _blocks.Count - 1;
        int start = Length - _blocks[index].Length;
        while (start > offset)
        {
            index--;
            start -= _blocks[index].Length;
        }

        // Split the block at the offset. The second part starts with the inserted bytes.
        Block splitBlock = _blocks[index];
        ReadOnlySpan<byte> rest = splitBlock.Bytes[(offset - start)..];
        byte[] buffer = BufferPool.Rent(bytes.Length + rest.Length);
        bytes.CopyTo(buffer);
        rest.CopyTo(buffer.AsSpan(bytes.Length));
        Block inserted = new(buffer, bytes.Length + rest.Length);
        if (offset > start)
        {
            _blocks[index] = splitBlock with { Length = offset - start };
            _blocks.Insert(index + 1, inserted);
        }
        else
        {
            BufferPool.Return(splitBlock.Buffer);
            _blocks[index] = inserted;
        }

        Length += bytes.Length;
    }

    /// <summary>Removes the last block, which must exist, and passes its ownership to the caller.</summary>
    public (byte[] Buffer, int Length) TakeLast()
    {
        Block last = _blocks[^1];
        _blocks.RemoveAt(_blocks.Count - 1);
        Length -= last.Length;
        return (last.Buffer, last.Length);
    }

    public void CopyTo(Span<byte> target)
    {
        foreach (Block block in _blocks)
        {
            block.Bytes.CopyTo(target);
            target = target[block.Length..];
        }
    }

    /// <summary>Moves all blocks to a send queue without copying them.</summary>
    public void MoveTo<TQueue>(TQueue queue)
        where TQueue : IReplyQueue
    {
        foreach (Block block in _blocks)
            queue.Append(block.Buffer, block.Length);

        _blocks.Clear();
        Length = 0;
    }

    public void Clear()
    {
        if (_blocks.Count > 0)
            ReturnBlocks();
    }

    private void ReturnBlocks()
    {
        foreach (Block block in _blocks)
            BufferPool.Return(block.Buffer);

        _blocks.Clear();
        Length = 0;
    }

    private readonly record struct Block(byte[] Buffer, int Length)
    {
        public ReadOnlySpan<byte> Bytes => Buffer.AsSpan(0, Length);
    }
}

/// <summary>A connection's output, which can take over large buffers instead of copying them.</summary>
internal interface IReplyQueue
{
    /// <summary>Appends a copy of the bytes.</summary>
    void Append(ReadOnlySpan<byte> bytes);

    /// <summary>Appends the start of a buffer from <see cref="BufferPool"/>, and takes ownership of it.</summary>
    void Append(byte[] buffer, int length);
}
