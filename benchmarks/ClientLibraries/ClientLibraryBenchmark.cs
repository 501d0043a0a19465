using System.Diagnostics;
using System.Globalization;
using Benchmarks.ClusterBenchmark;
using Benchmarks.Measuring;

namespace Benchmarks.ClientLibraries;

/// <summary>
/// Compares three nodes with one redis-server that syncs every write, for libraries that put all callers of a process
/// on one connection. A request that holds up that connection shows here, and in no load of redis-benchmark. Also
/// compares the three nodes' rates with and without the package for StackExchange.Redis.
/// </summary>
internal static class ClientLibraryBenchmark
{
    private const int Callers = 100;
    private const double Goal = 0.5;
    private const double ProtectedGoal = 0.85;
    private const int WarmUpRounds = 3;

    private static readonly string[] NodeJsRows =
    [
        "ioredis: SET", "ioredis: transaction", "node-redis: transaction", "BullMQ: add a job",
        "BullMQ: add and finish a job",
    ];

    /// <summary>Returns the exit code: 1 if a call failed, 2 if a goal was missed.</summary>
    public static int Run(IReadOnlyList<string> arguments)
    {
        BenchmarkPlan plan = BenchmarkPlan.ParseOnly(
            "ClientLibraries", arguments, "--only", "--rounds", "--quick", "--server", "--baseline");
        string[] rows = [.. NodeJsRows.Concat(StackExchangeCallers.Rows.Keys)
            .Where(row => row.Contains(plan.Only, StringComparison.OrdinalIgnoreCase))];
        string[] packageRows = [.. StackExchangeCallers.Rows.Keys
            .Where(row => $"package for {row}".Contains(plan.Only, StringComparison.OrdinalIgnoreCase))];
        if (rows.Length + packageRows.Length == 0)
            throw new ArgumentException($"--only: no row's name contains '{plan.Only}'");

        return Scratch.Use("client-libraries", directory =>
        {
            GoalTable table = new("each caller repeats", "three nodes, calls/s", "Redis, calls/s", "ratio",
                "baseline's ratio");
            using Targets targets = Targets.Start(plan, directory);
            foreach (string row in rows)
            {
                Dictionary<int, double> rates = Measure(plan, targets, row);
                double redis = rates[Targets.Yardstick];
                double ratio = rates[Targets.Cluster] / redis;
                string? baseline = plan.Baseline is null ? null : RatioLabel.OfRate(rates[Targets.Baseline] / redis);
                table.Add(ratio >= Goal, Goal, row, (long)rates[Targets.Cluster], (long)redis,
                    RatioLabel.OfRate(ratio), baseline);
            }

            (string host, int port) = targets.AddressOf(Targets.Cluster);
            GoalTable package = new("each caller repeats", "with the package, calls/s", "without, calls/s", "ratio");
            foreach (string row in packageRows)
            {
                Compare(plan, targets, package, row, (hasPackage, duration) =>
                    StackExchangeCallers.Run(row, host, port, Callers, duration, hasPackage));
            }

            Console.WriteLine($"\n{Callers} callers in one process, against Redis {Yardstick.Version()}; "
                + $"rounds: {plan.Rounds}");
            (int Rows, GoalTable Table)[] tables = [(rows.Length, table), (packageRows.Length, package)];
            return tables.Where(one => one.Rows > 0).Max(one => one.Table.Print());
        });
    }

    /// <summary>Returns each target's median rate.</summary>
    private static Dictionary<int, double> Measure(BenchmarkPlan plan, Targets targets, string row)
    {
        TimeSpan duration = DurationOf(plan);
        foreach (int target in targets.Started.Where(target => target != Targets.Yardstick && !plan.IsQuick))
            _ = RunOn(targets, target, row, WarmUpRounds * duration);

        Dictionary<int, List<double>> rates = targets.Started.ToDictionary(target => target, _ => new List<double>());
        for (int round = 1; round <= plan.Rounds; round++)
        {
            Console.Write($"  {row}, round {round}:");
            foreach (int target in targets.Started)
            {
                rates[target].Add(RunOn(targets, target, row, duration));
                Console.Write($" {Targets.NameOf(target)} {rates[target][^1]:F0}");
            }

            Console.WriteLine();
        }

        return rates.ToDictionary(pair => pair.Key, pair => Medians.Of(pair.Value));
    }

    /// <summary>Adds the median rates of interleaved rounds with and without the package.</summary>
    private static void Compare(
        BenchmarkPlan plan, Targets targets, GoalTable table, string row, Func<bool, TimeSpan, double> run)
    {
        double RunOnce(bool isProtected, TimeSpan duration)
        {
            targets.Call(Targets.Cluster, "FLUSHALL");
            return run(isProtected, duration);
        }

        if (!plan.IsQuick)
        {
            _ = RunOnce(isProtected: true, WarmUpRounds * DurationOf(plan));
            _ = RunOnce(isProtected: false, WarmUpRounds * DurationOf(plan));
        }

        List<double> with = [];
        List<double> without = [];
        for (int round = 1; round <= plan.Rounds; round++)
        {
            with.Add(RunOnce(isProtected: true, DurationOf(plan)));
            without.Add(RunOnce(isProtected: false, DurationOf(plan)));
            Console.WriteLine($"  {row}, round {round}: with {with[^1]:F0} without {without[^1]:F0}");
        }

        double ratio = Medians.Of(with) / Medians.Of(without);
        table.Add(ratio >= ProtectedGoal, ProtectedGoal, row, (long)Medians.Of(with), (long)Medians.Of(without),
            RatioLabel.OfRate(ratio));
    }

    private static TimeSpan DurationOf(BenchmarkPlan plan) => TimeSpan.FromSeconds(plan.IsQuick ? 0.5 : 2);

    private static double RunOn(Targets targets, int target, string row, TimeSpan duration)
    {
        targets.Call(target, "FLUSHALL");
        (string host, int port) = targets.AddressOf(target);
        return NodeJsRows.Contains(row)
            ? RunNodeJs(row, host, port, duration)
            : StackExchangeCallers.Run(row, host, port, Callers, duration, hasPackage: false);
    }

    private static double RunNodeJs(string row, string host, int port, TimeSpan duration)
    {
        string script = Path.Combine(AppContext.BaseDirectory, "ClientLibraries", "callers.js");
        string[] arguments = [script, row, host, $"{port}", $"{Callers}", $"{duration.TotalMilliseconds}"];
        using Process process =
            Process.Start(new ProcessStartInfo("node", arguments) { RedirectStandardOutput = true })!;
        if (!process.WaitForExit(TimeSpan.FromMinutes(1)))
        {
            process.Kill();
            throw new IOException($"{row} has not ended within a minute");
        }

        if (process.ExitCode != 0)
            throw new IOException($"{row} has failed. If a library is missing, see benchmarks/README.md");

        return double.Parse(process.StandardOutput.ReadToEnd(), CultureInfo.InvariantCulture);
    }
}
