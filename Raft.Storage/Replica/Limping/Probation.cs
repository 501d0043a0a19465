namespace Raft.Storage.Limping;

/// <summary>
/// The period after a slow leader has been replaced, which shows whether that has helped. This class has no clock.
/// </summary>
/// <remarks>
/// A leader is slow either from the load of its clients, or from a fault of its own. The load moves on to its
/// successor, so the replacement was useless. A fault stays behind, so it has helped. The load is presumed to be the
/// reason, except while the former leader shows a fault: it is still slow as a follower, ten seconds or more after the
/// change.
/// </remarks>
internal sealed class Probation(int formerLeader, TimeSpan beganAt)
{
    // Even a healthy former leader may stay slow for this long, while it works off its queued requests.
    private static readonly TimeSpan DrainTime = TimeSpan.FromSeconds(10);

    // Without a sign of a fault, the probation is long, because the load may take minutes to slow the successor.
    private static readonly TimeSpan DurationWithoutFault = TimeSpan.FromMinutes(5);

    // Otherwise it lasts as long as the fault shows, be that seconds or hours, and then this much longer. What looked
    // like a fault may have been clients that were late to move, and those slow the successor within this time.
    private static readonly TimeSpan DurationAfterFault = TimeSpan.FromSeconds(10);

    private TimeSpan? _faultLastSeenAt;

    public int FormerLeader { get; } = formerLeader;

    public TimeSpan EndsAt => _faultLastSeenAt is { } lastSeenAt
        ? lastSeenAt + DurationAfterFault
        : beganAt + DurationWithoutFault;

    /// <summary>Whether the load is presumed to be the reason, so that a slow successor fails the probation.</summary>
    public bool BlamesLoad(LimpVerdict verdict, TimeSpan now) => !FormerLeaderShowsFault(verdict, now);

    /// <summary>Called for one verdict after another, several times a second.</summary>
    public void WatchFormerLeader(LimpVerdict verdict, TimeSpan now)
    {
        if (FormerLeaderShowsFault(verdict, now))
            _faultLastSeenAt = now;
    }

    private bool FormerLeaderShowsFault(LimpVerdict verdict, TimeSpan now) =>
        now >= beganAt + DrainTime && verdict.Slow.Contains(FormerLeader);
}
