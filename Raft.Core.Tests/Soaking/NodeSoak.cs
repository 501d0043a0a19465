namespace Raft.Core.Tests.Soaking;

/// <summary>Simulates whole nodes, seed after seed on all processors, until time is up or one fails.</summary>
internal static class NodeSoak
{
    public static int Run(TimeSpan duration, int firstSeed) => Run(firstSeed, long.MaxValue, duration);

    public static int RunSeeds(int first, int count) => Run(first, count, TimeSpan.MaxValue);

    /// <summary>Simulates nodes with a store.</summary>
    public static int RunStoreSeeds(int first, int count)
    {
        SeedRuns runs = SeedRuns.Run(first, count, TimeSpan.MaxValue, static seed =>
        {
            if (StoreWorld.Play(seed) is not { } failure)
                return true;

            Console.WriteLine($"stores, seed {seed} fails: {failure}");
            return false;
        });
        Console.WriteLine($"{runs.Done:N0} seeds of stores from {first} in {runs.Elapsed.TotalSeconds:F1} s");
        return runs.Failing is null ? 0 : 1;
    }

    private static int Run(int firstSeed, long count, TimeSpan duration)
    {
        SeedRuns runs = SeedRuns.Run(firstSeed, count, duration, static seed =>
        {
            NodeWorldSettings settings = NodeWorldSettings.Draw(seed);
            if (NodeWorld.Play(settings) is not { } failure)
                return true;

            Console.WriteLine($"nodes, seed {seed} fails: {settings}\n{failure}");
            return false;
        });
        Console.WriteLine($"{runs.Done:N0} seeds of whole nodes from {firstSeed} in {runs.Elapsed.TotalSeconds:F1} s");
        Console.WriteLine(ExemptionCounts.Report(typeof(Exemptions)));
        return runs.Failing is null ? 0 : 1;
    }
}
