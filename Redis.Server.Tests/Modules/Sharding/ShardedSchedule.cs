using System.Globalization;
using FsCheck;
using FsCheck.Fluent;
using Raft.Core.Tests.Harness;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>A step of a <see cref="ShardedRun"/>.</summary>
/// <param name="Seed">Decides the step alone, so that it stays the same if others are left out.</param>
/// <param name="RemovesGroup">Whether a group is emptied, removed and added again; otherwise there is a fault.</param>
internal readonly record struct ShardedStep(int Seed, bool RemovesGroup)
{
    public override string ToString() => $"{(RemovesGroup ? "remove" : "disturb")} {Seed}";
}

/// <summary>The steps of a <see cref="ShardedRun"/>. A generated one removes a group once.</summary>
/// <param name="Seed">Decides the settings and all latencies.</param>
/// <param name="Steps">In their order.</param>
internal sealed record ShardedSchedule(int Seed, IReadOnlyList<ShardedStep> Steps)
{
    private const int Length = 30;

    public static Arbitrary<ShardedSchedule> Arbitrary => Arb.From(
        from seed in ScheduleProperty.Seeds
        from steps in ScheduleProperty.Seeds.ListOf(Length)
        from removal in Gen.Choose(0, Length - 1)
        select new ShardedSchedule(seed, [.. steps.Select((step, i) => new ShardedStep(step, i == removal))]),
        schedule => ScheduleProperty.Shorten(schedule.Steps).Select(fewer => schedule with { Steps = fewer }));

    /// <summary>The schedule of one seed, for runs without FsCheck's runner.</summary>
    public static ShardedSchedule Of(int seed) => Arbitrary.Generator.Sample(1, new Rnd((ulong)seed), Length)[0];

    public static ShardedSchedule Parse(string text)
    {
        (string Verb, int Number)[] lines = [.. text.Split(['\r', '\n'], StringSplitOptions.RemoveEmptyEntries)
            .Select(line => line.Split(' '))
            .Select(words => (words[0], int.Parse(words[1], CultureInfo.InvariantCulture)))];
        return lines is [("seed", int seed), .. var steps]
            ? new(seed, [.. steps.Select(step => new ShardedStep(step.Number, step.Verb == "remove"))])
            : throw new FormatException("A schedule begins with: seed NUMBER");
    }

    public override string ToString() => string.Join('\n', [$"seed {Seed}", .. Steps.Select(step => $"{step}")]);
}
