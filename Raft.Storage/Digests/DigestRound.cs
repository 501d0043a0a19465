using Raft.Core;

namespace Raft.Storage.LowLevel;

/// <summary>The result of a <see cref="DigestRound"/>, which the leader sends to all members.</summary>
/// <param name="Comparison">The members that agree with the majority, and those that differ.</param>
/// <param name="Majority">The digest of a majority of the voters, if there is one.</param>
/// <param name="Cost">The longest time that any member spent computing its digest.</param>
internal sealed record DigestVerdict(StateComparison Comparison, ComputedDigest? Majority, TimeSpan Cost);

/// <summary>The digests that a leader collects for one log index.</summary>
/// <param name="index">The last entry in the states to compare.</param>
/// <param name="members">The members as of that entry.</param>
/// <param name="asked">The members that were asked for a digest, including the leader.</param>
/// <param name="startedAt">The time of the request, in milliseconds.</param>
internal sealed class DigestRound(long index, ClusterConfiguration members, IEnumerable<int> asked, long startedAt)
{
    private readonly HashSet<int> _awaited = [.. asked];
    private readonly SortedDictionary<int, ComputedDigest> _digests = [];

    public long Index => index;

    public long StartedAt => startedAt;

    /// <summary>When the leader stops waiting for the remaining members.</summary>
    public long Deadline { get; set; }

    public bool IsComplete => _awaited.Count == 0;

    public void Add(int member, ComputedDigest? digest)
    {
        if (_awaited.Remove(member) && digest is { } computed)
            _digests.Add(member, computed);
    }

    /// <summary>
    /// Finds the majority's digest and the members that differ from it. Learners are compared, but only voters make a
    /// majority. A witness has no digest.
    /// </summary>
    public DigestVerdict Decide()
    {
        TimeSpan cost = _digests.Values.Select(digest => digest.Cost).DefaultIfEmpty().Max();
        int voters = members.Members.Count(member => member.IsVoter);
        foreach (ComputedDigest candidate in _digests.Values)
        {
            int[] agreeing = MembersComparedTo(candidate, isEqual: true);
            if (agreeing.Count(id => members.Find(id) is { IsVoter: true }) > voters / 2)
            {
                int[] differing = MembersComparedTo(candidate, isEqual: false);
                ComparisonOutcome outcome =
                    differing.Length == 0 ? ComparisonOutcome.Equal : ComparisonOutcome.MinorityDiffers;
                return new DigestVerdict(new StateComparison(outcome, index, agreeing, differing), candidate, cost);
            }
        }

        int[] disputing = [.. _digests.Keys.Where(id => MembersComparedTo(_digests[id], isEqual: false).Length > 0)];
        ComparisonOutcome result = disputing.Length > 0 ? ComparisonOutcome.NoMajority : ComparisonOutcome.Inconclusive;
        return new DigestVerdict(new StateComparison(result, index, [], disputing), null, cost);
    }

    /// <summary>
    /// The members whose digest has the same version as the given one, and an equal or a different value.
    /// </summary>
    private int[] MembersComparedTo(ComputedDigest digest, bool isEqual) => [.. _digests
        .Where(other => other.Value.Version == digest.Version && (other.Value.Value == digest.Value) == isEqual)
        .Select(other => other.Key)];
}
