using Benchmarks.ClusterBenchmark;
using Benchmarks.Measuring;
using Redis.Server.Frontend.Peers;
using Redis.Server.Protocol;

namespace Benchmarks.Workloads;

/// <summary>
/// Compares the processor time of servers that have little to do with that of redis-server, in their first two minutes.
/// All servers run at once, and each load is measured after it has run for as long again.
/// </summary>
internal static class IdleBenchmark
{
    /// <summary>Returns the exit code: 1 if a request failed, 2 if a goal was missed.</summary>
    public static int Run(IReadOnlyList<string> arguments)
    {
        BenchmarkPlan plan = BenchmarkPlan.ParseOnly("Idle", arguments, "--quick", "--server");
        if (!OperatingSystem.IsLinux())
            throw new ArgumentException("Idle reads processor times from /proc, so it needs Linux");

        TimeSpan window = TimeSpan.FromSeconds(plan.IsQuick ? 3 : 30);
        return Scratch.Use("idle", directory =>
        {
            using Targets targets = Targets.Start(plan, directory);
            using MeasuredCluster single =
                MeasuredCluster.Start(plan.Server, 1, Path.Combine(directory, "single"), plan.NodeOptions);
            Server[] servers =
                [Of(Targets.Yardstick), new(single.Leader.Port, single.Leader.ProcessId), Of(Targets.Cluster)];
            GoalTable table = new("waiting workers", "server", "% of a core", "Redis, % of a core", "ratio");
            AddRows(workers: 0, singleGoal: 1.5, leaderGoal: 3);
            AddRows(workers: 20, singleGoal: 4, leaderGoal: 8);
            return table.Print();

            Server Of(int target) => new(targets.AddressOf(target).Port, targets.ProcessOf(target)!.Value);

            void AddRows(int workers, double singleGoal, double leaderGoal)
            {
                double[] used = MeasureAsync(servers, workers, window).GetAwaiter().GetResult();
                table.Add(used[1] / used[0], singleGoal, workers, "one node", used[1], used[0], used[1] / used[0]);
                table.Add(used[2] / used[0], leaderGoal, workers, "leader", used[2], used[0], used[2] / used[0]);
            }
        });
    }

    /// <summary>Returns the percentage of a core that each server takes.</summary>
    private static async Task<double[]> MeasureAsync(Server[] servers, int workers, TimeSpan window)
    {
        using CancellationTokenSource stop = new();
        List<Task> waiting = [];
        for (int i = 0; i < workers; i++)
        {
            waiting.AddRange(servers.Select(server => WaitForJobsAsync(server.Port, stop.Token)));
            await Task.Delay(1000 / workers);
        }

        await Task.Delay(window);
        double[] before = Sample();
        await Task.Delay(window);
        double[] after = Sample();
        await stop.CancelAsync();
        await Task.WhenAll(waiting);
        return [.. after.Zip(before, (last, first) => 100 * (last - first) / window.TotalMicroseconds)];

        double[] Sample() => [.. servers.Select(server => ProcessCost.CpuMicrosecondsOf(server.Process))];
    }

    private static async Task WaitForJobsAsync(int port, CancellationToken stop)
    {
        TimeSpan timeout = TimeSpan.FromSeconds(30);
        using RespClient client = RespDialer.Open("127.0.0.1", port, timeout);
        while (!stop.IsCancellationRequested)
        {
            using CancellationTokenSource deadline = new(timeout);
            if (await client.CallAsync(["BRPOP", "jobs", "1"], deadline.Token) is { IsError: true } error)
                throw new IOException($"BRPOP was answered '{error.Text}'");
        }
    }

    private readonly record struct Server(int Port, int Process);
}
