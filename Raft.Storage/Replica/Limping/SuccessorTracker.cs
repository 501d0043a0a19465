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

    /// <summary>Advances with the latest verdict, and the latest known leader.</summary>
    public void Update(LimpVerdict verdict, int leader, TimeSpan now)
    {
        // This comes first, because it needs the suspicion against the previous leader.
        BeginCheckIfReplaced(leader, now);

        // A suspicion needs no majority, because the leader may hand over before the others' reports arrive here.
        if (verdict.IsLeaderSuspected && verdict.CooldownCause == cause)
            _lastSuspicion = (leader, now);
    }

    /// <summary>Whether this leader can have inherited the load of a slow leader before it.</summary>
    public LoadShift AssessLoadShift(LimpVerdict verdict, int leader, TimeSpan now)
    {
        // A former leader that has been elected again has no successor.
        if (_check is null || leader == _check.FormerLeader)
            return LoadShift.None;

        return _check.Assess(verdict, now);
    }

    /// <summary>Keeps the check open after the answer NotYet, because the load may still move.</summary>
    public void KeepWaitingForShift(TimeSpan now) => _check?.KeepWaiting(now);

    private void BeginCheckIfReplaced(int leader, TimeSpan now)
    {
        if (_lastSuspicion is not { } suspicion || suspicion.Leader == leader)
            return;

        _lastSuspicion = null;
        if (now - suspicion.At < ElectionTime)
            _check = new LoadShiftCheck(suspicion.Leader, replacedAt: now);
    }
}
