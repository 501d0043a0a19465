using NUnit.Framework;

namespace Redis.Server.Tests.Modules.Sentinel;

/// <summary>Every node answers what a Redis Sentinel would: on its port for clients, and on sentinel-port.</summary>
[TestFixture]
[Category("Long")]
internal sealed class SentinelTests() : SharedCluster(
    3, "--sentinel-port", TestNode.SecondPortPlaceholder, "--raft.follower-proxy", "no")
{
    private const string NoSuchMaster = "-ERR No such master with that name";

    [Test]
    public async Task EveryNode_ReportsTheLeader_ForAnyMasterName([Values] bool onSentinelPort)
    {
        TestNode leader = await Cluster.LeaderAsync();
        HashSet<string> ids = [];
        foreach (TestNode node in Cluster.Nodes)
        {
            using TestClient client = await ConnectAsync(node, onSentinelPort);
            Assert.That(await client.AskAsync("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "shop"),
                Is.EqualTo($"[$127.0.0.1, ${leader.Port}]"));
            // A follower may not have reached the other one yet when both follow the leader.
            await Eventually.TrueAsync("three usable Sentinels", async () =>
                (await client.AskAsync("SENTINEL", "CKQUORUM", "shop"))
                    .StartsWith("+OK 3 usable Sentinels.", StringComparison.Ordinal));
            ids.Add(await client.AskAsync("SENTINEL", "MYID"));

            Dictionary<string, string>[] masters = await FieldsAsync(client, "SENTINEL", "MASTERS");
            Assert.That(masters.Select(master => master["name"]), Does.Contain("shop"));
            Assert.That(masters.Select(master => master["port"]), Has.All.EqualTo($"{leader.Port}"));
            Assert.That((masters[0]["flags"], masters[0]["num-slaves"], masters[0]["quorum"]),
                Is.EqualTo(("master", "2", "2")));

            foreach (string word in (string[])["REPLICAS", "SLAVES"])
            {
                Dictionary<string, string>[] replicas = await FieldsAsync(client, "SENTINEL", word, "shop");
                Assert.That(replicas.Select(replica => replica["port"]),
                    Is.EquivalentTo(Others(leader).Select(other => $"{other.Port}")));
                Assert.That(replicas.Select(replica => (replica["flags"], replica["master-port"])),
                    Has.All.EqualTo(("slave", $"{leader.Port}")));
            }

            Dictionary<string, string>[] sentinels = await FieldsAsync(client, "SENTINEL", "SENTINELS", "shop");
            Assert.That(sentinels.Select(other => other["port"]),
                Is.EquivalentTo(Others(node).Select(other => $"{(onSentinelPort ? other.SecondPort : other.Port)}")));
        }

        Assert.That(ids, Has.Count.EqualTo(3));
    }

    [Test]
    public async Task SentinelPort_AcceptsOnlySentinelCommands()
    {
        TestNode node = await Cluster.FollowerAsync();
        using TestClient client = await ConnectAsync(node, onSentinelPort: true);
        Assert.That(await client.AskAsync("ROLE"), Does.StartWith("[$sentinel, [$mymaster"));
        Assert.That(await client.AskAsync("INFO"),
            Does.Contain("redis_mode:sentinel").And.Contain($"tcp_port:{node.SecondPort}")
                .And.Contain("sentinel_masters:"));
        Assert.That(await client.AskAsync("GET", "a"), Does.StartWith("-ERR unknown command 'GET'"));
        Assert.That(await client.AskAsync("HELLO", "3"), Does.Contain("$mode, $sentinel").And.Not.Contain("$role"));
        Assert.That(await node.AskAsync("INFO", "server"), Does.Contain("redis_mode:standalone"));

        using TestClient subscriber = await ConnectAsync(node, onSentinelPort: true);
        Assert.That(await subscriber.AskAsync("PSUBSCRIBE", "*"), Does.Contain(":1]"));
        Assert.That(await (await Cluster.LeaderAsync()).AskAsync("PUBLISH", "news", "of an application"),
            Is.EqualTo(":0"));
        Assert.That(await subscriber.AskAsync("PING"), Is.EqualTo("[$pong, $]"), "nothing came before");
    }

    [Test]
    public async Task ANewLeader_IsAnnouncedToSubscribers_InSentinelsFormat()
    {
        TestNode before = await Cluster.LeaderAsync();
        List<TestClient> subscribers = [];
        foreach (TestNode node in Others(before))
        {
            foreach (bool onSentinelPort in (bool[])[false, true])
            {
                subscribers.Add(await ConnectAsync(node, onSentinelPort));
                Assert.That(await subscribers[^1].AskAsync("SUBSCRIBE", "+switch-master"), Does.Contain(":1]"));
            }
        }

        using TestClient multiplexer = await Others(before).First().ConnectAsync();
        Assert.That(await multiplexer.AskAsync("SUBSCRIBE", "__Booksleeve_MasterChanged"), Does.Contain(":1]"));
        using TestClient everything = await Others(before).First().ConnectAsync();
        Assert.That(await everything.AskAsync("PSUBSCRIBE", "*"), Does.Contain(":1]"));
        using TestClient lettuce = await ConnectAsync(Others(before).First(), onSentinelPort: true);
        Assert.That(await lettuce.AskAsync("PSUBSCRIBE", "*"), Does.Contain(":1]"));

        before.Process.Kill();
        TestNode after = await Cluster.LeaderAsync();
        await Eventually.TrueAsync("the pattern to match the failover", async () =>
            ReplyText.Of(await lettuce.ReadAsync()).Contains("$+switch-master", StringComparison.Ordinal));
        foreach (TestClient subscriber in subscribers)
        {
            Assert.That(ReplyText.Of(await subscriber.ReadAsync()),
                Is.EqualTo($"[$message, $+switch-master, $mymaster 127.0.0.1 {before.Port} 127.0.0.1 {after.Port}]"));
            subscriber.Dispose();
        }

        Assert.That(ReplyText.Of(await multiplexer.ReadAsync()), Does.EndWith($"${after.Address}]"),
            "how StackExchange.Redis tells its own");
        Assert.That(await after.AskAsync("PUBLISH", "news", "of an application"), Does.StartWith(":"));
        Assert.That(ReplyText.Of(await everything.ReadAsync()), Does.EndWith("$of an application]"),
            "who wants all that applications say gets only that");
    }

    [Test]
    public async Task WithoutAMajority_TheLastLeaderIsNamed_AndIsDown()
    {
        TestNode leader = await Cluster.LeaderAsync();
        using TestClient client = await ConnectAsync(leader, onSentinelPort: true);
        foreach (TestNode node in Others(leader))
            node.Process.Kill();
        await Eventually.TrueAsync("the quorum to be missed", async () =>
            (await client.AskAsync("SENTINEL", "CKQUORUM", "shop")).StartsWith("-NOQUORUM 1 usable",
                StringComparison.Ordinal));
        await Eventually.TrueAsync("the master to be down", async () =>
            (await FieldsAsync(client, "SENTINEL", "MASTERS"))[0]["flags"] == "s_down,o_down,master");
        Assert.That(await client.AskAsync("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "shop"),
            Is.EqualTo($"[$127.0.0.1, ${leader.Port}]"));
    }

    [Test]
    public async Task ADeposedLeader_DisconnectsClients_ButNotSubscribers()
    {
        TestNode leader = await Cluster.LeaderAsync();
        using TestClient client = await leader.ConnectAsync();
        using TestClient subscriber = await leader.ConnectAsync();
        Assert.That(await client.AskAsync("SET", "a", "1"), Is.EqualTo("+OK"));
        Assert.That(await subscriber.AskAsync("SUBSCRIBE", "news"), Does.Contain(":1]"));
        Assert.That(await leader.AskAsync("RAFT.TRANSFER_LEADER"), Is.EqualTo("+OK"));
        Assert.That(await client.IsClosedAsync());
        Assert.That(await (await Cluster.LeaderAsync()).AskAsync("PUBLISH", "news", "m"), Does.StartWith(":"));
        Assert.That(ReplyText.Of(await subscriber.ReadAsync()), Is.EqualTo("[$message, $news, $m]"));
    }

    /// <summary>A client may act on an outdated reply from a Sentinel.</summary>
    [Test]
    public async Task AClientThatMistakesAFollowerForTheLeader_IsDisconnected()
    {
        using TestClient client = await (await Cluster.FollowerAsync()).ConnectAsync();
        Assert.That(await client.AskAsync("SET", "a", "1"), Does.StartWith("-MOVED "));
        Assert.That(await client.IsClosedAsync());
    }

    [Test]
    public async Task AConfiguredMasterName_IsTheOnlyOneKnown()
    {
        using TestCluster cluster = new("--sentinel-name", "ours");
        TestNode node = await cluster.AddAsync();
        Assert.That(await node.AskAsync("SENTINEL", "MASTERS"), Is.EqualTo("[]"), "there is no cluster yet");
        Assert.That(await node.AskAsync("SENTINEL", "MASTER", "ours"), Is.EqualTo(NoSuchMaster));
        await cluster.FormAsync();
        Assert.That(await node.AskAsync("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "ours"),
            Is.EqualTo($"[$127.0.0.1, ${node.Port}]"));
        Assert.That(await node.AskAsync("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "theirs"), Is.EqualTo("(nil)"));
        foreach (string word in (string[])["MASTER", "REPLICAS", "SENTINELS", "CKQUORUM"])
            Assert.That(await node.AskAsync("SENTINEL", word, "theirs"), Is.EqualTo(NoSuchMaster));
        using TestClient client = await node.ConnectAsync();
        Assert.That((await FieldsAsync(client, "SENTINEL", "MASTERS")).Select(master => master["name"]),
            Is.EqualTo(new[] { "ours" }));
    }

    private static Task<TestClient> ConnectAsync(TestNode node, bool onSentinelPort) =>
        TestClient.ConnectAsync(onSentinelPort ? node.SecondPort : node.Port);

    private IEnumerable<TestNode> Others(TestNode than) => Cluster.Nodes.Where(node => node != than);

    /// <summary>A reply that is a list of maps, which RESP2 writes as flat arrays.</summary>
    private static async Task<Dictionary<string, string>[]> FieldsAsync(TestClient client, params string[] words) =>
    [
        .. (await client.CallAsync(words)).Elements.Select(item =>
            item.Elements.Chunk(2).ToDictionary(pair => pair[0].AsString, pair => pair[1].AsString)),
    ];
}
