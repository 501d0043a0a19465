using Benchmarks.Measuring;

namespace Benchmarks.ClusterBenchmark;

/// <summary>
/// Compares three nodes with one redis-server that syncs every write, on one machine. Rounds
/// are interleaved so that background load affects all alike. The result is the ratio of the medians.
/// </summary>
internal static class ClusterBenchmark
{
    /// <summary>Returns the exit code: 0 if all measurements completed, 2 if a ratio regressed severely.</summary>
    public static int Run(IReadOnlyList<string> arguments)
    {
        BenchmarkPlan plan = BenchmarkPlan.Parse(arguments);
        if (plan.Drawn is { } drawn)
        {
            Report.Draw(drawn);
            return 0;
        }

        return Scratch.Use("cluster-benchmark", directory =>
        {
            using Targets targets = Targets.Start(plan, directory);
            List<Measurement> measurements = Measure(plan, targets, plan.Loads);
            Report.Print(measurements, Console.Out);
            List<ReplicatedFigures> replicated =
                plan.HasReplicated ? ReplicatedBenchmark.Run(plan, targets) : [];
            List<OpenLoopFigures> openLoop = plan.HasOpenLoop ? LatencyBenchmark.Run(plan, targets) : [];
            Dictionary<string, double> atFollower = targets.RedisRaftNodes is { } peer && plan.Nodes > 1
                ? FollowerComparison.Run(plan, targets, peer) : [];
            Report.Write(plan, measurements, replicated, openLoop, atFollower);
            Console.WriteLine($"\nWritten to {plan.Output}");
            return plan.Recorded is { } recorded
                && IsCollapse(RecordedRatios.Read(recorded), plan, targets, measurements) ? 2 : 0;
        });
    }

    /// <summary>
    /// A few seconds of background load must not look like a regression, so suspect loads are measured again for
    /// longer.
    /// </summary>
    private static bool IsCollapse(RecordedRatios recorded, BenchmarkPlan plan, Targets targets,
        List<Measurement> measurements)
    {
        IReadOnlyList<Load> suspects = [.. measurements.Where(recorded.IsFarBelow).Select(m => m.Load)];
        if (suspects.Count == 0)
            return false;
        Console.WriteLine("\nFar below what is recorded, and so measured again");
        List<Measurement> again = Measure(plan.InFull(), targets, suspects);
        Report.Print(again, Console.Out);
        List<Measurement> collapsed = again.FindAll(recorded.IsFarBelow);
        collapsed.ForEach(m => Console.WriteLine($"{m.Load.Name} collapsed"));
        return collapsed.Count > 0;
    }

    private static List<Measurement> Measure(BenchmarkPlan plan, Targets targets, IEnumerable<Load> loads)
    {
        List<Measurement> measurements = [.. loads.Select(l => new Measurement(l))];
        Console.WriteLine("Warming up");
        foreach (Measurement m in measurements)
        {
            RunOn(targets, Targets.Yardstick, m.Load, Math.Max(m.Load.Clients, plan.RequestsOf(m.Load) / 4));
            foreach (int target in targets.For(m.Load).Where(target => target != Targets.Yardstick))
                RunOn(targets, target, m.Load, plan.RequestsOf(m.Load));
        }
        for (int round = 1; round <= plan.Rounds; round++)
        {
            Console.WriteLine($"Round {round} of {plan.Rounds}");
            foreach (Measurement m in measurements)
            {
                Console.Write($"  {m.Load.Name,-20}");
                foreach (int target in targets.For(m.Load))
                {
                    Figures figures = RunOn(targets, target, m.Load, plan.RequestsOf(m.Load));
                    m.Add(target, figures);
                    Console.Write($" {figures.PerSecond,12:N0}");
                }
                Console.WriteLine();
            }
        }
        return measurements;
    }

    public static Figures RunOn(Targets targets, int target, Load load, int requests)
    {
        (string host, int port) = targets.AddressOf(target);
        if (target == Targets.Etcd)
            return EtcdLoad.Run(load, host, port);

        int? process = OperatingSystem.IsLinux() ? targets.ProcessOf(target) : null;
        double? before = CpuSoFar();
        Figures figures = LoadGenerator.Run(load, host, port, requests, targets.ToolOptions);
        return figures with { CpuMicroseconds = (CpuSoFar() - before) / requests };

        double? CpuSoFar() => process is { } id ? ProcessCost.CpuMicrosecondsOf(id) : null;
    }
}
