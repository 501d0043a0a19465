using System.Globalization;
using Benchmarks.Measuring;
using Redis.Server.Tools;

namespace Benchmarks.ClusterBenchmark;

/// <summary>
/// Compares the epoll loop with System.IO.Pipelines, and with the epoll loop of a baseline build if one is given. Each
/// has a cluster of three nodes, and the rounds alternate between them.
/// </summary>
internal static class SocketBenchmark
{
    public static int Run(IReadOnlyList<string> arguments)
    {
        BenchmarkPlan plan = BenchmarkPlan.Parse(arguments);
        return Scratch.Use("sockets", directory =>
        {
            using MeasuredCluster epoll = Start(plan.Server, usesEpoll: true, Path.Combine(directory, "epoll"));
            using MeasuredCluster pipes = Start(plan.Server, usesEpoll: false, Path.Combine(directory, "pipes"));
            using MeasuredCluster? baseline = plan.Baseline is { Length: > 0 } other
                ? Start(other, usesEpoll: true, Path.Combine(directory, "baseline")) : null;
            List<(string Name, MeasuredCluster Cluster)> variants = [("epoll", epoll), ("pipelines", pipes)];
            if (baseline is not null)
                variants.Add(("baseline", baseline));

            Console.WriteLine("Medians. CPU is the processor time of all three nodes; ratios are to epoll, by round.");
            Console.WriteLine("load                   sockets     CPU us/request  ratio (range)        requests/s  ratio");
            foreach (Load load in plan.Loads)
                Compare(load, plan.RequestsOf(load), plan.Rounds, variants);

            return 0;
        });
    }

    private static MeasuredCluster Start(string server, bool usesEpoll, string directory)
    {
        Environment.SetEnvironmentVariable(SocketLoop.SwitchVariable, usesEpoll ? "1" : "0"); // the nodes inherit it
        return MeasuredCluster.Start(server, nodes: 3, directory, options: []);
    }

    private static void Compare(
        Load load, int requests, int rounds, List<(string Name, MeasuredCluster Cluster)> variants)
    {
        // The first round lets the JIT optimize, and is discarded.
        Sample[][] samples = [.. Enumerable.Range(0, rounds + 1)
            .Select(_ => variants.Select(variant => Measure(load, requests, variant.Cluster)).ToArray())];
        samples = samples[1..];
        foreach ((int i, (string name, _)) in variants.Index())
        {
            double[] ratios = [.. samples.Select(round => round[i].Microseconds / round[0].Microseconds)];
            double cost = Medians.Of(samples.Select(round => round[i].Microseconds));
            double rate = Medians.Of(samples.Select(round => round[i].PerSecond));
            double rateRatio = Medians.Of(samples.Select(round => round[i].PerSecond / round[0].PerSecond));
            Console.WriteLine(string.Create(CultureInfo.InvariantCulture,
                $"{load.Name,-22} {name,-11} {cost,14:0.00}  {Medians.Of(ratios):0.00} ({ratios.Min():0.00} to {ratios.Max():0.00}) {rate,11:N0}  {rateRatio:0.00}"));
        }
    }

    private static Sample Measure(Load load, int requests, MeasuredCluster cluster)
    {
        int port = cluster.Leader.Port;
        double before = Microseconds(cluster);
        Figures figures = LoadGenerator.Run(load, LocalClusterPlan.Host, port, requests);
        return new Sample((Microseconds(cluster) - before) / requests, figures.PerSecond);
    }

    private static double Microseconds(MeasuredCluster cluster) =>
        cluster.Nodes.Sum(node => ProcessCost.CpuMicrosecondsOf(node.ProcessId));

    private readonly record struct Sample(double Microseconds, double PerSecond);
}
