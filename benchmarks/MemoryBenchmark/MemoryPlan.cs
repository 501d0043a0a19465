using System.Globalization;
using Benchmarks.Measuring;

namespace Benchmarks.MemoryBenchmark;

/// <summary>The options of MemoryBenchmark and Density.</summary>
internal sealed record MemoryPlan
{
    public int Keys { get; private init; } = 1_000_000;

    /// <summary>Kinds of values whose name contains this.</summary>
    public string Only { get; private init; } = "";

    /// <summary>Seconds between the last write and the measurement.</summary>
    public int Wait { get; private init; } = 8;

    /// <summary>The server program to measure.</summary>
    public string Server { get; private init; } = PlanArguments.DefaultServer;

    /// <exception cref="ArgumentException">An argument is unknown or lacks its value.</exception>
    public static MemoryPlan Parse(IReadOnlyList<string> arguments) =>
        PlanArguments.Read("MemoryBenchmark", new MemoryPlan(), arguments, With).Plan;

    private static MemoryPlan? With(MemoryPlan plan, string option, Func<string> value) => option switch
    {
        "--keys" => plan with { Keys = int.Parse(value(), CultureInfo.InvariantCulture) },
        "--only" => plan with { Only = value() },
        "--wait" => plan with { Wait = int.Parse(value(), CultureInfo.InvariantCulture) },
        "--server" => plan with { Server = Path.GetFullPath(value()) },
        _ => null,
    };
}
