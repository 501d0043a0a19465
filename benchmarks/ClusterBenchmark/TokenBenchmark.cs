using Benchmarks.Measuring;
using Redis.Server.Tools;

namespace Benchmarks.ClusterBenchmark;

/// <summary>How much longer writes take with a token (RAFT.ONCE) than without, in turns.</summary>
internal static class TokenBenchmark
{
    // About as long as a UUID, and never the same: redis-benchmark draws each part among the number of keys, and two
    // of its runs may draw alike.
    private const string Token = "__rand_int____rand_int____rand_int__";

    /// <summary>Answers the exit code: 0 when everything was measured, whatever it came to.</summary>
    public static int Run(IReadOnlyList<string> arguments) => Scratch.Use("token-benchmark", directory =>
    {
        BenchmarkPlan plan = BenchmarkPlan.Parse(arguments);
        foreach (Load load in plan.Loads.Where(load => load.Command == "SET"))
            Measure(plan, load, Path.Combine(directory, $"{load.Clients}-{load.Pipeline}"));

        return 0;
    });

    /// <summary>Tokens go to nodes of their own: their answers make snapshots longer, which is part of the cost.</summary>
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
