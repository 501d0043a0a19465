using NUnit.Framework;

namespace Redis.Server.Tests.Engine.PubSub;

/// <summary>Subscribers of any node receive every published message once and in order, whichever node leads.</summary>
[TestFixture]
[Category("Long")]
internal sealed class SubscribersOfAnyNodeTests() : SharedCluster(3, "--notify-keyspace-events", "KEA")
{
    private static readonly string[][] Kinds = [["SUBSCRIBE", "news"], ["PSUBSCRIBE", "n*"], ["SSUBSCRIBE", "news"]];

    /// <summary>An earlier test's subscribers are counted until their nodes have reported them gone.</summary>
    [SetUp]
    public Task WaitForEarlierSubscribersAsync() => Eventually.TrueAsync("earlier subscribers to drop out", async () =>
        await (await Cluster.LeaderAsync()).AskAsync(
            "EVAL", "return redis.call('publish', 'news', '') + redis.call('spublish', 'news', '')", "0") == ":0");

    [Test]
    public async Task EachNode_DeliversToItsSubscribers_InLogOrder([Values("no", "yes")] string followerProxy)
    {
        List<TestClient> subscribers = [];
        using TestClient publisher = await (await Cluster.LeaderAsync()).ConnectAsync();
        foreach (TestNode node in Cluster.Nodes)
        {
            Assert.That(await node.AskAsync("CONFIG", "SET", "raft.follower-proxy", followerProxy), Is.EqualTo("+OK"));
            foreach (string[] words in Kinds)
            {
                subscribers.Add(await node.ConnectAsync());
                Assert.That(await subscribers[^1].AskAsync(words), Does.Contain(":1]"));
            }

            Assert.That(await node.AskAsync("PUBSUB", "NUMSUB", "news"),
                Is.EqualTo($"[$news, :{subscribers.Count / Kinds.Length}]"), "those of all nodes");
        }

        Reply[] answers = await publisher.PipelineAsync([.. Enumerable.Range(0, 50).SelectMany(
            i => new Request[] { new("PUBLISH", "news", $"{i}"), new("SPUBLISH", "news", $"{i}") })]);
        Assert.That(answers.Select(ReplyText.Of),
            Is.EqualTo(Enumerable.Repeat((string[])[":6", ":3"], 50).SelectMany(pair => pair)));
        foreach (TestClient subscriber in subscribers)
        {
            Assert.That((await subscriber.ReadAsync(50)).Select(message => message.Elements[^1].AsString),
                Is.EqualTo(Enumerable.Range(0, 50).Select(i => $"{i}")));
            subscriber.Dispose();
        }

        foreach (TestNode node in Cluster.Nodes)
        {
            Assert.That(await node.AskAsync("PUBLISH", "unheard", "m"), Is.EqualTo(":0"), "any node takes messages");
            Assert.That(await node.AskAsync("CONFIG", "SET", "raft.follower-proxy", "no"), Is.EqualTo("+OK"));
        }
    }

    [Test]
    public async Task EachNode_DeliversKeyspaceNotifications()
    {
        List<TestClient> subscribers = [];
        foreach (TestNode node in Cluster.Nodes)
        {
            subscribers.Add(await node.ConnectAsync());
            Assert.That(await subscribers[^1].AskAsync("SUBSCRIBE", "__keyspace@0__:watched"), Does.Contain(":1]"));
        }

        Assert.That(await (await Cluster.LeaderAsync()).AskAsync("SET", "watched", "v", "PX", "1"), Is.EqualTo("+OK"));
        foreach (TestClient subscriber in subscribers)
        {
            Assert.That((await subscriber.ReadAsync(3)).Select(message => message.Elements[^1].AsString),
                Is.EqualTo(new[] { "set", "expire", "expired" }));
            subscriber.Dispose();
        }
    }

    [Test]
    public async Task Subscribing_IsRefusedWhenQueued_AndUnsubscribingIsNot()
    {
        TestNode leader = await Cluster.LeaderAsync();
        using TestClient client = await leader.ConnectAsync();
        foreach (string[] words in Kinds)
        {
            Assert.That(await client.AskAsync("MULTI"), Is.EqualTo("+OK"));
            Assert.That(await client.AskAsync(words), Is.EqualTo("-ERR Command not allowed inside a transaction"));
            Assert.That(await client.AskAsync("EXEC"), Does.StartWith("-EXECABORT"));
        }

        Assert.That(await client.AskAsync("HELLO", "3"), Does.Contain("$proto, :3"));
        Assert.That(await client.AskAsync("SUBSCRIBE", "news"), Is.EqualTo(">[$subscribe, $news, :1]"));
        Reply[] replies = await client.PipelineAsync(
            [new("MULTI"), new("UNSUBSCRIBE", "news"), new("SET", "unsubscribed", "1"), new("EXEC")]);
        Assert.That(ReplyText.Of(replies[^1]), Is.EqualTo("[>[$unsubscribe, $news, :0], +OK]"));
        Assert.That(await leader.AskAsync("PUBLISH", "news", "m"), Is.EqualTo(":0"));
    }

    [Test]
    public async Task AChangeOfLeader_EndsNoSubscription()
    {
        TestNode before = await Cluster.LeaderAsync();
        List<TestClient> subscribers = [];
        foreach (TestNode node in Cluster.Nodes)
        {
            subscribers.Add(await node.ConnectAsync());
            Assert.That(await subscribers[^1].AskAsync("SUBSCRIBE", "news"), Does.Contain(":1]"));
        }

        Assert.That(await before.AskAsync("PUBLISH", "news", "before"), Is.EqualTo(":3"));
        Assert.That(await before.AskAsync("RAFT.TRANSFER_LEADER"), Is.EqualTo("+OK"));
        TestNode after = await Cluster.LeaderAsync();
        Assert.That(await after.AskAsync("PUBLISH", "news", "after"), Is.EqualTo(":3"));
        foreach (TestClient subscriber in subscribers)
        {
            Assert.That((await subscriber.ReadAsync(2)).Select(ReplyText.Of),
                Is.EqualTo(new[] { "[$message, $news, $before]", "[$message, $news, $after]" }));
            subscriber.Dispose();
        }
    }

    [Test]
    public async Task SubscribingDuringAnElection_WaitsForItsEnd_AndGetsNoEarlierMessages()
    {
        TestNode leader = await Cluster.LeaderAsync();
        TestNode follower = await Cluster.FollowerAsync();
        using TestClient subscriber = await follower.ConnectAsync();
        using TestClient gone = await follower.ConnectAsync();
        using TestClient publisher = await leader.ConnectAsync();
        await publisher.PipelineAsync(
            [.. Enumerable.Range(0, 200).Select(i => new Request("PUBLISH", "news", "before"))]);
        leader.Process.Kill();
        await gone.SendAsync("SUBSCRIBE news\r\n");
        gone.EndSending();
        Assert.That(await subscriber.AskAsync("SUBSCRIBE", "news"), Is.EqualTo("[$subscribe, $news, :1]"));
        Assert.That(await (await Cluster.LeaderAsync()).AskAsync("PUBLISH", "news", "after"), Does.StartWith(":"));
        Assert.That(ReplyText.Of(await subscriber.ReadAsync()), Is.EqualTo("[$message, $news, $after]"));
        Assert.That(await gone.IsClosedAsync());
    }

    [Test]
    public async Task WithoutAMajority_SubscribingEventuallyFails()
    {
        TestNode follower = await Cluster.FollowerAsync();
        Assert.That(await follower.AskAsync("CONFIG", "SET", "raft.proxy-response-timeout", "300"), Is.EqualTo("+OK"));
        foreach (TestNode node in Cluster.Nodes.Where(node => node != follower))
            node.Process.Kill();
        await Eventually.TrueAsync("the node to miss its leader",
            async () => (await follower.AskAsync("GET", "a")).StartsWith("-CLUSTERDOWN", StringComparison.Ordinal));
        Assert.That(await follower.AskAsync("SUBSCRIBE", "news"), Is.EqualTo("-CLUSTERDOWN No raft leader"));
    }

    [Test]
    public async Task ANodeThatSkipsEntries_EndsItsSubscribersConnections()
    {
        TestNode leader = await Cluster.LeaderAsync();
        TestNode follower = await Cluster.FollowerAsync();
        using TestClient subscriber = await follower.ConnectAsync();
        using TestClient other = await follower.ConnectAsync();
        Assert.That(await subscriber.AskAsync("SUBSCRIBE", "news"), Is.EqualTo("[$subscribe, $news, :1]"));
        long installed = (await follower.InfoAsync()).Number("raft_snapshots_received");
        follower.Process.Stop();
        using (TestClient publisher = await leader.ConnectAsync())
        {
            await publisher.PipelineAsync(
                [.. Enumerable.Range(0, 2_000).Select(i => new Request("PUBLISH", "other", new string('m', 10_000)))]);
        }

        foreach (TestNode node in Cluster.Nodes.Where(node => node != follower))
            Assert.That(await node.AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
        follower.Process.Continue();
        Assert.That(await subscriber.IsClosedAsync());
        Assert.That((await follower.InfoAsync()).Number("raft_snapshots_received"), Is.EqualTo(installed + 1));
        Assert.That(await other.AskAsync("PING"), Is.EqualTo("+PONG"), "others stay");
    }

    [Test]
    public async Task MessagesFromMultiAndScripts_AreDeliveredOnce_AndNotOnReplay()
    {
        TestNode leader = await Cluster.LeaderAsync();
        using (TestClient subscriber = await leader.ConnectAsync())
        using (TestClient publisher = await leader.ConnectAsync())
        {
            Assert.That(await subscriber.AskAsync("SUBSCRIBE", "news"), Is.EqualTo("[$subscribe, $news, :1]"));
            await publisher.PipelineAsync([
                new("MULTI"), new("PUBLISH", "news", "1"), new("SET", "published", "1"), new("PUBLISH", "news", "2"),
                new("EXEC"),
                new("EVAL", "return redis.call('publish', KEYS[1], '3')", "1", "news"),
                new("MULTI"), new("PUBLISH", "news", "never"), new("DISCARD"),
                new("PUBLISH", "news", "4"),
            ]);
            Assert.That((await subscriber.ReadAsync(4)).Select(message => message.Elements[2].AsString),
                Is.EqualTo(new[] { "1", "2", "3", "4" }));
            Assert.That(await subscriber.AskAsync("PING"), Is.EqualTo("[$pong, $]"), "nothing twice");
        }

        // All three apply the same entries again from their logs.
        await Cluster.SettledAsync();
        foreach (TestNode node in Cluster.Nodes)
            node.Process.Kill();
        foreach (TestNode node in Cluster.Nodes)
            node.Start();
        List<TestClient> early = [];
        foreach (TestNode node in Cluster.Nodes)
        {
            await node.ReadyAsync();
            early.Add(await node.ConnectAsync());
            await early[^1].SendAsync("SUBSCRIBE news\r\n");
        }

        foreach (TestClient subscriber in early)
            Assert.That(ReplyText.Of(await subscriber.ReadAsync()), Is.EqualTo("[$subscribe, $news, :1]"));
        TestNode next = await Cluster.LeaderAsync();
        Assert.That(await next.AskAsync("GET", "published"), Is.EqualTo("$1"));
        Assert.That(await next.AskAsync("PUBLISH", "news", "5"), Is.EqualTo(":3"));
        foreach (TestClient subscriber in early)
        {
            Assert.That(ReplyText.Of(await subscriber.ReadAsync()), Is.EqualTo("[$message, $news, $5]"));
            subscriber.Dispose();
        }
    }
}
