namespace Raft.Storage.Limping;

/// <summary>
/// Answers one question after a slow leader was replaced: does the slowness move with the leadership? If it does,
/// clients overload whichever member leads, and replacing leaders does not help. So the successor is watched for a
/// period, its probation, which it fails by becoming slow in place of the former leader. This class has no clock.
/// </summary>
internal sealed class Probation(int formerLeader, TimeSpan beganAt)
{
    // After this time, a former leader's backlog no longer explains why it is slow.
    private static readonly TimeSpan DrainTime = TimeSpan.FromSeconds(10);

    // A slight overload may take minutes until it makes the successor slow, and a heavy one takes seconds.
    private static readonly TimeSpan TimeToFindSlightOverload = TimeSpan.FromMinutes(5);
    private static readonly TimeSpan TimeToFindHeavyOverload = TimeSpan.FromSeconds(10);

    // The latest round after DrainTime that found the former leader slow; null if there was none.
    private TimeSpan? _formerLeaderLastSlowAt;

    public bool HasEnded(TimeSpan now)
    {
        // The former leader recovered as soon as it stopped leading. That points to overload, so watch for long.
        if (_formerLeaderLastSlowAt is not { } lastSlowAt)
            return now >= beganAt + TimeToFindSlightOverload;

        // It stayed slow as a follower. That points to a fault of its own, but its clients may also have stayed
        // connected to it. So watch until it recovers, and then briefly in case they have switched to the successor.
        return now >= lastSlowAt + TimeToFindHeavyOverload;
    }

    /// <summary>Whether a slow leader fails the probation, which means that the change has not helped.</summary>
    public bool IsFailedBy(int slowLeader, LimpVerdict verdict, TimeSpan now)
    {
        // Only a successor is on probation, and the former leader may have been elected again.
        if (slowLeader == formerLeader)
            return false;

        // A successor that is slow this soon is assumed to be overloaded by the same clients.
        if (now < beganAt + DrainTime)
            return true;

        // If only the successor is slow now, the clients are assumed to overload whichever member leads.
        bool hasFormerLeaderRecovered = !verdict.Slow.Contains(formerLeader);
        return hasFormerLeaderRecovered;
    }

    /// <summary>Records whether the former leader stays slow, which decides when the probation ends.</summary>
    public void Update(LimpVerdict verdict, int leader, TimeSpan now)
    {
        // If it leads again, the clients may explain why it is slow.
        if (leader == formerLeader)
            return;

        if (now >= beganAt + DrainTime && verdict.Slow.Contains(formerLeader))
            _formerLeaderLastSlowAt = now;
    }
}
