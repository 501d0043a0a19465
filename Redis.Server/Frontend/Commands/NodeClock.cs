using Redis.Server.Frontend.Cluster;

namespace Redis.Server.Frontend.Commands;

/// <summary>
/// What does a plain TIME command reply? This node answers it without a log entry, from its wall clock, raised to four
/// lower bounds. Cluster time is the clock that stamps log entries and expires keys. Apply thread only.
/// </summary>
/// <remarks>
/// <code>
/// lower bound                      what a client could see without it
/// cluster time                     a key that is set to expire at TIME + 1 s has expired already
/// the last logged script's TIME    TIME goes back after a script, whose microseconds are generated, not measured
/// the last reading script's TIME   the same, after a script that has no log entry
/// the previous reply, plus 1       two TIME commands get equal or decreasing values
/// </code>
/// The last two bounds may be ignored after the clock has been set back.
/// </remarks>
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

        // ScriptClock does not record the TIME of a script that runs as a read. That value can lie ahead of cluster
        // time, as when the clock has since been set back. It is then ignored, or it would hold TIME at the old time.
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
