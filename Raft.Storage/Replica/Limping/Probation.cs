namespace Raft.Storage.Limping;

/// <summary>
/// The trial period of leader B, which has replaced the slow leader A. If B turns slow too, the clients' load probably
/// slows whichever member leads, and <see cref="ReplacementCooldown"/> pauses further replacements. But if A is still
/// slow as a follower, it seems to have a fault of its own, which excuses B. This class has no clock.
/// </summary>
/// <remarks>
/// Two examples, in which B takes over at second 0:
/// <code>
/// A was overloaded, and recovers at once
///    0 to 300   a slow B fails; the load may be a job that returns only after minutes
///
/// A has a faulty link until second 60
///    0 to 10    a slow B fails; it is too early to see A's fault, because A is still emptying its queues
///   10 to 60    a slow B is excused
///   60 to 70    a slow B fails; A may have recovered only because its clients have just moved to B
///   70          the probation ends; the fault explains why A was slow, so there is no load to wait for
/// </code>
/// </remarks>
internal sealed class Probation(int formerLeader, TimeSpan beganAt)
{
    private static readonly TimeSpan TimeForLoadToReturn = TimeSpan.FromMinutes(5);
    private static readonly TimeSpan TimeToEmptyQueues = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan TimeForClientsToMove = TimeSpan.FromSeconds(10);

    private TimeSpan? _faultLastSeenAt;

    public int FormerLeader { get; } = formerLeader;

    public TimeSpan EndsAt => _faultLastSeenAt is { } lastSeenAt
        ? lastSeenAt + TimeForClientsToMove
        : beganAt + TimeForLoadToReturn;

    /// <summary>While this is true, a slow successor is excused.</summary>
    public bool FormerLeaderSeemsFaulty(LimpVerdict verdict, TimeSpan now) =>
        now >= beganAt + TimeToEmptyQueues && verdict.Slow.Contains(FormerLeader);

    /// <summary>Called several times a second, so the probation goes on for as long as a fault is seen.</summary>
    public void WatchFormerLeader(LimpVerdict verdict, TimeSpan now)
    {
        if (FormerLeaderSeemsFaulty(verdict, now))
            _faultLastSeenAt = now;
    }
}
