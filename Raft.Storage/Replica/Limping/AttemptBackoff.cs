namespace Raft.Storage.Limping;

/// <summary>
/// Spaces out the attempts to replace a slow leader, because each one pauses the writes. The time for which the leader
/// must be slow doubles with every attempt that it survives. This class has no clock.
/// </summary>
internal sealed class AttemptBackoff
{
    // From five seconds up to about 85 minutes.
    private const int MaxDoublings = 10;

    private int _doublings;
    private TimeSpan _leadsSince;

    /// <summary>Whether the leader has both led and been slow for long enough.</summary>
    /// <param name="foundSlowAt">The first of the current series of verdicts against the leader.</param>
    /// <param name="now">The time.</param>
    public bool IsAttemptDue(TimeSpan foundSlowAt, TimeSpan now)
    {
        // Finding a member slow takes MinStreak. The first attempt requires no more, so it follows the verdict at once.
        TimeSpan slowSince = foundSlowAt - Thresholds.MinStreak;
        TimeSpan required = Thresholds.MinStreak * (1 << _doublings);
        return now - slowSince >= required && now - _leadsSince >= required;
    }

    public void OnLeaderElected(bool isSameLeader, TimeSpan now)
    {
        _leadsSince = now;
        if (!isSameLeader)
            Reset();
    }

    public void OnAttempt() => _doublings = Math.Min(_doublings + 1, MaxDoublings);

    public void Reset() => _doublings = 0;
}
