namespace Redis.Server;

/// <summary>The clock from which a leader takes the timestamps of entries.</summary>
/// <remarks>
/// Cluster time never decreases. After a leader whose wall clock was ahead, or after this node's was set back, it would
/// therefore stall until the wall clock has caught up, and nothing would expire or time out. Instead it advances at
/// half speed until then.
/// </remarks>
/// <param name="wallClock">Unix milliseconds; may jump.</param>
/// <param name="elapsed">Monotonic milliseconds.</param>
internal sealed class ClusterClock(Func<long> wallClock, Func<long> elapsed)
{
    private volatile Mark? _ahead;

    /// <summary>The timestamp for a new entry. Any thread.</summary>
    public long Now
    {
        get
        {
            long now = wallClock();
            return _ahead is { } ahead ? Math.Max(now, ahead.Time + (elapsed() - ahead.At) / 2) : now;
        }
    }

    /// <summary>Called periodically on a leader, with the time of the last applied entry.</summary>
    public void Reached(long clusterTime)
    {
        if (clusterTime > Now)
            _ahead = new Mark(clusterTime, elapsed());
    }

    /// <summary>Called periodically on a follower, which forgets any lead over its wall clock.</summary>
    public void Follow() => _ahead = null;

    private sealed record Mark(long Time, long At);
}
