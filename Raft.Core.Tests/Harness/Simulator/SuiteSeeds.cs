namespace Raft.Core.Tests.Harness;

/// <summary>The first seeds of the nightly tests. These alone must find each planted bug.</summary>
internal static class SuiteSeeds
{
    public const int Count = 4000;

    /// <summary>The number of seeds for the simulation of complete nodes.</summary>
    public const int OfNodes = 150;
}
