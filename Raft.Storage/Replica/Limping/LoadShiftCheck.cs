namespace Raft.Storage.Limping;

/// <summary>
/// Checks whether replacing a slow leader has only shifted the clients' load to its successor. The sign of that is that
/// the successor turns slow soon after the former leader is relieved. <see cref="ReplacementCooldown"/> then pauses
/// further replacements, because they would not help either. This class has no clock.
/// </summary>
internal sealed class LoadShiftCheck(int formerLeader, TimeSpan replacedAt)
{
    // Any former leader may need this long to work off its queues, so until then its slowness proves nothing.
    private static readonly TimeSpan DrainTime = TimeSpan.FromSeconds(10);

    private static readonly TimeSpan LongWindow = TimeSpan.FromMinutes(5);
    private static readonly TimeSpan ShortWindow = TimeSpan.FromSeconds(10);

    private TimeSpan? _lastSlowAsFollowerAt;

    public int FormerLeader { get; } = formerLeader;

    /// <summary>Whether shifted load is the presumed reason why the successor is slow now.</summary>
    public bool ExplainsSlowSuccessor(LimpVerdict verdict, TimeSpan now)
    {
        // A successor that turns slow this late has a new problem.
        if (now >= EndOfWindow())
            return false;

        // Otherwise presume a shift, unless the slowness has evidently stayed with the former leader.
        return !IsSlowAsFollower(verdict, now);
    }

    /// <summary>Records what <see cref="EndOfWindow"/> needs. A window that has ended is not reopened.</summary>
    public void ObserveFormerLeader(LimpVerdict verdict, TimeSpan now)
    {
        if (now < EndOfWindow() && IsSlowAsFollower(verdict, now))
            _lastSlowAsFollowerAt = now;
    }

    private bool IsSlowAsFollower(LimpVerdict verdict, TimeSpan now) =>
        now >= replacedAt + DrainTime && verdict.Slow.Contains(FormerLeader);

    /// <summary>
    /// The window ends five minutes after the replacement. But if the former leader is slow as a follower, it instead
    /// ends ten seconds after that stops, whether this is sooner or later.
    /// </summary>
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
