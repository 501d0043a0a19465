namespace Raft.Storage.Limping;

/// <summary>
/// Notices that a leader has been replaced for being slow. No message says why a leader has changed, so this is
/// inferred from the timing. This class has no clock.
/// </summary>
/// <param name="cause">Only the leaders that were slow for this cause count.</param>
internal sealed class ReplacementDetector(CooldownCause cause)
{
    // If the leader changes within this time of being suspected, it is assumed to have been replaced for being slow.
    private static readonly TimeSpan ElectionTime = TimeSpan.FromSeconds(10);

    private (int Leader, TimeSpan At)? _lastSuspicion;

    /// <summary>Advances with the latest verdict, and the latest known leader.</summary>
    /// <returns>The slow leader that has been replaced since the last call, or null.</returns>
    public int? Update(LimpVerdict verdict, int leader, TimeSpan now)
    {
        int? replacedLeader = null;
        if (_lastSuspicion is { } suspicion && suspicion.Leader != leader)
        {
            _lastSuspicion = null;
            if (now - suspicion.At < ElectionTime)
                replacedLeader = suspicion.Leader;
        }

        // A suspicion needs no majority, because the leader may hand over before the others' reports arrive here.
        if (verdict.IsLeaderSuspected && verdict.CooldownCause == cause)
            _lastSuspicion = (leader, now);

        return replacedLeader;
    }
}
