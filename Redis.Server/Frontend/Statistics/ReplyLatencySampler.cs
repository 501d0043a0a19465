namespace Redis.Server.Frontend.Statistics;

/// <summary>
/// Samples the latency from a request's arrival to its reply, for monitoring. Unlike a command's execution time, this
/// includes replication. A timer calls <see cref="RequestSample"/> a few times per second, and only the next request is
/// measured, so the other requests cost nothing. Thread-safe.
/// </summary>
internal sealed class ReplyLatencySampler
{
    /// <summary>The number of most recent samples that are kept.</summary>
    public const int Capacity = 256;

    private readonly Lock _lock = new();
    private readonly long[] _latencies = new long[Capacity];
    private long _count;
    private volatile bool _isDue;

    /// <summary>Whether the next request should be measured.</summary>
    public bool IsDue => _isDue;

    /// <summary>Requests a measurement of the next request.</summary>
    public void RequestSample() => _isDue = true;

    /// <summary>Starts measuring a request, and returns its start timestamp.</summary>
    public long Begin()
    {
        _isDue = false;
        return Platform.Timestamp;
    }

    /// <summary>Records the reply to a measured request.</summary>
    public void End(long begun) => Add((long)Platform.ElapsedSince(begun).TotalMicroseconds);

    /// <summary>Records a latency in microseconds.</summary>
    public void Add(long time)
    {
        lock (_lock)
            _latencies[_count++ % Capacity] = time;
    }

    /// <summary>The p50 and p99 latency in microseconds; zeros if there are no samples.</summary>
    public (long P50, long P99) Percentiles()
    {
        lock (_lock)
        {
            long[] sorted = [.. _latencies.Take((int)Math.Min(_count, Capacity)).Order()];
            return sorted.Length == 0 ? (0, 0)
                : (sorted[(sorted.Length - 1) / 2], sorted[(sorted.Length - 1) * 99 / 100]);
        }
    }

    public void Clear()
    {
        lock (_lock)
            _count = 0;
    }
}
