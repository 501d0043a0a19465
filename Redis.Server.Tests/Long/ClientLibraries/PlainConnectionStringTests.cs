using NUnit.Framework;
using StackExchange.Redis;

namespace Redis.Server.Tests.ClientLibraries;

/// <summary>StackExchange.Redis needs nothing but an address, and other clients still see who leads.</summary>
[TestFixture]
[Category("Long")]
internal sealed class PlainConnectionStringTests() : SharedCluster(3)
{
    private const string Timeouts = "connectTimeout=30000,asyncTimeout=30000";

    [TestCase("")]
    [TestCase("protocol=resp2")]
    [TestCase("setlib=false")]
    [TestCase("$CLUSTER=")]
    [TestCase("$CLUSTER=,configCheckSeconds=5")]
    public async Task AFollower_IsUsedAsASingleServer(string options)
    {
        TestNode follower = await Cluster.FollowerAsync();
        await using ConnectionMultiplexer redis = await ConnectAsync($"{follower.Address},{options}");
        await UseAsync(redis);
        Assert.That(redis.GetEndPoints(), Has.Length.EqualTo(1));
    }

    [TestCase("-@admin", "")]
    [TestCase("-@admin", "setlib=false")]
    [TestCase("-@dangerous", "")]
    public async Task AUserWithoutConfig_IsNotInClusterMode(string rule, string options)
    {
        TestNode follower = await Cluster.FollowerAsync();
        Assert.That(await follower.AskAsync("ACL", "SETUSER", "app", "reset", "on", ">secret", "~*", "&*", "+@all",
            rule),
            Is.EqualTo("+OK"));
        await using ConnectionMultiplexer redis =
            await ConnectAsync($"{follower.Address},user=app,password=secret,{options}");
        await UseAsync(redis);
    }

    [Test]
    public async Task ABalancer_IsTheOnlyAddressThatIsUsed()
    {
        using Relay balancer = new(long.MaxValue) { Target = (await Cluster.FollowerAsync()).Port };
        balancer.Begin();
        await using ConnectionMultiplexer redis = await ConnectAsync($"127.0.0.1:{balancer.Port}");
        await UseAsync(redis);
        Assert.That(redis.GetEndPoints(), Has.Length.EqualTo(1));
    }

    [Test]
    public async Task WithSeveralAddresses_AMessageArrivesOnce()
    {
        await using ConnectionMultiplexer redis = await ConnectAsync(AddressesOf(Cluster.Nodes.Reverse()));
        await UseAsync(redis);
        RedisChannel channel = RedisChannel.Literal("news");
        ChannelMessageQueue messages = await redis.GetSubscriber().SubscribeAsync(channel);
        using CancellationTokenSource deadline = new(Eventually.Limit);
        for (int i = 0; i < 6; i++)
        {
            await redis.GetSubscriber().PublishAsync(channel, i);
            Assert.That((int)(await messages.ReadAsync(deadline.Token)).Message, Is.EqualTo(i));
        }
    }

    [Test]
    public async Task WithSeveralAddresses_AnotherNodeTakesOver()
    {
        TestNode first = await Cluster.FollowerAsync();
        await using ConnectionMultiplexer redis =
            await ConnectionMultiplexer.ConnectAsync(AddressesOf(Cluster.Nodes.OrderBy(node => node != first)));
        await WritesAsync(redis);
        first.Process.Kill();
        await WritesAsync(redis);
    }

    [Test]
    public async Task ANodeWithoutALeader_IsAReplicaUntilItHasOne()
    {
        using TestCluster cluster =
            await TestCluster.FormAsync(2, [.. TestCluster.ProductTiming, "--raft.proxy-response-timeout", "300"]);
        (TestNode leader, TestNode follower) = (await cluster.LeaderAsync(), await cluster.FollowerAsync());
        using TestClient early = await follower.ConnectAsync();
        Assert.That(await early.AskAsync("INFO", "replication"), Does.Contain("role:master"));
        leader.Process.Kill();
        await Eventually.TrueAsync("the role to change", async () =>
            (await early.AskAsync("INFO", "replication")).Contains("role:slave", StringComparison.Ordinal));
        using TestClient late = await follower.ConnectAsync();
        Assert.That(await late.AskAsync("INFO", "replication"), Does.Contain("role:slave"));

        // The node closes the library's connections in a long outage, like a Redis that is down.
        await using ConnectionMultiplexer redis =
            await ConnectionMultiplexer.ConnectAsync($"{follower.Address},abortConnect=false,connectTimeout=2000");
        leader.Start();
        Assert.That(await late.IsClosedAsync());
        await WritesAsync(redis);
    }

    [TestCase("auto", "master", "slave")]
    [TestCase("master", "master", "master")]
    [TestCase("replica", "slave", "slave")]
    public async Task AFollower_ReportsTheRoleOfItsOption(string option, string routing, string topology)
    {
        TestNode follower = await Cluster.FollowerAsync();
        Assert.That(await follower.AskAsync("CONFIG", "SET", "raft.follower-role", option), Is.EqualTo("+OK"));
        try
        {
            Assert.That(await follower.AskAsync("HELLO"),
                Does.Contain(routing == "master" ? "$role, $master" : "$role, $replica"));
            Assert.That(await follower.AskAsync("INFO", "replication"), Does.Contain($"\nrole:{routing}"));
            Assert.That(await follower.AskAsync("ROLE"), Does.StartWith($"[${topology}, "));
            Assert.That(await follower.AskAsync("INFO"), Does.Contain($"\nrole:{topology}"));
            Assert.That(await follower.AskAsync("INFO", "all"), Does.Contain($"\nrole:{topology}"));
            Assert.That(await follower.AskAsync("RAFT.HEALTH"), Does.StartWith("+follower "));
        }
        finally
        {
            await follower.AskAsync("CONFIG", "SET", "raft.follower-role", "auto");
        }
    }

    [TestCase("NODES")]
    [TestCase("SLOTS")]
    [TestCase("SHARDS")]
    public async Task AClusterClient_GetsTheRoleOfTheTopology(string subcommand)
    {
        using TestClient client = await (await Cluster.FollowerAsync()).ConnectAsync();
        await client.AskAsync("INFO", "replication");
        await client.AskAsync("INFO", "server");
        Assert.That(await client.AskAsync("CLUSTER", subcommand),
            Does.Contain($"{(await Cluster.LeaderAsync()).Port}"));
        Assert.That(await client.AskAsync("INFO", "replication"), Does.Contain("role:slave"));
    }

    private static string AddressesOf(IEnumerable<TestNode> nodes) =>
        string.Join(',', nodes.Select(node => node.Address));

    private static Task<ConnectionMultiplexer> ConnectAsync(string connection) =>
        ConnectionMultiplexer.ConnectAsync($"{connection},{Timeouts}");

    /// <summary>Runs operations that would fail on a replica, in cluster mode, or over two connections.</summary>
    private static async Task UseAsync(ConnectionMultiplexer redis)
    {
        IDatabase database = redis.GetDatabase();
        string value = Guid.NewGuid().ToString();
        ITransaction transaction = database.CreateTransaction();
        _ = transaction.StringSetAsync("a", value);
        Task<bool> committed = transaction.ExecuteAsync(), written = database.StringSetAsync("b", value);
        Assert.That(await database.StringGetAsync(["a", "b"]), Is.All.EqualTo((RedisValue)value));
        Assert.That(await committed && await written);
        Assert.That(await redis.GetDatabase(1).StringSetAsync("a", value));
    }

    private static Task WritesAsync(ConnectionMultiplexer redis) => Eventually.TrueAsync("a write", async () =>
    {
        try
        {
            return await redis.GetDatabase().StringSetAsync("a", "1");
        }
        catch (Exception exception) when (exception is RedisException or TimeoutException)
        {
            return false;
        }
    });
}
