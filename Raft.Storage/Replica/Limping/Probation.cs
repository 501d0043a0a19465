namespace Raft.Storage.Limping;

/// <summary>
/// Watches the successor of a slow leader, to learn whether the replacement has helped. If the successor becomes slow
/// in place of the former leader, it fails this probation: clients probably overload whichever member leads. This class
/// has no clock.
/// </summary>
/// <remarks>
/// Suppose that B has replaced the slow leader A, and is then found slow itself:
/// <code>
/// when               A is        B fails   because
/// within DrainTime   (ignored)   yes       the same load is assumed, as A has had no time to recover
/// later              not slow    yes       the slowness has moved with the leadership
/// later              slow        no        the slowness has not left A, so each may have a fault of its own
/// </code>
/// The probation normally lasts five minutes. If A is found slow as a follower after DrainTime, it instead lasts until
/// ten seconds after A was last slow, which may be sooner or later. If A recovers at second 60, it ends at second 70.
/// </remarks>
internal sealed class Probation(int formerLeader, TimeSpan beganAt)
{
    // Even a healthy former leader may stay slow for this long, while it works off its queued requests.
    private static readonly TimeSpan DrainTime = TimeSpan.FromSeconds(10);

    // An overload may take minutes until it makes the successor slow.
    private static readonly TimeSpan FullDuration = TimeSpan.FromMinutes(5);

    // Some clients always seek the leader, as those of Sentinel do. Once they have left the former leader, this is the
    // time that they need to make the successor slow.
    private static readonly TimeSpan ClientMigrationTime = TimeSpan.FromSeconds(10);

    // The latest round after DrainTime that found the former leader slow; null if there was none.
    private TimeSpan? _formerLeaderLastSlowAt;

    /// <summary>Whether the successor has been watched for long enough.</summary>
    public bool HasEnded(TimeSpan now)
    {
        // So far, the former leader has been slow only from leading. That points to overload, so watch for long.
        if (_formerLeaderLastSlowAt is not { } lastSlowAt)
            return now >= beganAt + FullDuration;

        // It was slow as a follower too. When it recovers, either a fault of its own has ended, or its clients have
        // moved to the successor. Watch just long enough to tell which.
        return now >= lastSlowAt + ClientMigrationTime;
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
