using System.Globalization;
using System.Text.RegularExpressions;
using NUnit.Framework;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>
/// raft.follower-proxy with two groups of three nodes: a client that knows one Redis finds it at any node.
/// </summary>
[TestFixture]
[Category("Long")]
internal sealed partial class PlainClientTests
{
    private const string Here = "key3"; // slot 935
    private const string There = "key"; // slot 12539

    private TestGroups _groups = null!;

    [OneTimeSetUp]
    public async Task FormAsync() => _groups = await TestGroups.FormAsync(2, 3, "--raft.follower-proxy", "yes");

    [SetUp]
    public async Task ResetAsync()
    {
        await _groups.AssignAsync("0 8191 1 0", "8192 16383 1 0");
        foreach (TestCluster group in _groups.Groups)
            await TestGroups.DoAsync(group, "FLUSHALL");
    }

    [TearDown]
    public async Task RestartAsync()
    {
        _groups.ReportIfFailed();
        foreach (TestNode node in _groups.Groups.SelectMany(group => group.Nodes).Where(node => !node.IsRunning))
        {
            node.Start();
            await node.ReadyAsync();
        }
    }

    [OneTimeTearDown]
    public void Stop() => _groups.Dispose();

    [Test]
    public async Task APipeline_RunsInItsOrder_WhateverGroupsItIsAbout([Values] bool isAtLeader)
    {
        using TestClient client = await NodeAsync(isAtLeader);
        List<Request> requests = [];
        for (int i = 0; i < 20; i++)
        {
            requests.AddRange([new("SET", There, $"{i}"), new("GET", There), new("PING", "here"), new("INCR", Here),
                new("RPUSH", There, "x"), new("SET", "key1", $"{i}")]);
        }

        Reply[] replies = await client.PipelineAsync(requests);
        for (int i = 0; i < 20; i++)
        {
            string[] six = [.. replies.Skip(6 * i).Take(6).Select(ReplyText.Of)];
            Assert.That((string[])[.. six[..4], six[5]], Is.EqualTo(new[] { "+OK", $"${i}", "$here", $":{i + 1}", "+OK" }));
            Assert.That(six[4], Does.StartWith("-WRONGTYPE "));
        }
    }

    [Test]
    public async Task ATransaction_IsAboutOneGroup([Values] bool isAtLeader)
    {
        const string crossing = "-CROSSSLOT Keys in request don't hash to the same slot";
        using TestClient client = await NodeAsync(isAtLeader);
        using TestClient other = await NodeAsync(!isAtLeader);
        foreach (string key in (string[])[Here, There])
        {
            Assert.That(await TransactAsync(key, key), Is.EqualTo("[+OK, :2]"));
            Assert.That(await TransactAsync(key, key, () => other.AskAsync("SET", key, "other")), Is.EqualTo("(nil)"));
            Assert.That(await client.AskAsync("GET", key), Is.EqualTo("$other"));
        }

        Assert.That(await TransactAsync(Here, There), Is.EqualTo(crossing));
        Assert.That(await TransactAsync(There, Here), Is.EqualTo(crossing));
        Reply[] replies = await client.PipelineAsync(
            [new("MULTI"), new("SET", There, "1"), new("SET", Here, "1"), new("EXEC"), new("GET", There)]);
        Assert.That(replies[^2..].Select(ReplyText.Of), Is.EqualTo(new[] { crossing, "$other" }));

        async Task<string> TransactAsync(string watched, string key, Func<Task>? meanwhile = null)
        {
            Assert.That(await client.AskAsync("WATCH", watched), Is.EqualTo("+OK"));
            if (meanwhile is not null)
                await meanwhile();
            return ReplyText.Of((await client.PipelineAsync(
                [new("MULTI"), new("SET", key, "1"), new("INCR", key), new("EXEC")]))[^1]);
        }
    }

    [Test]
    public async Task ATransaction_IsAborted_WhenWhatItWatchedHasMoved([Values] bool isAtLeader)
    {
        using TestClient client = await NodeAsync(isAtLeader);
        string[] owners = ["0 8191 1 0", "8192 16383 1 0"];
        foreach (string[] next in (string[][])[["0 8191 1 0, 12539 12539 1 0", "8192 12538 1 0, 12540 16383 1 0"], owners])
        {
            Assert.That(await client.AskAsync("WATCH", There), Is.EqualTo("+OK"));
            await _groups.AssignAsync(next);
            Reply[] replies = await client.PipelineAsync([new("MULTI"), new("SET", There, "1"), new("EXEC")]);
            Assert.That(ReplyText.Of(replies[^1]), Is.EqualTo("(nil)"));
        }
    }

    [Test]
    public async Task ScriptsAndCommandsThatWait_RunWhereTheKeyIs([Values] bool isAtLeader)
    {
        using TestClient client = await NodeAsync(isAtLeader);
        using TestClient other = await NodeAsync(!isAtLeader);
        Assert.That(await client.AskAsync("EVAL", "return redis.call('incr', KEYS[1])", "1", There), Is.EqualTo(":1"));
        Task<string> popped = client.AskAsync("BLPOP", "{key}list", "0");
        await BlockedAsync(1);
        Assert.That(await other.AskAsync("RPUSH", "{key}list", "v"), Is.EqualTo(":1"));
        Assert.That(await popped, Is.EqualTo("[${key}list, $v]"));

        using (TestClient gone = await NodeAsync(isAtLeader))
        {
            await gone.SendAsync(TestClient.Encode(new Request("BLPOP", "{key}list", "0")));
            await BlockedAsync(1);
        }

        await BlockedAsync(0);
        Assert.That(await other.AskAsync("RPUSH", "{key}list", "v"), Is.EqualTo(":1"));
        Assert.That(await client.AskAsync("LLEN", "{key}list"), Is.EqualTo(":1"), "nobody took it");
    }

    /// <summary>Keys that are there, keys that have gone, and new ones.</summary>
    [Test]
    public async Task ASlotThatMoves_IsNoMatter([Values] bool isAtLeader)
    {
        using TestClient client = await NodeAsync(isAtLeader);
        foreach (string key in (string[])["{key3}stays", "{key3}goes"])
            Assert.That(await client.AskAsync("SET", key, "1"), Is.EqualTo("+OK"));
        Task<string> popped = (await NodeAsync(isAtLeader)).AskAsync("BLPOP", "{key3}list", "0");
        await BlockedAsync(1, group: 0);
        await _groups.AssignAsync("0 934 1 0, 935 935 3 7, 936 8191 1 0", "935 935 2 7, 8192 16383 1 0");
        TestNode source = await LeaderAsync(0);
        Assert.That(await source.AskAsync("MIGRATE", "", "", "", "", "", "KEYS", "{key3}goes"), Is.EqualTo("+OK"));

        using TestClient third = await (await FollowerAsync(1)).ConnectAsync();
        foreach (TestClient one in (TestClient[])[client, third])
        {
            Reply[] replies = await one.PipelineAsync(
                [new("INCR", "{key3}stays"), new("INCR", "{key3}goes"), new("INCR", "{key3}new"), new("INCR", There)]);
            string counted = one == client ? ":2, :2, :1, :1" : ":3, :3, :2, :2";
            Assert.That(string.Join(", ", replies.Select(ReplyText.Of)), Is.EqualTo(counted));
            Assert.That(await one.AskAsync("WATCH", "{key3}new"), Is.EqualTo("+OK"));
            replies = await one.PipelineAsync([new("MULTI"), new("GET", "{key3}new"), new("SET", "{key3}new", "1"),
                new("EXEC")]);
            Assert.That(ReplyText.Of(replies[^1]), Does.EndWith(", +OK]"));
        }

        Assert.That(await client.AskAsync("RPUSH", "{key3}list", "v"), Is.EqualTo(":1"));
        Assert.That(await popped, Is.EqualTo("[${key3}list, $v]"));
        while (await source.AskAsync("RAFT.SHARDGROUP", "MIGRATE", "935") != ":0")
        {
        }

        await _groups.AssignAsync("0 934 1 0, 936 8191 1 0", "935 935 1 0, 8192 16383 1 0");
        Assert.That(await client.AskAsync("MGET", "{key3}stays", "{key3}goes", "{key3}new"), Is.EqualTo("[$3, $3, $1]"));
    }

    [Test]
    public async Task ANewLeaderOfTheOtherGroup_IsFound()
    {
        using TestClient client = await NodeAsync(isAtLeader: false);
        Assert.That(await client.AskAsync("SET", There, "1"), Is.EqualTo("+OK"));
        TestNode leader = await LeaderAsync(1);
        leader.Process.Kill();
        await leader.Process.ExitAsync();
        using TestClient next = await NodeAsync(isAtLeader: false);
        Assert.That(await next.AskAsync("INCR", There), Is.EqualTo(":2"));

        TestNode last = await LeaderAsync(1);
        last.Process.Kill();
        await last.Process.ExitAsync();
        using TestClient patient = await NodeAsync(isAtLeader: true);
        Assert.That(await patient.AskAsync("CONFIG", "SET", "raft.proxy-response-timeout", "1000"), Is.EqualTo("+OK"));
        Assert.That(await patient.AskAsync("SET", There, "1"),
            Is.EqualTo("-CLUSTERDOWN No raft leader").Or.EqualTo("-NOTLEADER Failed to proxy command")
                .Or.EqualTo("-TIMEOUT no reply from leader"));
        Assert.That(await patient.AskAsync("CONFIG", "SET", "raft.proxy-response-timeout", "10000"), Is.EqualTo("+OK"));
        Assert.That(await patient.AskAsync("SET", Here, "1"), Is.EqualTo("+OK"));
        await RestartAsync();
        await _groups.Groups[1].SettledAsync();
        Assert.That(await patient.AskAsync("INCR", There), Is.EqualTo(":3").Or.EqualTo(":2"), "the last SET may count yet");
    }

    /// <summary>
    /// A leader that hands over takes no writes for a while, but could answer reads: the read behind a write must wait.
    /// </summary>
    [Test]
    public async Task AHandoverInTheOtherGroup_ChangesNoOrder()
    {
        using TestClient client = await NodeAsync(isAtLeader: false);
        Assert.That(await client.AskAsync("SET", There, "old"), Is.EqualTo("+OK"));
        TestNode leader = await LeaderAsync(1);
        TestNode successor = _groups.Groups[1].Nodes.First(node => node != leader);
        long id = (await successor.InfoAsync()).NodeId;
        successor.Process.Stop();
        try
        {
            using TestClient handing = await leader.ConnectAsync();
            await handing.SendAsync(TestClient.Encode(new Request("RAFT.TRANSFER_LEADER", $"{id}")));
            Reply[] replies = await client.PipelineAsync([new("SET", There, "new"), new("GET", There),
                new("APPEND", There, "er"), new("GET", There)]);
            Assert.That(replies.Select(ReplyText.Of), Is.EqualTo(new[] { "+OK", "$new", ":5", "$newer" }));
        }
        finally
        {
            successor.Process.Continue();
        }
    }

    private async Task<TestClient> NodeAsync(bool isAtLeader) =>
        await (isAtLeader ? await LeaderAsync(0) : await FollowerAsync(0)).ConnectAsync();

    private Task<TestNode> LeaderAsync(int group) => TestGroups.LeaderAsync(_groups.Groups[group]);

    private async Task<TestNode> FollowerAsync(int group)
    {
        TestNode leader = await LeaderAsync(group);
        return _groups.Groups[group].Running.First(node => node != leader);
    }

    /// <summary>They wait at the node that they are connected to, or that another group has asked.</summary>
    private Task BlockedAsync(int clients, int group = 1) => Eventually.TrueAsync($"{clients} clients to wait", async () =>
    {
        string[] infos =
            await Task.WhenAll(_groups.Groups[group].Running.Select(node => node.AskAsync("INFO", "clients")));
        return infos.Sum(info => int.Parse(Blocked().Match(info).Groups[1].Value, CultureInfo.InvariantCulture)) == clients;
    });

    [GeneratedRegex(@"blocked_clients:(\d+)")]
    private static partial Regex Blocked();
}
