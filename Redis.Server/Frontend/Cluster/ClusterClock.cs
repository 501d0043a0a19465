namespace Redis.Server.Frontend.Cluster;

/// <summary>The clock from which a leader takes the timestamps of entries.</summary>
/// <remarks>
/// Cluster time (the timestamp of the latest entry) never decreases. It can therefore be ahead of this leader's wall
/// clock, if an earlier leader's clock was fast or this node's clock was set back. If cluster time then stalled until
/// the wall clock caught up, no key would expire and no command would time out. Instead, cluster time advances at half
/// speed until the wall clock reaches it.
/// </remarks>
/// <param name="wallClock">Unix milliseconds; may jump.</param>
/// <param name="elapsed">Monotonic milliseconds.</param>
internal sealed class ClusterClock(Func<long> wallClock, Func<long> elapsed)
{
    private volatile Mark? _ahead;

    /// <summary>The timestamp for a new entry. Thread-safe.</summary>
    public long Now
    {
        get
        {
            long now = wallClock();
            return _ahead is { } ahead ? Math.Max(now, ahead.Time + (elapsed() - ahead.At) / 2) : now;
        }
    }

    /// <summary>Called periodically on a leader, with the time of the last applied entry.</summary>
    public void OnLeaderTick(long clusterTime)
    {
        if (clusterTime > Now)
            _ahead = new Mark(clusterTime, elapsed());
    }

    /// <summary>Called periodically on a follower. Resets this clock to the wall clock.</summary>
    public void OnFollowerTick() => _ahead = null;

    /// <summary>A cluster time that was ahead of this clock, and the monotonic time at which it was seen.</summary>
    private sealed record Mark(long Time, long At);
}
