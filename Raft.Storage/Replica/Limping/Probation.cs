namespace Raft.Storage.Limping;

/// <summary>
/// The trial period of a leader that has replaced a slow one. If this successor turns slow too, it fails, and
/// <see cref="ReplacementCooldown"/> pauses further replacements: the load of the clients probably slows whichever
/// member leads. This class has no clock.
/// </summary>
/// <remarks>
/// There is one exception. If the former leader is slow even as a follower, its slowness has not moved to the
/// successor, and replacing it seems to have been right. So the former leader decides which of three cases applies:
/// <code>
/// as a follower, the former leader   a slow successor   the probation ends
/// has never been slow                fails              five minutes after it began
/// is slow now                        is excused         not yet
/// was slow, but has recovered        fails              ten seconds after the recovery
/// </code>
/// </remarks>
internal sealed class Probation(int formerLeader, TimeSpan beganAt)
{
    // The load may take minutes to slow the successor.
    private static readonly TimeSpan UsualDuration = TimeSpan.FromMinutes(5);

    // The former leader may have recovered only because its clients have reconnected to the successor. That would slow
    // the successor within this time.
    private static readonly TimeSpan TimeAfterRecovery = TimeSpan.FromSeconds(10);

    // The former leader gets this long to work off its queued requests, before it can count as a slow follower.
    private static readonly TimeSpan DrainTime = TimeSpan.FromSeconds(10);

    private TimeSpan? _lastSlowAsFollowerAt;

    public int FormerLeader { get; } = formerLeader;

    public TimeSpan EndsAt => _lastSlowAsFollowerAt is { } lastSlowAt
        ? lastSlowAt + TimeAfterRecovery
        : beganAt + UsualDuration;

    public bool FailsSlowSuccessor(LimpVerdict verdict, TimeSpan now) => !IsFormerLeaderSlowAsFollower(verdict, now);

    /// <summary>Called several times a second, so the end keeps moving ahead while the former leader is slow.</summary>
    public void WatchFormerLeader(LimpVerdict verdict, TimeSpan now)
    {
        if (IsFormerLeaderSlowAsFollower(verdict, now))
            _lastSlowAsFollowerAt = now;
    }

    private bool IsFormerLeaderSlowAsFollower(LimpVerdict verdict, TimeSpan now) =>
        now >= beganAt + DrainTime && verdict.Slow.Contains(FormerLeader);
}
