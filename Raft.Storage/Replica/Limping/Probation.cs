namespace Raft.Storage.Limping;

/// <summary>
/// The period after a slow leader has been replaced, which shows whether that has helped. This class has no clock.
/// </summary>
/// <remarks>
/// A leader is slow for one of two reasons. A fault of its own stays with it, so replacing it helps. An overload by
/// clients moves on to its successor, so replacing it is useless. The probation looks for that move: the successor
/// becomes slow, and the former leader recovers.
/// </remarks>
internal sealed class Probation(int formerLeader, TimeSpan beganAt)
{
    // An overload may take minutes until it makes the successor slow.
    private static readonly TimeSpan DefaultDuration = TimeSpan.FromMinutes(5);

    // Even a healthy former leader may stay slow for this long, while it works off its queued requests.
    private static readonly TimeSpan DrainTime = TimeSpan.FromSeconds(10);

    // The time that clients need to reconnect to the successor, and to make it slow.
    private static readonly TimeSpan ReconnectTime = TimeSpan.FromSeconds(10);

    private readonly TimeSpan _drainedAt = beganAt + DrainTime;

    public int FormerLeader { get; } = formerLeader;

    /// <summary>If no overload has shown by this time, the replacement has helped.</summary>
    public TimeSpan EndsAt { get; private set; } = beganAt + DefaultDuration;

    /// <summary>Whether the slowness has moved from the former leader to its successor.</summary>
    public bool ShowsOverload(bool isSuccessorSlow, LimpVerdict verdict, TimeSpan now) =>
        isSuccessorSlow && !FormerLeaderSeemsFaulty(verdict, now);

    public void UpdateEnd(LimpVerdict verdict, TimeSpan now)
    {
        // A fault explains the slowness, so there is no need to wait minutes for an overload. One doubt remains: the
        // clients may just not have left the former leader yet. So keep watching until shortly after it recovers.
        if (FormerLeaderSeemsFaulty(verdict, now))
            EndsAt = now + ReconnectTime;
    }

    /// <summary>Whether it is slow even as a follower, although it has had the time to empty its queues.</summary>
    private bool FormerLeaderSeemsFaulty(LimpVerdict verdict, TimeSpan now) =>
        now >= _drainedAt && verdict.Slow.Contains(FormerLeader);
}
