using System.Globalization;
using NUnit.Framework;

namespace Redis.Server.Tests.Engine.Scripting;

/// <summary>
/// Scripts on three nodes: data, script cache and functions are the same everywhere, also after failovers, restarts and
/// snapshots.
/// </summary>
[Category("Long")]
[TestFixture]
internal sealed class ScriptClusterTests() : FreshCluster(0)
{
    // Long enough that load on the machine does not cause an election.
    private static readonly string[] Steady = ["--raft.election-timeout", "5000", "--raft.request-timeout", "200"];

    // Set REDIS_ORACLE_SEED=<number> to try other sequences.
    private static readonly ulong Seed = ulong.Parse(
        Environment.GetEnvironmentVariable("REDIS_ORACLE_SEED") ?? "20260103", CultureInfo.InvariantCulture);

    private const string Impure = """
        local t = redis.call('time')
        local names = {}
        for i = 1, 30 do names['n' .. math.random(1000)] = math.random() end
        for name, value in pairs(names) do redis.call('rpush', KEYS[1], name, tostring(value), t[1], t[2]) end
        redis.call('sadd', KEYS[2], unpack(redis.call('lrange', KEYS[1], 0, 20)))
        redis.call('set', KEYS[3], tostring({}) .. tostring(print == nil) .. redis.call('srandmember', KEYS[2]))
        redis.call('spop', KEYS[2])
        return redis.call('llen', KEYS[1])
        """;

    [Test]
    [Category("Nightly")]
    [Category("Smoke")]
    public async Task Replicas_AgreeAndCachesSurvive()
    {
        using TestCluster cluster = await TestCluster.FormAsync(3);
        TestNode leader = await cluster.LeaderAsync();
        string sha =
            (await leader.AskAsync("SCRIPT", "LOAD",
                Impure.Replace("print", "rawget(_G, 'print')", StringComparison.Ordinal))).TrimStart('$');
        Assert.That(await leader.AskAsync("FUNCTION", "LOAD",
            "#!lua name=lib\nlocal calls = 0\nredis.register_function('count', function(keys) local before = calls calls = before + 1 return redis.call('incrby', keys[1], calls) end)"), Does.Contain("lib"));
        await WorkAsync(leader, sha);
        await cluster.AssertAlikeAsync();

        leader.Process.Kill();
        TestNode next = await cluster.LeaderAsync();
        await WorkAsync(next, sha);
        leader.Start();
        await leader.ReadyAsync();
        await cluster.AssertAlikeAsync();

        Assert.That(await next.AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
        await next.TerminateAsync();
        next.Start();
        await next.ReadyAsync();
        await cluster.SettledAsync();
        await WorkAsync(await cluster.LeaderAsync(), sha);
        await cluster.AssertAlikeAsync();
    }

    [Test]
    public async Task Replicas_AgreeAfterGeneratedScripts_WhateverHappensToThem()
    {
        Cluster = await TestCluster.FormAsync(3,
            [.. Steady, "--script-max-instructions", $"{ScriptWorkload.Instructions}"]);
        TestNode leader = await Cluster.LeaderAsync(), victim = await Cluster.FollowerAsync();
        await GeneratedAsync(leader, 0);
        await Cluster.AssertAlikeAsync();

        victim.Process.Kill();
        await GeneratedAsync(leader, 1);
        victim.Start(); // it catches up while writes continue
        await GeneratedAsync(leader, 2);
        await Cluster.AssertAlikeAsync();

        victim.Process.Kill();
        await GeneratedAsync(leader, 3);
        Assert.That(await leader.AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
        victim.Start(); // from the leader's snapshot
        await GeneratedAsync(leader, 4);
        string digest = await Cluster.AssertAlikeAsync();

        foreach (TestNode node in Cluster.Nodes)
            node.Process.Kill();
        foreach (TestNode node in Cluster.Nodes)
            node.Start();
        Assert.That(await Cluster.AssertAlikeAsync(), Is.EqualTo(digest), "from the logs and snapshots alone");
        await GeneratedAsync(await Cluster.LeaderAsync(), 5);
        await Cluster.AssertAlikeAsync();
    }

    /// <summary>The leader has also run reads, so its memory use differs from the followers' near the limit.</summary>
    [Test]
    public async Task ScriptsThatRunOutOfMemory_EndAlike()
    {
        using TestCluster cluster = await TestCluster.FormAsync(3, [.. Steady, "--script-max-memory", "4mb"]);
        TestNode leader = await cluster.LeaderAsync();
        using TestClient client = await leader.ConnectAsync();
        for (int i = 0; i < 20; i++)
            await client.AskAsync("EVALSHA_RO", await LoadedAsync(client), "1", $"k{i}");
        string[] scripts =
        [
            "local t = {} for i = 1, 1e9 do t[i] = {i} redis.call('set', 'a', i) end",
            "local s = 'x' while true do s = s .. s redis.call('set', 'b', #s) end",
            "local t = {} while true do pcall(function() t[#t + 1] = string.rep('x', 100000) .. #t end) redis.call('incr', 'c') end",
        ];
        foreach (string script in scripts)
        {
            Assert.That(await client.AskAsync("EVAL", script, "0"),
                Does.StartWith("-ERR Script stopped: not enough memory, it may use 4194304 bytes (script-max-memory)."));
        }

        await cluster.AssertAlikeAsync();
        Assert.That(await client.AskAsync("GET", "c"), Does.StartWith("$"));
    }

    private static async Task GeneratedAsync(TestNode leader, ulong round)
    {
        using TestClient client = await leader.ConnectAsync();
        // Times to live are removed at the end, so that digests taken at different moments can be compared.
        Request keep = new("EVAL", "for _, k in ipairs(redis.call('keys', '*')) do redis.call('persist', k) end", "0");
        Reply[] replies = await client.PipelineAsync([.. ScriptWorkload.Sample(120, Seed + round), keep]);
        Assert.That(replies.Select(reply => reply.AsString),
            Has.None.StartsWith("TIMEOUT").And.None.StartsWith("MOVED").And.None.StartsWith("CLUSTERDOWN"));
    }

    private static async Task WorkAsync(TestNode node, string sha)
    {
        using TestClient client = await node.ConnectAsync();
        for (int i = 0; i < 20; i++)
        {
            Assert.That(await client.AskAsync("EVALSHA", sha, "3", $"l{i}", "s", "t"), Does.StartWith(":"));
            Assert.That(await client.AskAsync("FCALL", "count", "1", "n"), Does.StartWith(":"));
        }

        // the reply would differ from node to node
        Assert.That(await client.AskAsync("EVAL", "redis.call('append', KEYS[1], redis.call('info')) return redis.call('info', 'server')", "1", "node"),
            Does.Contain("redis_version:"));
        long index = (await node.InfoAsync()).Number("raft_current_index");
        Assert.That(await client.AskAsync("EVALSHA_RO", await LoadedAsync(client), "1", "n"),
            Does.Match("^[$]?[0-9]+"));
        Assert.That((await node.InfoAsync()).Number("raft_current_index"), Is.LessThanOrEqualTo(index + 1),
            "the script's entry at most, none for its run");
    }

    private static async Task<string> LoadedAsync(TestClient client) =>
        (await client.AskAsync("SCRIPT", "LOAD", "return redis.call('get', KEYS[1])")).TrimStart('$');
}
