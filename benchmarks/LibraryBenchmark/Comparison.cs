using System.Globalization;
using System.Text;
using Benchmarks.Measuring;

namespace Benchmarks.LibraryBenchmark;

/// <summary>Measures the libraries in interleaved rounds, and prints the medians as a Markdown table.</summary>
internal sealed class Comparison(Plan plan, string directory)
{
    private const int MaxWarmUps = 8;

    private static readonly Load[] Loads =
    [
        Load.Write(1, 64), Load.Write(1, 1024), Load.Read(1), Load.Read(64),
        Load.Write(64, 64), Load.Write(64, 1024), Load.Write(1024, 64), Load.Write(1024, 1024),
    ];

    private static readonly Load[] StoreLoads =
    [
        new(64, 64, Work.Transfer), new(1, 64, Work.Transfer), new(64, 64, Work.Increment),
        new(64, 64, Work.Increment) { IsSpread = true }, new(64, 0, Work.Get), new(1, 0, Work.Get),
        new(64, 40, Work.Set), new(1, 40, Work.Set), new(64, 10, Work.Scan), new(1, 100_000, Work.Scan),
        new(64, 100_000, Work.Set),
    ];

    private readonly OrderedDictionary<string, List<(string Library, double Value)>> _rows = [];
    private bool _hasFirstFailed;

    /// <returns>The exit code: 1 if the first library has no results, or has failed in any round.</returns>
    public static async Task<int> RunAsync(Plan plan, string directory)
    {
        Comparison comparison = new(plan, directory);
        for (int round = 0; round < plan.Rounds; round++)
        {
            for (int i = 0; i < plan.Libraries.Length; i++)
                await comparison.RunRoundAsync(round, plan.Libraries[(i + round) % plan.Libraries.Length]);
        }

        string table = comparison.Table();
        Console.Write(table);
        if (plan.Output is { } file)
        {
            Directory.CreateDirectory(Path.GetDirectoryName(Path.GetFullPath(file))!);
            await File.WriteAllTextAsync(file, table);
        }

        bool hasResults = comparison._rows.Values.Any(row => row.Any(sample => sample.Library == plan.Libraries[0]));
        return hasResults && !comparison._hasFirstFailed ? 0 : 1;
    }

    public static string Format(double value) => !double.IsFinite(value) ? "-" : value.ToString(
        value >= 100 ? "N0" : value >= 10 ? "0.0" : value >= 0.1 ? "0.00" : "0.000", CultureInfo.InvariantCulture);

    private async Task RunRoundAsync(int round, string library)
    {
        Console.Error.WriteLine($"round {round + 1}: {library}");
        try
        {
            await MeasureLoadsAsync(library);
            if (plan.MeasuresGroups && library is "raft" or Baseline.Name)
            {
                using Cluster cluster = new(library, directory, ManyGroups.Count);
                await ManyGroups.MeasureAsync(cluster, plan.Milliseconds, (row, value) => Add(row, library, value));
            }

            if (plan.MeasuresFailover)
            {
                await MeasureFailoverAsync(library, "killed", Signal.Kill);
                await MeasureFailoverAsync(library, "frozen", Signal.Stop); // which closes no connection
            }
        }
        catch (Exception exception) when (exception is TimeoutException or IOException)
        {
            Console.Error.WriteLine($"{library}: round abandoned: {exception.Message}");
            _hasFirstFailed |= library == plan.Libraries[0];
        }
    }

    private async Task MeasureLoadsAsync(string library)
    {
        using Cluster cluster = new(library, directory);

        // Warm-up, for tiered compilation.
        await cluster.RunAsync(await cluster.LeaderAsync(), Load.Write(16, 64), 2 * plan.Milliseconds);
        await cluster.RunAsync(await cluster.LeaderAsync(), Load.Read(16), plan.Milliseconds);
        if (plan.MeasuresStore)
            Add("memory for each item, B", library, await cluster.ItemBytesAsync());

        Load[] loads = plan.MeasuresStore ? StoreLoads : Loads;
        foreach (Load load in loads.Where(load => plan.Only.Split('|').Any(load.Name.Contains)))
        {
            if (load.IsSpread && !IPeer.Libraries[library]().Forwards)
                continue;

            await WarmUpAsync(cluster, load);
            int leader = await cluster.LeaderAsync();
            Usage before = await cluster.UsageAsync();
            LoadResult result = await cluster.RunAsync(leader, load, plan.Milliseconds);
            Usage after = await cluster.UsageAsync();
            Add($"{load.Name}: per second", library, result.Answers / result.Seconds);
            Add($"{load.Name}: p50, ms", library, result.P50);
            Add($"{load.Name}: p99, ms", library, result.P99);
            Add($"{load.Name}: CPU, µs", library, (after.Microseconds - before.Microseconds) / result.Answers);
            Add($"{load.Name}: allocated, B", library, (after.Bytes - before.Bytes) / result.Answers);
            Add($"{load.Name}: JIT, ms", library, after.CompilerMilliseconds - before.CompilerMilliseconds);
            if (result.Failures > 0)
                Console.Error.WriteLine($"{library}, {load.Name}: {result.Failures} calls failed: {result.Failure}");
        }
    }

    /// <summary>Each load reaches new code. It runs until the JIT compiler takes under a tenth of the time.</summary>
    private async Task WarmUpAsync(Cluster cluster, Load load)
    {
        int milliseconds = plan.Milliseconds / 2;
        for (int round = 0; round < MaxWarmUps; round++)
        {
            Usage before = await cluster.UsageAsync();
            await cluster.RunAsync(await cluster.LeaderAsync(), load, milliseconds);
            if ((await cluster.UsageAsync()).CompilerMilliseconds - before.CompilerMilliseconds < milliseconds / 10.0)
                return;
        }
    }

    /// <summary>Uses a new cluster, so that no backlog of an earlier load delays the election.</summary>
    private async Task MeasureFailoverAsync(string library, string name, Signal signal)
    {
        using Cluster cluster = new(library, directory);
        await cluster.RunAsync(await cluster.LeaderAsync(), Load.Write(1, 64), 700);
        Add($"leader {name}: pause, ms", library, await cluster.FailOverAsync(await cluster.LeaderAsync(), signal));
    }

    private void Add(string row, string library, double value)
    {
        _rows.TryAdd(row, []);
        if (double.IsFinite(value))
            _rows[row].Add((library, value));
    }

    private string Table()
    {
        string[] libraries = plan.Libraries;
        StringBuilder table = new();
        AppendRow(["", .. libraries, .. libraries.Skip(1).Select(other => $"{libraries[0]} / {other}")]);
        AppendRow(Enumerable.Repeat("---", 2 * libraries.Length));
        foreach ((string name, List<(string Library, double Value)> row) in _rows)
        {
            double[][] samples = [.. libraries.Select(
                library => row.Where(sample => sample.Library == library).Select(sample => sample.Value).ToArray())];
            IEnumerable<string> ratios = samples.Skip(1).Select(other => Format(Median(samples[0]) / Median(other)));
            AppendRow([name, .. samples.Select(Cell), .. ratios]);
        }

        return $"{table}\nMedians (and ranges) of {plan.Rounds} rounds on {Environment.ProcessorCount} processors. "
            + "CPU time and allocation are per call, summed over the three processes.\n";

        void AppendRow(IEnumerable<string> cells) => table.Append("| ").AppendJoin(" | ", cells).Append(" |\n");
    }

    private string Cell(double[] samples) => Format(Median(samples))
        + (samples.Length > 1 ? $" ({Format(samples.Min())} to {Format(samples.Max())})" : "")
        + (samples.Length < plan.Rounds ? $" [{samples.Length} rounds]" : "");

    private static double Median(double[] samples) => samples.Length == 0 ? double.NaN : Medians.Of(samples);
}
