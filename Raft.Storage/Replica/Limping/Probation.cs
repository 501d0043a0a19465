namespace Raft.Storage.Limping;

/// <summary>
/// Answers one question after a slow leader was replaced: does the slowness move with the leadership? If it does,
/// clients overload whichever member leads, and replacing leaders does not help. So the successor is watched for a
/// period, its probation, which it fails by becoming slow in place of the former leader. This class has no clock.
/// </summary>
/// <remarks>
/// <para>
/// If the former leader recovers at once, it was probably overloaded. The same load may take minutes to slow the
/// successor, so the probation lasts for UsualLength.
/// </para>
/// <para>
/// If the former leader stays slow although it no longer leads, it probably has a fault of its own. That nearly answers
/// the question, which is why a longer fault can shorten the probation. It then ends ten seconds after the former
/// leader has recovered, in case that recovery only means that the clients have moved late.
/// </para>
/// For a change of leader at 0:00 (minutes and seconds):
/// <code>
/// former leader is slow until   probation ends at
/// 0:05 (within DrainTime)       5:00 (UsualLength)
/// 0:30                          0:40
/// 8:00                          8:10
/// </code>
/// </remarks>
internal sealed class Probation(int formerLeader, TimeSpan beganAt)
{
    // If the clients overload the successor only slightly, it may take minutes until it is found slow.
    private static readonly TimeSpan UsualLength = TimeSpan.FromMinutes(5);

    // After this time, a former leader's backlog no longer explains why it is slow.
    private static readonly TimeSpan DrainTime = TimeSpan.FromSeconds(10);

    // When clients move to the successor and overload it heavily, it is found slow within this time.
    private static readonly TimeSpan OverloadDetectionTime = TimeSpan.FromSeconds(10);

    private readonly TimeSpan _drainedAt = beganAt + DrainTime;
    private readonly TimeSpan _usualEnd = beganAt + UsualLength;

    // The latest round after _drainedAt that found the former leader slow; null if there was none.
    private TimeSpan? _formerLeaderLastSlowAt;

    public bool HasEnded(TimeSpan now)
    {
        if (_formerLeaderLastSlowAt is { } lastSlowAt)
            return now >= lastSlowAt + OverloadDetectionTime;

        return now >= _usualEnd;
    }

    /// <summary>Whether a slow leader fails the probation, which means that the change has not helped.</summary>
    public bool IsFailedBy(int slowLeader, LimpVerdict verdict, TimeSpan now)
    {
        // Only a successor is on probation, and the former leader may have been elected again.
        if (slowLeader == formerLeader)
            return false;

        // A successor that is slow this soon is assumed to be overloaded by the same clients.
        if (now < _drainedAt)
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

        if (now >= _drainedAt && verdict.Slow.Contains(formerLeader))
            _formerLeaderLastSlowAt = now;
    }
}
