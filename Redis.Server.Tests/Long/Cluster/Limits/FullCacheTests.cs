using System.Diagnostics;
using System.Globalization;
using NUnit.Framework;
using Redis.Server.Frontend.Memory;

namespace Redis.Server.Tests.Cluster.Limits;

/// <summary>A full cache takes every write. TEST_SCALE=75 makes each test run for ten minutes.</summary>
[Category("Long")]
[NonParallelizable]
internal sealed class FullCacheTests() : FreshCluster(0)
{
    private const int Shapes = 8;
    private const int ClientsPerNode = 3;

    private int _keys;

    [Test]
    [Category("Nightly")]
    public async Task ThreeNodesOf512MB_ServeShiftingTypesAndSizes_ThroughAFailover()
    {
        Cluster = new TestCluster("--maxmemory", "1gb", "--maxmemory-policy",
            "allkeys-lru", "--raft.proxy-response-timeout", "60000", "--busy-reply-threshold", "60000",
            "--raft.digest-interval", "0");
        Cluster.Variables["DOTNET_GCHeapHardLimit"] = $"{HeapBudget.HeapFor(512 << 20):X}";
        await Cluster.AddAsync(3);
        await Cluster.FormAsync();
        await FillAsync(megabytes: 330);
        await ServeThroughAFailoverAsync(LoadAsync);
    }

    [Test]
    [Platform("Linux")]
    public async Task ThreeNodesOf256MB_ServeTlsScriptsAndTracking_ThroughAFailover_WithinTheirContainers()
    {
        const long container = 256 << 20;
        using TestAuthority authority = new("cache");
        Cluster = new TestCluster([.. authority.ServerOptions("node"), "--tls-cluster", "yes",
            "--maxmemory", "1gb", "--maxmemory-policy", "allkeys-lru", "--raft.proxy-response-timeout", "60000",
            "--busy-reply-threshold", "60000", "--raft.digest-interval", "0"])
        {
            Profile = new ClientProfile(authority, authority.Issue("client")),
        };
        Cluster.Variables["DOTNET_GCHeapHardLimit"] = $"{HeapBudget.HeapFor(container):X}";
        await Cluster.AddAsync(3);
        await Cluster.FormAsync();
        using ResidentPeak peak = new();
        foreach (TestNode node in Cluster.Nodes)
            peak.Watch(node.Process.Id);

        await FillAsync(megabytes: 140);
        await ServeThroughAFailoverAsync(async (nodes, seconds) =>
        {
            foreach (TestNode node in nodes)
                peak.Watch(node.Process.Id);

            Task writes = LoadAsync(nodes, seconds);
            await Task.WhenAll(
                [writes, RunScriptsAsync(nodes[0], writes), .. nodes.Select(node => TrackAsync(node, writes))]);
        });

        TestContext.Out.WriteLine($"The highest peak was {peak.Bytes >> 20} MB");
        Assert.That(peak.Bytes, Is.AtMost(ResidentPeak.AllowedIn(container)));
        Assert.That(Cluster.Nodes.Select(node => node.Output), Has.None.Contains("is abandoned"));
        string used = await InfoField.ReadAsync(Cluster.Nodes[0], "used_memory");
        Assert.That(long.Parse(used, CultureInfo.InvariantCulture), Is.AtLeast(115 << 20), "the cache has stayed full");
    }

    /// <summary>Each script holds 12 MB in small blocks, outside the managed heap.</summary>
    private static async Task RunScriptsAsync(TestNode node, Task until)
    {
        const string script = "local t = {} for i = 1, 2e4 do t[i] = ARGV[1] .. i end return redis.call('incr', #t)";
        using TestClient client = await node.ConnectAsync();
        while (!until.IsCompleted)
        {
            Assert.That(await client.AskAsync("EVAL", script, "0", new('x', 550)), Does.StartWith(":"));
            await until.EndsWithinAsync(TimeSpan.FromSeconds(0.5));
        }
    }

    /// <summary>Caches the latest keys and ever new names, on one connection after another.</summary>
    private async Task TrackAsync(TestNode node, Task until)
    {
        const int names = 2000;
        while (!until.IsCompleted)
        {
            using TestClient client = await node.ConnectAsync();
            await client.CallAsync("HELLO", "3");
            Assert.That(await client.AskAsync("CLIENT", "TRACKING", "ON"), Is.EqualTo("+OK"));
            for (int round = 0; round < 50 && !until.IsCompleted; round++)
            {
                await client.SendAsync(TestClient.Encode(new Request(["EXISTS",
                    .. Enumerable.Range(0, names).Select(i => i < 100 ? $"key:{_keys - i}:" : $"{Guid.NewGuid()}")])));
                Reply reply;
                do
                    reply = await client.ReadAsync();
                while (reply.Kind == '>');
                Assert.That(reply.Kind, Is.EqualTo(':'));
            }
        }
    }

    private async Task FillAsync(int megabytes)
    {
        const string fill = "for i = 1, 5000 do redis.call('set', ARGV[1] .. i, ARGV[2]) end return 1";
        TestNode leader = await Cluster.LeaderAsync();
        for (int part = 0; part < megabytes / 10; part++)
            Assert.That(await leader.AskAsync("EVAL", fill, "0", $"{part}:", new('x', 1920)), Is.EqualTo(":1"));
    }

    private async Task ServeThroughAFailoverAsync(Func<IReadOnlyList<TestNode>, int, Task> loadForSeconds)
    {
        await loadForSeconds(Cluster.Nodes, 4);
        TestNode leader = await Cluster.LeaderAsync();
        Task load = loadForSeconds([.. Cluster.Nodes.Where(node => node != leader)], 2);
        Assert.That(leader.IsRunning);
        leader.Process.Kill();
        await load;
        leader.Start(Cluster.Variables);
        await leader.ReadyAsync();
        await Cluster.SettledAsync();
        await loadForSeconds(Cluster.Nodes, 2);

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
