using static Raft.Core.Tests.Harness.ExemptionCounts;

namespace Raft.Core.Tests.Harness;

/// <summary>What the checkers of the libraries accept although a rule forbids it. The soaks print the uses.</summary>
internal static class Exemptions
{
    /// <summary>
    /// A witness does not campaign, nor does a member that does not yet know that it is a voter. If such a member has
    /// or will receive entries of a dead leader that no remaining voter has, it rejects every candidate.
    /// </summary>
    public static bool AheadOfAllCandidates(EntryId last, EntryId bestCandidate) => Use(last > bestCandidate);

    /// <summary>A slow link is a fault until it drains: a voter that still hears a dead leader elects none.</summary>
    public static bool LinkBacklog(SimulatedCluster cluster) => Use(cluster.Network.EmptyAt > cluster.Now);

    /// <summary>A snapshot holds the result only of a call with a token that has taken effect.</summary>
    public static bool OutcomeInSnapshot(bool hasLoadedSnapshot, bool tookEffectWithToken) =>
        Use(hasLoadedSnapshot && !tookEffectWithToken);
}
