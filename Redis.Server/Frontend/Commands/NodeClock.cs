using Redis.Server.Frontend.Cluster;

namespace Redis.Server.Frontend.Commands;

/// <summary>
/// The clock of TIME outside the log: this node's wall clock, but never earlier than cluster time or than what a script
/// has seen. A client that derives an expiry time from it thus gets no key that has expired already. Apply thread only.
/// </summary>
internal sealed class NodeClock(CommandContext context, IGroupView group)
{
    // Next hides a shorter step back of the time. A longer one means that the clock was set, and Next follows it.
    private const long MaxStepBackMicroseconds = 1_000_000;

    private long _latest;

    /// <summary>Unix microseconds. Each call gets a later value than the one before.</summary>
    public long Next()
    {
        long clusterMilliseconds = Math.Max(group.Clock.Estimate, context.Now);
        long wall = (Platform.UtcNow - DateTimeOffset.UnixEpoch).Ticks / TimeSpan.TicksPerMicrosecond;
        long afterLoggedScripts = context.State.ScriptClock.LatestAt(clusterMilliseconds) + 1;
        long now = Math.Max(wall, Math.Max(clusterMilliseconds * 1000, afterLoggedScripts));

        // A script that ran as a read has seen a time too. It counts unless it lies ahead of cluster time.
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
