using NUnit.Framework;

namespace Redis.Server.Tests.Modules.RedisReplication;

/// <summary>A cluster follows a running redis-server (REPLICAOF), and becomes the owner of its data.</summary>
[Category("Long")]
[TestFixture]
internal sealed class MovingInLiveTests()
    : FreshCluster(0, [.. TestCluster.ProductTiming, "--enable-debug-command", "yes"])
{
    [TestCase(RealRedis.RedisServer)]
    [TestCase(RealRedis.Valkey)]
    [Category("Nightly")]
    public async Task EveryWriteOfTheSource_IsAppliedOnce_AfterBrokenConnectionsAndTheLeadersDeath(string program)
    {
        using RealRedis source =
            await RealRedis.StartAsync(program, ClientProfile.Plain, "--enable-debug-command", "yes");
        using Relay relay = new(long.MaxValue) { Target = source.Port };
        relay.Begin();
        await source.AskAsync("DEBUG", "POPULATE", "20000");
        await Cluster.AddAsync(3);
        await Cluster.FormAsync();
        TestNode leader = await Cluster.LeaderAsync();
        await leader.AskAsync("SET", "own", "1");
        await using (MixedLoad load = new(() => TestClient.ConnectAsync(source.Port)))
        {
            await load.ProgressAsync(500);
            Assert.That(await leader.AskAsync("REPLICAOF", "127.0.0.1", $"{relay.Port}"), Is.EqualTo("+OK"));
            await source.WaitForReplicaAsync();
            Assert.That(await leader.AskAsync("SET", "own", "2"),
                Is.EqualTo("-READONLY You can't write against a read only replica."));
            Assert.That(await leader.AskAsync("EVAL", "return redis.call('set', KEYS[1], 1)", "1", "own"),
                Does.StartWith("-READONLY"));
            Assert.That(await leader.AskAsync("GET", "key:1"), Is.EqualTo("$value:1"));
            Assert.That(await leader.AskAsync("GET", "own"), Is.EqualTo("(nil)"));

            relay.Cut();
            await load.ProgressAsync(500);
            await source.WaitForReplicaAsync();

            leader.Process.Kill();
            await load.ProgressAsync(500);
            await source.WaitForReplicaAsync();
            leader.Start();
            await leader.ReadyAsync();
            await load.ProgressAsync(500);
        }

        await source.WaitForReplicaAsync();
        Assert.That(await source.InfoAsync("sync_full"), Is.EqualTo("1"),
            "a connection that broke is no reason to copy all again");
        await AssertAlikeAsync(source);

        leader = await Cluster.LeaderAsync();
        Assert.That(await leader.AskAsync("ROLE"), Does.Contain("slave").And.Contain("connected"));
        Assert.That(await leader.AskAsync("REPLICAOF", "NO", "ONE"), Is.EqualTo("+OK"));
        Assert.That(await leader.AskAsync("SET", "own", "3"), Is.EqualTo("+OK"));
        Assert.That(await leader.AskAsync("ROLE"), Does.Contain("master"));
    }

    [TestCase(RealRedis.RedisServer)]
    [TestCase(RealRedis.Redis8)]
    public async Task GeneratedCommands_OfTheSource_HaveTheSameEffectHere(string program)
    {
        using RealRedis source = await RealRedis.StartAsync(program, ClientProfile.Plain);
        TestNode node = await StartAloneAsync();
        await node.AskAsync("REPLICAOF", "127.0.0.1", $"{source.Port}");
        await source.WaitForReplicaAsync();
        using OracleConnection connection = new(source.Port, 2);
        for (ulong round = 0; round < 10; round++)
        {
            connection.Run(GeneratedCommands.Sequence(300, round));
            await source.WaitForReplicaAsync();
            Datasets.AssertEqual(source.Port, node.Port);
        }
    }

    [Test]
    public async Task ASourceWithPasswordAndTls_IsFollowed()
    {
        using TestAuthority authority = new("ours");
        using RealRedis source = await RealRedis.StartAsync(
            new ClientProfile(authority, authority.Issue("admin"), "admin's secret"),
            [.. authority.ServerOptions("source"), "--requirepass", "admin's secret", "--user", "copier", "on",
                ">secret", "+psync", "+replconf", "+ping"]);
        await source.AskAsync("SET", "key", "1");
        TestNode node = await StartAloneAsync(
            [.. authority.ServerOptions("node"), "--tls-replication", "yes", "--masteruser", "copier", "--masterauth",
                "wrong"]);
        await node.AskAsync("REPLICAOF", "localhost", $"{source.Port}");
        await node.PrintedAsync("refuses the login");
        await node.AskAsync("CONFIG", "SET", "masterauth", "secret");
        await source.WaitForReplicaAsync();
        Assert.That(await node.AskAsync("GET", "key"), Is.EqualTo("$1"));
    }

    [Test]
    public async Task ASourceWithTls_RefusesAStrangeCertificate_AndThenLearnsTheTlsPort()
    {
        using TestAuthority old = new("old"), ours = new("ours");
        string both = Path.Combine(Cluster.Root, "both.crt");
        await File.WriteAllLinesAsync(both, [File.ReadAllText(old.CaFile), File.ReadAllText(ours.CaFile)]);
        using RealRedis source = await RealRedis.StartAsync(
            RealRedis.Redis8, new ClientProfile(old, old.Issue("admin")), old.ServerOptions("source"));
        TestNode node = await StartAloneAsync([.. ours.ServerOptions("node"), "--tls-ca-cert-file", both,
            "--tls-replication", "yes", "--tls-port", TestNode.SecondPortPlaceholder]);

        await node.AskAsync("REPLICAOF", "localhost", $"{source.Port}");
        await node.PrintedAsync("No connection to the upstream Redis", "refused a certificate");
        await source.AskAsync("CONFIG", "SET", "tls-ca-cert-file", both);
        await source.WaitForReplicaAsync();

        Assert.That(await source.InfoAsync("slave0"), Does.Contain($",port={node.SecondPort},"));
    }

    [TestCase("allkeys-lru", "IDLETIME", 86_400, 86_500)]
    [TestCase("allkeys-lfu", "FREQ", 190, 200)]
    public async Task ACopy_KeepsTheUsageOfKeys(string policy, string usage, int least, int most)
    {
        using RealRedis source =
            await RealRedis.StartAsync(RealRedis.Redis8, ClientProfile.Plain, "--maxmemory-policy", policy);
        const string restore = "redis.call('set', 'k', 'v') "
            + "return redis.call('restore', 'k', 0, redis.call('dump', 'k'), 'replace', ARGV[1], ARGV[2])";
        await source.AskAsync("EVAL", restore, "0", usage, $"{(usage == "FREQ" ? most : least)}");
        TestNode node = await StartAloneAsync("--maxmemory-policy", policy);

        await node.AskAsync("REPLICAOF", "127.0.0.1", $"{source.Port}");
        await source.WaitForReplicaAsync();

        string reply = await node.AskAsync("OBJECT", usage, "k");
        Assert.That(int.Parse(reply[1..], System.Globalization.CultureInfo.InvariantCulture), Is.InRange(least, most));
    }

    [Test]
    public async Task ACopiedLibraryThatCounts_IsNamed_AndTheCopyGoesOn([Values] bool isLoadedLater)
    {
        using RealRedis source = await RealRedis.StartAsync(RealRedis.Redis8, ClientProfile.Plain);
        TestNode node = await StartAloneAsync();
        if (!isLoadedLater)
            await source.AskAsync("FUNCTION", "LOAD", CopiedStateTests.CountingLibrary);

        await node.AskAsync("REPLICAOF", "127.0.0.1", $"{source.Port}");
        await source.WaitForReplicaAsync();
        if (isLoadedLater)
            await source.AskAsync("FUNCTION", "LOAD", CopiedStateTests.CountingLibrary);

        await source.WaitForReplicaAsync();
        await node.PrintedAsync("'tickets' counts in its variable 'n'");
        Assert.That(await node.AskAsync("FUNCTION", "LIST"), Does.Contain("tickets"));
    }

    private async Task<TestNode> StartAloneAsync(params string[] options)
    {
        TestNode node = await Cluster.AddAsync(options);
        await node.AskAsync("RAFT.CLUSTER", "INIT");
        await Cluster.SettledAsync();
        return node;
    }

    private async Task AssertAlikeAsync(RealRedis source)
    {
        Datasets.AssertEqual(source.Port, (await Cluster.LeaderAsync()).Port);
    }
}
