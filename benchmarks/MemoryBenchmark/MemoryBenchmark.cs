using System.Diagnostics;
using System.Globalization;
using Benchmarks.ClusterBenchmark;
using Benchmarks.Measuring;
using Redis.Server.Tests.Harness;
using Redis.Server.Tools;

namespace Benchmarks.MemoryBenchmark;

/// <summary>Compares the memory and load time of a million small values in one node and in redis-server.</summary>
internal static class MemoryBenchmark
{
    /// <summary>Returns the exit code: 0 if all measurements completed, whatever their results.</summary>
    public static int Run(IReadOnlyList<string> arguments)
    {
        MemoryPlan plan = MemoryPlan.Parse(arguments);
        return Scratch.Use("memory", directory =>
        {
            List<string> rows = [];
            foreach (SmallValue kind in SmallValue.All.Where(k => k.Name.Contains(plan.Only, StringComparison.Ordinal)))
            {
                string place = Path.Combine(directory, kind.Name);
                (double redis, double redisTook) = MeasureRedis(plan, kind, place);
                (double node, double nodeTook) = MeasureNode(plan, kind, place);
                rows.Add(string.Create(CultureInfo.InvariantCulture,
                    $"{kind.Name,-30} {redis,8:0} ({redisTook:0.0} s) {node,8:0} ({nodeTook:0.0} s) {node / redis,6:0.00}"));
            }

            Console.WriteLine($"\n{plan.Keys:N0} of each, resident MB {plan.Wait} s later (seconds to load)");
            Console.WriteLine($"{"",-30} {"redis-server",17} {"one node",17} {"ratio",6}");
            rows.ForEach(Console.WriteLine);
            return 0;
        });
    }

    private static (double Megabytes, double Seconds) MeasureRedis(MemoryPlan plan, SmallValue kind, string place)
    {
        using Yardstick redis = Yardstick.Start(Path.Combine(place, "redis"), FreePorts.Next(1));
        return Measure(plan, kind, redis.Port, redis.ProcessId);
    }

    private static (double Megabytes, double Seconds) MeasureNode(MemoryPlan plan, SmallValue kind, string place)
    {
        using MeasuredCluster cluster = MeasuredCluster.Start(plan.Server, 1, Path.Combine(place, "node"), []);
        LocalNode node = cluster.Leader;
        return Measure(plan, kind, node.Port, node.ProcessId);
    }

    private static (double Megabytes, double Seconds) Measure(MemoryPlan plan, SmallValue kind, int port, int process)
    {
        long started = Stopwatch.GetTimestamp();
        kind.Fill(port, plan.Keys);
        double seconds = Stopwatch.GetElapsedTime(started).TotalSeconds;
        Thread.Sleep(TimeSpan.FromSeconds(plan.Wait));
        return (ProcessMemory.Resident(process) / 1e6, seconds);
    }
}
