using System.Diagnostics;
using Benchmarks.ClusterBenchmark;
using Benchmarks.Measuring;
using Redis.Server.Tools;

namespace Benchmarks.Workloads;

/// <summary>
/// Compares the latency of one client's scripts in a node's first seconds with their latency once the JIT compiler has
/// finished: at the leader and at a follower of a new cluster, and at a follower that has restarted.
/// </summary>
internal static class WarmUpBenchmark
{
    private const double Goal = 1.5;
    private const string Leader = "new cluster, leader";
    private const string Follower = "new cluster, follower";
    private const string Restarted = "restarted follower";

    private static readonly TimeSpan Window = TimeSpan.FromSeconds(3);
    private static readonly string[] Script = [.. Workload.All.Single(row => row.Name == "job script").Load.Words];

    /// <summary>Returns the exit code: 1 if a request failed, 2 if a goal was missed.</summary>
    public static int Run(IReadOnlyList<string> arguments)
    {
        BenchmarkPlan plan = BenchmarkPlan.ParseOnly("WarmUp", arguments, "--only", "--rounds", "--quick", "--server");
        string[] rows = Array.FindAll([Leader, Follower, Restarted],
            row => row.Contains(plan.Only, StringComparison.OrdinalIgnoreCase));
        if (rows.Length == 0)
            throw new ArgumentException($"--only: no row's name contains '{plan.Only}'");

        return Scratch.Use("warm-up", directory =>
        {
            List<Sample> samples = [];
            for (int round = 1; round <= plan.Rounds; round++)
            {
                if (rows.Contains(Leader))
                    samples.AddRange(Measure(plan, Path.Combine(directory, $"leader-{round}"), atLeader: true));
                if (rows.Contains(Follower) || rows.Contains(Restarted))
                    samples.AddRange(Measure(plan, Path.Combine(directory, $"follower-{round}"), atLeader: false));
            }

            GoalTable table = new("node", "first script, ms", "p99 at first, ms", "p50 at first, ms", "p50 later, ms",
                "ratio");
            foreach (string row in rows)
            {
                double Median(Func<Sample, double> figure) =>
                    Medians.Of(samples.Where(s => s.Row == row).Select(figure));

                double ratio = Median(s => Medians.Of(s.Early) / s.Later);
                table.Add(ratio, Goal, row, Median(s => s.Early[0]),
                    Median(s => s.Early.Order().ElementAt(s.Early.Count * 99 / 100)), Median(s => Medians.Of(s.Early)),
                    Median(s => s.Later), ratio);
            }

            Console.WriteLine($"\nOne client's scripts, over {Window.TotalSeconds} s; rounds: {plan.Rounds}");
            return table.Print();
        });
    }

    private static List<Sample> Measure(BenchmarkPlan plan, string directory, bool atLeader)
    {
        using MeasuredCluster cluster = MeasuredCluster.Start(plan.Server, plan.Nodes, directory, plan.NodeOptions);
        LocalNode leader = cluster.Leader;
        LocalNode node = atLeader ? leader : cluster.Nodes.First(other => other != leader);
        List<double> early = Latencies(node.Port, Window);
        _ = Latencies(node.Port, (plan.IsQuick ? 3 : 8) * Window);
        double later = Medians.Of(Latencies(node.Port, Window));
        if (atLeader)
            return [new Sample(Leader, early, later)];

        // Without the snapshot, the node would replay the scripts, and so be warm before it serves.
        cluster.RestartFromSnapshot(node);
        return [new Sample(Follower, early, later), new Sample(Restarted, Latencies(node.Port, Window), later)];
    }

    /// <summary>Sends one script after another, and returns their latencies in milliseconds.</summary>
    private static List<double> Latencies(int port, TimeSpan duration)
    {
        using PipelinedLoad client = new(port, clients: 1, pipeline: 1);
        List<double> milliseconds = [];
        long start = Stopwatch.GetTimestamp();
        while (Stopwatch.GetElapsedTime(start) < duration)
            milliseconds.Add(1000 / client.Run(count: 1, lines: 2, static _ => Script));

        return milliseconds;
    }

    /// <summary>The latencies of the first seconds in order, and the median of the later ones.</summary>
    private sealed record Sample(string Row, List<double> Early, double Later);
}
