using NUnit.Framework;

namespace Redis.Server.Tests.Cluster.Failover;

/// <summary>RAFT.HEALTH, by which load balancers and probes judge a node.</summary>
[TestFixture]
[Category("Long")]
internal sealed class HealthTests
{
    [Test]
    public async Task ItIsAnswered_WhileACommandRuns()
    {
        using TestCluster cluster = await TestCluster.FormAsync(2);
        TestNode leader = await cluster.LeaderAsync();
        TestNode follower = await cluster.FollowerAsync();
        await SaysAsync(leader, "+leader ready");
        await SaysAsync(follower, "+follower ready");

        using TestClient balancer = await leader.ConnectAsync();
        Assert.That(await balancer.AskAsync("RAFT.HEALTH"), Is.EqualTo("+leader ready"));
        using TestClient slow = await leader.ConnectAsync();
        await slow.SendAsync(TestClient.Encode(new Request("RAFT.DEBUG", "EXEC", "DEBUG", "SLEEP", "60")));
        using TestClient waits = await leader.ConnectAsync();
        await waits.SendAsync(TestClient.Encode(new Request("GET", "a")));
        Task<Reply> waiting = waits.ReadAsync();
        Assert.That(await balancer.AskAsync("RAFT.HEALTH"), Is.EqualTo("+leader ready"));
        Assert.That(await leader.AskAsync("RAFT.HEALTH"), Is.EqualTo("+leader ready"), "on a connection of its own");
        Assert.That(waiting.IsCompleted, Is.False, "the command runs on");

        leader.Process.Kill();
        Assert.That(async () => await waiting, Throws.InstanceOf<IOException>());
        await SaysAsync(follower, "+follower unready electing");
    }

    [Test]
    public async Task InAPipeline_ItWaitsForEarlierRequests()
    {
        using TestCluster cluster = await TestCluster.FormAsync(1);
        using TestClient client = await cluster.Nodes[0].ConnectAsync();
        await SaysAsync(cluster.Nodes[0], "+leader ready");
        Request health = new("RAFT.HEALTH");
        Reply[] replies = await client.PipelineAsync(
            [new("SET", "a", "1"), health, new("MULTI"), health, new("GET", "a"), new("EXEC"), health]);
        Assert.That(replies.Select(ReplyText.Of), Is.EqualTo(new[]
        {
            "+OK", "+leader ready", "+OK", "+QUEUED", "+QUEUED", "[+leader ready, $1]", "+leader ready",
        }));
    }

    private static Task SaysAsync(TestNode node, string health) =>
        Eventually.TrueAsync($"{node.Address} to say {health}", async () => await node.AskAsync("RAFT.HEALTH") == health);
}
