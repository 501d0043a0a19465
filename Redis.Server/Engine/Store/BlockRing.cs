namespace Redis.Server.Engine.Store;

/// <summary>
/// Records of bytes, which are appended to blocks. At the limit, the oldest block is dropped and used again.
/// </summary>
/// <remarks>A record's address has the number of its block in the upper half, and its offset in the lower.</remarks>
internal sealed class BlockRing
{
    /// <summary>Small enough to stay out of the large object heap. A longer record gets a block of its own.</summary>
    public const int BlockBytes = 64 * 1024;

    private const int BlockShift = 32;

    // The oldest first. The newest one's length is _length.
    private readonly List<ArraySegment<byte>> _blocks = [];
    private long _firstNumber;
    private byte[] _newest = [];
    private int _length;

    /// <summary>The most memory for the blocks, except that the newest is always kept.</summary>
    public long Limit { get; set; } = long.MaxValue;

    public long Bytes { get; private set; }

    public int BlockCount => _blocks.Count;

    /// <summary>The records of a block, counted from the oldest.</summary>
    public ReadOnlySpan<byte> this[int block] =>
        block == _blocks.Count - 1 ? _newest.AsSpan(0, _length) : _blocks[block];

    /// <summary>The last bytes that were appended.</summary>
    public ReadOnlySpan<byte> Tail(int length) => _newest.AsSpan(_length - length, length);

    /// <summary>Returns the space of a new record, for the caller to fill.</summary>
    public Span<byte> Append(int length, out long address)
    {
        if (length > _newest.Length - _length)
            AddBlock(Math.Max(length, BlockBytes));

        address = ((_firstNumber + _blocks.Count - 1) << BlockShift) | (uint)_length;
        _length += length;
        return _newest.AsSpan(_length - length, length);
    }

    /// <summary>The array that has a record; null if it was dropped.</summary>
    public byte[]? Find(long address, out int offset)
    {
        offset = (int)address;
        long block = (address >> BlockShift) - _firstNumber;
        return block < 0 ? null : _blocks[(int)block].Array;
    }

    /// <summary>Drops the oldest block, and returns its array.</summary>
    public byte[] DropOldest()
    {
        byte[] oldest = _blocks[0].Array!;
        _blocks.RemoveAt(0);
        _firstNumber++;
        Bytes -= oldest.Length;
        if (_blocks.Count == 0)
            (_newest, _length) = ([], 0);

        return oldest;
    }

    public void Clear()
    {
        _firstNumber += _blocks.Count;
        _blocks.Clear();
        _newest = [];
        _length = 0;
        Bytes = 0;
    }

    private void AddBlock(int size)
    {
        if (_blocks.Count > 0)
            _blocks[^1] = new ArraySegment<byte>(_newest, 0, _length);

        byte[]? spare = null;
        while (_blocks.Count > 0 && size > Limit - Bytes)
            spare = DropOldest();

        bool fits = spare is not null && spare.Length >= size && spare.Length - size <= size / 8;
        _newest = fits ? spare! : GC.AllocateUninitializedArray<byte>(size);
        _length = 0;
        _blocks.Add(_newest);
        Bytes += _newest.Length;
    }
}
