namespace Raft.Storage.Driver;

/// <summary>
/// A follower's estimate of the leader's wall clock: the time in the latest read-index reply, plus the monotonic time
/// elapsed since that reply. Thread-safe.
/// </summary>
/// <remarks>
/// Reads use the estimate instead of the follower's own wall clock, which may be wrong. The estimate lies between the
/// leader's time when it confirmed the read and the leader's current time. So time never appears to go backwards from
/// one read to the next, even if they run on different nodes.
/// </remarks>
internal sealed class LeaderTime(TimeProvider time)
{
    private const long Unknown = long.MinValue;

    // The leader's wall clock minus this node's monotonic clock, in ticks.
    private long _offset = Unknown;

    /// <summary>Milliseconds since the Unix epoch; null if no leader has sent its time.</summary>
    public long? Now => Volatile.Read(ref _offset) is not Unknown and long offset
        ? (offset + ElapsedTicks) / TimeSpan.TicksPerMillisecond : null;

    private long ElapsedTicks => time.Elapsed().Ticks;

    /// <summary>Records the time in a reply from the leader.</summary>
    public void OnReceived(long leaderTime) =>
        Volatile.Write(ref _offset, (leaderTime * TimeSpan.TicksPerMillisecond) - ElapsedTicks);
}
