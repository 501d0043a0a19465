namespace Raft.Core.Tests.Soaking;

/// <summary>
/// Runs seed after seed on all processors until time is up or one fails; a failure is shrunk and printed.
/// </summary>
internal static class Soak
{
    private const int ShrinkRuns = 2000;

    public static int Run(TimeSpan duration, int firstSeed) => Run(firstSeed, long.MaxValue, duration);

    public static int RunSeeds(int first, int count) => Run(first, count, TimeSpan.MaxValue);

    /// <summary>Like <see cref="RunSeeds"/>, but a failure is not shrunk.</summary>
    public static int FindSeed(int first, int count)
    {
        if (SeedRuns.Run(first, count, TimeSpan.MaxValue, seed => FailureOf(seed) is null).Failing is not { } failing)
            return 0;

        Console.WriteLine($"seed {failing} fails: {FailureOf(failing)?.Message}");
        return 1;

        static Exception? FailureOf(int seed) => ScheduleGenerator.Generate(seed).Run().Failure;
    }

    private static int Run(int firstSeed, long count, TimeSpan duration)
    {
        long steps = 0;
        SeedRuns runs = SeedRuns.Run(firstSeed, count, duration, seed =>
        {
            ScheduleOutcome outcome = ScheduleGenerator.Generate(seed).Run();
            Interlocked.Add(ref steps, outcome.Steps);
            return outcome.Failure is null;
        });
        double seconds = runs.Elapsed.TotalSeconds;
        Console.WriteLine(
            $"{runs.Done:N0} seeds from {firstSeed}, {steps:N0} steps in {seconds:F1} s: " +
            $"{runs.Done / seconds:F1} seeds/s, {steps / seconds:N0} steps/s");
        Console.WriteLine(ExemptionCounts.Report(typeof(Exemptions)));
        return runs.Failing is { } failing ? Report(failing, runs.Elapsed) : 0;
    }

    private static int Report(int seed, TimeSpan after)
    {
        Schedule schedule = ScheduleGenerator.Generate(seed);
        Console.WriteLine($"seed {seed} fails after {after.TotalSeconds:F1} s: {schedule.Run().Failure?.Message}");
        Schedule shrunk = ScheduleShrinker.Shrink(schedule, ShrinkRuns);
        Console.WriteLine($"shrunk from {schedule.Steps.Count} to {shrunk.Steps.Count} steps; replay this file, or add it to the scenarios:");
        Console.WriteLine();
        Console.WriteLine(shrunk.ToScenario());
        Console.WriteLine();
        Console.WriteLine(shrunk.Run().Failure);
        return 1;
    }
}
