using Raft.Core;

namespace Raft.Storage.Membership;

/// <summary>What the other nodes' answers say about a cluster. The first value that applies counts.</summary>
internal enum SurveyVerdict
{
    /// <summary>The voters that answer are a majority.</summary>
    HasMajority,

    /// <summary>They are a majority together with the node that asks.</summary>
    NeedsThisNode,

    /// <summary>A ready leader is known, perhaps of members that the asking node does not know.</summary>
    HasLeader,

    /// <summary>Nothing shows that the cluster can work.</summary>
    Lost,
}

/// <summary>The answer of another node of the same cluster.</summary>
/// <param name="Address">The address at which it was asked.</param>
/// <param name="ShowsLeader">Whether the answer shows that the cluster has a ready leader.</param>
/// <param name="IsFit">False if it is known that this node and the asking one could not serve together.</param>
internal readonly record struct SurveyAnswer(string Address, bool ShowsLeader, bool IsFit = true);

/// <summary>Decides whether a cluster still works, before an operation that would harm it or found another.</summary>
/// <remarks>Witnesses do not count, because one that has seen newer entries elects none of the others.</remarks>
internal static class SurveyRule
{
    /// <summary>How many election timeouts to observe. A leader without a majority steps down within two.</summary>
    public const int ElectionTimeouts = 3;

    /// <param name="members">The members that the asking node knows.</param>
    /// <param name="answers">The latest answer of each other node that has answered.</param>
    /// <param name="nodeId">The asking node's id, if it would vote; otherwise 0.</param>
    public static SurveyVerdict Decide(
        ClusterConfiguration members, IReadOnlyCollection<SurveyAnswer> answers, int nodeId)
    {
        if (members.HasMajority(voter => voter.CanLead() && answers.Any(answer => answer.Address == voter.Address)))
            return SurveyVerdict.HasMajority;

        // A sole voter is a majority too, but can harm only members that answer.
        bool hasMajorityWithThisNode = members.Members.Any(IsFit)
            && members.HasMajority(voter => voter.CanLead() && (voter.Id == nodeId || IsFit(voter)));
        if (hasMajorityWithThisNode)
            return SurveyVerdict.NeedsThisNode;

        return answers.Any(answer => answer.ShowsLeader) ? SurveyVerdict.HasLeader : SurveyVerdict.Lost;

        bool IsFit(Member member) => answers.Any(answer => answer.IsFit && answer.Address == member.Address);
    }
}
