namespace Raft.Storage.LowLevel;

/// <summary>
/// A follower's estimate of the leader's wall clock: the time in the latest read-index reply, plus the monotonic time
/// since. It is never ahead of the leader, and no earlier than the leader's time when the follower's read was
/// confirmed. So reads see time in order across nodes, whatever the follower's own wall clock says. Any thread.
/// </summary>
internal sealed class LeaderTime(TimeProvider time)
{
    private const long Unknown = long.MinValue;

    private long _offset = Unknown;

    /// <summary>Milliseconds since the Unix epoch; null if no leader has sent its time.</summary>
    public long? Now => Volatile.Read(ref _offset) is not Unknown and long offset
        ? (offset + ElapsedTicks) / TimeSpan.TicksPerMillisecond : null;

    private long ElapsedTicks => time.Elapsed().Ticks;

    /// <summary>Takes the time in a frame of the leader; 0 stands for a release that sends none.</summary>
    public void OnReceived(long leaderTime) => Volatile.Write(
        ref _offset, leaderTime == 0 ? Unknown : (leaderTime * TimeSpan.TicksPerMillisecond) - ElapsedTicks);
}
