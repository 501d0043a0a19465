using Benchmarks.Measuring;
using Redis.Server.Tools;

namespace Benchmarks.ClusterBenchmark;

/// <summary>Compares writes with and without a token (RAFT.ONCE) in alternating rounds.</summary>
internal static class TokenBenchmark
{
    // About as long as a UUID, and unique. It has several parts because redis-benchmark draws each from the key range,
    // and two runs may draw the same numbers.
    private const string Token = "__rand_int____rand_int____rand_int__";

    /// <summary>Returns the exit code: 0 if all measurements completed, whatever their results.</summary>
    public static int Run(IReadOnlyList<string> arguments) => Scratch.Use("token-benchmark", directory =>
    {
        BenchmarkPlan plan = BenchmarkPlan.Parse(arguments);
        foreach (Load load in plan.Loads.Where(load => load.Command == "SET"))
            Measure(plan, load, Path.Combine(directory, $"{load.Clients}-{load.Pipeline}"));

        return 0;
    });

    /// <summary>
    /// Tokens use a separate cluster, because their stored replies enlarge snapshots, which is part of the cost.
    /// </summary>
    private static void Measure(BenchmarkPlan plan, Load load, string directory)
    {
        using MeasuredCluster without = Start("without"), with = Start("with");
        string value = new('x', load.ValueBytes);
        List<double> withToken = [], asLong = [];
        for (int round = -1; round < plan.Rounds; round++)
        {
            double plain = PerSecond(without, "SET", "key:__rand_int__", value);
            double longer = PerSecond(without, "SET", "big:__rand_int__", $"{value}$9..RAFT.ONCE..$37..{round}{Token}..");
            double once = PerSecond(with, "RAFT.ONCE", $"{round}{Token}", "SET", "key:__rand_int__", value);
            if (round >= 0) // the first warms up
            {
                withToken.Add(plain / once);
                asLong.Add(plain / longer);
            }
        }

        Console.WriteLine($"{load.Name}: with a token {Text(withToken)}; without one but as long {Text(asLong)}");

        MeasuredCluster Start(string name) =>
            MeasuredCluster.Start(plan.Server, plan.Nodes, Path.Combine(directory, name), plan.NodeOptions);

        double PerSecond(MeasuredCluster cluster, params string[] words) => LoadGenerator.Run(
            load with { Words = words }, LocalClusterPlan.Host, cluster.Leader.Port, plan.RequestsOf(load)).PerSecond;
    }

    private static string Text(List<double> costs) =>
        $"{Medians.Of(costs):F2} times ({costs.Min():F2} to {costs.Max():F2})";
}
