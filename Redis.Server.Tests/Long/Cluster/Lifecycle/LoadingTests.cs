using System.Net;
using System.Net.Sockets;
using NUnit.Framework;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Cluster.Lifecycle;

/// <summary>A node's replies while it loads its snapshot, slowed down by key-load-delay.</summary>
[TestFixture]
[Category("Long")]
internal sealed class LoadingTests() : FreshCluster(1, TestCluster.ProductTiming)
{
    private const int Keys = 4000;

    [Test]
    public async Task ALoadingNode_ReportsItsProgress()
    {
        TestNode node = Cluster.Nodes[0];
        Assert.That(await node.AskAsync("RAFT.DEBUG", "EXEC", "DEBUG", "POPULATE", $"{Keys}"), Is.EqualTo("+OK"));
        Assert.That(await node.AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
        Assert.That(await PersistenceAsync(node), Does.Contain("loading:0").And.Not.Contain("loading_"));
        Assert.That(await node.TerminateAsync(), Is.Zero);

        node.Start("--key-load-delay", "100000");
        await node.ReadyAsync();
        using TestClient client = await node.ConnectAsync();
        RaftInfo some = await Eventually.GetAsync("some keys to be loaded", async () =>
            new RaftInfo(await PersistenceAsync(node)) is { } info && info.Number("loading_loaded_keys") > 2
                ? info : null);
        Assert.That(await client.AskAsync("GET", "key:0"), Is.EqualTo("-LOADING Raft module is loading data"));
        Assert.That(await client.AskAsync("SET", "key:0", "1"), Is.EqualTo("-LOADING Raft module is loading data"));
        Assert.That(await client.AskAsync("PING"), Is.EqualTo("-LOADING Raft module is loading data"));
        Assert.That(await node.AskAsync("INFO", "replication"), Does.Contain("role:slave"), "clients come to a master");
        Assert.That(await node.AskAsync("ROLE"), Does.StartWith("[$slave, $, :0, $connect, "));
        Assert.That(await node.AskAsync("HELLO"), Does.Contain("$role, $replica"));
        Assert.That((await node.InfoAsync()).State, Is.EqualTo("loading"));
        Assert.That(some.Number("loading"), Is.EqualTo(1));
        Assert.That(some.Number("loading_start_time"), Is.Positive);
        Assert.That(some.Number("loading_total_bytes"),
            Is.EqualTo(new FileInfo(Path.Combine(node.Directory, "dump.rdb")).Length));
        Assert.That(some.Number("loading_rdb_used_mem"), Is.GreaterThan(Keys));
        Assert.That(some.Number("loading_loaded_bytes"), Is.Positive);
        Assert.That(some.Field("loading_loaded_perc"), Does.Match(@"^\d+\.\d\d$"));
        Assert.That(some.Number("loading_eta_seconds"), Is.Positive);
        await Eventually.TrueAsync("more keys to be loaded", async () =>
            new RaftInfo(await PersistenceAsync(node)).Number("loading_loaded_keys") >
                some.Number("loading_loaded_keys"));
        await Eventually.TrueAsync("the log to tell of it", () => Task.FromResult(
            node.Output.Split('\n')
                .Any(line => line.Contains("Loading ", StringComparison.Ordinal)
                    && line.Contains(" keys, ", StringComparison.Ordinal))));

        Assert.That(await client.AskAsync("CONFIG", "SET", "key-load-delay", "0"), Is.EqualTo("+OK"));
        await Cluster.LeaderAsync();
        Assert.That(await client.AskAsync("DBSIZE"), Is.EqualTo($":{Keys}"));
        Assert.That(await client.AskAsync("PING"), Is.EqualTo("+PONG"));
        Assert.That(await PersistenceAsync(node),
            Does.Contain("loading:0").And.Contain($"rdb_last_load_keys_loaded:{Keys}").And.Not.Contain("loading_"));
    }

    /// <summary>It starts at another address, and waits in vain for an answer from the old one.</summary>
    [Test]
    public async Task ANodeThatGetsASnapshotWhileItStarts_IsNotUpBeforeThatIsLoaded()
    {
        TestNode leader = Cluster.Nodes[0];
        foreach (TestNode node in await Cluster.AddAsync(2))
            Assert.That(await node.AskAsync("RAFT.CLUSTER", "JOIN", leader.Address), Is.EqualTo("+OK"));
        await Cluster.SettledAsync();
        TestNode gone = Cluster.Nodes[2];
        Assert.That(await gone.TerminateAsync(), Is.Zero);
        await leader.AskAsync("EVAL", $"for i = 1, {Keys} do redis.call('SET', i, i) end", "0");
        Assert.That(await leader.AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));

        using TcpListener silent = new(IPAddress.Loopback, gone.Port);
        silent.Start();
        TestNode moved = Cluster.Place(Path.GetFileName(gone.Directory), gone.SecondPort);
        moved.Start("--key-load-delay", "100000", "--raft.connection-timeout", "4000", "--raft.response-timeout", "4000");
        await moved.ReadyAsync();
        await Eventually.TrueAsync("its start to end, and the snapshot to be read", () => Task.FromResult(
            moved.Output.Contains(" restored: ", StringComparison.Ordinal)
                && moved.Output.Contains(" keys, ", StringComparison.Ordinal)));
        Assert.That((await moved.InfoAsync()).State, Is.EqualTo("loading"));

        Assert.That(await moved.AskAsync("CONFIG", "SET", "key-load-delay", "0"), Is.EqualTo("+OK"));
        await Eventually.TrueAsync("it to have the keys", async () => await moved.AskAsync("DBSIZE") == $":{Keys}");
    }

    private static Task<string> PersistenceAsync(TestNode node) => node.AskAsync("INFO", "persistence");
}
