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
            return waitsLong && evidence.IsElectionForced;

        // At a follower that limps, a long wait is proof enough. The others' reports may be stuck behind its backlog.
        if (waitsLong && evidence.IsSelfKnownToLimp)
            return true;

        return WaitsLongerThanOthers(evidence);
    }

    /// <summary>Whether the others are much faster, and this follower's wait is long enough to matter.</summary>
    private static bool WaitsLongerThanOthers(Evidence evidence)
    {
        if (evidence.Find(evidence.Leader) is not { } leader || leader.ReportAge > Thresholds.MaxLeaderReportAge)
            return false;

        if (!IsMuchFaster(leader.Report, evidence))
            return false;

        // Asking for a fast majority ensures that only a minority turns unready. A voter without a current report is
        // presumed fast, because the leader, which was just found fast, needs a majority for each commit.
        if (!evidence.Configuration.HasMajority(evidence, IsMuchFasterOrUnknown))
            return false;

        // At a follower that limps, a shorter wait already matters.
        TimeSpan limit = evidence.IsSelfKnownToLimp ? Thresholds.LongWaitWhileLimping : Thresholds.LongWait;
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
