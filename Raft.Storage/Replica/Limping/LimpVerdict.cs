using System.Collections.Immutable;
using Raft.Core;

namespace Raft.Storage.Limping;

/// <summary>
/// What the members' reports mean. <see cref="Of"/> is a pure function: it has no clock, no state and no side effects.
/// </summary>
/// <remarks>
/// A member that is often late only causes a warning (Limping). If a leader is persistently late (Slow), the members
/// may agree that it should hand over (ShouldReplaceLeader). If it does not, they elect another without its help
/// (AcceptsForcedElection). IsLeaderSuspected and CooldownCause serve to judge afterwards whether that has helped.
/// </remarks>
internal readonly record struct LimpVerdict
{
    /// <summary>
    /// The mild grade, which causes a warning: the members that a majority often finds late, and those to which this
    /// member's link is broken. They may include this member.
    /// </summary>
    public ImmutableArray<LimpingMember> Limping { get; init; }

    /// <summary>The severe grade: the ids of the limping members that a majority finds too slow to lead.</summary>
    public ImmutableArray<int> Slow { get; init; }

    /// <summary>
    /// Whether a majority or this member finds the leader slow. If the leader changes soon afterwards, this member
    /// concludes that it was replaced for being slow, and watches whether that has helped (LoadShiftCheck).
    /// </summary>
    public bool IsLeaderSuspected { get; init; }

    /// <summary>
    /// Why the leader is slow, if it is. Once a new leader has turned out to be slow for the same cause as the old one,
    /// replacements for that cause pause (<see cref="ReplacementCooldown"/>).
    /// </summary>
    public CooldownCause CooldownCause { get; init; }

    /// <summary>
    /// Whether a majority wants another leader, a member of that majority could lead, and the leader does not veto. It
    /// vetoes if replacing is turned off or paused, or if it may be slowed by work that would move to its successor
    /// (see <see cref="SelfMonitor"/>).
    /// </summary>
    public bool ShouldReplaceLeader { get; init; }

    /// <summary>
    /// Whether this member goes along with an election if the leader does not hand over in time. A follower then
    /// ignores the leader, and the leader itself may tell load balancers that it is unready.
    /// </summary>
    public bool AcceptsForcedElection { get; init; }

    /// <inheritdoc cref="EchoReport.TimeToEndLeaderWork"/>
    public TimeSpan TimeToEndLeaderWork { get; init; }

    /// <summary>Whether this member's requests wait much longer than those of the others.</summary>
    public bool WaitsTooLong { get; init; }

    public static LimpVerdict Of(Evidence evidence) => new()
    {
        Limping = FindLimping(evidence),
        Slow = FindSlow(evidence),
        IsLeaderSuspected = SuspectsLeader(evidence),
        CooldownCause = FindCooldownCause(evidence),
        ShouldReplaceLeader = IsReplacementAgreed(evidence),
        AcceptsForcedElection = IsForcedElectionAcceptable(evidence),
        TimeToEndLeaderWork = evidence.Find(evidence.Leader)?.Report.TimeToEndLeaderWork ?? TimeSpan.Zero,
        WaitsTooLong = WaitComparison.WaitsTooLong(evidence),
    };

    private static ImmutableArray<LimpingMember> FindLimping(Evidence evidence)
    {
        // A member that limps itself cannot blame a link for missing answers.
        bool selfLimps = evidence.IsSelfKnownToLimp || MajorityFinds(evidence, evidence.Self.Id, Finding.OftenLate);
        ImmutableArray<LimpingMember> limping = [];
        foreach (MemberEvidence member in evidence.Members)
        {
            if (MajorityFinds(evidence, member.Id, Finding.OftenLate))
            {
                // This cause is the best guess for the operator's warning.
                LimpCause cause = member.Report.Has(EchoFlags.IsStarved) ? LimpCause.Processor : LimpCause.Network;
                limping = limping.Add(new LimpingMember(member.Id, cause));
            }
            else if (!selfLimps && member.UnansweredWhileRunning >= Thresholds.EchoesUntilLinkIsBroken)
            {
                // The member runs, but does not answer this one. Only this member can see that, so it decides alone.
                limping = limping.Add(new LimpingMember(member.Id, LimpCause.Link));
            }
        }

        return limping;
    }

    private static ImmutableArray<int> FindSlow(Evidence evidence)
    {
        ImmutableArray<int> slow = [];
        foreach (MemberEvidence member in evidence.Members)
        {
            if (MajorityFinds(evidence, member.Id, Finding.Slow))
                slow = slow.Add(member.Id);
        }

        return slow;
    }

    private static bool SuspectsLeader(Evidence evidence) =>
        evidence.Self.Report.About(evidence.Leader) == Finding.Slow
        || MajorityFinds(evidence, evidence.Leader, Finding.Slow);

    /// <summary>
    /// Blames the network only if the leader has processor time to spare, and sees delays that its process does not
    /// explain. This needs more proof than the warning does, because it affects whether the leader is replaced.
    /// </summary>
    private static CooldownCause FindCooldownCause(Evidence evidence)
    {
        if (evidence.Find(evidence.Leader) is not { } leader || leader.Report.Has(EchoFlags.IsStarved))
            return CooldownCause.Processor;

        return leader.Report.Has(EchoFlags.SeesNetworkDelay) ? CooldownCause.Network : CooldownCause.Processor;
    }

    /// <summary>The followers' reports must be current. A slow leader's arrive late, so its last one counts.</summary>
    private static bool IsReplacementAgreed(Evidence evidence)
    {
        // The leader vetoes by not agreeing.
        if (evidence.Find(evidence.Leader) is not { } leader || !leader.Report.Has(EchoFlags.AgreesToReplacement))
            return false;

        return evidence.Configuration.HasMajority(evidence, static (voter, known) => VotesToReplace(known, voter.Id))
            && HasSuccessor(evidence);
    }

    private static bool HasSuccessor(Evidence evidence)
    {
        foreach (MemberEvidence member in evidence.Members)
        {
            if (member.Report.Has(EchoFlags.CanLead) && VotesToReplace(evidence, member.Id))
                return true;
        }

        return false;
    }

    private static bool IsForcedElectionAcceptable(Evidence evidence)
    {
        // A witness may have acknowledged entries that only the leader has. No other member can then win, so a group
        // with a witness never forces an election.
        foreach (MemberEvidence member in evidence.Members)
        {
            if (evidence.Configuration.Find(member.Id) is { Role: MemberRole.Witness })
                return false;
        }

        // The slow leader casts no vote against itself. It accepts the followers' decision.
        if (evidence.Self.Id == evidence.Leader)
            return true;

        return VotesToReplace(evidence, evidence.Self.Id);
    }

    private static bool VotesToReplace(Evidence evidence, int node) =>
        evidence.Configuration.Find(node) is { IsVoter: true }
        && evidence.CurrentReportOf(node) is { } report
        && report.WantsToReplace(evidence.Leader, evidence.Self.Report.Term);

    private static bool MajorityFinds(Evidence evidence, int node, Finding finding) =>
        evidence.Configuration.HasMajority(
            (evidence, node, finding),
            static (voter, asked) => asked.evidence.CurrentReportOf(voter.Id)?.About(asked.node) >= asked.finding);
}
