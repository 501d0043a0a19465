using FsCheck;
using FsCheck.Fluent;
using Raft.Core.Tests.Harness;

namespace Redis.Server.Tests.Simulation;

/// <summary>The server's schedules as FsCheck properties.</summary>
internal static class ServerProperties
{
    /// <summary>Schedules with a subset of the features each.</summary>
    public static Gen<ServerSchedule> WithSomeFeatures =>
        ScheduleProperty.Seeds.Select(seed => ServerScheduleGenerator.Generate(seed));

    /// <summary>Schedules with all features of a single group.</summary>
    public static Gen<ServerSchedule> WithAllFeatures =>
        ScheduleProperty.Seeds.Select(seed => ServerScheduleGenerator.Generate(seed, Features.All & ~Features.Groups));

    /// <summary>That these schedules break no rule. Each attempt runs a whole cluster, so they shrink little.</summary>
    public static ScheduleProperty<ServerSchedule> Of(
        Gen<ServerSchedule> schedules, Func<ServerSchedule, RunResult> run) =>
        new(Arb.From(schedules, schedule => schedule.Shorter()), schedule => run(schedule).Failure, "replay")
        {
            ShrinkRuns = 40,
            RuleOf = failure => ((SimulationException)failure).Rule,
        };
}
