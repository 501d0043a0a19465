using System.Globalization;
using Benchmarks.ClusterBenchmark;
using Benchmarks.Measuring;
using Redis.Server;
using Redis.Server.Frontend.Peers;
using Redis.Server.Protocol;
using Redis.Server.Tests.Harness;
using Redis.Server.Tools;

namespace Benchmarks.MemoryBenchmark;

/// <summary>
/// Compares the items that a full node holds in a container with those of redis-server at a maxmemory of three quarters
/// of that container. The node then takes a snapshot under writes, and must stay within the container.
/// </summary>
/// <remarks>No kernel limit is set. The node gets the heap that it chooses there, and its memory is sampled.</remarks>
internal static class DensityBenchmark
{
    private const int Clients = 8;
    private const int BatchBytes = 64_000;
    private static readonly TimeSpan Timeout = TimeSpan.FromMinutes(2);

    private static readonly (long Megabytes, double Goal)[] Containers =
        [(128, 0.40), (256, 0.65), (512, 0.80), (1024, 0.85)];

    private static readonly Item[] Items =
    [
        new("strings", 160, () => ["SET", Key(), Text(100), "EX", "86400"]),
        new("sessions", 1060, () => ["SET", Key(), Text(1000), "EX", "86400"]),
        new("hashes", 280, () => ["HSET", Key(), .. "abcde".SelectMany(name => new[] { new(name, 4), Text(40) })]),
        new("jobs", 500, () => ["LPUSH", "queue", Text(500)]) { IsQueued = true },
    ];

    /// <summary>Returns the exit code: 2 if a row misses its goal.</summary>
    public static int Run(IReadOnlyList<string> arguments)
    {
        MemoryPlan plan = MemoryPlan.Parse(arguments);
        return Scratch.Use("density", directory =>
        {
            GoalTable table = new("items", "Redis", "node", "data, MB", "peak, MB", "ratio");
            foreach ((long megabytes, double goal) in Containers)
            {
                foreach (Item item in Items)
                {
                    string name = $"{item.Name} in {megabytes} MB", place = Path.Combine(directory, name);
                    if (!name.Contains(plan.Only, StringComparison.Ordinal))
                        continue;

                    long theirs = MeasureRedis(item, megabytes << 20, place);
                    (long ours, long data, long peak) = MeasureNode(plan.Server, item, megabytes << 20, place);
                    double ratio = (double)ours / theirs;
                    table.Add(ratio >= goal && peak <= ResidentPeak.AllowedIn(megabytes << 20), goal,
                        name, theirs, ours, data >> 20, peak >> 20, ratio);
                    Directory.Delete(place, recursive: true);
                }
            }

            return table.Print();
        });
    }

    private static long MeasureRedis(Item item, long container, string place)
    {
        using Yardstick redis = Yardstick.Start(Path.Combine(place, "redis"), FreePorts.Next(1));
        using RespClient client = RespDialer.Open("127.0.0.1", redis.Port, Timeout);
        client.Call("CONFIG", "SET", "appendonly", "no", "maxmemory", $"{container / 4 * 3}");
        Fill(redis.Port, item);
        return Count(client, item);
    }

    private static (long Items, long Data, long Peak) MeasureNode(
        string server, Item item, long container, string place)
    {
        // With this variable the collector takes the machine's use of memory for the container's, so it only asks.
        long heap;
        using (MeasuredCluster asked = Start($"DOTNET_GCTotalPhysicalMemory={container:x}", "asked"))
        using (RespClient asking = asked.Leader.Connect(Timeout))
            heap = Number(asking, "total_system_memory");

        using MeasuredCluster cluster = Start($"DOTNET_GCHeapHardLimit={heap:x}", "node");
        using ResidentPeak peak = new();
        LocalNode node = cluster.Leader;
        peak.Watch(node.ProcessId);
        using RespClient client = node.Connect(Timeout);
        Fill(node.Port, item);
        (long items, long data) = (Count(client, item), Number(client, "used_memory"));

        // A cache replaces a quarter of its items, and a queue that workers have relieved rotates a quarter.
        client.Call(item.IsQueued ? ["LTRIM", "queue", "0", $"{items / 20 * 19}"]
            : ["CONFIG", "SET", "maxmemory", "1000gb", "maxmemory-policy", "allkeys-lru"]);
        client.Call("BGSAVE");
        for (long left = items / 4; left > 0; left -= 10_000)
            Write(node.Port, item, 10_000, item.IsQueued ? () => ["RPOPLPUSH", "queue", "queue"] : item.Write);
        while (Number(client, "rdb_bgsave_in_progress") != 0)
            Thread.Sleep(100);

        string log = File.ReadAllText(Path.Combine(node.Directory, "node.log"));
        return log.Contains("abandoned", StringComparison.Ordinal)
            ? throw new IOException($"{item.Name}: the snapshot was abandoned") : (items, data, peak.Bytes);

        MeasuredCluster Start(string variable, string name)
        {
            LocalClusterPlan plan = new(1, FreePorts.Next(1), Path.Combine(place, name), [], "");
            return MeasuredCluster.Start(plan.Resolve(ModuleList.All) with { Program = ["env", variable, server] });
        }
    }

    private static void Fill(int port, Item item)
    {
        try
        {
            while (true)
                Write(port, item, 20_000, item.Write);
        }
        catch (IOException full) when (full.Message.Contains("-OOM", StringComparison.Ordinal))
        {
            Thread.Sleep(500); // the other clients' requests may still be running
        }
    }

    private static void Write(int port, Item item, int count, Func<string[]> request)
    {
        using PipelinedLoad load = new(port, Clients, BatchBytes / item.Bytes);
        load.Run(count, lines: request()[0] == "RPOPLPUSH" ? 2 : 1, _ => request());
    }

    private static long Count(RespClient client, Item item) =>
        long.Parse(client.Call(item.IsQueued ? ["LLEN", "queue"] : ["DBSIZE"]).Text, CultureInfo.InvariantCulture);

    private static long Number(RespClient client, string field) =>
        long.Parse(client.Call("INFO").Text.Split($"\n{field}:")[1].Split('\r')[0], CultureInfo.InvariantCulture);

    private static string Key() => $"k:{Random.Shared.NextInt64(2_000_000_000):D12}";

    private static string Text(int length) => Random.Shared.GetHexString(length);

    /// <summary>A kind of item, with its approximate size and the command that adds one.</summary>
    private sealed record Item(string Name, int Bytes, Func<string[]> Write)
    {
        public bool IsQueued { get; init; }
    }
}
