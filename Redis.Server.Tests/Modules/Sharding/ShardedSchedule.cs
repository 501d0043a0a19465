using System.Globalization;
using FsCheck;
using FsCheck.Fluent;
using Raft.Core.Tests.Harness;

namespace Redis.Server.Tests.Modules.Sharding;

internal enum ShardedStepKind
{
    /// <summary>A slot moves, unless the operator is interrupted.</summary>
    Move,

    /// <summary>A fault, a snapshot, a restore or a change of coordinator.</summary>
    Disturb,

    /// <summary>A group is emptied, removed and added again.</summary>
    Remove,
}

/// <summary>A step of a <see cref="ShardedRun"/>.</summary>
/// <param name="Seed">Decides the step alone, so that it stays the same if others are left out.</param>
/// <param name="Kind">What happens.</param>
internal readonly record struct ShardedStep(int Seed, ShardedStepKind Kind)
{
    public override string ToString() => $"{Kind} {Seed}";
}

/// <summary>The steps of a <see cref="ShardedRun"/>.</summary>
/// <param name="Seed">Decides the settings and all latencies.</param>
/// <param name="Steps">In their order.</param>
internal sealed record ShardedSchedule(int Seed, IReadOnlyList<ShardedStep> Steps)
{
    private const int Length = 30;

    /// <summary>Schedules of mostly faults, which remove a group once.</summary>
    public static Arbitrary<ShardedSchedule> Arbitrary => Shrinking(
        from schedule in Generate(Length, movesInTen: 3)
        from removal in Gen.Choose(0, Length - 1)
        select schedule with
        {
            Steps = [.. schedule.Steps.Select(
                (step, i) => i == removal ? step with { Kind = ShardedStepKind.Remove } : step)],
        });

    /// <summary>Short schedules of mostly moves.</summary>
    public static Arbitrary<ShardedSchedule> Short => Shrinking(Generate(Length / 3, movesInTen: 7));

    /// <summary>The schedule of one seed, for runs without FsCheck's runner.</summary>
    public static ShardedSchedule Of(int seed) => Arbitrary.Generator.Sample(1, new Rnd((ulong)seed), Length)[0];

    public static ShardedSchedule Parse(string text)
    {
        (string Verb, int Number)[] lines = [.. text.Split(['\r', '\n'], StringSplitOptions.RemoveEmptyEntries)
            .Select(line => line.Split(' '))
            .Select(words => (words[0], int.Parse(words[1], CultureInfo.InvariantCulture)))];
        return lines is [("seed", int seed), .. var steps]
            ? new(seed, [.. steps.Select(step => new ShardedStep(step.Number, KindOf(step.Verb)))])
            : throw new FormatException("A schedule begins with: seed NUMBER");
    }

    public override string ToString() => string.Join('\n', [$"seed {Seed}", .. Steps.Select(step => $"{step}")]);

    private static ShardedStepKind KindOf(string verb) => Enum.Parse<ShardedStepKind>(verb, ignoreCase: true);

    private static Gen<ShardedSchedule> Generate(int length, int movesInTen) =>
        from seed in ScheduleProperty.Seeds
        from steps in ScheduleProperty.Seeds.Zip(Gen.Choose(0, 9), (step, draw) =>
            new ShardedStep(step, draw < movesInTen ? ShardedStepKind.Move : ShardedStepKind.Disturb)).ArrayOf(length)
        select new ShardedSchedule(seed, steps);

    private static Arbitrary<ShardedSchedule> Shrinking(Gen<ShardedSchedule> schedules) => Arb.From(schedules,
        schedule => ScheduleProperty.Shorten(schedule.Steps).Select(fewer => schedule with { Steps = fewer }));
}
