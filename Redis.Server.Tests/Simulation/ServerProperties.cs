using FsCheck;
using FsCheck.Fluent;
using Raft.Core.Tests.Harness;

namespace Redis.Server.Tests.Simulation;

/// <summary>The server's schedules as FsCheck properties.</summary>
internal static class ServerProperties
{
    /// <summary>That schedules of these shapes break no rule. A run takes long, so they shrink little.</summary>
    public static ScheduleProperty<ServerSchedule> Of(
        Gen<ScheduleShape> shapes, Func<ServerSchedule, RunResult> run) =>
        Of(shapes.Select(ServerScheduleGenerator.Generate), run);

    /// <summary>That a race breaks no rule. Without other traffic, it is cheap enough to repeat.</summary>
    public static ScheduleProperty<ServerSchedule> Of(Action<Races> race, int times, params string[] firstSteps) =>
        Of(ScheduleProperty.Seeds.Select(seed =>
        {
            List<ServerStep> steps = [.. firstSteps.Select(ServerStep.Parse)];
            Races races = new(new Random(seed), GeneratedRun.SettingsOf(seed), one => steps.Add(ServerStep.Parse(one)));
            for (int left = times; left > 0; left--)
                race(races);

            return new ServerSchedule(seed, steps);
        }), schedule => GeneratedRun.Run(schedule));

    private static ScheduleProperty<ServerSchedule> Of(
        Gen<ServerSchedule> schedules, Func<ServerSchedule, RunResult> run) =>
        new(Arb.From(schedules, schedule => schedule.Shorter()), schedule => run(schedule).Failure, "replay")
        {
            ShrinkRuns = 40,
            RuleOf = failure => ((SimulationException)failure).Rule,
        };
}
