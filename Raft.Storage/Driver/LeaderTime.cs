namespace Raft.Storage.LowLevel;

/// <summary>
/// A follower's estimate of the leader's wall clock: the time in the latest read-index reply, plus the monotonic time
/// elapsed since that reply. The estimate is never ahead of the leader's clock, and never earlier than the leader's
/// time when it confirmed the follower's read. So a later read never sees an earlier time on another node, even if the
/// follower's own wall clock is wrong. Thread-safe.
/// </summary>
internal sealed class LeaderTime(TimeProvider time)
{
    private const long Unknown = long.MinValue;

    private long _offset = Unknown;

    /// <summary>Milliseconds since the Unix epoch; null if no leader has sent its time.</summary>
    public long? Now => Volatile.Read(ref _offset) is not Unknown and long offset
        ? (offset + ElapsedTicks) / TimeSpan.TicksPerMillisecond : null;

    private long ElapsedTicks => time.Elapsed().Ticks;

    /// <summary>Records the time in a reply from the leader; 0 means that its release does not send the time.</summary>
    public void OnReceived(long leaderTime) => Volatile.Write(
        ref _offset, leaderTime == 0 ? Unknown : (leaderTime * TimeSpan.TicksPerMillisecond) - ElapsedTicks);
}
