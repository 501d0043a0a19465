using System.Diagnostics;
using FsCheck;
using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>Generated faults on three simulated groups (<see cref="ShardedRun"/>).</summary>
internal sealed class ShardedScheduleTests
{
    private const int Seeds = 9;

    [TestCase(1)]
    [TestCase(2, Category = LongInGateAttribute.Categories)]
    [Category(ScheduleProperty.Category)]
    public void ShortSchedulesBreakNoRule(int runs) => PropertyOf(ShardedSchedule.Short).Check(runs, part: 1);

    [Test]
    [Category("Long")]
    [Category(ScheduleProperty.Category)]
    public void GeneratedSchedulesBreakNoRule() => PropertyOf(ShardedSchedule.Arbitrary).Check(TestScale.Of(3));

    [TestCaseSource(typeof(StoredSchedules), nameof(StoredSchedules.OnceFailed),
        new object[] { "Redis.Server.Tests/Modules/Sharding" })]
    [Category("Long")]
    [Category(ScheduleProperty.Category)]
    public void SchedulesThatOnceFailed_BreakNoRule(string file) =>
        Assert.That(FailureOf(ShardedSchedule.Parse(StoredSchedules.Read(file))), Is.Null);

    [Test]
    [Category("Long")]
    [Category("Nightly")]
    public void TheFirstSeeds_BreakNoRule_AndReachEveryKindOfStep()
    {
        Dictionary<string, int> counts =
            Sum(Enumerable.Range(1, Seeds).Select(seed => ShardedRun.Run(ShardedSchedule.Of(seed))));

        Assert.That(counts.Keys, Is.EquivalentTo([
            "writes", "revocations", "moves", "restores", "handovers", "takeovers", "removals",
            "removals of the coordinator", "removals that the group is told of", "returns with a deleted user",
            "recoveries", "replies", "retries", "jobs", "times to live", "keys kept by a restore", "pipelines",
            "releases"]));
        Assert.That(counts["removals"], Is.EqualTo(Seeds));
        Assert.That(counts.Values, Is.All.Positive);
    }

    /// <summary>
    /// Runs seeds until the soak is over, and returns whether all held. With no time, it traces one seed.
    /// </summary>
    public static bool Soak(int first, SoakLength length, TextWriter output)
    {
        Stopwatch watch = Stopwatch.StartNew();
        List<Dictionary<string, int>> runs = [];
        int seed = first;
        for (; !length.IsOver(watch.Elapsed, seed - first); seed++)
        {
            try
            {
                ShardedSchedule schedule = ShardedSchedule.Of(seed);
                runs.Add(ShardedRun.Run(schedule, length.IsTrace ? output.WriteLine : null));
            }
            catch (SimulationException exception)
            {
                output.WriteLine($"seed {seed} FAILS: {exception.Message}");
            }
        }

        output.WriteLine($"{runs.Count} of {seed - first} seeds from {first} hold: "
            + string.Join(", ", Sum(runs).Select(pair => $"{pair.Value} {pair.Key}")));
        output.WriteLine(ExemptionCounts.Report(typeof(Exemptions)));
        return runs.Count == seed - first;
    }

    /// <summary>Runs a schedule, and returns the broken rule, if any.</summary>
    public static SimulationException? FailureOf(ShardedSchedule schedule, Action<string>? trace = null)
    {
        try
        {
            ShardedRun.Run(schedule, trace);
            return null;
        }
        catch (SimulationException exception)
        {
            return exception;
        }
    }

    private static ScheduleProperty<ShardedSchedule> PropertyOf(Arbitrary<ShardedSchedule> schedules) =>
        new(schedules, schedule => FailureOf(schedule), "replay-groups")
        {
            ShrinkRuns = 40,
            RuleOf = failure => ((SimulationException)failure).Rule,
        };

    private static Dictionary<string, int> Sum(IEnumerable<Dictionary<string, int>> runs) => runs.SelectMany(run => run)
        .GroupBy(pair => pair.Key).ToDictionary(group => group.Key, group => group.Sum(pair => pair.Value));
}
