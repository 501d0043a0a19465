using NUnit.Framework;

namespace Redis.Server.Tests.Simulation;

/// <summary>Generated clients and faults on whole nodes, checked against the oracle.</summary>
public sealed class GeneratedScheduleTests
{
    [Test]
    [Category("Long")]
    public void FurtherSeedsBreakNoRule([Range(0, 2)] int part) =>
        AssertSeedsHold(200 + (part * TestScale.Of(15)), TestScale.Of(15));

    [Test]
    [Category("Long")]
    public void DepartingWorkersLoseNoJob([Range(0, 19)] int seed)
    {
        List<ServerStep> steps = [];
        Races races = new(new Random(seed), GeneratedRun.SettingsOf(seed), line => steps.Add(ServerStep.Parse(line)));
        for (int episode = 0; episode < 6; episode++)
            races.JobsOfDepartingWorkers();

        Assert.That(GeneratedRun.Run(new ServerSchedule(seed, steps)).Failure, Is.Null);
    }

    [Test]
    public void WritesJustBeforeExec_DecideItExactly([Range(0, 3)] int seed)
    {
        List<ServerStep> steps = [];
        Races races = new(new Random(seed), GeneratedRun.SettingsOf(seed), line => steps.Add(ServerStep.Parse(line)));
        for (int episode = 0; episode < 4; episode++)
        {
            races.WritesBeforeExec();
            steps.Add(ServerStep.Parse("crash f1 Killed"));
        }

        ServerSchedule schedule = new(seed, steps) { Features = seed < 3 ? Features.TinyLimits : Features.None };
        Assert.That(GeneratedRun.Run(schedule).Failure, Is.Null);
    }

    [TestCase("Restore, Archive, Backups", "The cluster is backed up")]
    [TestCase("ReplicaOf", "the source gets REPLCONF ACK")]
    [TestCase("Groups", "the tool ends: done")]
    [Category("Long")]
    public void FeaturesThatMoveData_RunAndRepeatExactly(string features, string evidence)
    {
        ServerSchedule schedule = ServerScheduleGenerator.Generate(2, Enum.Parse<Features>(features));
        (List<string> first, List<string> second) = ([], []);

        Assert.That(GeneratedRun.Run(schedule, first.Add).Failure, Is.Null);
        GeneratedRun.Run(schedule, second.Add);

        Assert.That(first, Has.Some.Contains(evidence));
        Assert.That(second, Is.EqualTo(first));
    }

    [Test]
    public void AScheduleReplaysFromItsText()
    {
        ServerSchedule generated = ServerScheduleGenerator.Generate(3);
        ServerSchedule schedule = generated with { Steps = [.. generated.Steps.Take(300)] };
        (List<string> first, List<string> second) = ([], []);

        GeneratedRun.Run(schedule, first.Add);
        GeneratedRun.Run(ServerSchedule.Parse(schedule.ToString().ReplaceLineEndings("\r\n")), second.Add);

        Assert.That(first, Has.Count.GreaterThan(500));
        Assert.That(second.SequenceEqual(first));
    }

    [Test]
    public void ShrinkingKeepsOnlyTheStepsThatAFailureNeeds()
    {
        ServerSchedule schedule = ServerScheduleGenerator.Generate(1);
        ServerStep[] needed = [schedule.Steps[17], schedule.Steps[400]];

        ServerSchedule shrunk = schedule.Shrink(
            shorter => needed.All(step => shorter.Steps.Any(kept => ReferenceEquals(kept, step))), maxRuns: 200);

        Assert.That(shrunk.Steps, Is.EqualTo(needed));
    }

    private static void AssertSeedsHold(int first, int count)
    {
        foreach (int seed in Enumerable.Range(first, count))
        {
            RunResult result = GeneratedRun.Run(ServerScheduleGenerator.Generate(seed));
            Assert.That(
                result.Failure, Is.Null, $"dotnet run -c Release --project Redis.Server.Tests -- shrink {seed}");
            Assert.That(result.Requests, Is.GreaterThan(100));
        }
    }
}
