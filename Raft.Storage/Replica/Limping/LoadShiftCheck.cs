namespace Raft.Storage.Limping;

/// <summary>Whether the load that slowed a former leader can have moved to its successor.</summary>
internal enum LoadShift
{
    /// <summary>No replacement is recent enough to explain a slow leader.</summary>
    None,

    /// <summary>The former leader is still slow, so its load has not left it yet.</summary>
    NotYet,

    /// <summary>The former leader has just been replaced, or has just recovered.</summary>
    Possible,
}

/// <summary>
/// Leader A was slow, and B has replaced it. If B is slow now, could that be because A's clients have moved to B? This
/// class answers that question by looking at A. If so, replacing B would not help either, and the caller lets it stay.
/// This class has no clock.
/// </summary>
/// <remarks>
/// Clients move at one of two moments, and a shift is possible for a while after each. Most move with the leadership.
/// Others stay connected to A and keep it slow, so that their move shows only as A's recovery. Two examples:
/// <code>
/// second   event                        answer
///   0      B replaces A                 Possible
/// 300      A has been fast meanwhile    None       (TimeoutAfterReplacement)
///
///   0      B replaces A                 Possible
///  10      A is slow even as follower   NotYet
///  60      A recovers                   Possible
///  70      A has been fast meanwhile    None       (TimeoutAfterRecovery)
/// </code>
/// </remarks>
internal sealed class LoadShiftCheck(int formerLeader, TimeSpan replacedAt)
{
    // A load that builds up gradually may take minutes to slow B.
    private static readonly TimeSpan TimeoutAfterReplacement = TimeSpan.FromMinutes(5);

    // This is short, because a recovery is weak evidence: it may just be the end of a fault in A's machine. Only a B
    // that turns slow at almost the same moment points to the clients.
    private static readonly TimeSpan TimeoutAfterRecovery = TimeSpan.FromSeconds(10);

    // Even without clients, A may need this long to work off its queues, so until then its slowness is ignored.
    private static readonly TimeSpan DrainTime = TimeSpan.FromSeconds(10);

    // Null unless A has been slow as a follower. Once A has recovered, this is the time of its recovery.
    private TimeSpan? _lastSlowAt;

    public int FormerLeader { get; } = formerLeader;

    public LoadShift Assess(LimpVerdict verdict, TimeSpan now)
    {
        if (HasTimedOut(now))
            return LoadShift.None;

        bool isSlowAsFollower = now >= replacedAt + DrainTime && verdict.Slow.Contains(FormerLeader);
        return isSlowAsFollower ? LoadShift.NotYet : LoadShift.Possible;
    }

    /// <summary>Records that A is still slow. The caller repeats this while it waits for A to recover.</summary>
    public void KeepWaiting(TimeSpan now) => _lastSlowAt = now;

    private bool HasTimedOut(TimeSpan now)
    {
        // The second example: the load did not move with the leadership, so only the time since A's recovery counts.
        if (_lastSlowAt is { } lastSlowAt)
            return now >= lastSlowAt + TimeoutAfterRecovery;

        return now >= replacedAt + TimeoutAfterReplacement;
    }
}
