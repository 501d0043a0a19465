using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// How long clients wait for replies, from a request's arrival until its reply is on its way: also for a majority, which
/// the times of commands do not include. A few requests a second are measured, so the others cost nothing. Any thread.
/// </summary>
internal sealed class ReplyTimes
{
    /// <summary>The latest ones count when there are more.</summary>
    public const int Kept = 256;

    private readonly Lock _lock = new();
    private readonly long[] _times = new long[Kept];
    private long _count;
    private volatile bool _isDue;

    /// <summary>Whether the next request is to be measured.</summary>
    public bool IsDue => _isDue;

    /// <summary>The next request is to be measured.</summary>
    public void Ask() => _isDue = true;

    /// <summary>A request that is measured has arrived.</summary>
    public long Begin()
    {
        _isDue = false;
        return Platform.Timestamp;
    }

    /// <summary>It is answered.</summary>
    public void End(long begun) => Add((long)Platform.ElapsedSince(begun).TotalMicroseconds);

    /// <summary>One time, in microseconds.</summary>
    public void Add(long time)
    {
        lock (_lock)
            _times[_count++ % Kept] = time;
    }

    /// <summary>
    /// What half of the replies took at most, and what 99 of 100 did, in microseconds; 0 where none was measured.
    /// </summary>
    public (long Median, long Slow) Sum()
    {
        lock (_lock)
        {
            long[] sorted = [.. _times.Take((int)Math.Min(_count, Kept)).Order()];
            return sorted.Length == 0 ? (0, 0) : (sorted[(sorted.Length - 1) / 2], sorted[(sorted.Length - 1) * 99 / 100]);
        }
    }

    public void Clear()
    {
        lock (_lock)
            _count = 0;
    }
}
