namespace Raft.Storage.Limping;

/// <summary>
/// Watches the successor of a slow leader, to learn whether the replacement has helped. If the successor becomes slow
/// in place of the former leader, it fails this probation: clients probably overload whichever member leads. This class
/// has no clock.
/// </summary>
/// <remarks>
/// For example, B replaces the slow leader A at second 0:
/// <code>
/// what is found slow afterwards    conclusion                          result
/// B at second 8                    the load has moved to B             failed
/// B at second 60, but not A        the load has moved to B             failed
/// A all the time, and B from 60    A has a fault of its own            goes on
/// A until second 60, and never B   A had a fault of its own            ends at second 70
/// neither of them                  the replacement has helped          ends after five minutes
/// </code>
/// </remarks>
internal sealed class Probation(int formerLeader, TimeSpan beganAt)
{
    // Even a healthy former leader may stay slow for this long, while it works off its queued requests.
    private static readonly TimeSpan DrainTime = TimeSpan.FromSeconds(10);

    // A slight overload may take minutes until it makes the successor slow, and a heavy one takes seconds.
    private static readonly TimeSpan TimeToFindSlightOverload = TimeSpan.FromMinutes(5);
    private static readonly TimeSpan TimeToFindHeavyOverload = TimeSpan.FromSeconds(10);

    // The latest round after DrainTime that found the former leader slow; null if there was none.
    private TimeSpan? _formerLeaderLastSlowAt;

    /// <summary>Whether the successor has been watched for long enough.</summary>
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

        // The former leader cannot be expected to have recovered yet, so the successor's slowness alone decides.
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
