namespace Raft.Storage.Limping;

/// <summary>What ReplacementCooldown has recorded about a leader that was replaced for being slow.</summary>
/// <param name="Id">Its node id.</param>
/// <param name="ReplacedAt">When it was replaced.</param>
/// <param name="SlowUntil">When ReplacementCooldown last saw it slow as a follower; null if never.</param>
internal readonly record struct FormerLeader(int Id, TimeSpan ReplacedAt, TimeSpan? SlowUntil = null);

/// <summary>Whether the load that slowed a former leader can have moved to its successor.</summary>
internal enum LoadShift
{
    /// <summary>No replacement is recent enough to explain a slow leader.</summary>
    None,

    /// <summary>The load has not left the former leader, but may do so later.</summary>
    FormerLeaderStillSlow,

    /// <summary>The former leader was replaced in the last minutes, or has just recovered.</summary>
    Possible,
}

/// <summary>
/// Leader A was slow, and B has replaced it. If B is slow now, could that be because A's clients have moved to B? This
/// pure function answers that question by looking at A. If so, replacing B would not help either.
/// </summary>
/// <remarks>
/// Clients move at one of two moments, and a shift is possible for a while after each. Most move with the leadership.
/// Others keep A slow until they too have found the new leader, so their move shows as A's recovery.
/// </remarks>
internal static class LoadShiftCheck
{
    // A load that builds up gradually may take minutes to slow B.
    private static readonly TimeSpan TimeoutAfterReplacement = TimeSpan.FromMinutes(5);

    // This is short, because a recovery is weak evidence: it may just be the end of a fault in A's machine. Only a B
    // that turns slow at almost the same moment points to the clients.
    private static readonly TimeSpan TimeoutAfterRecovery = TimeSpan.FromSeconds(10);

    // Even without clients, A may need this long to work off its queues, so until then its slowness is ignored.
    private static readonly TimeSpan DrainTime = TimeSpan.FromSeconds(10);

    public static LoadShift Assess(FormerLeader former, LimpVerdict verdict, int leader, TimeSpan now)
    {
        // There is no successor if A has been elected again.
        if (former.Id == leader)
            return LoadShift.None;

        if (now >= DeadlineFor(former))
            return LoadShift.None;

        bool isSlowAsFollower = now >= former.ReplacedAt + DrainTime && verdict.Slow.Contains(former.Id);
        return isSlowAsFollower ? LoadShift.FormerLeaderStillSlow : LoadShift.Possible;
    }

    private static TimeSpan DeadlineFor(FormerLeader former)
    {
        // The load did not move with the leadership, so only the time since A was last seen slow counts.
        if (former.SlowUntil is { } slowUntil)
            return slowUntil + TimeoutAfterRecovery;

        return former.ReplacedAt + TimeoutAfterReplacement;
    }
}
