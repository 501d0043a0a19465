using Redis.Server.Frontend.Cluster;

namespace Redis.Server.Frontend.Commands;

/// <summary>
/// The clock of a plain TIME command, which this node answers without a log entry. It is the wall clock, but never
/// earlier than cluster time, so a client that derives an expiry time from it gets no key that has expired already.
/// Scripts get their TIME from cluster time, with generated microseconds, and this clock does not fall behind those
/// values either. Apply thread only.
/// </summary>
internal sealed class NodeClock(CommandContext context, IGroupView group)
{
    // If the time goes back by less than this, Next counts on from its last value. A longer step means that the clock
    // was set, and Next follows it.
    private const long MaxStepBackMicroseconds = 1_000_000;

    private long _latest;

    /// <summary>Unix microseconds. The values increase, unless the time goes back by a second or more.</summary>
    public long Next()
    {
        long clusterMilliseconds = Math.Max(group.Clock.Estimate, context.Now);
        long wall = (Platform.UtcNow - DateTimeOffset.UnixEpoch).Ticks / TimeSpan.TicksPerMicrosecond;
        long afterLoggedScripts = context.State.ScriptClock.LatestAt(clusterMilliseconds) + 1;
        long now = Math.Max(wall, Math.Max(clusterMilliseconds * 1000, afterLoggedScripts));

        // A script that runs as a read has no log entry, so ScriptClock does not record the TIME that it got. That
        // value is a lower bound too, unless it lies ahead of cluster time.
        long seenByRead = context.Step.MicrosecondsOfLastRead;
        if (seenByRead / 1000 <= clusterMilliseconds)
            now = Math.Max(now, seenByRead);

        long stepBack = _latest - now;
        if (stepBack is >= 0 and < MaxStepBackMicroseconds)
            now = _latest + 1;

        _latest = now;
        return now;
    }
}
