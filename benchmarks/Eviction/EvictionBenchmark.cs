using System.Diagnostics;
using System.Globalization;
using Benchmarks.ClusterBenchmark;
using Benchmarks.Measuring;
using Redis.Server.Frontend.Peers;
using Redis.Server.Protocol;
using Redis.Server.Tests.Harness;

namespace Benchmarks.Eviction;

/// <summary>
/// Compares the hit rate of three nodes with redis-server's, on a Zipf load whose data is four times maxmemory, and the
/// rate of writes at the limit with that below it.
/// </summary>
internal static class EvictionBenchmark
{
    private const int Limit = 32 << 20;
    private const int ValueBytes = 1000;
    private const int Keys = 4 * Limit / ValueBytes;
    private const int Clients = 6;
    private const int Batch = 50;

    // Both servers get the same pace, because LRU has a clock of one second.
    private const int ReadsPerSecond = 15_000;

    private const int WritesPerRound = 300_000;

    /// <summary>Returns the exit code: 2 if a goal was missed.</summary>
    public static int Run(IReadOnlyList<string> arguments)
    {
        Plan plan = PlanArguments.Read("EvictionBenchmark", new Plan(), arguments, Plan.With).Plan;
        return Scratch.Use("eviction", directory =>
        {
            using Yardstick redis = Yardstick.Start(Path.Combine(directory, "redis"), FreePorts.Next(1));
            using MeasuredCluster cluster = MeasuredCluster.Start(plan.Server, 3, Path.Combine(directory, "nodes"), []);
            GoalTable table = new("figure", "three nodes", "compared with", "loss");
            foreach (string policy in (string[])["allkeys-lru", "allkeys-lfu"])
            {
                double ours = HitPercent([.. cluster.Nodes.Select(node => node.Port)], policy, plan.Seconds);
                double theirs = HitPercent([redis.Port], policy, plan.Seconds);
                table.Add(theirs - ours, 3, $"{policy}: hits in %, against Redis", ours, theirs, theirs - ours);
            }

            List<double> below = [], at = [];
            for (int round = 0; round < plan.Rounds; round++)
            {
                below.Add(WritesPerSecond(cluster.Leader.Port, limit: 0));
                at.Add(WritesPerSecond(cluster.Leader.Port, Limit));
            }

            (double full, double free) = (at.Order().ElementAt(at.Count / 2), below.Order().ElementAt(below.Count / 2));
            table.Add(1 - (full / free), 0.3, "writes a second at the limit, against below it", (long)full, (long)free,
                1 - (full / free));
            return table.Print();
        });
    }

    private static RespClient Connect(int port) => RespDialer.Open("127.0.0.1", port, TimeSpan.FromSeconds(30));

    private static RespReply Call(RespClient client, params string[] words) => client.Call(words) is var reply
        && !reply.IsError ? reply : throw new IOException($"{words[0]} was answered '{reply}'");

    private static void Reset(int port, string policy, int limit)
    {
        using RespClient client = Connect(port);
        Call(client, "FLUSHALL");
        Call(client, "CONFIG", "SET", "maxmemory-policy", policy, "maxmemory", $"{limit}");
    }

    /// <summary>Clients at all ports read keys, and store what they miss. The first half warms the cache.</summary>
    private static double HitPercent(int[] ports, string policy, int seconds)
    {
        Reset(ports[0], policy, Limit);
        double[] shares = new double[Keys];
        for (int rank = 0; rank < Keys; rank++)
            shares[rank] = (rank == 0 ? 0 : shares[rank - 1]) + Math.Pow(rank + 1, -0.99);

        int batches = seconds * ReadsPerSecond / Clients / Batch;
        Task<int>[] hits = [.. Enumerable.Range(0, Clients).Select(client => Task.Factory.StartNew(
            () => CountHits(ports[client % ports.Length], new Random(client), shares, batches),
            CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default))];
        return 100.0 * hits.Sum(task => task.GetAwaiter().GetResult()) / (Clients * Batch * (batches - (batches / 2)));
    }

    private static int CountHits(int port, Random random, double[] shares, int batches)
    {
        using RespClient client = Connect(port);
        string value = new('x', ValueBytes);
        long started = Stopwatch.GetTimestamp();
        int hits = 0;
        for (int batch = 0; batch < batches; batch++)
        {
            TimeSpan due = TimeSpan.FromSeconds((double)batch * Batch * Clients / ReadsPerSecond);
            Thread.Sleep(TimeSpan.FromTicks(Math.Max(0, (due - Stopwatch.GetElapsedTime(started)).Ticks)));
            string[] keys = [.. Enumerable.Range(0, Batch)
                .Select(_ => $"key:{Math.Abs(Array.BinarySearch(shares, random.NextDouble() * shares[^1]))}")];
            IReadOnlyList<RespReply> found = Call(client, ["MGET", .. keys]).Items;
            string[] missed = [.. keys.Where((_, index) => found[index].Text.Length != ValueBytes)];
            hits += batch >= batches / 2 ? Batch - missed.Length : 0;
            if (missed.Length > 0)
                Call(client, ["MSET", .. missed.SelectMany(key => (string[])[key, value])]);
        }

        return hits;
    }

    /// <summary>Writes new keys, after as many have filled the limit. A write that gets OOM ends the run.</summary>
    private static double WritesPerSecond(int port, int limit)
    {
        Reset(port, "allkeys-lru", limit);
        using PipelinedLoad load = new(port, clients: 50, pipeline: 16);
        string value = new('x', 100);
        load.Run(WritesPerRound, lines: 1, number => ["SET", $"first:{number}", value]);
        return load.Run(WritesPerRound, lines: 1, number => ["SET", $"second:{number}", value]);
    }

    private sealed record Plan
    {
        /// <summary>Of each measurement of a hit rate.</summary>
        public int Seconds { get; private init; } = 40;

        public int Rounds { get; private init; } = 5;

        public string Server { get; private init; } =
            Path.GetFullPath(Path.Combine("Redis.Server", "bin", "Release", "net10.0", "Redis.Server"));

        public static Plan? With(Plan plan, string option, Func<string> value) => option switch
        {
            "--seconds" => plan with { Seconds = int.Parse(value(), CultureInfo.InvariantCulture) },
            "--rounds" => plan with { Rounds = int.Parse(value(), CultureInfo.InvariantCulture) },
            "--server" => plan with { Server = Path.GetFullPath(value()) },
            _ => null,
        };
    }
}
