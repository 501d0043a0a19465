namespace Raft.Storage.Limping;

/// <summary>
/// Watches the successor of a slow leader, to learn whether the replacement has helped. If the successor becomes slow
/// in place of the former leader, it fails this probation: clients probably overload whichever member leads. This class
/// has no clock.
/// </summary>
/// <remarks>
/// Suppose that B replaces the slow leader A. B fails if it is slow at once, or is slow later while A is not. How long
/// B is watched depends on what becomes of A:
/// <list type="bullet">
/// <item>A recovers at once (within DrainTime). It may have been slightly overloaded as the leader, and such a load
/// needs minutes to make B slow. So B is watched for five minutes.</item>
/// <item>A stays slow as a follower. Either it has a fault of its own, or its clients overload it heavily. If such
/// clients move to B, A recovers and B turns slow within seconds. So B is watched until ten seconds after A has
/// recovered.</item>
/// </list>
/// </remarks>
internal sealed class Probation(int formerLeader, TimeSpan beganAt)
{
    // Even a healthy former leader may stay slow for this long, while it works off its queued requests.
    private static readonly TimeSpan DrainTime = TimeSpan.FromSeconds(10);

    private static readonly TimeSpan TimeToFindSlightOverload = TimeSpan.FromMinutes(5);
    private static readonly TimeSpan TimeToFindHeavyOverload = TimeSpan.FromSeconds(10);

    // The latest round after DrainTime that found the former leader slow; null if there was none.
    private TimeSpan? _formerLeaderLastSlowAt;

    /// <summary>Whether the successor has been watched for long enough.</summary>
    public bool HasEnded(TimeSpan now)
    {
        // The former leader recovered as soon as it stopped leading.
        if (_formerLeaderLastSlowAt is not { } lastSlowAt)
            return now >= beganAt + TimeToFindSlightOverload;

        // It stayed slow as a follower.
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
