namespace Raft.Storage.Limping;

/// <summary>
/// Tells whether the current leader is the successor of a slow one, and may have inherited its load. No message says
/// why a leader has changed, so this class infers a replacement from the timing. It then begins a
/// <see cref="LoadShiftCheck"/>, which answers the question about the load. This class has no clock.
/// </summary>
/// <param name="cause">Only the leaders that were slow for this cause count.</param>
internal sealed class SuccessorTracker(CooldownCause cause)
{
    // If the leader changes within this time of being suspected, it is assumed to have been replaced for being slow.
    private static readonly TimeSpan ElectionTime = TimeSpan.FromSeconds(10);

    private (int Leader, TimeSpan At)? _lastSuspicion;
    private LoadShiftCheck? _check; // for the latest replacement; null before the first

    /// <param name="verdict">The latest verdict.</param>
    /// <param name="leader">The latest known leader.</param>
    /// <param name="isSparedByCooldown">Whether that leader is slow, but stays because a cooldown is running.</param>
    /// <param name="now">The time.</param>
    public void Update(LimpVerdict verdict, int leader, bool isSparedByCooldown, TimeSpan now)
    {
        // This comes first, because it needs the suspicion against the previous leader.
        BeginCheckIfReplaced(leader, now);

        // A suspicion needs no majority, because the leader may hand over before the others' reports arrive here.
        if (verdict.IsLeaderSuspected && verdict.CooldownCause == cause)
            _lastSuspicion = (leader, now);

        ApplicableCheck(leader)?.Update(verdict, isSparedByCooldown, now);
    }

    public bool MayHaveInheritedLoad(int leader) => ApplicableCheck(leader) is { MayHaveShifted: true };

    /// <summary>The latest check, unless the replaced leader has been elected again, and so has no successor.</summary>
    private LoadShiftCheck? ApplicableCheck(int leader) => leader == _check?.FormerLeader ? null : _check;

    private void BeginCheckIfReplaced(int leader, TimeSpan now)
    {
        if (_lastSuspicion is not { } suspicion || suspicion.Leader == leader)
            return;

        _lastSuspicion = null;
        if (now - suspicion.At < ElectionTime)
            _check = new LoadShiftCheck(suspicion.Leader, replacedAt: now);
    }
}
