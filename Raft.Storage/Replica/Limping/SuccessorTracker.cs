namespace Raft.Storage.Limping;

/// <summary>
/// Notices that a slow leader has been replaced, and begins a <see cref="LoadShiftCheck"/> for that change. No message
/// says why a leader has changed, so this is inferred from the timing. This class has no clock.
/// </summary>
/// <param name="cause">Only the leaders that were slow for this cause count.</param>
internal sealed class SuccessorTracker(CooldownCause cause)
{
    // If the leader changes within this time of being suspected, it is assumed to have been replaced for being slow.
    private static readonly TimeSpan ElectionTime = TimeSpan.FromSeconds(10);

    private (int Leader, TimeSpan At)? _lastSuspicion;
    private LoadShiftCheck? _check; // for the latest replacement; null before the first

    /// <summary>Follows the latest known leader, and begins a check if it has replaced a suspected one.</summary>
    public void TrackLeader(LimpVerdict verdict, int leader, TimeSpan now)
    {
        BeginCheckIfReplaced(leader, now);

        // A suspicion needs no majority, because the leader may hand over before the others' reports arrive here.
        if (verdict.IsLeaderSuspected && verdict.CooldownCause == cause)
            _lastSuspicion = (leader, now);
    }

    /// <summary>Records whether the replaced leader is still slow, which keeps the check running.</summary>
    public void WatchFormerLeader(LimpVerdict verdict, int leader, TimeSpan now)
    {
        // A former leader that has been elected again is no follower, and has no successor.
        if (_check is not null && leader != _check.FormerLeader)
            _check.Update(verdict, now);
    }

    /// <summary>Whether this leader has replaced a slow one, whose clients may have moved to it.</summary>
    public bool MayHaveInheritedLoad(int leader) =>
        _check is { MayHaveShifted: true } && leader != _check.FormerLeader;

    private void BeginCheckIfReplaced(int leader, TimeSpan now)
    {
        if (_lastSuspicion is not { } suspicion || suspicion.Leader == leader)
            return;

        _lastSuspicion = null;
        if (now - suspicion.At < ElectionTime)
            _check = new LoadShiftCheck(suspicion.Leader, replacedAt: now);
    }
}
