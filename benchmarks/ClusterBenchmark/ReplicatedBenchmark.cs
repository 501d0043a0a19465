using System.Globalization;
using Benchmarks.Measuring;
using Redis.Server.Frontend.Peers;
using Redis.Server.Protocol;
using Redis.Server.Tools;

namespace Benchmarks.ClusterBenchmark;

/// <summary>
/// Compares durable writes with the nearest that Redis offers: <see cref="ReplicatedRedis"/>, with WAIT 1 after each
/// SET. redis-benchmark cannot send two commands, so both sides get their load from <see cref="PipelinedLoad"/>.
/// </summary>
internal static class ReplicatedBenchmark
{
    private static readonly TimeSpan Duration = TimeSpan.FromSeconds(2);

    public static List<ReplicatedFigures> Run(BenchmarkPlan plan, Targets targets)
    {
        Load[] loads = [.. plan.Select(Load.Replicated)];
        if (loads.Length == 0)
            return [];

        Console.WriteLine("\nBeside a primary with two replicas and WAIT 1: requests a second, medians of the rounds");
        List<ReplicatedFigures> all = [];
        foreach (Load load in loads)
        {
            // The first round warms up.
            (double Redis, double Cluster)[] rounds = [.. Enumerable.Range(0, 1 + plan.Rounds).Select(_ =>
                (load.RunSetsFor(Duration, targets.AddressOf(Targets.Replicated).Port, ReplicatedRedis.Wait),
                    load.RunSetsFor(Duration, targets.AddressOf(Targets.Cluster).Port, [])))];
            ReplicatedFigures figures = new(load.Name, [.. rounds.Skip(1).Select(round => round.Redis)],
                [.. rounds.Skip(1).Select(round => round.Cluster)], load.Goal);
            Console.WriteLine(string.Create(CultureInfo.InvariantCulture,
                $"  {load.Name,-20} {Medians.Of(figures.Redis),12:N0} {Medians.Of(figures.Cluster),12:N0} "
                + $"{figures.Ratio,7:F2}   goal {load.Goal:F1} {(figures.Ratio >= load.Goal ? "pass" : "short")}"));
            all.Add(figures);
        }

        // The large values would slow the snapshots of later measurements.
        foreach (int target in (int[])[Targets.Cluster, Targets.Replicated])
        {
            using RespClient server =
                RespDialer.Open(LocalClusterPlan.Host, targets.AddressOf(target).Port, TimeSpan.FromSeconds(30));
            if (server.Call("FLUSHALL") is { IsError: true } refusal)
                throw new IOException($"FLUSHALL was answered '{refusal.Text}'");
        }

        return all;
    }
}

/// <summary>The requests per second of each round, and the goal for the ratio of their medians.</summary>
internal sealed record ReplicatedFigures(string Name, double[] Redis, double[] Cluster, double? Goal)
{
    public double Ratio => Math.Round(Medians.Of(Cluster) / Medians.Of(Redis), 3);
}
