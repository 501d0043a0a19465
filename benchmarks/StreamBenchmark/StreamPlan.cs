using System.Globalization;
using Benchmarks.Measuring;

namespace Benchmarks.StreamBenchmark;

/// <summary>The options of StreamBenchmark.</summary>
internal sealed record StreamPlan
{
    public int Nodes { get; private init; } = 3;

    public int Rounds { get; private init; } = 25;

    /// <summary>Requests of each kind in a round.</summary>
    public int Requests { get; private init; } = 100_000;

    /// <summary>Entries of the large stream.</summary>
    public int Entries { get; private init; } = 10_000_000;

    /// <summary>The server program to measure.</summary>
    public string Server { get; private init; } =
        Path.GetFullPath(Path.Combine("Redis.Server", "bin", "Release", "net10.0", "Redis.Server"));

    /// <exception cref="ArgumentException">An argument is unknown or lacks its value.</exception>
    public static StreamPlan Parse(IReadOnlyList<string> arguments) =>
        PlanArguments.Read("StreamBenchmark", new StreamPlan(), arguments, With).Plan;

    private static StreamPlan? With(StreamPlan plan, string option, Func<string> value) => option switch
    {
        "--nodes" => plan with { Nodes = Number(value) },
        "--rounds" => plan with { Rounds = Number(value) },
        "--requests" => plan with { Requests = Number(value) },
        "--entries" => plan with { Entries = Number(value) },
        "--server" => plan with { Server = Path.GetFullPath(value()) },
        _ => null,
    };

    private static int Number(Func<string> value) => int.Parse(value(), CultureInfo.InvariantCulture);
}
