namespace Raft.Storage.Limping;

/// <summary>
/// Notices that a slow leader has been replaced, and begins a <see cref="LoadShiftCheck"/> of its successor. No message
/// says why a leader has changed, so this is inferred from the timing. This class has no clock.
/// </summary>
internal sealed class SuccessorTracker
{
    // If the leader changes within this time of being suspected, it is assumed to have been replaced for being slow.
    private static readonly TimeSpan ElectionTime = TimeSpan.FromSeconds(10);

    private (int Leader, TimeSpan At)? _lastSuspicion;
    private LoadShiftCheck? _check;

    /// <summary>Null if no slow leader has been replaced lately, or if that same member leads again.</summary>
    public LoadShiftCheck? CheckOf(int leader) => leader == _check?.FormerLeader ? null : _check;

    /// <param name="leader">The latest known leader.</param>
    /// <param name="isSuspected">
    /// Whether this member or a majority finds it slow. This member's view is enough, because the leader may hand over
    /// before the others' reports arrive here.
    /// </param>
    /// <param name="now">The time.</param>
    public void Update(int leader, bool isSuspected, TimeSpan now)
    {
        if (_check is not null && _check.HasExpired(now))
            _check = null;

        BeginCheckIfReplaced(leader, now);
        if (isSuspected)
            _lastSuspicion = (leader, now);
    }

    private void BeginCheckIfReplaced(int leader, TimeSpan now)
    {
        if (_lastSuspicion is not { } suspicion || suspicion.Leader == leader)
            return;

        _lastSuspicion = null;
        if (now - suspicion.At < ElectionTime)
            _check = new LoadShiftCheck(suspicion.Leader, replacedAt: now);
    }
}
