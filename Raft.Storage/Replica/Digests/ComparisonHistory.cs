using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage.Digests;

/// <summary>
/// Remembers what the comparisons of the members' states have found, and logs each new difference. Updated under the
/// consensus lock.
/// </summary>
/// <remarks>
/// <code>
/// Outcome                        Latest      OpenDifference
/// Equal                          replaced    cleared
/// MinorityDiffers, NoMajority    replaced    replaced
/// Inconclusive                   kept        kept if it is a NoMajority, otherwise cleared
/// </code>
/// </remarks>
internal sealed class ComparisonHistory(ILogger logger)
{
    /// <summary>The latest conclusive comparison; null before the first.</summary>
    public StateComparison? Latest { get; private set; }

    /// <summary>
    /// The difference between members that is believed to persist; null if there is none. A differing minority repairs
    /// itself, so any later result replaces this value. If no majority agrees, nothing is repaired. The value then
    /// stays until a result is conclusive, or until all but one of the differing members have been removed.
    /// </summary>
    public StateComparison? OpenDifference { get; private set; }

    /// <summary>Ends the open difference if the members that caused it have been removed.</summary>
    public void ForgetRemoved(ClusterConfiguration members)
    {
        if (OpenDifference is { } difference && IsEndedByRemoval(difference, members))
            OpenDifference = null;
    }

    public void Record(StateComparison comparison, bool isAdvisory = false)
    {
        if (IsNewDifference(comparison))
            LogDifference(comparison, isAdvisory);

        bool isConclusive = comparison.Outcome != ComparisonOutcome.Inconclusive;
        if (isConclusive)
            Latest = comparison;

        bool keepsOpenDifference = !isConclusive && OpenDifference?.Outcome == ComparisonOutcome.NoMajority;
        if (!keepsOpenDifference)
            OpenDifference = comparison.Differing.Count > 0 ? comparison : null;
    }

    private bool IsNewDifference(StateComparison comparison) => comparison.Differing.Count > 0
        && (Latest?.Outcome != comparison.Outcome || !Latest.Differing.SequenceEqual(comparison.Differing));

    private void LogDifference(StateComparison comparison, bool isAdvisory)
    {
        string consequence =
            isAdvisory ? "nothing is overwritten. Only Apply may change the state, by the entry alone; mark a cache "
                + "[JsonIgnore]"
            : comparison.Agreeing.Count == 0 ? "no majority agrees, so nothing is overwritten"
            : "they reload the state of the majority";
        logger.LogError(
            "The states of nodes {Nodes} differ at entry {Index}: {Consequence}",
            string.Join(", ", comparison.Differing), comparison.Index, consequence);
    }

    private static bool IsEndedByRemoval(StateComparison difference, ClusterConfiguration members)
    {
        // Without a majority, the listed members differ from each other, so the difference needs at least two of them.
        int remaining = difference.Differing.Count(id => !members.HasRemoved(id));
        return difference.Outcome == ComparisonOutcome.NoMajority ? remaining < 2 : remaining == 0;
    }
}
