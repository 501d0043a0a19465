using NUnit.Framework;

namespace Redis.Server.Tests.Cluster.Limits;

[Category("Long")]
internal sealed class SmallHeapTests
{
    private const int Clients = 50;

    /// <summary>The runtime keeps the regions of the small values committed while the large ones arrive.</summary>
    [Test]
    public async Task ThreeNodesOf256MB_EvictThroughBurstsOfGrowingValues()
    {
        using TestCluster cluster = new("--maxmemory", "128mb", "--maxmemory-policy", "allkeys-lfu",
            "--raft.election-timeout", "10000", "--raft.proxy-response-timeout", "60000");
        cluster.Variables["DOTNET_GCHeapHardLimit"] = "D000000"; // 208 MB, as in a container of 256 MB
        await cluster.AddAsync(3);
        await cluster.FormAsync();
        TestNode leader = await cluster.LeaderAsync();

        await WriteAsync(leader, bytes: 10_000, pipeline: 4, rounds: 55);
        Assert.That(await leader.AskAsync("FLUSHALL"), Is.EqualTo("+OK"));
        Assert.That(await leader.AskAsync("CONFIG", "SET", "maxmemory", "16mb"), Is.EqualTo("+OK"));
        await WriteAsync(leader, bytes: 100_000, pipeline: 16, rounds: 1);
        await WriteAsync(leader, bytes: 1_000_000, pipeline: 1, rounds: 2);

        await cluster.SettledAsync();
        Assert.That(cluster.Nodes.Where(node => !node.IsRunning).Select(node => node.Output), Is.Empty);
    }

    /// <summary>The index of a stream's producers is not counted.</summary>
    [Test]
    public async Task DataThatTakesMoreThanItCounts_IsRefusedOrEvicted([Values] bool evicts)
    {
        const string script = "for i = 1, 1000 do redis.call('xadd', KEYS[1], 'idmp', i, 1, '*', 'f', 1) end return 1";
        using TestCluster cluster =
            new("--maxmemory", "32mb", "--maxmemory-policy", evicts ? "allkeys-lru" : "noeviction");
        cluster.Variables["DOTNET_GCHeapHardLimit"] = "6000000"; // 96 MB
        TestNode node = (await cluster.AddAsync(1))[0];
        await cluster.FormAsync();

        string reply = ":1";
        for (int key = 0; key < 170 && reply == ":1"; key++)
            reply = await node.AskAsync("EVAL", script, "1", $"{key}");

        Assert.That(reply, Does.StartWith(evicts ? ":1" : "-OOM"));
        Assert.That(await node.AskAsync("FLUSHALL"), Is.EqualTo("+OK"));
        Assert.That(await node.AskAsync("SET", "key", "value"), Is.EqualTo("+OK"));
    }

    private static Task WriteAsync(TestNode node, int bytes, int pipeline, int rounds)
    {
        byte[] value = new byte[bytes];
        return Task.WhenAll(Enumerable.Range(0, Clients).Select(async _ =>
        {
            using TestClient client = await node.ConnectAsync();
            for (int round = 0; round < rounds; round++)
            {
                Reply[] replies = await client.PipelineAsync([.. Enumerable.Range(0, pipeline)
                    .Select(_ => new Request([[.. "SET"u8], Guid.NewGuid().ToByteArray(), value]))]);
                Assert.That(replies.Select(reply => reply.AsString), Is.All.EqualTo("OK"));
            }
        }));
    }
}
