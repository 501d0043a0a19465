namespace Redis.Server.Modules.RedisReplication;

/// <summary>Which replication offset belongs to which entry of the log, for the last of them.</summary>
internal sealed class OffsetMarks
{
    private const int Kept = 4096;

    private readonly (long Index, long Offset)[] _marks = new (long, long)[Kept];
    private long _count;

    public void Clear() => _count = 0;

    /// <summary>After an entry the offset is this one.</summary>
    public void Add(long index, long offset) => _marks[_count++ % Kept] = (index, offset);

    /// <summary>The offset as of an entry; the oldest that is known where it is older.</summary>
    public long At(long index)
    {
        long from = Math.Max(0, _count - Kept);
        long to = _count;
        while (to - from > 1)
        {
            long middle = (from + to) / 2;
            (from, to) = _marks[middle % Kept].Index <= index ? (middle, to) : (from, middle);
        }

        return _count == 0 ? 0 : _marks[from % Kept].Offset;
    }
}
