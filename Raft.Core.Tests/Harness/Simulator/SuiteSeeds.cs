namespace Raft.Core.Tests.Harness;

/// <summary>The first seeds of the nightly tests. These alone must find each planted bug.</summary>
internal static class SuiteSeeds
{
    public const int Count = 4000;

    /// <summary>The number of seeds for the simulation of complete nodes.</summary>
    public const int OfNodes = 150;

    /// <summary>Whether a seed's faults also aim at the stages of a recovery. Half of the later seeds do.</summary>
    public static bool RepeatsFaults(int seed) => seed >= Count && seed / 10 % 2 == 1;
}
