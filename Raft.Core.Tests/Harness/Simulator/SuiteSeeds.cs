namespace Raft.Core.Tests.Harness;

/// <summary>The seeds of the test suite. These alone must find each planted bug.</summary>
internal static class SuiteSeeds
{
    /// <summary>How many parts of the suite run side by side.</summary>
    public const int Parts = 4;

    public const int PerPart = 1000;

    public const int Count = Parts * PerPart;

    /// <summary>The number of seeds for the simulation of complete nodes.</summary>
    public const int OfNodes = 150;
}
