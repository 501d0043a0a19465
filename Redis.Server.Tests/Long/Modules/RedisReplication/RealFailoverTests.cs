using NUnit.Framework;

namespace Redis.Server.Tests.Modules.RedisReplication;

/// <summary>The command FAILOVER of a real server makes the cluster its master.</summary>
[Category("Long")]
internal sealed class RealFailoverTests() : FreshCluster(3)
{
    [Test]
    public async Task TheOldServers_FollowWithoutAFullSync(
        [Values(RealRedis.RedisServer, RealRedis.Redis8, RealRedis.Valkey)] string program)
    {
        using RealRedis old = await RealRedis.StartAsync(program, ClientProfile.Plain);
        using RealRedis replica =
            await RealRedis.StartAsync(program, ClientProfile.Plain, "--replicaof", $"127.0.0.1 {old.Port}");
        TestNode leader = await Cluster.LeaderAsync(), follower = await Cluster.FollowerAsync();
        await leader.AskAsync("REPLICAOF", "127.0.0.1", $"{old.Port}");
        await Eventually.TrueAsync("both to follow", async () => await replica.InfoAsync("master_link_status") == "up"
            && await InfoField.ReadAsync(leader, "master_link_status") == "up");
        await old.RunAsync(["INCR counter", "SELECT 3", "SET other 1"]);

        Assert.That(await old.AskAsync("FAILOVER", "TO", "127.0.0.1", $"{leader.Port}"), Is.EqualTo("+OK"));

        await Eventually.TrueAsync("a write", async () => await leader.AskAsync("SET", "ours", "1") == "+OK");
        await Eventually.TrueAsync("it to arrive", async () => await replica.AskAsync("GET", "ours") == "$1");
        await replica.AskAsync("REPLICAOF", "127.0.0.1", $"{follower.Port}");
        Assert.That(await leader.AskAsync("INCR", "counter"), Is.EqualTo(":2"));
        foreach (RealRedis server in new[] { old, replica })
            await Eventually.TrueAsync("the counter", async () => await server.AskAsync("GET", "counter") == "$2");

        foreach (TestNode node in new[] { leader, follower })
        {
            Assert.That(await InfoField.ReadAsync(node, "sync_full"), Is.EqualTo("0"));
            Assert.That(await InfoField.ReadAsync(node, "sync_partial_ok"), Is.EqualTo("1"));
        }
    }
}
