using NUnit.Framework;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>
/// Requests with an idempotency token (RAFT.ONCE) that are retried on other nodes, leaders and processes.
/// </summary>
[TestFixture]
[Category("Long")]
internal sealed class OnceTests()
    : SharedCluster(3, [.. TestCluster.ProductTiming, "--enable-debug-command", "yes", "--raft.follower-proxy", "yes"])
{
    [Test]
    public async Task EveryNode_AnswersTheSame_WhateverHappensToTheLeader()
    {
        TestNode leader = await Cluster.LeaderAsync();
        string[] count = ["RAFT.ONCE", "count", "INCR", "counter"];
        string[] script = ["RAFT.ONCE", "script", "EVAL", "return {redis.call('INCR', KEYS[1]), 'x'}", "1", "counter"];
        Assert.That(await leader.AskAsync(count), Is.EqualTo(":1"));
        Assert.That(await TransactAsync(leader), Is.EqualTo("[+OK, :2]"));
        Assert.That(await leader.AskAsync(script), Is.EqualTo("[:3, $x]"));
        leader.Process.Kill();
        await AssertSameAsync(count, script);
        leader.Start();
        await leader.ReadyAsync();
        await Cluster.SettledAsync();
        await AssertSameAsync(count, script);
        await Cluster.AssertAlikeAsync();

        // The same after recovery from snapshots alone.
        foreach (TestNode node in Cluster.Nodes)
            Assert.That(await node.AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
        foreach (TestNode node in Cluster.Nodes)
            await node.TerminateAsync();
        foreach (TestNode node in Cluster.Nodes)
            node.Start();
        await AssertSameAsync(count, script);
        await Cluster.AssertAlikeAsync();
    }

    /// <summary>
    /// Only the client's node knows a submitted password, and only a node that has read a key knows its idle time.
    /// </summary>
    [Test]
    public async Task NodeLocalReplies_AreNotStored()
    {
        using TestClient client = await (await Cluster.FollowerAsync()).ConnectAsync();
        Reply[] replies = await client.PipelineAsync([new("MULTI"), new("RAFT.ONCE", "password"),
            new("EVAL", "return redis.call('PING')", "0"), new("ACL", "SETUSER", "ann", "<hunter2"), new("EXEC")]);
        Assert.That(ReplyText.Of(replies[^1]), Does.Contain("-ERR").And.Not.Contain("hunter2"));
        await client.AskAsync("RESTORE", "idle", "0", (await client.PipelineAsync(
            [new("SET", "dumped", "1"), new("DUMP", "dumped")]))[1].AsString, "IDLETIME", "1000");
        await client.AskAsync("GET", "idle");
        Assert.That(await client.AskAsync("EVAL", "return redis.call('SET', 'seen', redis.call('OBJECT', 'IDLETIME', 'idle'))",
            "0"), Is.EqualTo("+OK"));
        await Cluster.AssertAlikeAsync();
    }

    [Test]
    public async Task StoredAnswers_AppearInMemoryStatistics()
    {
        using TestClient client = await (await Cluster.LeaderAsync()).ConnectAsync();
        await client.AskAsync("RAFT.ONCE", "shown", "INCR", "shown");
        Assert.That(await client.AskAsync("INFO", "memory"),
            Does.Match("used_memory_once_answers:[1-9]").And.Match("number_of_once_answers:[1-9]"));
        Assert.That(await client.AskAsync("MEMORY", "STATS"), Does.Match(@"once\.answers, :[1-9]"));
    }

    /// <summary>A copy and a stack frame for each prefix would crash the node.</summary>
    [Test]
    public async Task ManyRaftPrefixes_AreSkippedAtOnce()
    {
        using TestClient client = await (await Cluster.LeaderAsync()).ConnectAsync();
        string[] prefixes = [.. Enumerable.Repeat("RAFT", 20_000)];
        Assert.That(await client.AskAsync([.. prefixes, "RAFT.ONCE", "deep", .. prefixes, "INCR", "deep"]),
            Is.EqualTo(":1"));
    }

    /// <summary>
    /// Every snapshot contains all stored replies, so snapshots must become less frequent as these grow.
    /// </summary>
    [Test]
    public async Task ManyAnswers_AreNotSavedAgainAndAgain()
    {
        const int batches = 20, batch = 500;
        using TestCluster alone = await TestCluster.FormAsync(1,
            [.. TestCluster.ProductTiming, "--raft.log-max-file-size", "50000", "--raft.periodic-interval", "5"]);
        using TestClient client = await alone.Nodes[0].ConnectAsync();
        foreach (int first in Enumerable.Range(0, batches).Select(number => number * batch))
        {
            await client.PipelineAsync([.. Enumerable.Range(first, batch)
                .Select(token => new Request("RAFT.ONCE", $"{token:D36}", "INCR", "counter"))]);
        }

        Assert.That((await alone.Nodes[0].InfoAsync()).Number("raft_snapshots_created"), Is.Zero);
    }

    /// <summary>The follower does not know yet that the restore has finished.</summary>
    [Test]
    public async Task ARequestRefusedDuringARestore_RunsOnceItHasFinished()
    {
        TestNode leader = await Cluster.LeaderAsync(), follower = await Cluster.FollowerAsync();
        using TestClient client = await follower.ConnectAsync();
        Request[] transaction = [new("MULTI"), new("RAFT.ONCE", "refused"), new("INCR", "refused"), new("EXEC")];
        Assert.That(await leader.AskAsync("RAFT.RESTORE", "BEGIN", "REPLACE"), Does.StartWith(":"));
        Assert.That(await client.AskAsync("INCR", "refused"), Does.StartWith("-READONLY "));
        Assert.That(ReplyText.Of((await client.PipelineAsync(transaction))[^1]), Does.StartWith("-READONLY "));
        Assert.That(await leader.AskAsync("RAFT.RESTORE", "ABORT"), Is.EqualTo("+OK"));
        Assert.That(await client.AskAsync("INCR", "refused"), Is.EqualTo(":1"));
        Assert.That(ReplyText.Of((await client.PipelineAsync(transaction))[^1]), Is.EqualTo("[+OK, :2]"));
    }

    /// <summary>As on an Arm processor. This many tokens need a larger filter.</summary>
    [Test]
    public async Task ANodeWithoutX86Intrinsics_KeepsThousandsOfAnswers()
    {
        using TestCluster alone = new(TestCluster.ProductTiming);
        TestNode node = alone.Place("plain", LoopbackPorts.Next());
        Directory.CreateDirectory(node.Directory);
        node.Start(new Dictionary<string, string> { ["DOTNET_EnableHWIntrinsic"] = "0" });
        await node.ReadyWithoutVectorsAsync();
        await alone.FormAsync();
        using TestClient client = await node.ConnectAsync();
        int[] numbers = [.. Enumerable.Range(1, 3000)];
        Request[] requests = [.. numbers.Select(number => new Request("RAFT.ONCE", $"{number}", "INCR", "n"))];
        for (int time = 0; time < 2; time++)
        {
            Assert.That((await client.PipelineAsync(requests)).Select(ReplyText.Of),
                Is.EqualTo(numbers.Select(number => $":{number}")));
        }
    }

    [Test]
    public async Task ANewNode_LearnsTheTokensAndTheBlockedClients()
    {
        TestNode leader = await Cluster.LeaderAsync();
        using TestClient waiting = await leader.ConnectAsync(), other = await leader.ConnectAsync();
        await waiting.AskAsync("HELLO", "3");
        await waiting.SendAsync(TestClient.Encode(new Request("RAFT.ONCE", "pop", "BZPOPMIN", "scores", "0")));
        await Eventually.TrueAsync("the client to wait",
            async () => (await other.CallAsync("INFO", "clients")).AsString.Contains("blocked_clients:1\r\n"));
        string large = new('x', 100_000);
        Assert.That(await other.AskAsync("RAFT.ONCE", "push", "RPUSH", "list", large), Is.EqualTo(":1"));
        Assert.That(await other.AskAsync("RAFT.ONCE", "take", "LPOP", "list"), Has.Length.EqualTo(100_001));
        Assert.That(await leader.AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
        TestNode late = await Cluster.AddAsync();
        Assert.That(await late.AskAsync("RAFT.CLUSTER", "JOIN", leader.Address), Is.EqualTo("+OK"));
        await Cluster.SettledAsync();
        Assert.That((await late.InfoAsync()).Number("raft_snapshots_received"), Is.EqualTo(1));
        Assert.That(await other.AskAsync("ZADD", "scores", "1.5", "m"), Is.EqualTo(":1"));
        Assert.That(ReplyText.Of(await waiting.ReadAsync()), Is.EqualTo("[$scores, $m, ,1.5]"));
        Assert.That(await EventuallyAsync(() => late.AskAsync("RAFT.ONCE", "pop", "BZPOPMIN", "scores", "0")),
            Is.EqualTo("[$scores, $m, $1.5]"));
        await Cluster.AssertAlikeAsync();
    }

    /// <summary>
    /// The clients of a node that was presumed dead stay blocked, and get the reply that they asked for.
    /// </summary>
    [Test]
    public async Task AClientOfASlowNode_IsAnsweredAsItAsked()
    {
        TestNode leader = await Cluster.LeaderAsync();
        TestNode slow = Cluster.Running.First(node => node != leader);
        using TestClient waiting = await slow.ConnectAsync(), other = await leader.ConnectAsync();
        await other.SendAsync(TestClient.Encode(new Request("BLPOP", "nothing", "0"))); // then the leader counts all keys
        await waiting.AskAsync("HELLO", "3");
        await waiting.SendAsync(TestClient.Encode(new Request("RAFT.ONCE", "slow", "BZPOPMIN", "late scores", "0")));
        await WaitersAsync(leader, 2);
        slow.Process.Stop();
        await WaitersAsync(leader, 1);
        slow.Process.Continue();
        await WaitersAsync(leader, 2);
        Assert.That(await leader.AskAsync("ZADD", "late scores", "1.5", "m"), Is.EqualTo(":1"));
        Assert.That(ReplyText.Of(await waiting.ReadAsync()), Is.EqualTo("[$late scores, $m, ,1.5]"));
        Assert.That(await leader.AskAsync("RAFT.ONCE", "slow", "BZPOPMIN", "late scores", "0"),
            Is.EqualTo("[$late scores, $m, $1.5]"));
        await Cluster.AssertAlikeAsync();
    }

    [Test]
    public async Task StoredAnswers_ExpireAfterTheRetentionTime()
    {
        TestNode leader = await Cluster.LeaderAsync();
        Assert.That(await leader.AskAsync("CONFIG", "SET", "once-retention", "1"), Is.EqualTo("+OK"));
        Assert.That(await leader.AskAsync("RAFT.ONCE", "short", "INCR", "short"), Is.EqualTo(":1"));
        await Eventually.TrueAsync("the token to be forgotten",
            async () => await leader.AskAsync("RAFT.ONCE", "short", "INCR", "short") == ":2");
        await Cluster.AssertAlikeAsync();
        Assert.That(await leader.AskAsync("CONFIG", "SET", "once-retention", "600"), Is.EqualTo("+OK"));
    }

    /// <summary>The retry of an executed request is answered even though writes are refused.</summary>
    [Test]
    public async Task StoredAnswers_AreReturnedAtMaxMemory()
    {
        TestNode leader = await Cluster.LeaderAsync();
        string[] set = ["RAFT.ONCE", "before", "SET", "full", "1"];
        Assert.That(await leader.AskAsync(set), Is.EqualTo("+OK"));
        Assert.That(await TransactAsync(leader, "before too"), Does.StartWith("[+OK, :"));
        Assert.That(await leader.AskAsync("CONFIG", "SET", "maxmemory", "1"), Is.EqualTo("+OK"));
        Assert.That(await leader.AskAsync(set), Is.EqualTo("+OK"));
        Assert.That(await TransactAsync(leader, "before too"), Does.StartWith("[+OK, :"));
        string[] next = ["RAFT.ONCE", "after", "SET", "full", "2"];
        Assert.That(await leader.AskAsync(next), Does.StartWith("-OOM "));
        Assert.That(await TransactAsync(leader, "after too"), Does.StartWith("-OOM "));
        Assert.That(await leader.AskAsync("CONFIG", "SET", "maxmemory", "0"), Is.EqualTo("+OK"));
        Assert.That(await leader.AskAsync(next), Is.EqualTo("+OK"));
        Assert.That(await leader.AskAsync("GET", "full"), Is.EqualTo("$2"));
    }

    private static Task WaitersAsync(TestNode node, int keys) => Eventually.TrueAsync($"{keys} keys to be waited for",
        async () => (await node.AskAsync("INFO", "clients")).Contains($"total_blocking_keys:{keys}\r\n",
            StringComparison.Ordinal));

    private async Task AssertSameAsync(string[] count, string[] script)
    {
        foreach (TestNode node in Cluster.Running)
        {
            await node.ReadyAsync();
            Assert.That(await EventuallyAsync(() => node.AskAsync(count)), Is.EqualTo(":1"));
            Assert.That(await EventuallyAsync(() => TransactAsync(node)), Is.EqualTo("[+OK, :2]"));
            Assert.That(await EventuallyAsync(() => node.AskAsync(script)), Is.EqualTo("[:3, $x]"));
            Assert.That(await EventuallyAsync(() => node.AskAsync("GET", "counter")), Is.EqualTo("$3"));
        }
    }

    /// <summary>Retries a request that had no effect, as clients do.</summary>
    private static Task<string> EventuallyAsync(Func<Task<string>> ask) => Eventually.GetAsync("an answer", async () =>
        await ask() is var answer && answer[..Math.Min(3, answer.Length)] is "-CL" or "-TR" or "-NO" or "-TI" or "-LO"
            or "-EX" ? null : answer);

    private static async Task<string> TransactAsync(TestNode node, string token = "transaction")
    {
        using TestClient client = await node.ConnectAsync();
        await client.AskAsync("MULTI");
        await client.AskAsync("RAFT.ONCE", token);
        await client.AskAsync("INCR", "counter");
        return await client.AskAsync("EXEC");
    }
}
