namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// Maps the most recent Raft log indexes to offsets in the Redis replication stream. It is a ring buffer, sorted by log
/// index.
/// </summary>
internal sealed class OffsetIndex
{
    private const int Capacity = 4096;

    private readonly (long Index, long Offset)[] _offsets = new (long, long)[Capacity];
    private long _count;

    public void Clear() => _count = 0;

    /// <summary>Records the offset after an entry.</summary>
    public void Add(long index, long offset) => _offsets[_count++ % Capacity] = (index, offset);

    /// <summary>
    /// Returns the offset after an entry. For an entry that is too old, returns the oldest known offset, and 0 if
    /// nothing is recorded.
    /// </summary>
    public long At(long index)
    {
        long from = Math.Max(0, _count - Capacity);
        long to = _count;
        while (to - from > 1)
        {
            long middle = (from + to) / 2;
            if (_offsets[middle % Capacity].Index <= index)
                from = middle;
            else
                to = middle;
        }

        return _count == 0 ? 0 : _offsets[from % Capacity].Offset;
    }
}
