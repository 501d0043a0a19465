namespace Raft.Storage.Limping;

/// <summary>
/// Checks whether replacing a slow leader has only shifted the clients' load to its successor. The sign of that is a
/// successor that turns slow soon afterwards. <see cref="ReplacementCooldown"/> then pauses further replacements,
/// because they would not help either. This class has no clock.
/// </summary>
/// <remarks>
/// What counts as "soon afterwards" depends on the former leader:
/// <list type="bullet">
/// <item>If it recovers once it no longer leads, load was the likely cause. So a loose match is enough: the successor
/// turns slow within five minutes of the replacement.</item>
/// <item>If it is slow even as a follower, a fault of its own is the likely cause. So only a close match points to
/// load: the former leader recovers, and the successor is slow within ten seconds of that.</item>
/// </list>
/// </remarks>
internal sealed class LoadShiftCheck(int formerLeader, TimeSpan replacedAt)
{
    private static readonly TimeSpan LooseMatch = TimeSpan.FromMinutes(5);
    private static readonly TimeSpan CloseMatch = TimeSpan.FromSeconds(10);

    // Any former leader may need this long to work off its queues. Until then, its slowness is no sign of a fault.
    private static readonly TimeSpan DrainTime = TimeSpan.FromSeconds(10);

    private TimeSpan? _lastSlowAsFollowerAt;
    private bool _isSlowAsFollower;

    public int FormerLeader { get; } = formerLeader;

    /// <summary>Records what the latest verdict says about the former leader.</summary>
    public void Update(LimpVerdict verdict, TimeSpan now)
    {
        _isSlowAsFollower = now >= replacedAt + DrainTime && verdict.Slow.Contains(FormerLeader);
        if (_isSlowAsFollower)
            _lastSlowAsFollowerAt = now;
    }

    /// <summary>While the former leader is slow as a follower, the slowness has not left it.</summary>
    public bool HasLoadShifted(bool isSuccessorSlow) => isSuccessorSlow && !_isSlowAsFollower;

    /// <summary>Whether it is too late for a match. The caller then discards this check.</summary>
    public bool HasExpired(TimeSpan now)
    {
        if (_lastSlowAsFollowerAt is { } lastSlowAt)
            return now >= lastSlowAt + CloseMatch;

        return now >= replacedAt + LooseMatch;
    }
}
