using System.Globalization;
using Benchmarks.Measuring;

namespace Benchmarks.LibraryBenchmark;

/// <summary>The command line of the benchmark.</summary>
internal sealed record Plan
{
    /// <summary>Names from <see cref="IPeer.Libraries"/>. Ratios compare the first with each of the others.</summary>
    public string[] Libraries { get; init; } = ["raft", "dotnext"];

    public int Rounds { get; init; } = 3;

    /// <summary>The duration of each load in a round.</summary>
    public int Milliseconds { get; init; } = 1200;

    /// <summary>Selects the loads whose name contains this text, or one of several that "|" separates.</summary>
    public string Only { get; init; } = "";

    /// <summary>Whether to also measure the pause after the leader is killed or frozen.</summary>
    public bool MeasuresFailover { get; init; }

    /// <summary>Whether to also measure <see cref="ManyGroups"/>, which takes a minute in each round.</summary>
    public bool MeasuresGroups { get; init; }

    /// <summary>Whether to measure transactions and keys instead of plain entries.</summary>
    public bool MeasuresStore { get; init; }

    /// <summary>The folder with PostgreSQL's programs. If it is set, the store is compared with PostgreSQL.</summary>
    public string? Postgres { get; init; }

    /// <summary>Whether to run <see cref="SyncCheck"/> instead of measuring.</summary>
    public bool Verifies { get; init; }

    /// <summary>A file that gets a copy of the table.</summary>
    public string? Output { get; init; }

    /// <exception cref="ArgumentException">An option is unknown or has a wrong value.</exception>
    public static Plan Parse(string[] words) =>
        PlanArguments.Read("The library benchmark", new Plan(), words, static (plan, option, value) => option switch
        {
            "--libraries" when value().Split(',') is var names && names.All(IPeer.Libraries.ContainsKey) =>
                plan with { Libraries = names },
            "--rounds" when Number(value()) is > 0 and int rounds => plan with { Rounds = rounds },
            "--milliseconds" when Number(value()) is > 0 and int time => plan with { Milliseconds = time },
            "--only" => plan with { Only = value() },
            "--failover" => plan with { MeasuresFailover = true },
            "--groups" => plan with { MeasuresGroups = true },
            "--store" => plan with { MeasuresStore = true },
            "--postgres" => plan with { Postgres = Path.GetFullPath(value()) },
            "--verify" => plan with { Verifies = true },
            "--output" => plan with { Output = value() },
            _ => null,
        }).Plan;

    private static int Number(string text) => int.Parse(text, CultureInfo.InvariantCulture);
}
