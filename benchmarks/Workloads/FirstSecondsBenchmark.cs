using System.Diagnostics;
using Benchmarks.ClusterBenchmark;
using Benchmarks.Measuring;
using Redis.Server.Tools;

namespace Benchmarks.Workloads;

/// <summary>
/// Compares the write rate of a new cluster, and of a new leader, with that of the same processes once they are warm.
/// </summary>
internal static class FirstSecondsBenchmark
{
    private const double Goal = 0.8;

    private static readonly Load Writes = new("SET", Clients: 50, Pipeline: 1, Requests: 0);
    private static readonly TimeSpan Window = TimeSpan.FromSeconds(4);
    private static readonly TimeSpan ElectionLimit = TimeSpan.FromSeconds(30);

    // What a person needs to start a client.
    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(3);

    /// <summary>Returns the exit code: 1 if a request failed, 2 if a goal was missed.</summary>
    public static int Run(IReadOnlyList<string> arguments)
    {
        BenchmarkPlan plan =
            BenchmarkPlan.ParseOnly("FirstSeconds", arguments, "--rounds", "--quick", "--server", "--baseline");
        return Scratch.Use("first-seconds", directory =>
        {
            // The load generator is compiled at run time too, which must not count against the first round.
            using (MeasuredCluster spare = MeasuredCluster.Start(plan.Server, 1, Path.Combine(directory, "spare"), []))
                Writes.RunSetsFor(Window, spare.Leader.Port, suffix: []);

            List<Round> measured = [];
            List<Round> baseline = [];
            for (int round = 1; round <= plan.Rounds; round++)
            {
                Console.WriteLine($"Round {round} of {plan.Rounds}");
                measured.Add(RunRound(plan, plan.Server, Path.Combine(directory, $"server-{round}")));
                if (plan.Baseline is not null)
                    baseline.Add(RunRound(plan, plan.Baseline, Path.Combine(directory, $"baseline-{round}")));
            }

            GoalTable table = new("program", "after", "first seconds, SETs/s", "warm, SETs/s", "share");
            AddRows(table, "server", measured, Goal);
            if (plan.Baseline is not null)
                AddRows(table, "baseline", baseline, goal: null);

            return table.Print();
        });
    }

    private static Round RunRound(BenchmarkPlan plan, string program, string directory)
    {
        TimeSpan warmUp = TimeSpan.FromSeconds(plan.IsQuick ? 1 : 14);
        using MeasuredCluster cluster = MeasuredCluster.Start(program, 3, directory, plan.NodeOptions);
        Thread.Sleep(Pause);
        Rates newCluster = Measure(cluster.Leader.Port, warmUp);
        Rates newLeader = Measure(FailOver(cluster).Port, warmUp);
        return new Round(newCluster, newLeader);
    }

    private static Rates Measure(int port, TimeSpan warmUp)
    {
        double first = Writes.RunSetsFor(Window, port, suffix: []);
        Writes.RunSetsFor(warmUp, port, suffix: []);
        return new Rates(first, Warm: Writes.RunSetsFor(Window, port, suffix: []));
    }

    /// <summary>Kills the leader, and returns its successor.</summary>
    private static LocalNode FailOver(MeasuredCluster cluster)
    {
        using (Process leader = Process.GetProcessById(cluster.Leader.ProcessId))
            leader.Kill();

        long killedAt = Stopwatch.GetTimestamp();
        while (Stopwatch.GetElapsedTime(killedAt) < ElectionLimit)
        {
            Thread.Sleep(50);
            if (cluster.Nodes.FirstOrDefault(node => node.QueryInfo() is { IsLeader: true }) is { } successor)
                return successor;
        }

        throw new IOException("no new leader was elected");
    }

    private static void AddRows(GoalTable table, string program, List<Round> rounds, double? goal)
    {
        AddRow("the start", rounds.ConvertAll(round => round.NewCluster));
        AddRow("a failover", rounds.ConvertAll(round => round.NewLeader));

        void AddRow(string after, List<Rates> rates)
        {
            long first = (long)Medians.Of(rates.Select(rate => rate.First));
            long warm = (long)Medians.Of(rates.Select(rate => rate.Warm));
            double share = Medians.Of(rates.Select(rate => rate.First / rate.Warm));
            table.Add(isMet: goal is null || share >= goal, goal, program, after, first, warm, share);
        }
    }

    private readonly record struct Rates(double First, double Warm);

    private readonly record struct Round(Rates NewCluster, Rates NewLeader);
}
