using System.Diagnostics;
using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Shards;

/// <summary>Generated faults on three simulated groups (<see cref="ShardedRun"/>).</summary>
[Category("Long")]
internal sealed class ShardedScheduleTests
{
    [Test]
    public void GeneratedSchedulesBreakNoRule()
    {
        Dictionary<string, int> counts = Sum(Enumerable.Range(0, 20).Select(seed => ShardedRun.Run(seed)));

        Assert.That(counts.Keys, Is.EquivalentTo(["writes", "revocations", "moves", "restores", "handovers", "takeovers"]));
        Assert.That(counts.Values, Is.All.Positive);
    }

    /// <summary>Runs seeds until the time is up or one fails. With no time, it traces the first seed.</summary>
    public static bool Soak(int seed, TimeSpan duration, TextWriter output)
    {
        Stopwatch watch = Stopwatch.StartNew();
        List<Dictionary<string, int>> runs = [];
        try
        {
            do
            {
                runs.Add(ShardedRun.Run(seed + runs.Count, duration == TimeSpan.Zero ? output.WriteLine : null));
            }
            while (watch.Elapsed < duration);
        }
        catch (SimulationException exception)
        {
            output.WriteLine($"seed {seed + runs.Count} FAILS: {exception}");
            return false;
        }

        output.WriteLine($"{runs.Count} seeds from {seed}: {string.Join(", ", Sum(runs).Select(pair => $"{pair.Value} {pair.Key}"))}");
        return true;
    }

    private static Dictionary<string, int> Sum(IEnumerable<Dictionary<string, int>> runs) => runs.SelectMany(run => run)
        .GroupBy(pair => pair.Key).ToDictionary(group => group.Key, group => group.Sum(pair => pair.Value));
}
