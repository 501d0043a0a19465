using Benchmarks.Measuring;
using Redis.Server.Tools;

namespace Benchmarks.ClusterBenchmark;

/// <summary>Compares the cluster with RedisRaft at a follower, because its Swarm stack spreads clients.</summary>
internal static class FollowerComparison
{
    // RedisRaft's followers forward slowly, so fewer requests take long enough.
    private const int RequestDivisor = 5;

    /// <summary>Returns the cluster's rate for each load without pipelining, as a multiple of RedisRaft's.</summary>
    public static Dictionary<string, double> Run(BenchmarkPlan plan, Targets targets, RedisRaftCluster redisRaft)
    {
        int theirs = redisRaft.EnableFollower();
        int ours = targets.NodesOf(Targets.Cluster).First(node => node != targets.AddressOf(Targets.Cluster)).Port;
        Dictionary<string, double> ratios = [];
        GoalTable table = new("at a follower", "RedisRaft, requests/s", "three nodes, requests/s", "ratio");
        foreach (Load load in plan.Loads.Where(load => load.Pipeline == 1))
        {
            int requests = plan.RequestsOf(load) / RequestDivisor;
            double Rate(int port) => LoadGenerator.Run(load, LocalClusterPlan.Host, port, requests).PerSecond;

            // The first round warms up.
            (double Ours, double Theirs)[] rounds =
                [.. Enumerable.Range(0, plan.Rounds + 1).Select(_ => (Rate(ours), Rate(theirs))).ToArray()[1..]];
            double ourRate = Medians.Of(rounds.Select(round => round.Ours));
            double theirRate = Medians.Of(rounds.Select(round => round.Theirs));
            ratios[load.Name] = Math.Round(ourRate / theirRate, 3);
            table.Add(isMet: true, goal: null, load.Name, (long)theirRate, (long)ourRate, ourRate / theirRate);
        }

        table.Print();
        return ratios;
    }
}
