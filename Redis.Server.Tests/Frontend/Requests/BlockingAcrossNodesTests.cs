using NUnit.Framework;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>Blocking commands and WATCH, when nodes are restored from snapshots and leadership changes.</summary>
[TestFixture]
[Category("Long")]
internal sealed class BlockingAcrossNodesTests()
    : SharedCluster(3, [.. TestCluster.Steady, "--enable-debug-command", "yes"])
{
    [Test]
    public async Task ANewNode_LearnsTheBlockedClientsFromTheSnapshot()
    {
        TestNode leader = await Cluster.LeaderAsync();
        using TestClient first = await leader.ConnectAsync(), second = await leader.ConnectAsync(),
            mover = await leader.ConnectAsync(), other = await leader.ConnectAsync(),
            barred = await leader.ConnectAsync();
        await first.AskAsync("HELLO", "3");
        await other.CallAsync("ACL", "SETUSER", "barred", "on", "nopass", "~*", "+@all");
        await barred.CallAsync("AUTH", "barred", "");
        await BlockAsync(other, 1, barred, "BLPOP", "queue", "0");
        await BlockAsync(other, 2, first, "BZPOPMIN", "scores", "queue", "0");
        await BlockAsync(other, 3, mover, "BLMOVE", "queue", "taken", "LEFT", "RIGHT", "0");
        await BlockAsync(other, 4, second, "BLPOP", "queue", "0");
        await other.CallAsync("ACL", "SETUSER", "barred", "-blpop");
        Assert.That(await leader.AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
        TestNode late = await Cluster.AddAsync();
        Assert.That(await late.AskAsync("RAFT.CLUSTER", "JOIN", leader.Address), Is.EqualTo("+OK"));
        await Cluster.SettledAsync();
        Assert.That((await late.InfoAsync()).Number("raft_snapshots_received"), Is.EqualTo(1),
            "it has seen no entry of those that wait");

        Assert.That(await other.AskAsync("RPUSH", "queue", "a", "b", "c"), Is.EqualTo(":3"));
        Assert.That(ReplyText.Of(await barred.ReadAsync()), Does.StartWith("-NOPERM User barred has no permissions"));
        Assert.That(ReplyText.Of(await mover.ReadAsync()), Is.EqualTo("$a"));
        Assert.That(ReplyText.Of(await second.ReadAsync()), Is.EqualTo("[$queue, $b]"));
        Assert.That(await other.AskAsync("ZADD", "scores", "1.5", "m"), Is.EqualTo(":1"));
        Assert.That(ReplyText.Of(await first.ReadAsync()), Is.EqualTo("[$scores, $m, ,1.5]"));
        Assert.That(await other.AskAsync("LRANGE", "taken", "0", "-1"), Is.EqualTo("[$a]"));
        await Cluster.AssertAlikeAsync();
    }

    /// <summary>All nodes run the script, and each would otherwise get a different count.</summary>
    [Test]
    public async Task WAIT_InAScript_CountsTheMajority()
    {
        TestNode leader = await Cluster.LeaderAsync();
        Assert.That(await leader.AskAsync("EVAL", "return redis.call('SET', KEYS[1], redis.call('WAIT', 9, 0))", "1",
            "others"), Is.EqualTo("+OK"));
        Assert.That(await leader.AskAsync("GET", "others"), Is.EqualTo($"${Cluster.Nodes.Count / 2}"));
        await Cluster.AssertAlikeAsync();
    }

    [Test]
    public async Task ANewLeader_KeepsClientsBlocked_AndServesNoneTwice()
    {
        TestNode leader = await Cluster.LeaderAsync();
        using TestClient waiting = await leader.ConnectAsync(), other = await leader.ConnectAsync();
        await BlockAsync(other, 1, waiting, "BLPOP", "moved", "0");
        Assert.That(await other.AskAsync("RAFT.TRANSFER_LEADER"), Is.EqualTo("+OK"));
        await Cluster.SettledAsync();
        using TestClient next = await (await Cluster.LeaderAsync()).ConnectAsync();
        Assert.That(await next.AskAsync("RPUSH", "moved", "taken", "kept"), Is.EqualTo(":2"));
        Assert.That(ReplyText.Of(await waiting.ReadAsync()), Is.EqualTo("[$moved, $taken]"));
        Assert.That(await next.AskAsync("LRANGE", "moved", "0", "-1"), Is.EqualTo("[$kept]"));
        await Cluster.AssertAlikeAsync();
    }

    [Test]
    public async Task AWatch_SurvivesALeaderChange([Values] bool isTouched)
    {
        TestNode leader = await Cluster.LeaderAsync();
        using TestClient client = await leader.ConnectAsync();
        Assert.That(await client.AskAsync("SET", "watched", "1"), Is.EqualTo("+OK"));
        Assert.That(await client.AskAsync("WATCH", "watched"), Is.EqualTo("+OK"));
        Assert.That(await client.AskAsync("RAFT.TRANSFER_LEADER"), Is.EqualTo("+OK"));
        await Cluster.SettledAsync();
        if (isTouched)
            Assert.That(await (await Cluster.LeaderAsync()).AskAsync("SET", "watched", "other"), Is.EqualTo("+OK"));

        Assert.That(await client.AskAsync("MULTI"), Is.EqualTo("+OK"));
        Assert.That(await client.AskAsync("SET", "watched", "2"), Is.EqualTo("+QUEUED"));
        Assert.That(await client.AskAsync("EXEC"), Is.EqualTo(isTouched ? "(nil)" : "[+OK]"));
        Assert.That(await client.AskAsync("GET", "watched"), Is.EqualTo(isTouched ? "$other" : "$2"));
    }

    private static async Task BlockAsync(TestClient watcher, int blocked, TestClient client, params string[] words)
    {
        await client.SendAsync(TestClient.Encode(new Request(words)));
        await Eventually.TrueAsync($"{blocked} clients to wait", async () =>
            (await watcher.CallAsync("INFO", "clients")).AsString.Contains($"blocked_clients:{blocked}\r\n",
                StringComparison.Ordinal));
    }
}
