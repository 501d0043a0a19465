namespace Raft.Storage.Limping;

/// <summary>Whether replacing a slow leader has only moved the slowness to its successor.</summary>
internal enum LoadShift
{
    NotSeen,
    Seen,
}

/// <summary>
/// Checks whether replacing a slow leader has only shifted the clients' load to its successor. The sign of that is that
/// the successor turns slow soon after the former leader is relieved. <see cref="ReplacementCooldown"/> then pauses
/// further replacements, because they would not help either. This class has no clock.
/// </summary>
internal sealed class LoadShiftCheck(int formerLeader, TimeSpan replacedAt)
{
    // Any former leader may need this long to work off its queues, so it is not judged until then.
    private static readonly TimeSpan DrainTime = TimeSpan.FromSeconds(10);

    private static readonly TimeSpan LongWindow = TimeSpan.FromMinutes(5);
    private static readonly TimeSpan ShortWindow = TimeSpan.FromSeconds(10);

    private TimeSpan? _lastSlowAsFollowerAt;

    public int FormerLeader { get; } = formerLeader;

    /// <summary>Advances with the latest verdict, which arrives several times a second.</summary>
    public LoadShift Advance(LimpVerdict verdict, bool isSuccessorSlow, TimeSpan now)
    {
        // A successor that turns slow this late has a new problem.
        if (now >= EndOfWindow())
            return LoadShift.NotSeen;

        // The slowness has not left the former leader, so it cannot have moved yet.
        bool isSlowAsFollower = now >= replacedAt + DrainTime && verdict.Slow.Contains(FormerLeader);
        if (isSlowAsFollower)
        {
            _lastSlowAsFollowerAt = now;
            return LoadShift.NotSeen;
        }

        return isSuccessorSlow ? LoadShift.Seen : LoadShift.NotSeen;
    }

    /// <summary>Until when a slow successor counts. The likelier load is as the cause, the longer the window.</summary>
    private TimeSpan EndOfWindow()
    {
        // The former leader was slow only while it led, so load is the likely cause.
        if (_lastSlowAsFollowerAt is not { } lastSlowAt)
            return replacedAt + LongWindow;

        // It was slow as a follower too, so a fault of its own is likelier. Only a close coincidence points to load.
        // For example, if it recovers 60 seconds after the replacement, the successor must be slow by second 70.
        return lastSlowAt + ShortWindow;
    }
}
