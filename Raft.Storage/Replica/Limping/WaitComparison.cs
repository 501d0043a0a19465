using Raft.Core;
using Raft.Storage.Driver;

namespace Raft.Storage.Limping;

/// <summary>
/// The part of the <see cref="LimpVerdict"/> on readiness: whether this member's clients would be better off at another
/// member. If so, it reports as unready, and load balancers send it no clients. Each member reports its own wait to the
/// others. If all wait equally long, moving clients would not help, so a healthy member stays ready.
/// </summary>
/// <remarks>
/// <code>
/// this member             waits too long if its oldest request has waited for
/// the leader              LongWait, and the followers are electing a successor
/// a healthy follower      LongWait, and the others are much faster
/// a follower that limps   LongWait; or LongWaitWhileLimping, if the others are much faster
/// </code>
/// </remarks>
internal static class WaitComparison
{
    public static bool WaitsTooLong(Evidence evidence)
    {
        // A load balancer may know only the leader, and would have no target if that were unready. So the leader's wait
        // counts only once the followers are electing another.
        bool waitsLong = WaitsAtLeast(evidence, Thresholds.LongWait);
        if (evidence.Self.Id == evidence.Leader)
            return waitsLong && evidence.IsForcedElectionPending;

        if (!evidence.IsSelfKnownToLimp)
            return WaitsLongerThanOthers(evidence, Thresholds.LongWait);

        // A follower that limps needs less evidence. A long wait counts without a comparison, because the others'
        // reports may be stuck behind its backlog. With a comparison, a shorter wait counts.
        return waitsLong || WaitsLongerThanOthers(evidence, Thresholds.LongWaitWhileLimping);
    }

    private static bool WaitsLongerThanOthers(Evidence evidence, TimeSpan limit)
    {
        if (evidence.Find(evidence.Leader) is not { } leader || leader.ReportAge > Thresholds.MaxLeaderReportAge)
            return false;

        if (!IsMuchFaster(leader.Report, evidence))
            return false;

        // Clients need a fast majority to go to. A voter without a current report is assumed to be fast, because the
        // leader's short wait suggests that there is such a majority.
        if (!evidence.Configuration.HasMajority(evidence, IsMuchFasterOrUnknown))
            return false;

        // Even a healthy follower waits a round trip to the leader. It may exceed that by the same factor by which it
        // may exceed the others' waits.
        TimeSpan distanceAllowance = Thresholds.WaitFactor * leader.UsualRoundTrip;
        return WaitsAtLeast(evidence, limit + distanceAllowance);
    }

    /// <summary>The limit is extended for a large proposal, which takes time to send.</summary>
    private static bool WaitsAtLeast(Evidence evidence, TimeSpan limit) =>
        evidence.Self.Report.Wait.TotalMilliseconds >= StallTimer.Limit(limit, evidence.OldestProposalBytes);

    private static bool IsMuchFasterOrUnknown(Member voter, Evidence evidence) =>
        evidence.CurrentReportOf(voter.Id) is not { } report || IsMuchFaster(report, evidence);

    private static bool IsMuchFaster(EchoReport other, Evidence evidence) =>
        !other.Has(EchoFlags.IsUnready) && Thresholds.WaitFactor * other.Wait <= evidence.Self.Report.Wait;
}
