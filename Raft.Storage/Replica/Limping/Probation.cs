namespace Raft.Storage.Limping;

/// <summary>
/// The period after a slow leader's replacement. It shows whether that leader had a fault of its own, or whether a load
/// follows the leadership, and makes the successor slow too. This class has no clock.
/// </summary>
/// <remarks>
/// A former leader that recovers at once was probably overloaded, so its successor is watched for minutes. One that
/// stays slow is probably faulty, so a long watch would only blame the successor for an unrelated fault. The probation
/// then ends a few seconds after the former leader has recovered, which still catches a load that moves late.
/// </remarks>
internal sealed class Probation(int formerLeader, TimeSpan beganAt)
{
    // A load near the limit may need minutes to get the successor found slow.
    private static readonly TimeSpan UsualLength = TimeSpan.FromMinutes(5);

    // After this time, a former leader's backlog no longer explains why it is slow.
    private static readonly TimeSpan DrainTime = TimeSpan.FromSeconds(10);

    // When a heavy load leaves one member for another, the second is found slow within this time.
    private static readonly TimeSpan LoadMoveTime = TimeSpan.FromSeconds(10);

    private readonly TimeSpan _drainedAt = beganAt + DrainTime;
    private readonly TimeSpan _usualEnd = beganAt + UsualLength;

    // The latest round after _drainedAt that found the former leader slow; null if there was none.
    private TimeSpan? _stillSlowAt;

    public bool HasEnded(TimeSpan now)
    {
        if (_stillSlowAt is { } stillSlowAt)
            return now >= stillSlowAt + LoadMoveTime;

        return now >= _usualEnd;
    }

    /// <summary>Whether a slow leader fails the probation, which means that the change has not helped.</summary>
    public bool IsFailedBy(int slowLeader, LimpVerdict verdict, TimeSpan now)
    {
        // Only a successor is on probation, and the former leader may have been elected again.
        if (slowLeader == formerLeader)
            return false;

        // A successor that is slow this soon is assumed to have inherited the load.
        if (now < _drainedAt)
            return true;

        // If the former leader has recovered, the slowness has followed the leadership.
        bool hasFormerLeaderRecovered = !verdict.Slow.Contains(formerLeader);
        return hasFormerLeaderRecovered;
    }

    /// <summary>Records whether the former leader stays slow, which decides when the probation ends.</summary>
    public void Update(LimpVerdict verdict, int leader, TimeSpan now)
    {
        // If it leads again, the load may explain why it is slow.
        if (leader == formerLeader)
            return;

        if (now >= _drainedAt && verdict.Slow.Contains(formerLeader))
            _stillSlowAt = now;
    }
}
