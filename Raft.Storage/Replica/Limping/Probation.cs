namespace Raft.Storage.Limping;

/// <summary>
/// The period after a slow leader's replacement. It shows whether that leader had a fault of its own, or whether a load
/// follows the leadership, and makes the successor slow too. This class has no clock.
/// </summary>
internal sealed class Probation(int formerLeader, TimeSpan beganAt)
{
    // A load near the limit may need minutes to get the successor found slow.
    private static readonly TimeSpan UsualLength = TimeSpan.FromMinutes(5);

    // After this time, a former leader's backlog no longer explains why it is slow.
    private static readonly TimeSpan DrainTime = TimeSpan.FromSeconds(10);

    // When a heavy load leaves one member for another, the second is found slow within this time.
    private static readonly TimeSpan LoadMoveTime = TimeSpan.FromSeconds(10);

    private readonly TimeSpan _drainedAt = beganAt + DrainTime;

    public TimeSpan EndsAt { get; private set; } = beganAt + UsualLength;

    /// <summary>Whether a leader that has been found slow has taken over the former leader's load.</summary>
    public bool HasLoadMovedTo(int slowLeader, LimpVerdict verdict, TimeSpan now) =>
        slowLeader != formerLeader && !FormerLeaderSeemsFaulty(verdict, now);

    /// <summary>
    /// If the former leader seems faulty, the change was right, and the usual length is dropped. One doubt remains: its
    /// clients may only be late to move. So the probation then ends LoadMoveTime after it last seemed faulty.
    /// </summary>
    public void WatchFormerLeader(LimpVerdict verdict, int leader, TimeSpan now)
    {
        if (leader != formerLeader && FormerLeaderSeemsFaulty(verdict, now))
            EndsAt = now + LoadMoveTime;
    }

    /// <summary>Whether it is slow although it has had the time to drain its backlog.</summary>
    private bool FormerLeaderSeemsFaulty(LimpVerdict verdict, TimeSpan now) =>
        now >= _drainedAt && verdict.Slow.Contains(formerLeader);
}
