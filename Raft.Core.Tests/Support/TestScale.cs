using System.Globalization;

namespace Raft.Core.Tests.Harness;

/// <summary>The size of long generated runs. TEST_SCALE multiplies it, as the nightly workflow does.</summary>
internal static class TestScale
{
    private static readonly int Factor =
        int.Parse(Environment.GetEnvironmentVariable("TEST_SCALE") ?? "1", CultureInfo.InvariantCulture);

    /// <summary>How many seeds, sequences or rounds to run, given the number that each change has to pass.</summary>
    public static int Of(int count) =>
        Factor > 0 ? count * Factor : throw new InvalidOperationException("TEST_SCALE must be at least 1.");
}
