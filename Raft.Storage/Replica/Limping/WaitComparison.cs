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
        // A leader, and a member that is known to limp, need no comparison, because the others' reports may be stuck
        // behind this member's backlog.
        bool waitsLong = WaitsAtLeast(evidence, Thresholds.LongWait);
        if (evidence.Self.Id == evidence.Leader)
            return waitsLong && evidence.IsElectionForced;

        if (waitsLong && evidence.IsSelfKnownToLimp)
            return true;

        if (evidence.Find(evidence.Leader) is not { } leader || leader.ReportAge > Thresholds.MaxLeaderReportAge)
            return false;

        // Asking for a fast majority ensures that only a minority turns unready.
        if (!IsMuchFaster(leader.Report, evidence) || !evidence.Configuration.HasMajority(evidence, CountsAsFast))
            return false;

        TimeSpan limit = evidence.IsSelfKnownToLimp ? Thresholds.LongWaitWhileLimping : Thresholds.LongWait;
        TimeSpan distanceAllowance = Thresholds.WaitFactor * leader.UsualRoundTrip;
        return WaitsAtLeast(evidence, limit + distanceAllowance);
    }

    /// <summary>The limit is extended for a large proposal, which takes time to send.</summary>
    private static bool WaitsAtLeast(Evidence evidence, TimeSpan limit) =>
        evidence.Self.Report.Wait.TotalMilliseconds >= StallTimer.Limit(limit, evidence.OldestProposalBytes);

    /// <summary>A voter without a current report counts as fast, because the leader commits quickly.</summary>
    private static bool CountsAsFast(Member voter, Evidence evidence) =>
        evidence.CurrentReportOf(voter.Id) is not { } report || IsMuchFaster(report, evidence);

    private static bool IsMuchFaster(EchoReport other, Evidence evidence) =>
        !other.Has(EchoFlags.IsUnready) && Thresholds.WaitFactor * other.Wait <= evidence.Self.Report.Wait;
}
