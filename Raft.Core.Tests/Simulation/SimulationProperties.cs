using System.Diagnostics;
using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;

namespace Raft.Core.Tests.Simulation;

/// <summary>
/// A cluster of one to seven servers stays safe under any faults, and is live after they end. The seeds are fixed so
/// that the suite is repeatable; the Soak target tries new ones.
/// </summary>
[Parallelizable(ParallelScope.All)]
[Category("Long")]
public sealed class SimulationProperties
{
    private const long LeastSteps = 1_000_000;

    private static readonly Stopwatch Watch = Stopwatch.StartNew();
    private static readonly long[] StepsOfPart = new long[SuiteSeeds.Parts];

    [TestCase(0)]
    [TestCase(1)]
    [TestCase(2)]
    [TestCase(3)]
    public void ClusterIsSafeUnderFaultsAndLiveAfterThem(int part)
    {
        int next = part * SuiteSeeds.PerPart;
        Arbitrary<Schedule> arbitrary = Arb.From(Gen.Fresh(() => ScheduleGenerator.Generate(next++)), s => s.Shrink());
        Property property = Prop.ForAll(arbitrary, schedule => Holds(part, schedule));
        FsCheck.Check.One(Config.QuickThrowOnFailure.WithMaxTest(SuiteSeeds.PerPart).WithReplay(1, 1), property);
        Assert.That(next, Is.EqualTo((part + 1) * SuiteSeeds.PerPart), "every seed was run once");
        Assert.That(StepsOfPart[part], Is.GreaterThan(LeastSteps / SuiteSeeds.Parts));
    }

    [OneTimeTearDown]
    public void ReportSteps()
    {
        string report = $"Simulated {StepsOfPart.Sum():N0} steps of {SuiteSeeds.Count:N0} schedules in {Watch.Elapsed.TotalSeconds:F0} s.";
        TestContext.Progress.WriteLine(report);
        TestContext.Out.WriteLine(report);
    }

    private static Property Holds(int part, Schedule schedule)
    {
        ScheduleOutcome outcome = schedule.Run();
        StepsOfPart[part] += outcome.Steps;
        return (outcome.Failure is null).Label(
            outcome.Failure is null ? "" : $"{outcome.Failure}\nAs a scenario:\n{schedule.ToScenario()}");
    }
}
