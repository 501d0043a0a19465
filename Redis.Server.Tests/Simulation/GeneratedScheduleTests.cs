using NUnit.Framework;
using Raft.Core.Tests.Harness;

namespace Redis.Server.Tests.Simulation;

/// <summary>Generated clients and faults on whole nodes, checked against the oracle.</summary>
public sealed class GeneratedScheduleTests
{
    [Test]
    [Category("Long")]
    [Category(ScheduleProperty.Category)]
    public void FurtherSchedulesBreakNoRule([Range(2, 4)] int part)
    {
        List<RunResult> results = [];
        ServerProperties.Of(ScheduleShape.Any, Run).Check(TestScale.Of(4), part);

        Assert.That(results.Select(result => result.Requests), Has.All.GreaterThan(100));

        RunResult Run(ServerSchedule schedule)
        {
            results.Add(GeneratedRun.Run(schedule));
            return results[^1];
        }
    }

    [Test]
    [Category("Long")]
    public void TheStreamOfChanges_EqualsTheModel(
        [Values("LittleMemory, RedisReplica", "ReplicaOf, Import", "Restore, Archive, Backups", "Upgrade, MixedOptions",
            "Recovery, GeneratedScripts, FatalEntries")] string others,
        [Range(0, 1)] int seed)
    {
        ScheduleShape shape = ScheduleShape.Of(seed + (2 * others.Length)) with
        {
            Features = Features.ChangeStream | Enum.Parse<Features>(others),
            Episodes = [Episode.LoseLeader, Episode.InstallSnapshot, Episode.Restart],
            TrafficPercent = 30,
        };

        Assert.That(GeneratedRun.Run(ServerScheduleGenerator.Generate(shape)).Failure, Is.Null);
    }

    [Test]
    [Category("Long")]
    public void ReleasedTokens_BreakNoRule(
        [Values("None", "Upgrade", "LittleMemory, RedisReplica", "ChangeStream, ReplicaOf")] string others,
        [Range(0, 1)] int seed)
    {
        ServerSchedule schedule = Enumerable.Range(100 * seed, 100)
            .Select(candidate => ServerScheduleGenerator.Generate(ScheduleShape.Of(candidate + others.Length) with
            {
                Features = Features.TokenExpiry | Enum.Parse<Features>(others),
                Episodes = [Episode.LoseLeader, Episode.InstallSnapshot, Episode.Restart],
                TrafficPercent = 50,
            }))
            .First(one => one.Steps.SelectMany(step => step.Requests).Count(sent => sent.Name == "raft.release") >= 10);

        Assert.That(GeneratedRun.Run(schedule).Failure, Is.Null);
    }

    [TestCaseSource(typeof(StoredSchedules), nameof(StoredSchedules.OnceFailed),
        new object[] { "Redis.Server.Tests/Simulation" })]
    [Category("Long")]
    [Category(ScheduleProperty.Category)]
    public void SchedulesThatOnceFailed_BreakNoRule(string file) =>
        Assert.That(GeneratedRun.Run(ServerSchedule.Parse(StoredSchedules.Read(file))).Failure, Is.Null);

    [TestCaseSource(nameof(Seeds), new object[] { 20 })]
    [Category("Long")]
    public void DepartingWorkersLoseNoJob(int seed)
    {
        List<ServerStep> steps = [];
        Races races = new(new Random(seed), GeneratedRun.SettingsOf(seed), line => steps.Add(ServerStep.Parse(line)));
        for (int episode = 0; episode < 6; episode++)
            races.JobsOfDepartingWorkers();

        Assert.That(GeneratedRun.Run(new ServerSchedule(seed, steps)).Failure, Is.Null);
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void PipelinedSubscriptions_KeepTheOrderOfArrival([Range(0, 7)] int seed)
    {
        List<ServerStep> steps = [];
        Races races = new(new Random(seed), GeneratedRun.SettingsOf(seed), line => steps.Add(ServerStep.Parse(line)));
        for (int episode = 0; episode < 6; episode++)
            races.PublishAfterSubscribe();

        Assert.That(GeneratedRun.Run(new ServerSchedule(seed, steps)).Failure, Is.Null);
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void FaultsDuringARecovery_BreakNoRule([Range(0, 5)] int seed)
    {
        ScheduleShape shape = ScheduleShape.Of(seed) with
        {
            Features = seed % 2 == 0 ? Features.Subscribers : Features.Password | Features.LargeValues,
            Episodes = [Episode.FailAgain, Episode.FailAgain],
            Pipeline = 4,
            TrafficPercent = 20,
            DamagesDisks = false,
            RepeatsFaults = true,
        };

        RunResult result = GeneratedRun.Run(ServerScheduleGenerator.Generate(shape));

        Assert.That(result.Failure, Is.Null);
        Assert.That(result.StagedFaults, Is.Positive);
    }

    [Test]
    public void AFlush_MayDeleteTheEventsOfItsOwnEntry()
    {
        var schedule = ServerSchedule.Parse(string.Join('\n', "seed 1 ChangeStream", "connect g0 leader", "run 100000",
            "send g0\tEVAL \"redis.call('set', 'a1', 1)\" 0\tEVAL \"redis.call('flushdb')\" 0", "run 100000"));

        Assert.That(GeneratedRun.Run(schedule).Failure, Is.Null);
    }

    [Test]
    public void AWaitAfterALostWrite_CountsNoCopy([Values("leader", "f1")] string node)
    {
        string[] steps =
        [
            $"connect g0 {node}", "run 100000", $"isolate {node}", "send g0\tINCR n1\tWAIT 1 10\tWAITAOF 1 1 10",
            "run 1500000", "heal", "run 1000000", "send g0\tWAIT 2 10\tINCR n2\tWAIT 2 100", "run 200000",
        ];

        Assert.That(GeneratedRun.Run(new ServerSchedule(1, [.. steps.Select(ServerStep.Parse)])).Failure, Is.Null);
    }

    [TestCaseSource(nameof(Seeds), new object[] { 10 })]
    [Category("Long")]
    public void OutagesAndSlowLinks_LoseNoJobOrMessage(int seed)
    {
        List<ServerStep> steps = [];
        Races races = new(new Random(seed), GeneratedRun.SettingsOf(seed), line => steps.Add(ServerStep.Parse(line)));
        for (int episode = 0; episode < 3; episode++)
        {
            races.PublishAfterSubscribe();
            races.JobsThroughOutage();
            races.PublishAfterSubscribe();
        }

        races.JobsInSnapshot();
        races.LargeValueOnNarrowLinks();
        ServerSchedule schedule = new(seed, steps) { Features = seed % 2 == 0 ? Features.TinyLimits : Features.None };
        Assert.That(GeneratedRun.Run(schedule).Failure, Is.Null);
    }

    [Test]
    [Category("Long")]
    [Category(ScheduleProperty.Category)]
    public void SlowDisksProcessorsAndLinks_BreakNoRule([Range(0, 3)] int part) => ServerProperties.Of(
        ScheduleShape.Short(Features.None, Episode.Limp, Episode.Limp, Episode.Limp, Episode.ElectOnSlowDisks),
        schedule => GeneratedRun.Run(schedule)).Check(TestScale.Of(4), part);

    [Test]
    [LongInGate(DefaultCases = 1)]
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

    [TestCase(1)]
    [TestCase(4, Category = LongInGateAttribute.Categories)]
    [Category(ScheduleProperty.Category)]
    public void ADeposedLeader_AnswersNoReadFromItsOwnState(int runs) =>
        ServerProperties.Of(races => races.ReadsAtDeposedLeader(), times: 8).Check(runs);

    [Test]
    [Category(ScheduleProperty.Category)]
    [LongInGate]
    public void NothingLeavesTheGroup_BeforeItIsCommitted() => ServerProperties
        .Of(races => races.UncommittedEntries(), times: 1, "archive on 0", "backups 1", "replica leader anew").Check(2);

    [TestCase("Restore, Archive, Backups", "The cluster is backed up")]
    [TestCase("ReplicaOf", "the source gets REPLCONF ACK")]
    [TestCase("RedisReplica", "the replica gets +CONTINUE")]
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
    [LongInGate]
    public void AScheduleReplaysFromItsText()
    {
        // Large values would only make the trace expensive.
        ServerSchedule generated = ServerScheduleGenerator.Generate(3, Features.Password | Features.Subscribers);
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

    private static IEnumerable<TestCaseData> Seeds(int count) => Enumerable.Range(0, count)
        .Select(seed => seed < 4 ? new TestCaseData(seed) : new TestCaseData(seed).SetCategory("Nightly"));
}
