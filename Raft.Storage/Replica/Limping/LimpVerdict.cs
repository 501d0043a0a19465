using System.Collections.Immutable;

namespace Raft.Storage.Limping;

/// <summary>
/// What the members' reports mean. <see cref="Of"/> is a pure function: it has no clock, no state and no side effects.
/// </summary>
internal readonly record struct LimpVerdict
{
    /// <summary>The members that limp, which may include this one.</summary>
    public ImmutableArray<LimpingMember> Limping { get; init; }

    /// <summary>Whether a majority wants another leader, one of it could lead, and the leader allows that.</summary>
    public bool ShouldReplaceLeader { get; init; }

    /// <summary>Whether this member would go along with an election if the leader failed to hand over.</summary>
    public bool MayForceElection { get; init; }

    /// <inheritdoc cref="EchoReport.WorkLimit"/>
    public TimeSpan LeadersWorkLimit { get; init; }

    /// <summary>Whether a majority finds <see cref="Evidence.DeposedLeader"/> slow.</summary>
    public bool IsDeposedLeaderSlow { get; init; }

    /// <summary>Whether this member's requests wait much longer than those of the others.</summary>
    public bool WaitsTooLong { get; init; }

    public static LimpVerdict Of(Evidence evidence) => new()
    {
        Limping = FindLimping(evidence),
        ShouldReplaceLeader = IsReplacementAgreed(evidence),
        MayForceElection = SupportsElection(evidence),
        LeadersWorkLimit = evidence.Find(evidence.Leader)?.Report.WorkLimit ?? TimeSpan.Zero,
        IsDeposedLeaderSlow = MajorityFinds(evidence, evidence.DeposedLeader, Finding.Slow),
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
                LimpCause cause = member.Report.Has(EchoFlags.IsStarved) ? LimpCause.Processor : LimpCause.Network;
                limping = limping.Add(new LimpingMember(member.Id, cause));
            }
            else if (!selfLimps && member.UnansweredWhileRunning >= Thresholds.EchoesUntilLinkIsBroken)
            {
                limping = limping.Add(new LimpingMember(member.Id, LimpCause.Link));
            }
        }

        return limping;
    }

    private static bool IsReplacementAgreed(Evidence evidence)
    {
        if (evidence.Find(evidence.Leader) is not { } leader || !leader.Report.Has(EchoFlags.ReplacesLeader))
            return false;

        int votes = 0;
        bool hasSuccessor = false;
        foreach (MemberEvidence member in evidence.Members)
        {
            if (VotesToReplace(evidence, member))
            {
                votes++;
                hasSuccessor |= member.Report.Has(EchoFlags.CanLead);
            }
        }

        return votes >= evidence.MajoritySize && hasSuccessor;
    }

    private static bool SupportsElection(Evidence evidence)
    {
        // A witness may have acknowledged entries that only the leader has. No other member can then win.
        if (evidence.Members.Exists(static member => member.IsWitness))
            return false;

        return evidence.Self.Id == evidence.Leader || VotesToReplace(evidence, evidence.Self);
    }

    private static bool VotesToReplace(Evidence evidence, MemberEvidence member) =>
        member.Counts && member.Report.WantsToReplace(evidence.Leader, evidence.Self.Report.Term);

    /// <summary>Whether a majority of the voters has this finding about a member, or a worse one.</summary>
    private static bool MajorityFinds(Evidence evidence, int node, Finding finding)
    {
        int votes = 0;
        foreach (MemberEvidence member in evidence.Members)
        {
            if (member.Counts && member.Report.About(node) >= finding)
                votes++;
        }

        return votes >= evidence.MajoritySize;
    }
}
