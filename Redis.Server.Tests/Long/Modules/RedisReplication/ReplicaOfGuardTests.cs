using NUnit.Framework;

namespace Redis.Server.Tests.Modules.RedisReplication;

/// <summary>Only an operator makes a cluster follow another server, and none makes it follow itself.</summary>
[TestFixture]
[Category("Long")]
internal sealed class ReplicaOfGuardTests() : SharedCluster(3)
{
    private const string OnlyOperators = "-ERR only an operator can make this cluster follow another Redis, not a Sentinel";

    [Test]
    public async Task ASentinel_MayNotReplaceTheData()
    {
        TestNode leader = await Cluster.LeaderAsync();
        using TestClient sentinel = await SentinelAsync(leader);
        using TestClient other = await leader.ConnectAsync();
        await other.AskAsync("SET", "ours", "1");
        Assert.That(await sentinel.AskAsync("MULTI"), Is.EqualTo("+OK"));
        Assert.That(await sentinel.AskAsync("SLAVEOF", "127.0.0.1", "1"), Is.EqualTo(OnlyOperators));
        Assert.That(await sentinel.AskAsync("CLIENT", "KILL", "TYPE", "normal"), Is.EqualTo("+QUEUED"));
        Assert.That(await sentinel.AskAsync("EXEC"), Does.StartWith("-EXECABORT"));
        Assert.That(await sentinel.AskAsync("REPLICAOF", "127.0.0.1", "1"), Is.EqualTo(OnlyOperators));
        Assert.That(await other.AskAsync("SET", "ours", "2"), Is.EqualTo("+OK"), "it is connected, and may write");
    }

    [Test]
    public async Task AFollower_ThatASentinelMakesTheMaster_TakesOver()
    {
        TestNode chosen = await Cluster.FollowerAsync();
        await Eventually.TrueAsync("it to lead", async () =>
        {
            using TestClient sentinel = await SentinelAsync(chosen);
            await sentinel.AskAsync("SLAVEOF", "NO", "ONE"); // may fail on a busy machine
            return await Cluster.LeaderAsync() == chosen;
        });
    }

    [Test]
    public async Task AMember_CannotBeTheSource_UnderAnyName()
    {
        TestNode leader = await Cluster.LeaderAsync();
        await leader.AskAsync("SET", "ours", "1");
        foreach (TestNode member in Cluster.Nodes)
        {
            Assert.That(await leader.AskAsync("REPLICAOF", "127.0.0.1", $"{member.Port}"),
                Is.EqualTo($"-ERR 127.0.0.1:{member.Port} is a member of this cluster"));
        }

        using Relay otherName = new(long.MaxValue) { Target = (await Cluster.FollowerAsync()).Port };
        otherName.Begin();
        Assert.That(await leader.AskAsync("REPLICAOF", "127.0.0.1", $"{otherName.Port}"), Is.EqualTo("+OK"));
        await AssertIsMasterAgainAsync(leader);
        await leader.PrintedAsync("is not followed: it belongs to this cluster");
    }

    [Test]
    public async Task AReplicaOfThisCluster_CannotBeTheSource()
    {
        TestNode leader = await Cluster.LeaderAsync();
        await leader.AskAsync("SET", "ours", "1");
        using RealRedis replica = await RealRedis.StartAsync("--replicaof", $"127.0.0.1 {leader.Port}");
        await Eventually.TrueAsync("a replica", async () => await replica.InfoAsync("master_link_status") == "up");
        Assert.That(await leader.AskAsync("REPLICAOF", "127.0.0.1", $"{replica.Port}"), Is.EqualTo("+OK"));
        await AssertIsMasterAgainAsync(leader);
    }

    private static async Task AssertIsMasterAgainAsync(TestNode leader)
    {
        await Eventually.TrueAsync("writes", async () => await leader.AskAsync("SET", "writes", "1") == "+OK");
        Assert.That(await leader.AskAsync("GET", "ours"), Is.EqualTo("$1"));
    }

    /// <summary>A connection as a Redis Sentinel makes it.</summary>
    private static async Task<TestClient> SentinelAsync(TestNode node)
    {
        TestClient client = await node.ConnectAsync();
        await client.AskAsync("CLIENT", "SETNAME", "sentinel-0a1b2c3d-cmd");
        return client;
    }
}
