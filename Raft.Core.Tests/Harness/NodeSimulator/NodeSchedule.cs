using System.Globalization;
using FsCheck;
using FsCheck.Fluent;

namespace Raft.Core.Tests.Harness;

internal enum NodeFaultKind
{
    Kill,
    TearWrites,
    CutPower,
    FailDisk,
    Pause,
    BreakLink,
    CutLink,
    Isolate,
    Transfer,
    Stop,
    SlowDisk,
    NarrowLink,
    DamageFile,
}

/// <summary>A fault of a <see cref="NodeWorld"/>.</summary>
/// <param name="At">Milliseconds after the first calls.</param>
/// <param name="Kind">What happens.</param>
/// <param name="Node">The node that it happens to.</param>
/// <param name="Other">The other end of a link.</param>
internal readonly record struct NodeFault(int At, NodeFaultKind Kind, int Node, int Other)
{
    /// <summary>The kinds, each as often as it is likely.</summary>
    public static IReadOnlyList<NodeFaultKind> Kinds { get; } =
        [.. Enum.GetValues<NodeFaultKind>().Append(NodeFaultKind.BreakLink).Order()];

    public static NodeFault Parse(string line) => line.Split(' ') is [string at, string kind, string node, string other]
        ? new(Number(at), Enum.Parse<NodeFaultKind>(kind), Number(node), Number(other))
        : throw new FormatException($"Not a fault: {line}");

    public static int Number(string word) => int.Parse(word, CultureInfo.InvariantCulture);

    public override string ToString() => $"{At} {Kind} {Node} {Other}";
}

/// <summary>A run of a <see cref="NodeWorld"/> whose faults are listed, so that it can shrink.</summary>
/// <param name="Seed">Decides the settings, the calls and all delays.</param>
/// <param name="Faults">In the order of their times.</param>
internal sealed record NodeSchedule(int Seed, IReadOnlyList<NodeFault> Faults)
{
    /// <param name="kind">Selects the state machine, as the seed's remainder does in the settings.</param>
    public static Arbitrary<NodeSchedule> Arbitrary(int kind) => Arb.From(
        from drawn in ScheduleProperty.Seeds
        let settings = NodeWorldSettings.Draw(drawn - (drawn % NodeWorldSettings.Kinds) + kind)
        from faults in FaultsAmong(settings.Nodes).ListOf(NodeWorld.FaultyMilliseconds / settings.FaultInterval)
        select new NodeSchedule(settings.Seed, [.. faults.OrderBy(fault => fault.At)]),
        schedule => ScheduleProperty.Shorten(schedule.Faults).Select(fewer => schedule with { Faults = fewer }));

    /// <summary>That these schedules break no rule.</summary>
    public static ScheduleProperty<NodeSchedule> Property(int kind) =>
        new(Arbitrary(kind), schedule => schedule.Run(), "replay-nodes")
        {
            ShrinkRuns = 200,
            RuleOf = failure => (failure as SafetyViolationException)?.Check ?? (failure as SimulationException)?.Rule,
        };

    public static NodeSchedule Parse(string text) =>
        text.Split(['\r', '\n'], StringSplitOptions.RemoveEmptyEntries) is [string first, .. string[] faults]
        && first.Split(' ') is ["seed", string seed]
            ? new NodeSchedule(NodeFault.Number(seed), [.. faults.Select(NodeFault.Parse)])
            : throw new FormatException("A schedule begins with: seed NUMBER");

    /// <returns>The failure, or null.</returns>
    public Exception? Run(TextWriter? trace = null) =>
        NodeWorld.Play(NodeWorldSettings.Draw(Seed) with { FaultInterval = 0, Faults = Faults }, trace);

    public override string ToString() => string.Join('\n', [$"seed {Seed}", .. Faults.Select(fault => $"{fault}")]);

    private static Gen<NodeFault> FaultsAmong(int nodes) =>
        from at in Gen.Choose(0, NodeWorld.FaultyMilliseconds)
        from kind in Gen.Elements<NodeFaultKind>(NodeFault.Kinds)
        from node in Gen.Choose(1, nodes)
        from other in Gen.Choose(1, nodes)
        select new NodeFault(at, kind, node, other);
}
