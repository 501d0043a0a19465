namespace Raft.Storage;

/// <summary>What a comparison of the members' states has found.</summary>
public enum ComparisonOutcome
{
    /// <summary>No difference was found, but fewer than a majority of the voters had comparable digests.</summary>
    Inconclusive = 0,

    /// <summary>A majority of the voters agree, and no member that was compared differs.</summary>
    Equal = 1,

    /// <summary>Some members differ from a majority of the voters. They stop serving and reload their state.</summary>
    MinorityDiffers = 2,

    /// <summary>Members differ, and no majority of the voters agrees. Nothing is overwritten.</summary>
    NoMajority = 3,
}

/// <summary>The result of comparing the digests of the members' states at one log index.</summary>
/// <param name="Outcome">What was found.</param>
/// <param name="Index">The last entry in the states that were compared; 0 if no comparison took place.</param>
/// <param name="Agreeing">The ids of the members that have the majority's digest.</param>
/// <param name="Differing">
/// The ids of the members with a different digest. If no majority agrees, the ids of all members that were compared.
/// </param>
public sealed record StateComparison(
    ComparisonOutcome Outcome, long Index, IReadOnlyList<int> Agreeing, IReadOnlyList<int> Differing)
{
    internal static StateComparison None { get; } = new(ComparisonOutcome.Inconclusive, 0, [], []);
}
