namespace Raft.Storage.Digests;

/// <summary>
/// Delays the repair of a member that keeps differing. A snapshot does not cure a bug, and each repair costs the leader
/// one. Times are monotonic milliseconds.
/// </summary>
internal sealed class RepairBackoff
{
    private const long FirstDelay = 2000;
    private const long MaxDelay = 5 * 60 * 1000;
    private const long ForgetAfter = 24 * 60 * 60 * 1000;

    private long _differedAt = long.MinValue;

    /// <summary>How long the latest repair waits; 0 unless the member has differed before.</summary>
    public long Delay { get; private set; }

    public bool IsDue(long now) => now >= _differedAt + Delay;

    public void OnDifference(long now)
    {
        bool isRepeated = now < _differedAt + ForgetAfter;
        Delay = isRepeated ? Math.Clamp(2 * Delay, FirstDelay, MaxDelay) : 0;
        _differedAt = now;
    }
}
