namespace Redis.Server.Engine.Once;

/// <summary>
/// The total size of the unexpired replies that are stored for RAFT.ONCE. It counts towards maxmemory, so it must be
/// the same on all nodes, whichever expired replies they or their snapshots still hold.
/// </summary>
/// <remarks>
/// Times are in milliseconds, and sizes are grouped by second. Rounding down ensures that an expired reply never
/// counts.
/// </remarks>
internal sealed class ExpiringBytes
{
    private const int Resolution = 1000;

    // The byte counts, ordered by the time at which they are subtracted. The newest count is kept in _latest instead,
    // because the next addition usually has the same time and is merged with it.
    private readonly PriorityQueue<long, long> _queue = new();
    private (long Bytes, long Time) _latest;
    private long _total;

    /// <summary>Readable from any thread.</summary>
    public long Total => Volatile.Read(ref _total);

    public void Add(long bytes, long expiresAt)
    {
        long time = expiresAt / Resolution * Resolution;
        if (time != _latest.Time)
            QueueLatest();
        _latest = (_latest.Bytes + bytes, time);
        _total += bytes;
    }

    public void Expire(long now)
    {
        if (_total == 0)
            return;
        if (_latest.Time <= now)
            QueueLatest();
        while (_queue.TryPeek(out _, out long time) && time <= now)
            _total -= _queue.Dequeue();
    }

    /// <summary>Caps all expiry times.</summary>
    public void ExpireBy(long latest)
    {
        QueueLatest();
        (long Bytes, long Time)[] all = [.. _queue.UnorderedItems];
        _queue.Clear();
        _total = 0;
        foreach ((long bytes, long time) in all)
            Add(bytes, Math.Min(time, latest));
    }

    private void QueueLatest()
    {
        if (_latest.Bytes > 0)
            _queue.Enqueue(_latest.Bytes, _latest.Time);
        _latest = default;
    }
}
