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
    private const int Parts = 4;
    private const long LeastStepsPerSeed = 250;

    private static readonly int PerPart = TestScale.Of(250);
    private static readonly Stopwatch Watch = Stopwatch.StartNew();
    private static readonly long[] StepsOfPart = new long[Parts];

    [TestCase(0)]
    [TestCase(1)]
    [TestCase(2)]
    [TestCase(3)]
    public void ClusterIsSafeUnderFaultsAndLiveAfterThem(int part)
    {
        int next = part * PerPart;
        Arbitrary<Schedule> arbitrary = Arb.From(Gen.Fresh(() => ScheduleGenerator.Generate(next++)), s => s.Shrink());
        Property property = Prop.ForAll(arbitrary, schedule => Holds(part, schedule));
        FsCheck.Check.One(Config.QuickThrowOnFailure.WithMaxTest(PerPart).WithReplay(1, 1), property);
        Assert.That(next, Is.EqualTo((part + 1) * PerPart), "every seed was run once");
        Assert.That(StepsOfPart[part], Is.GreaterThan(LeastStepsPerSeed * PerPart));
    }

    [OneTimeTearDown]
    public void ReportSteps()
    {
        string report = $"Simulated {StepsOfPart.Sum():N0} steps of {Parts * PerPart:N0} schedules in {Watch.Elapsed.TotalSeconds:F0} s.";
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
