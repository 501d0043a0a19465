using System.Diagnostics;
using Benchmarks.ClusterBenchmark;
using Benchmarks.Measuring;

namespace Benchmarks.Workloads;

/// <summary>
/// Compares the leader's processor time per request with that of one redis-server that syncs every write, for what
/// applications send. Rounds are interleaved, after a warm-up.
/// </summary>
internal static class WorkloadBenchmark
{
    // A round may take less than a second, but the JIT needs several to optimize a command's code.
    private static readonly TimeSpan WarmUp = TimeSpan.FromSeconds(5);

    /// <summary>Returns the exit code: 1 if a request failed, 2 if a goal was missed.</summary>
    public static int Run(IReadOnlyList<string> arguments)
    {
        BenchmarkPlan plan = BenchmarkPlan.ParseOnly(
            "Workloads", arguments, "--only", "--rounds", "--quick", "--nodes", "--server", "--baseline", "--tls");
        Workload[] rows = [.. (plan.WithTls ? Workload.WithTls : Workload.All)
            .Where(row => row.Name.Contains(plan.Only, StringComparison.OrdinalIgnoreCase))];
        if (rows.Length == 0)
            throw new ArgumentException($"--only: no row's name contains '{plan.Only}'");
        if (!OperatingSystem.IsLinux())
            throw new ArgumentException("Workloads reads processor times from /proc, so it needs Linux");

        return Scratch.Use("workloads", directory =>
        {
            GoalTable table = new("load", "leader, µs", "Redis, µs", "ratio", "baseline's ratio", "requests a second",
                "Redis, requests a second");

            // Plain SET and GET get fresh servers, so that they do not pay for the expiry of other rows' keys.
            foreach (IGrouping<string, Workload> family in
                rows.GroupBy(row => row.Load.Words.Count == 0 ? "plain" : "applications"))
            {
                using Targets targets =
                    Targets.Start(plan, Path.Combine(directory, family.Key));
                foreach (Workload row in family)
                    Add(table, row, Measure(plan, targets, row));
            }

            Console.WriteLine($"\nProcessor time per request on the leader of {plan.Nodes}, against Redis "
                + $"{Yardstick.Version()}; rounds: {plan.Rounds}");
            return table.Print();
        });
    }

    private static void Add(GoalTable table, Workload row, Measurement measured)
    {
        double? redis = measured.CpuMicroseconds(Targets.Yardstick);
        table.Add(measured.CpuRatio!.Value, row.Goal, row.Name, measured.CpuMicroseconds(Targets.Cluster), redis,
            measured.CpuRatio, measured.CpuMicroseconds(Targets.Baseline) / redis,
            (long)measured.PerSecond(Targets.Cluster), (long)measured.PerSecond(Targets.Yardstick));
    }

    private static Measurement Measure(BenchmarkPlan plan, Targets targets, Workload row)
    {
        (int, Load)[] loads =
            [.. targets.Started.Select(target => (target, row.Prepare(words => targets.Call(target, words))))];
        long start = Stopwatch.GetTimestamp();
        do
        {
            foreach ((int target, Load load) in loads)
                _ = RunChecked(targets, target, load, plan.RequestsOf(load));
        }
        while (!plan.IsQuick && Stopwatch.GetElapsedTime(start) < WarmUp);

        Measurement measured = new(row.Load);
        for (int round = 1; round <= plan.Rounds; round++)
        {
            Console.Write($"  {row.Name}, round {round}:");
            foreach ((int target, Load load) in loads)
            {
                Figures figures = RunChecked(targets, target, load, plan.RequestsOf(load));
                Console.Write($" {Targets.NameOf(target)} {figures.CpuMicroseconds:F2} µs");
                measured.Add(target, figures);
            }

            Console.WriteLine();
        }

        return measured;
    }

    /// <summary>Errors are cheap, and redis-benchmark does not report all of them.</summary>
    private static Figures RunChecked(Targets targets, int target, Load load, int requests)
    {
        int? leader = targets.ProcessOf(target);
        string before = targets.Call(target, "INFO", "errorstats").Text;
        Figures figures = ClusterBenchmark.ClusterBenchmark.RunOn(targets, target, load, requests);
        if (targets.ProcessOf(target) != leader)
            throw new IOException("the leader has changed during the measurement");

        string after = targets.Call(target, "INFO", "errorstats").Text;
        return after == before ? figures : throw new IOException($"{Targets.NameOf(target)} answers errors: {after}");
    }
}
