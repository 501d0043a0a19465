using Benchmarks.Measuring;
using Redis.Server.Frontend.Peers;
using Redis.Server.Protocol;

namespace Benchmarks.ClusterBenchmark;

/// <summary>Measures latency at equal rates, without and with snapshots, in interleaved rounds.</summary>
internal static class LatencyBenchmark
{
    private const double Seconds = 4;
    private const int SnapshotKeys = 1_000_000;
    private const double SnapshotRate = 5000;
    private static readonly (string Command, double Rate)[] Loads = [("SET", 500), ("SET", 5000), ("GET", 10_000)];
    private static readonly TimeSpan LongestSnapshot = TimeSpan.FromSeconds(60);

    public static List<OpenLoopFigures> Run(BenchmarkPlan plan, Targets targets)
    {
        Console.WriteLine("\nAt a fixed rate: p50, p99 and p99.9 in ms, medians of the rounds");
        int[] compared = [.. targets.Started.Where(target => target != Targets.Etcd)];
        List<OpenLoopFigures> all = [];
        foreach ((string command, double rate) in Loads)
            Compare(command, rate, takesSnapshot: false);

        // A running server that the user has named must not be filled with a million keys.
        if (plan.Address is not null)
            return all;

        // RedisRaft has no BGREWRITEAOF.
        compared = [.. compared.Where(target => target != Targets.RedisRaft)];
        foreach (int target in compared)
        {
            new Dataset(SnapshotKeys, valueLength: 64).Fill(targets.AddressOf(target).Port);
            WaitForSnapshots(targets, target);
        }

        Compare("SET", SnapshotRate, takesSnapshot: true);
        return all;

        void Compare(string command, double rate, bool takesSnapshot)
        {
            (double P50, double P99, double P999)[][] rounds = [.. Enumerable.Range(0, plan.Rounds).Select(_ =>
                compared.Select(target => Measure(targets, target, command, rate, takesSnapshot)).ToArray())];
            foreach ((int i, int target) in compared.Index())
            {
                OpenLoopFigures figures = new(command, takesSnapshot, Targets.NameOf(target), rate,
                    Medians.Of(rounds.Select(round => round[i].P50)), Medians.Of(rounds.Select(round => round[i].P99)),
                    Medians.Of(rounds.Select(round => round[i].P999)));
                Console.WriteLine($"  {command} {figures.Target,-10} {figures.Rate,8:N0}/s {figures.P50,8:F2} "
                    + $"{figures.P99,8:F2} {figures.P999,8:F2}{(takesSnapshot ? "  with a snapshot" : "")}");
                all.Add(figures);
            }
        }
    }

    private static (double P50, double P99, double P999) Measure(Targets targets, int target, string command,
        double rate, bool takesSnapshot)
    {
        (string host, int port) = targets.AddressOf(target);
        using OpenLoop load = new(host, port);
        load.Fill();
        Task snapshots = takesSnapshot ? StartSnapshotsAsync(targets, target) : Task.CompletedTask;
        (double, double, double) percentiles = load.Run(command == "SET", rate, Seconds,
            suffix: command == "SET" && target == Targets.Replicated ? ReplicatedRedis.Wait : []);
        snapshots.GetAwaiter().GetResult();
        if (takesSnapshot)
            WaitForSnapshots(targets, target);

        return percentiles;
    }

    /// <summary>
    /// Once the load runs, makes redis-server rewrite its file, or all nodes take a snapshot. Nodes have the same log,
    /// so in production they also reach the size limit together.
    /// </summary>
    private static async Task StartSnapshotsAsync(Targets targets, int target)
    {
        await Task.Delay(TimeSpan.FromSeconds(0.5));
        foreach ((string host, int port) in targets.NodesOf(target))
        {
            using RespClient node = RespDialer.Open(host, port, TimeSpan.FromSeconds(10));
            if (node.Call("BGREWRITEAOF") is { IsError: true } refusal
                && !refusal.Text.Contains("already in progress", StringComparison.Ordinal))
            {
                throw new IOException($"BGREWRITEAOF was answered '{refusal.Text}'");
            }
        }
    }

    /// <summary>Keeps a snapshot that outlasts its round from disturbing the next measurement.</summary>
    private static void WaitForSnapshots(Targets targets, int target)
    {
        foreach ((string host, int port) in targets.NodesOf(target))
        {
            using RespClient node = RespDialer.Open(host, port, TimeSpan.FromSeconds(10));
            using CancellationTokenSource deadline = new(LongestSnapshot);
            while (node.Call("INFO", "persistence").Text is { } info
                && (info.Contains("rdb_bgsave_in_progress:1", StringComparison.Ordinal)
                    || info.Contains("aof_rewrite_in_progress:1", StringComparison.Ordinal)))
            {
                if (deadline.Token.WaitHandle.WaitOne(TimeSpan.FromMilliseconds(100)))
                    throw new IOException($"The snapshot on port {port} did not end.");
            }
        }
    }
}
