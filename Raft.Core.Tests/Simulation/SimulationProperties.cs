using System.Diagnostics;
using NUnit.Framework;

namespace Raft.Core.Tests.Simulation;

/// <summary>
/// A cluster of one to seven servers stays safe under any faults, and is live after they end.
/// </summary>
[Parallelizable(ParallelScope.All)]
[Category("Long")]
[Category(ScheduleProperty.Category)]
public sealed class SimulationProperties
{
    private const int Parts = 4;
    private const long LeastStepsPerSeed = 250;

    private static readonly int PerPart = TestScale.Of(100);
    private static readonly Stopwatch Watch = Stopwatch.StartNew();
    private static readonly long[] StepsOfPart = new long[Parts];

    [TestCase(0)]
    [TestCase(1)]
    [TestCase(2)]
    [TestCase(3)]
    public void ClusterIsSafeUnderFaultsAndLiveAfterThem(int part)
    {
        ScheduleGenerator.Property(schedule => Run(part, schedule)).Check(PerPart, part + 1);
        Assert.That(StepsOfPart[part], Is.GreaterThan(LeastStepsPerSeed * PerPart));
    }

    [Test]
    public void ClusterIsSafeAndLive_WhenFaultsHitItsRecovery() =>
        ScheduleGenerator.Property(schedule => schedule.Run().Failure, repeatsFaults: true).Check(PerPart, Parts + 1);

    [Test]
    public void AScheduleCanWaitForEachStageOfARecovery()
    {
        HashSet<RecoveryStage> reached = [];
        foreach (int seed in Enumerable.Range(SuiteSeeds.Count, 80).Where(SuiteSeeds.RepeatsFaults))
        {
            Schedule schedule = ScheduleGenerator.Generate(seed);
            SimulatedCluster cluster = new(schedule.Settings);
            cluster.StartAll();
            foreach (ScheduleStep step in schedule.Steps)
            {
                step.Execute(cluster);
                if (step.Verb == "until" && cluster.Recovering is not null)
                    reached.Add(Enum.Parse<RecoveryStage>(step.Words[0]));
            }
        }

        Assert.That(reached, Is.EquivalentTo(Enum.GetValues<RecoveryStage>().Except([RecoveryStage.Starting])));
    }

    [TestCaseSource(typeof(StoredSchedules), nameof(StoredSchedules.OnceFailed),
        new object[] { "Raft.Core.Tests/Simulation" })]
    public void SchedulesThatOnceFailed_BreakNoRule(string file) =>
        Assert.That(Schedule.Parse(StoredSchedules.Read(file)).Run().Failure, Is.Null);

    [OneTimeTearDown]
    public void ReportSteps()
    {
        string report = $"Simulated {StepsOfPart.Sum():N0} steps of {Parts * PerPart:N0} schedules in {Watch.Elapsed.TotalSeconds:F0} s.";
        TestContext.Progress.WriteLine(report);
        TestContext.Out.WriteLine(report);
    }

    private static Exception? Run(int part, Schedule schedule)
    {
        ScheduleOutcome outcome = schedule.Run();
        StepsOfPart[part] += outcome.Steps;
        return outcome.Failure;
    }
}
