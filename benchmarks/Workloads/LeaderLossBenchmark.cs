using System.Diagnostics;
using Benchmarks.ClusterBenchmark;
using Benchmarks.Measuring;
using Redis.Server.Protocol;
using Redis.Server.Tools;

namespace Benchmarks.Workloads;

/// <summary>
/// Measures the time from the loss of the leader until a write succeeds at a surviving node. The system closes the
/// connections of a killed leader at once. A stopped one is like a silent machine, which only a timeout reveals.
/// </summary>
internal static class LeaderLossBenchmark
{
    public static readonly TimeSpan Settling = TimeSpan.FromSeconds(3);

    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(30);

    /// <summary>Returns the exit code: 1 if no write succeeded in time.</summary>
    public static int Run(IReadOnlyList<string> arguments)
    {
        BenchmarkPlan plan = BenchmarkPlan.ParseOnly("LeaderLoss", arguments, "--rounds", "--quick", "--server");
        return Scratch.Use("leader-loss", directory =>
        {
            List<long> killed = [];
            List<long> stopped = [];
            for (int round = 1; round <= plan.Rounds; round++)
            {
                Console.WriteLine($"Round {round} of {plan.Rounds}");
                killed.Add(Measure(plan, Path.Combine(directory, $"killed-{round}"), static leader => leader.Kill()));
                stopped.Add(Measure(plan, Path.Combine(directory, $"stopped-{round}"), Suspend));
            }

            GoalTable table = new("the leader", "median, ms", "shortest, ms", "longest, ms");
            AddRow(table, "is killed", killed);
            AddRow(table, "stops responding", stopped);
            return table.Print();
        });
    }

    private static long Measure(BenchmarkPlan plan, string directory, Action<Process> fail)
    {
        using MeasuredCluster cluster = MeasuredCluster.Start(plan.Server, 3, directory, plan.NodeOptions);
        Thread.Sleep(Settling);
        int leaderId = cluster.Leader.ProcessId;
        using Process leader = Process.GetProcessById(leaderId);
        using RespClient client = cluster.Nodes.First(node => node.ProcessId != leaderId).Connect(Limit);
        WriteUntilAcknowledged(client);
        try
        {
            fail(leader);
            long failedAt = Stopwatch.GetTimestamp();
            WriteUntilAcknowledged(client);
            return (long)Stopwatch.GetElapsedTime(failedAt).TotalMilliseconds;
        }
        finally
        {
            leader.Kill();
        }
    }

    private static void WriteUntilAcknowledged(RespClient client)
    {
        long startedAt = Stopwatch.GetTimestamp();
        while (client.Call("SET", "key", "value") is { IsError: true } refusal)
        {
            if (Stopwatch.GetElapsedTime(startedAt) > Limit)
                throw new IOException($"no write succeeded in {Limit.TotalSeconds} s: {refusal}");
            Thread.Sleep(1);
        }
    }

    public static void Suspend(Process process) => Signal(process, "STOP");

    public static void Signal(Process process, string name)
    {
        using Process shell = Process.Start("sh", ["-c", $"kill -{name} {process.Id}"]);
        if (!shell.WaitForExit(Limit) || shell.ExitCode != 0)
            throw new IOException($"the node could not be sent SIG{name}");
    }

    private static void AddRow(GoalTable table, string fault, List<long> times)
    {
        long median = (long)Medians.Of(times.Select(time => (double)time));
        table.Add(isMet: true, goal: null, fault, median, times.Min(), times.Max());
    }
}
