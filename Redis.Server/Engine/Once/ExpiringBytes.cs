namespace Redis.Server.Engine.Once;

/// <summary>
/// A sum of bytes that each leave it at the start of the second in which they expire. Rounding down keeps the sum
/// independent of records that have expired, which one node's snapshot may still hold and another's not.
/// </summary>
internal sealed class ExpiringBytes
{
    private const int Resolution = 1000;

    // The bytes by the time at which they leave. The latest addition stays apart, because the next usually joins it.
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
