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
