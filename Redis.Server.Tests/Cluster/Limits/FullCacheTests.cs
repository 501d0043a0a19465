using System.Diagnostics;
using NUnit.Framework;

namespace Redis.Server.Tests.Cluster.Limits;

/// <summary>A full cache takes every write. TEST_SCALE=75 makes this run for ten minutes.</summary>
[Category("Long")]
[NonParallelizable]
internal sealed class FullCacheTests() : FreshCluster(0)
{
    private const int Shapes = 8;
    private const int ClientsPerNode = 3;

    private int _keys;

    [Test]
    public async Task ThreeNodesOf512MB_ServeShiftingTypesAndSizes_ThroughAFailover()
    {
        Cluster = new TestCluster([.. TestCluster.Steady, "--maxmemory", "224mb", "--maxmemory-policy",
            "allkeys-lru", "--raft.proxy-response-timeout", "60000", "--busy-reply-threshold", "60000",
            "--raft.digest-interval", "0"]);
        Cluster.Variables["DOTNET_GCHeapHardLimit"] = "18000000"; // 384 MB, as in a container of 512 MB
        await Cluster.AddAsync(3);
        await Cluster.FormAsync();
        const string fill = "for i = 1, 4800 do redis.call('set', ARGV[1] .. i, ARGV[2]) end return 1";
        TestNode leader = await Cluster.LeaderAsync();
        for (int part = 0; part < 25; part++)
            Assert.That(await leader.AskAsync("EVAL", fill, "0", $"{part}:", new('x', 2000)), Is.EqualTo(":1"));

        await LoadAsync(Cluster.Nodes, seconds: 4);
        leader = await Cluster.LeaderAsync();
        Task load = LoadAsync([.. Cluster.Nodes.Where(node => node != leader)], seconds: 2);
        Assert.That(leader.IsRunning);
        leader.Process.Kill();
        await load;
        leader.Start(Cluster.Variables);
        await leader.ReadyAsync();
        await Cluster.SettledAsync();
        await LoadAsync(Cluster.Nodes, seconds: 2);

        await Cluster.SettledAsync();
        leader = await Cluster.LeaderAsync();
        await Eventually.TrueAsync("equal digests",
            async () => (await leader.AskAsync("RAFT.COMPARE")).Contains("equal", StringComparison.Ordinal));
        Assert.That(Cluster.Running.Count(), Is.EqualTo(3));
        Assert.That(await leader.AskAsync("INFO", "stats"), Does.Match("evicted_keys:[1-9]"));
    }

    /// <summary>Writes each shape in turn, so that in a long run it displaces the one before.</summary>
    private async Task LoadAsync(IReadOnlyList<TestNode> nodes, int seconds)
    {
        TimeSpan duration = TimeSpan.FromSeconds(TestScale.Of(seconds)) / Shapes;
        foreach (int shape in Enumerable.Range(0, Shapes))
        {
            await Task.WhenAll(Enumerable.Range(0, ClientsPerNode * nodes.Count).Select(async number =>
            {
                using TestClient client = await nodes[number % nodes.Count].ConnectAsync();
                Random random = new(number);
                Stopwatch clock = Stopwatch.StartNew();
                do
                {
                    Reply[] replies = await client.PipelineAsync([.. Enumerable.Range(0, 4)
                        .SelectMany(_ => Write(shape, $"key:{Interlocked.Increment(ref _keys)}:", random))]);
                    Assert.That(replies.Select(reply => System.Text.Encoding.Latin1.GetString(reply.Raw)),
                        Has.None.Match("(?m)^-"), $"shape {shape}");
                }
                while (clock.Elapsed < duration);
            }));
        }
    }

    private static Request[] Write(int shape, string key, Random random)
    {
        return shape switch
        {
            0 => Loop(1000, "redis.call('set', k .. i, v)", 100),
            1 => [new("SET", key, Text(200_000))],
            2 => [.. Enumerable.Range(0, 20).Select(set =>
                new Request(["SADD", $"{key}{set}", .. Enumerable.Range(0, 130).Select(member => $"u{member}")]))],
            3 => [new("MULTI"), new("RPUSH", key, Text(50_000), Text(9000)), new("EXPIRE", key, "600"), new("EXEC")],
            4 => Loop(1100, "redis.call('zadd', k, i % 97, v .. i)", 100),
            5 => [.. Loop(500, "redis.call('xadd', k, '*', 'f', v)", 1000), new("XTRIM", key, "MAXLEN", "100")],
            6 => Loop(600, "redis.call('hset', k .. i % 8, i, v)", 500),
            _ => [new("SETRANGE", key, $"{random.Next(2_000_000)}", "x")],
        };

        string Text(int maxLength) => new('x', random.Next(1, maxLength));

        Request[] Loop(int count, string call, int maxLength) =>
            [new("EVAL", $"local k, v = KEYS[1], ARGV[1] for i = 1, {count} do {call} end", "1", key, Text(maxLength))];
    }
}
