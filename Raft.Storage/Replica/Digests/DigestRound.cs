using Raft.Core;

namespace Raft.Storage.Digests;

/// <summary>The result of a <see cref="DigestRound"/>, which the leader sends to all members.</summary>
/// <param name="Comparison">The members that agree with the majority, and those that differ.</param>
/// <param name="Majority">The digest that the recipient must have, if the confirmed voters agree on one.</param>
/// <param name="Cost">The longest time that any member spent computing its digest.</param>
internal sealed record DigestVerdict(StateComparison Comparison, ComputedDigest? Majority, TimeSpan Cost);

/// <summary>
/// One check that the replicas have not diverged. The leader collects each member's digest at the same log index, and
/// compares the digests. A member is "confirmed" if it bootstrapped the cluster, or has once agreed with the confirmed
/// members.
/// </summary>
/// <remarks>
/// A digest is "binding" if members that differ from it must replace their state. Normally only confirmed voters decide
/// that, because a faulty snapshot gives all new members the same wrong state. With three voters, where * means
/// confirmed:
/// <code>
/// digests         outcome            binding
/// x*  x*  y*      MinorityDiffers    x
/// x*  y   y       MinorityDiffers    x
/// x*  y*  y       NoMajority         none
/// x   x   x       Equal              x
/// x   x   none    Equal              none
/// </code>
/// </remarks>
/// <param name="index">The last entry in the states to compare.</param>
/// <param name="members">The members as of that entry.</param>
/// <param name="asked">The members that were asked for a digest, including the leader.</param>
/// <param name="startedAt">The time of the request, in milliseconds.</param>
internal sealed class DigestRound(long index, ClusterConfiguration members, IEnumerable<int> asked, long startedAt)
{
    private readonly HashSet<int> _awaited = [.. asked];
    private readonly SortedDictionary<int, ComputedDigest> _digests = [];
    private readonly HashSet<int> _confirmed = [];

    public long Index => index;

    public long StartedAt => startedAt;

    /// <summary>When the leader stops waiting for the remaining members.</summary>
    public long Deadline { get; set; }

    public bool IsComplete => _awaited.Count == 0;

    /// <summary>Records a member's reply. The digest is null if the member has none to offer.</summary>
    public void Add(int member, ComputedDigest? digest, bool isConfirmed)
    {
        if (!_awaited.Remove(member) || digest is not { } computed)
            return;

        _digests.Add(member, computed);
        if (isConfirmed)
            _confirmed.Add(member);
    }

    /// <summary>
    /// Finds the majority's digest and the members that differ from it. Learners are compared, but only voters make a
    /// majority.
    /// </summary>
    /// <param name="diverged">The members that are known to be wrong, and wait for a snapshot.</param>
    public DigestVerdict Decide(IReadOnlySet<int> diverged)
    {
        TimeSpan cost = _digests.Values.Select(digest => digest.Cost).DefaultIfEmpty().Max();
        foreach (ComputedDigest candidate in _digests.Values)
        {
            int[] agreeing = AgreeingWith(candidate);
            int[] differing = DifferingFrom(candidate);

            // A quorum that nobody contradicts is reported even if its digest is not binding, and so is any quorum of
            // advisory digests. The verdict then omits the digest, so that it neither confirms a member nor makes one
            // reload.
            bool isAdvisory = ComparableTo(candidate).Any(id => _digests[id].IsAdvisory);
            bool isBinding = !isAdvisory && IsBinding(agreeing, differing, diverged);
            if (isBinding || ((isAdvisory || differing.Length == 0) && IsQuorum(agreeing)))
            {
                ComparisonOutcome outcome = OutcomeOf(agreeing, differing);
                return new DigestVerdict(
                    new StateComparison(outcome, index, agreeing, differing), isBinding ? candidate : null, cost);
            }
        }

        // No digest has a majority. Either some digests conflict, or too few comparable digests arrived.
        int[] disputing = [.. _digests.Keys.Where(id => DifferingFrom(_digests[id]).Length > 0)];
        ComparisonOutcome result = disputing.Length > 0 ? ComparisonOutcome.NoMajority : ComparisonOutcome.Inconclusive;
        return new DigestVerdict(new StateComparison(result, index, [], disputing), Majority: null, cost);
    }

    /// <summary>Whether these members include a majority of all voters, confirmed or not.</summary>
    public bool IsQuorum(IEnumerable<int> ids) => members.HasMajority(voter => ids.Contains(voter.Id));

    private ComparisonOutcome OutcomeOf(int[] agreeing, int[] differing)
    {
        if (differing.Length > 0)
            return ComparisonOutcome.MinorityDiffers;

        return IsQuorum(agreeing) ? ComparisonOutcome.Equal : ComparisonOutcome.Inconclusive;
    }

    private bool IsBinding(int[] agreeing, int[] differing, IReadOnlySet<int> diverged)
    {
        Member[] voters = [.. members.Members.Where(member => member.IsVoter && !diverged.Contains(member.Id))];
        return HasConfirmedMajority(voters, agreeing, differing) || IsUnanimous(voters, agreeing);
    }

    /// <summary>A voter that was not compared counts against the digest: it may be confirmed, and may differ.</summary>
    private bool HasConfirmedMajority(Member[] voters, int[] agreeing, int[] differing)
    {
        IEnumerable<int> knownUnconfirmed = agreeing.Concat(differing).Except(_confirmed);
        int[] maybeConfirmed = [.. voters.Select(voter => voter.Id).Except(knownUnconfirmed)];
        return maybeConfirmed.Intersect(agreeing).Count() >= Majority.Of(maybeConfirmed.Length);
    }

    /// <summary>This rule confirms the members of a cluster that an earlier release has formed.</summary>
    private bool IsUnanimous(Member[] voters, int[] agreeing) =>
        IsQuorum(agreeing) && voters.All(voter => voter.Role == MemberRole.Witness || agreeing.Contains(voter.Id));

    private int[] AgreeingWith(ComputedDigest digest) =>
        [.. ComparableTo(digest).Where(id => _digests[id].Value == digest.Value)];

    private int[] DifferingFrom(ComputedDigest digest) =>
        [.. ComparableTo(digest).Where(id => _digests[id].Value != digest.Value)];

    /// <summary>The members that have used the same version of the digest algorithm.</summary>
    private IEnumerable<int> ComparableTo(ComputedDigest digest) =>
        _digests.Keys.Where(id => _digests[id].Version == digest.Version);
}
