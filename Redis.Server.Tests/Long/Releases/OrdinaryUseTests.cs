using System.Globalization;
using NUnit.Framework;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Tests.Releases;

/// <summary>
/// An application with a cache, a queue, sessions and locks runs on nearly full servers. What Redis and the previous
/// release answer, this build answers at each stage of a rolling upgrade. No request is retried.
/// </summary>
[Category("Long")]
internal sealed class OrdinaryUseTests
{
    // The most that the previous release holds in a container of 128 MB.
    private const int MaxMemory = 42 << 20;
    private const int Heap = 96 << 20;
    private const int PageBytes = 20_000;

    private static readonly Request[][] Steps =
        [.. Application().Select(step => Array.ConvertAll(step, Request.Parse))];

    private int _pages;

    [Test]
    public async Task WhatRedisAndThePreviousReleaseServe_IsServedThroughAnUpgrade()
    {
        using RealRedis redis = await RealRedis.StartAsync("--maxmemory", $"{MaxMemory}");
        using TestClient reference = await redis.ConnectAsync();
        await FillAsync(reference, evicts: false);
        string[] expected = await UseAsync(reference);
        Assert.That(expected, Has.None.Match("-[A-Z]{3,} "));
        await AssertServesAsync(redis.ConnectAsync, "Redis");

        using TestCluster cluster = new("--maxmemory", $"{MaxMemory}",
            "--raft.proxy-response-timeout", "60000", "--enable-debug-command", "yes")
        {
            Program = await ReleaseBuild.ServerAsync(Released.Previous),
        };
        cluster.Variables["DOTNET_GCHeapHardLimit"] = $"{Heap:X}";
        try
        {
            await cluster.AddAsync(3);
            await cluster.FormAsync();
            await AssertServesAsync(cluster.Nodes[0].ConnectAsync, "the previous release");
            foreach ((int replaced, int used) in ((int, int)[])[(1, 2), (0, 1), (2, 0)])
            {
                using TestClient client = await cluster.Nodes[used].ConnectAsync();
                Task upgrade = UpgradeAsync(cluster, cluster.Nodes[replaced]);
                Task<string[]> use = UseAsync(client);
                await Task.WhenAll(upgrade, use);
                Assert.That(await use, Is.EqualTo(expected), $"while node {replaced + 1} stops");
                await AssertServesAsync(cluster.Nodes[replaced].ConnectAsync, $"upgraded node {replaced + 1}");
            }

            await Eventually.TrueAsync("the new version",
                async () => (await cluster.Nodes[0].InfoAsync()).Number("raft_group_version") == GroupVersion.Newest);
            foreach (TestNode node in (TestNode[])[await cluster.LeaderAsync(), await cluster.FollowerAsync()])
                await AssertServesAsync(node.ConnectAsync, "the upgraded group");
            await cluster.AssertAlikeAsync();
        }
        catch
        {
            cluster.Report();
            throw;
        }

        async Task AssertServesAsync(Func<Task<TestClient>> connect, string server)
        {
            using TestClient client = await connect();
            foreach (bool evicts in (bool[])[true, false])
            {
                await FillAsync(client, evicts);
                Assert.That(await UseAsync(client), Is.EqualTo(expected), $"{server}, evicts: {evicts}");
            }
        }
    }

    /// <summary>Pipelines that leave no key behind, so that each round has the same replies.</summary>
    private static IEnumerable<string[]> Application()
    {
        const string unlock = "\"return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('del', KEYS[1])\" 1";
        foreach (int size in (int[])[100, 10_000, MaxMemory / 100])
        {
            string value = new('v', size), ids = string.Join(' ', Enumerable.Range(0, size / 50));
            yield return ["SET lock me NX EX 9000", "SET lock you NX EX 9000", $"EVAL {unlock} lock you"];
            yield return [$"SET app:page {value} EX 9000", "APPEND app:page !", "GET app:page", "GET app:miss"];
            yield return ["MULTI", $"HSET app:session user ann cart {value}", "EXPIRE app:session 9000", "EXEC"];
            yield return ["WATCH app:session", "HGET app:session user"];
            yield return ["MULTI", "HINCRBY app:session visits 1", "HDEL app:session cart", "EXEC"];
            yield return ["MULTI", "DEL app:jobs", $"RPUSH app:jobs {ids}", "ZADD app:retries 5 job", "EXEC"];
            yield return ["BLMOVE app:jobs app:active LEFT LEFT 0", "LREM app:active 1 0", "BRPOP app:jobs 0"];
            yield return ["XGROUP CREATE app:log workers 0 MKSTREAM", $"XADD app:log MAXLEN 9 1-1 job {value}"];
            yield return ["XREADGROUP GROUP workers me BLOCK 0 STREAMS app:log >", "XACK app:log workers 1-1"];
            yield return ["EVAL \"return redis.call('del', unpack(redis.call('keys', 'app:*')))\" 0"];
            yield return [$"EVAL {unlock} lock me"];
        }
    }

    private static async Task<string[]> UseAsync(TestClient client)
    {
        List<string> replies = [];
        foreach (Request[] step in Steps)
            replies.AddRange(step.Zip(await client.PipelineAsync(step), (a, b) => $"{a.Name} {ReplyText.Of(b)}"));
        return [.. replies];
    }

    /// <summary>Overfills a cache, or else leaves 93 % of maxmemory. The pages expire first, so only they go.</summary>
    private async Task FillAsync(TestClient client, bool evicts)
    {
        string policy = evicts ? "volatile-ttl" : "noeviction", page = new('p', PageBytes);
        Assert.That(await client.AskAsync("CONFIG", "SET", "maxmemory-policy", policy), Is.EqualTo("+OK"));

        // Most of the data comes from one short entry, which the nodes replicate and replay quickly.
        const string load =
            "if redis.call('dbsize') == 0 then for i = 1, 400 do redis.call('setrange', i, 5e4, 1) end end";
        Assert.That(await client.AskAsync("EVAL", load, "0"), Is.EqualTo("(nil)"));
        long used = long.Parse(await InfoField.ReadAsync(client, "used_memory"), CultureInfo.InvariantCulture);
        int missing = (int)((MaxMemory / 100 * (evicts ? 103 : 93) - used) / (PageBytes + 600));
        if (missing < 0)
        {
            Reply keys = await client.CallAsync("KEYS", "page:*");
            await client.CallAsync(["DEL", .. keys.Elements.Select(key => key.AsString).Order().Take(-missing)]);
        }

        for (; missing > 0; missing -= 20)
        {
            Reply[] replies = await client.PipelineAsync([.. Enumerable.Range(0, Math.Min(missing, 20))
                .Select(_ => new Request("SET", $"page:{++_pages}", page, "EX", "3000"))]);
            Assert.That(replies.Select(ReplyText.Of), Is.All.EqualTo("+OK"));
        }
    }

    private static async Task UpgradeAsync(TestCluster cluster, TestNode node)
    {
        Assert.That(await node.TerminateAsync(), Is.Zero);
        node.Program = null;
        node.Start(cluster.Variables);
        await node.ReadyAsync();
        await cluster.SettledAsync();
    }
}
