using NUnit.Framework;

namespace Redis.Server.Tests.Engine.PubSub;

/// <summary>Subscribers of real processes, before and after all of them are killed.</summary>
[Category("Long")]
internal sealed class SubscribersOfAnyNodeProcessTests() : FreshCluster(3)
{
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
