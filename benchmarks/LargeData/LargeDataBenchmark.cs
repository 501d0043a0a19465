using System.Diagnostics;
using Benchmarks.ClusterBenchmark;
using Benchmarks.Measuring;
using Redis.Server.Tests.Harness;
using Redis.Server.Tools;

namespace Benchmarks.LargeData;

/// <summary>
/// Fills one node and one redis-server, and overwrites their data at full speed while another client reads a key. The
/// goals are 1.25 times Redis's peak memory, its longest pause or 100 ms, and 1.5 times the bytes that it writes.
/// </summary>
internal static class LargeDataBenchmark
{
    private const string Key = "__rand_int__";

    private static readonly (string Name, int Keys, int Requests, string[] Words)[] Rows =
    [
        ("small strings", 15_000_000, 16_000_000, ["SET", $"k:{Key}", new string('v', 64), "EX", "86400"]),
        ("sessions of 2 KB", 700_000, 2_500_000, ["SET", $"s:{Key}", LargePlan.RandomText(2000)]),
        ("job hashes", 2_000_000, 3_000_000, ["HSET", $"job:{Key}", "name", "mail", "data", LargePlan.RandomText(200),
            "opts", LargePlan.RandomText(80), "timestamp", Key, "delay", "0"]),
        ("one large sorted set", 4_000_000, 3_000_000, ["ZADD", "z", Key, $"member:{Key}"]),
    ];

    /// <summary>Returns the exit code: 1 if a figure misses its goal.</summary>
    public static int Run(IReadOnlyList<string> arguments)
    {
        LargePlan plan = LargePlan.Parse("LargeData", arguments);
        int[] codes = [.. Rows.Where(row => row.Name.Contains(plan.Only, StringComparison.Ordinal))
            .Select(row => Scratch.Use("large-data", directory => Compare(plan, directory, row.Name,
                new Load(row.Words[0], 20, 64, plan.Scale(row.Requests))
                {
                    Keys = plan.Scale(row.Keys),
                    Words = row.Words,
                })))];
        return codes.Length > 0 ? codes.Max() : throw new ArgumentException($"no row is named '{plan.Only}'");
    }

    private static int Compare(LargePlan plan, string directory, string name, Load load)
    {
        Result ours, theirs;
        using (MeasuredCluster cluster = MeasuredCluster.Start(plan.Server, 1, Path.Combine(directory, "node"), []))
            ours = Measure($"{name}, one node", load, cluster.Leader.Port, cluster.Leader.ProcessId);
        using (Yardstick redis = Yardstick.Start(Path.Combine(directory, "redis"), FreePorts.Next(1)))
            theirs = Measure($"{name}, Redis {Yardstick.Version()}", load, redis.Port, redis.ProcessId);

        (string Name, bool IsMet)[] goals =
        [
            ("memory", ours.Peak <= 1.25 * theirs.Peak),
            ("pause", ours.Pause <= Math.Max(100, theirs.Pause)),
            ("bytes written", ours.Written <= 1.5 * theirs.Written),
        ];
        foreach ((string goal, _) in goals.Where(goal => !goal.IsMet))
            Console.WriteLine($"  MISSED: {goal}");
        return goals.All(goal => goal.IsMet) ? 0 : 1;
    }

    private static Result Measure(string name, Load load, int port, int process)
    {
        Stopwatch time = Stopwatch.StartNew();
        Probe probe = new(port, pause: 2, static _ => ["GET", "probe"]);
        using (probe)
            LoadGenerator.Run(load, LocalClusterPlan.Host, port, load.Requests);
        if (probe.Failures is [var failure, ..])
            throw new IOException($"{name}: a read failed: {failure}");

        Result result = new(ProcessMemory.Peak(process), probe.Latencies.Max(), ProcessMemory.Written(process));
        Console.WriteLine($"{name}: peak {result.Peak >> 20} MB, longest pause {result.Pause:0} ms "
            + $"({probe.Latencies.Count(pause => pause > 100)} over 100 ms), {result.Written >> 20} MB written, "
            + $"{time.Elapsed.TotalSeconds:0} s");
        return result;
    }

    private sealed record Result(long Peak, double Pause, long Written);
}
