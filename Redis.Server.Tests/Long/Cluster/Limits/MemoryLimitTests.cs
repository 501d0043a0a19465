using System.Globalization;
using System.Net.Sockets;
using NUnit.Framework;

namespace Redis.Server.Tests.Cluster.Limits;

/// <summary>
/// maxmemory rejects writes either before they enter the log or based on replicated state, so a node's own setting
/// never makes its data diverge.
/// </summary>
[TestFixture]
[Category("Long")]
internal sealed class MemoryLimitTests() : FreshCluster(0)
{
    private const int Limit = 1_000_000;

    [Test]
    public async Task NodesWithDifferentLimits_HoldTheSameData_NearTheLimits()
    {
        Cluster = new TestCluster("--enable-debug-command", "yes");
        foreach (int limit in new[] { Limit, 0, Limit / 2 })
            await Cluster.AddAsync("--maxmemory", limit.ToString(CultureInfo.InvariantCulture));
        await Cluster.FormAsync();
        Random random = new(5);
        int refused = await WriteAsync(await Cluster.LeaderAsync(), random);
        await Cluster.AssertAlikeAsync();
        foreach (TestNode node in Cluster.Nodes.Reverse())
        {
            await (await Cluster.LeaderAsync()).AskAsync(
                "RAFT.TRANSFER_LEADER", $"{(await node.InfoAsync()).NodeId}");
            await Cluster.SettledAsync();
            refused += await WriteAsync(await Cluster.LeaderAsync(), random);
            await Cluster.AssertAlikeAsync();
        }

        Assert.That(refused, Is.GreaterThan(0), "the limit was never met");
        using TestClient client = await (await Cluster.LeaderAsync()).ConnectAsync();
        Assert.That(await client.AskAsync("CONFIG", "SET", "maxmemory", "1000"), Is.EqualTo("+OK"));
        Assert.That(await client.AskAsync("SET", "one", "more"),
            Is.EqualTo("-OOM command not allowed when used memory > 'maxmemory'."));
        Assert.That(await client.AskAsync("RAFT.IMPORT", "1", "0", "one", "dump"), Does.StartWith("-OOM "),
            "keys of another group stay there");
        Assert.That(await client.AskAsync("DEL", "0"), Does.StartWith(":"), "what frees memory is always taken");
        Assert.That(await client.AskAsync("EVAL", "return redis.call('set', KEYS[1], 'x')", "1", "one"),
            Does.StartWith("-OOM "));
        await Cluster.AssertAlikeAsync();
    }

    [Test]
    public async Task AFullLeader_RefusesTheWritesOfAFollowersClient_InEveryDatabase()
    {
        using TestCluster cluster = await TestCluster.FormAsync(2);
        using TestClient client = await (await cluster.FollowerAsync()).ConnectAsync();
        await Eventually.TrueAsync("databases", async () => await client.AskAsync("SELECT", "3") == "+OK");
        Assert.That(await client.AskAsync("SET", "large", new string('x', 10_000)), Is.EqualTo("+OK"));
        Assert.That(await (await cluster.LeaderAsync()).AskAsync("CONFIG", "SET", "maxmemory", "1000"), Is.EqualTo("+OK"));
        foreach (string database in new[] { "0", "3" })
        {
            await client.AskAsync("SELECT", database);
            Assert.That(await client.AskAsync("SET", "one", "more"), Does.StartWith("-OOM "), $"in database {database}");
        }

        Assert.That(await client.AskAsync("DEL", "large"), Is.EqualTo(":1"));
    }

    [Test]
    public async Task WhenOutOfMemory_ALongRequestOrReplyDisconnectsItsClient_AndIsLogged()
    {
        const int megabyte = 1024 * 1024;
        using TestCluster cluster = new("--raft.log-fsync", "no");
        TestNode node = cluster.Place("node", LoopbackPorts.Next());
        node.Start(new Dictionary<string, string> { ["DOTNET_GCHeapHardLimit"] = "8000000" }); // 128 MB, in hex
        await node.ReadyAsync();
        await cluster.FormAsync();
        using TestClient client = await node.ConnectAsync(), reader = await node.ConnectAsync();
        using TestClient writer = await node.ConnectAsync();
        await client.CallAsync("SET", "large", new string('x', megabyte));
        await reader.SendAsync(TestClient.Encode(new Request(["MGET", .. Enumerable.Repeat("large", 200)])));
        await node.PrintedAsync($"{reader.Address} closed: this node has no memory left for its reply");
        try
        {
            await writer.SendAsync(TestClient.Encode(new Request("SET", "larger", new string('x', 200 * megabyte))));
        }
        catch (SocketException)
        {
            // closed before it had sent all
        }

        await node.PrintedAsync($"{writer.Address} closed: this node has no memory left for its request");
        Assert.That(await client.AskAsync("STRLEN", "large"), Is.EqualTo($":{megabyte}"), "all others stay");
    }

    /// <summary>
    /// Writes close to each limit, alone, in transactions and in scripts. Returns how many were rejected.
    /// </summary>
    private static async Task<int> WriteAsync(TestNode leader, Random random)
    {
        using TestClient client = await leader.ConnectAsync();
        List<Request> requests = [];
        for (int i = 0; i < 600; i++)
        {
            string key = random.Next(120).ToString(CultureInfo.InvariantCulture);
            string value = new('x', random.Next(1, 12_000));
            requests.Add(random.Next(8) switch
            {
                0 => new Request("DEL", key),
                1 => new Request("APPEND", key, value),
                2 => new Request("EVAL",
                    "redis.call('del', KEYS[1]) return redis.call('rpush', KEYS[1], ARGV[1], ARGV[1])",
                    "1", $"list{key}", value),
                3 => new Request("EVAL", "return redis.pcall('append', KEYS[1], ARGV[1])", "1", key, value),
                4 => new Request("MULTI"),
                5 => new Request("EXEC"),
                _ => new Request("SET", key, value),
            });
        }

        requests.Add(new Request("DISCARD"));
        Reply[] replies = await client.PipelineAsync(requests);
        return replies.Count(reply => ReplyText.Of(reply).Contains("OOM", StringComparison.Ordinal));
    }
}
