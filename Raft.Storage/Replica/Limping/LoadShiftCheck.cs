namespace Raft.Storage.Limping;

/// <summary>Whether the load that slowed a former leader can have moved to its successor.</summary>
internal enum LoadShift
{
    /// <summary>No replacement is recent enough to explain a slow leader.</summary>
    None,

    /// <summary>The load has not left the former leader, but may do so later.</summary>
    FormerLeaderStillSlow,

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
/// Others keep A slow until they too have found the new leader, so their move shows as A's recovery. Two examples:
/// <code>
///                       second   event                            Assess then returns
/// clients move at once    0      B replaces A                     Possible
///                       300      TimeoutAfterReplacement passes   None
///
/// clients move later      0      B replaces A                     Possible
///                        10-59   A is slow even as a follower     FormerLeaderStillSlow
///                        60      A recovers                       Possible
///                        70      TimeoutAfterRecovery passes      None
/// </code>
/// Assess changes nothing. Throughout seconds 10 to 59, the caller records its answer with OnFormerLeaderStillSlow.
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

    // Null unless A has been slow as a follower.
    private TimeSpan? _lastSlowAt;

    public LoadShift Assess(LimpVerdict verdict, int leader, TimeSpan now)
    {
        bool leadsAgain = leader == formerLeader;
        if (leadsAgain || HasTimedOut(now))
            return LoadShift.None;

        bool isSlowAsFollower = now >= replacedAt + DrainTime && verdict.Slow.Contains(formerLeader);
        return isSlowAsFollower ? LoadShift.FormerLeaderStillSlow : LoadShift.Possible;
    }

    /// <summary>
    /// Switches from the long timeout to the short one. Each call restarts the short one, so it runs from A's recovery.
    /// </summary>
    public void OnFormerLeaderStillSlow(TimeSpan now) => _lastSlowAt = now;

    private bool HasTimedOut(TimeSpan now)
    {
        // The second example: the load did not move with the leadership, so only the time since A's recovery counts.
        if (_lastSlowAt is { } lastSlowAt)
            return now >= lastSlowAt + TimeoutAfterRecovery;

        return now >= replacedAt + TimeoutAfterReplacement;
    }
}
