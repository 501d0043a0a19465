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
        // These two cases need no comparison, because the others' reports may be stuck behind this member's backlog.
        bool waitsLong = WaitsAtLeast(evidence, Thresholds.LongWait);
        if (evidence.Self.Id == evidence.Leader)
            return waitsLong && evidence.IsElectionForced;

        if (waitsLong && evidence.IsSelfKnownToLimp)
            return true;

        if (evidence.Find(evidence.Leader) is not { } leader || leader.ReportAge > Thresholds.MaxLeaderReportAge)
            return false;

        if (!IsMuchFaster(leader, evidence.Self) || !IsMajorityMuchFaster(evidence))
            return false;

        TimeSpan limit = evidence.IsSelfKnownToLimp ? Thresholds.LongWaitWhileLimping : Thresholds.LongWait;
        TimeSpan distanceAllowance = Thresholds.WaitFactor * leader.UsualRoundTrip;
        return WaitsAtLeast(evidence, limit + distanceAllowance);
    }

    /// <summary>The limit is extended for a large proposal, which takes time to send.</summary>
    private static bool WaitsAtLeast(Evidence evidence, TimeSpan limit) =>
        evidence.Self.Report.Wait.TotalMilliseconds >= StallTimer.Limit(limit, evidence.OldestProposalBytes);

    /// <summary>This ensures that only a minority turns unready.</summary>
    private static bool IsMajorityMuchFaster(Evidence evidence)
    {
        int fastVoters = 0;
        foreach (MemberEvidence member in evidence.Members)
        {
            // A voter without a current report counts as fast, because the leader commits quickly with someone.
            bool isFast = !member.HasCurrentReport || IsMuchFaster(member, evidence.Self);
            if (member.IsVoter && isFast)
                fastVoters++;
        }

        return fastVoters >= evidence.MajoritySize;
    }

    private static bool IsMuchFaster(MemberEvidence other, MemberEvidence self) =>
        !other.Report.Has(EchoFlags.IsUnready) && Thresholds.WaitFactor * other.Report.Wait <= self.Report.Wait;
}
