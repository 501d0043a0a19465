using Redis.Server.Frontend.Cluster;

namespace Redis.Server.Frontend.Commands;

/// <summary>
/// The clock of TIME outside the log: this node's wall clock, but never earlier than cluster time or than what a script
/// has seen. A client that derives an expiry time from it thus gets no key that has expired already. Apply thread only.
/// </summary>
internal sealed class NodeClock(CommandContext context, IGroupView group)
{
    // A longer step back means that the clock was set.
    private const long MaxMicrosecondsAhead = 1_000_000;

    private long _latest;

    /// <summary>Unix microseconds. Each call gets a later value than the one before.</summary>
    public long Next()
    {
        long milliseconds = Math.Max(group.Clock.Estimate, context.Now);
        long wall = (Platform.UtcNow - DateTimeOffset.UnixEpoch).Ticks / TimeSpan.TicksPerMicrosecond;
        long now = Math.Max(wall, Math.Max(milliseconds * 1000, context.State.ScriptClock.LatestAt(milliseconds) + 1));
        long read = context.Step.MicrosecondsOfLastRead;
        if (read / 1000 <= milliseconds)
            now = Math.Max(now, read);

        return _latest = _latest - now is >= 0 and < MaxMicrosecondsAhead ? _latest + 1 : now;
    }
}
