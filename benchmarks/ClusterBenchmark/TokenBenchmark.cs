using Benchmarks.Measuring;
using Redis.Server.Operations;

namespace Benchmarks.ClusterBenchmark;

/// <summary>How much longer writes take with a token (RAFT.ONCE) than without, in turns on the same nodes.</summary>
internal static class TokenBenchmark
{
    // As long as a UUID, and never the same: redis-benchmark draws each part among the number of keys.
    private const string Token = "__rand_int____rand_int____rand_int__";

    /// <summary>Answers the exit code: 0 when everything was measured, whatever it came to.</summary>
    public static int Run(IReadOnlyList<string> arguments) => Scratch.Use("token-benchmark", directory =>
    {
        BenchmarkPlan plan = BenchmarkPlan.Parse(arguments);
        using MeasuredCluster cluster = MeasuredCluster.Start(plan.Server, plan.Nodes, directory, plan.NodeOptions);
        foreach (Load load in plan.Loads.Where(load => load.Command == "SET"))
        {
            Compare(load, ["SET", "key:__rand_int__", new string('x', load.ValueBytes)]);
            Compare(load with { Command = "INCR" }, ["INCR", "counter:__rand_int__"]);
        }

        return 0;

        void Compare(Load load, string[] words)
        {
            double Round() => PerSecond(load with { Words = words })
                / PerSecond(load with { Words = ["RAFT.ONCE", Token, .. words] });

            _ = Round(); // warms up
            double[] costs = [.. Enumerable.Range(0, plan.Rounds).Select(_ => Round())];
            Console.WriteLine($"{load.Name,-20} {Medians.Of(costs):F2} times ({costs.Min():F2} to {costs.Max():F2})");
        }

        double PerSecond(Load load) =>
            LoadGenerator.Run(load, LocalClusterPlan.Host, cluster.Leader.Port, plan.RequestsOf(load)).PerSecond;
    });
}
