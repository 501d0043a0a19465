using Raft.Core;
using Raft.Storage.Driver;

namespace Raft.Storage.Limping;

/// <summary>
/// The part of the <see cref="LimpVerdict"/> on readiness: whether this member's clients would be better off at another
/// member. A wait that all members share makes none of them unready.
/// </summary>
internal static class WaitComparison
{
    public static bool WaitsTooLong(Evidence evidence)
    {
        // A leader's long wait counts only once the followers have begun to elect a successor.
        bool waitsLong = WaitsAtLeast(evidence, Thresholds.LongWait);
        if (evidence.Self.Id == evidence.Leader)
            return waitsLong && evidence.IsForcedElectionPending;

        if (!evidence.IsSelfKnownToLimp)
            return WaitsLongerThanOthers(evidence, Thresholds.LongWait);

        // A follower that limps needs less evidence. A long wait counts without a comparison, because the others'
        // reports may be stuck behind its backlog. With a comparison, a shorter wait counts.
        return waitsLong || WaitsLongerThanOthers(evidence, Thresholds.LongWaitWhileLimping);
    }

    /// <summary>Whether the others are much faster, and this follower's wait has reached the limit.</summary>
    private static bool WaitsLongerThanOthers(Evidence evidence, TimeSpan limit)
    {
        if (evidence.Find(evidence.Leader) is not { } leader || leader.ReportAge > Thresholds.MaxLeaderReportAge)
            return false;

        if (!IsMuchFaster(leader.Report, evidence))
            return false;

        // Clients need a fast majority to go to. The leader's short wait suggests that there is one, so only current
        // reports can show otherwise.
        if (!evidence.Configuration.HasMajority(evidence, IsMuchFasterOrUnknown))
            return false;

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
