using System.Diagnostics;
using System.Globalization;
using System.Text.Json;
using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Effects;
using Redis.Server.Engine.Execution;
using Redis.Server.Modules.RedisReplication;

namespace Redis.Server.Tests.Modules.RedisReplication;

/// <summary>Plain redis-servers are replicas of a cluster, at any of its nodes.</summary>
[Category("Long")]
[TestFixture]
internal sealed class FeedingReplicasTests()
    : FreshCluster(3, [.. TestCluster.ProductTiming, "--enable-debug-command", "yes", "--repl-backlog-size", "64mb"])
{
    // A pause between batches, so that a long run does not monopolize the machine.
    private static readonly TimeSpan SlowPace = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan Round = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan Length = TimeSpan.FromMinutes(
        double.Parse(Environment.GetEnvironmentVariable("REPLICA_MINUTES") ?? "0", CultureInfo.InvariantCulture));

    private static bool IsLong => Length > default(TimeSpan);

    /// <summary>The KillLoop target of build.cake runs this for any length of time.</summary>
    [TestCase(RealRedis.RedisServer, Category = "ReplicaKillLoop")]
    [TestCase(RealRedis.Valkey, Category = "Nightly")]
    public async Task AReplica_GoesOnWhereItWas_AfterTheLeadersDeathAndAtAnotherNode(string program)
    {
        using RealRedis replica = await RealRedis.StartAsync(program, ClientProfile.Plain);
        long start = Stopwatch.GetTimestamp();
        int deaths = 0;
        long writes;
        await using (MixedLoad load = new(async () => await (await Cluster.LeaderAsync()).ConnectAsync(),
            IsLong ? SlowPace : default))
        {
            do
            {
                await load.ProgressAsync(500);
                await MoveAroundAsync(replica, load);
                deaths++;
                while (IsLong && Stopwatch.GetElapsedTime(start) < deaths * Round)
                    await Task.Delay(100);
            }
            while (Stopwatch.GetElapsedTime(start) < Length);

            writes = load.Written;
        }

        await EqualAsync(replica);
        await Cluster.AssertAlikeAsync();
        Assert.That(replica.Log.Split("Full resync from "), Has.Length.EqualTo(2),
            "only the first time all data was copied");
        TestContext.Out.WriteLine(
            $"{program} has what the cluster has after {writes} writes, {deaths} deaths of leaders and {Stopwatch.GetElapsedTime(start).TotalMinutes:0.0} minutes");
    }

    [Test]
    public async Task AnRdbFile_CanBeFetchedFromAnyNode()
    {
        string? program = InstalledProgram.Find("redis-cli");
        if (program is null)
            Assert.Ignore("redis-cli is not installed");
        TestNode leader = await Cluster.LeaderAsync();
        await leader.AskAsync("SET", "key", "1");
        await Cluster.SettledAsync();
        string file = Path.Combine(Cluster.Root, "copy.rdb");
        (int code, string output) =
            await ExternalProcess.RunAsync(program!, "-p", $"{(await Cluster.FollowerAsync()).Port}", "--rdb", file);
        Assert.That(code, Is.Zero, output);
        (code, output) = await ExternalProcess.RunAsync(InstalledProgram.Find("redis-check-rdb")!, file);
        Assert.That(output, Does.Contain("RDB looks OK").And.Contain("1 keys read"), output);
    }

    [Test]
    public async Task WAIT_CountsThoseThatROLELists()
    {
        TestNode leader = await Cluster.LeaderAsync();
        using RealRedis replica = await RealRedis.StartAsync();
        await replica.AskAsync("REPLICAOF", "127.0.0.1", $"{leader.Port}");
        await UpAsync(replica);
        using TestClient client = await leader.ConnectAsync();
        await client.AskAsync("SET", "key", "1");
        Assert.That(await client.AskAsync("WAIT", "3", "20000"), Is.EqualTo(":3"));
        Assert.That(await replica.AskAsync("GET", "key"), Is.EqualTo("$1"));
        Assert.That((await client.CallAsync("ROLE")).Elements[2].Elements, Has.Length.EqualTo(3));
        Assert.That(await InfoField.ReadAsync(client, "connected_slaves"), Is.EqualTo("3"));
        Assert.That(await client.AskAsync("WAITAOF", "1", "3", "10"), Is.EqualTo("[:1, :2]"),
            "Redis 7.0 does not report its AOF");

        await replica.AskAsync("REPLICAOF", "NO", "ONE");
        await Eventually.TrueAsync("the replica to be gone",
            async () => await InfoField.ReadAsync(client, "connected_slaves") == "2");
        Assert.That(await client.AskAsync("WAIT", "3", "10"), Is.EqualTo(":2"));
    }

    /// <summary>
    /// Covers every command whose result depends on more than data and arguments, and every blocking command.
    /// </summary>
    [Test]
    public async Task RandomTimedAndBlockingCommands_HaveTheSameEffectAtReplicas()
    {
        TestNode leader = await Cluster.LeaderAsync();
        using RealRedis replica = await RealRedis.StartAsync();
        await replica.AskAsync("REPLICAOF", "127.0.0.1", $"{leader.Port}");
        await UpAsync(replica);
        using TestClient client = await leader.ConnectAsync(), waiter = await leader.ConnectAsync();
        foreach (string line in Lines)
        {
            if (line.StartsWith("wait: ", StringComparison.Ordinal))
            {
                await waiter.SendAsync(TestClient.Encode(Request.Parse(line["wait: ".Length..])));
                await Eventually.TrueAsync("the client to wait", async () =>
                    (await client.CallAsync("INFO", "clients")).AsString
                        .Contains("blocked_clients:1", StringComparison.Ordinal));
                continue;
            }

            await client.SendAsync(TestClient.Encode(Request.Parse(line)));
            Assert.That((await client.ReadAsync()).Kind, Is.Not.EqualTo('-'), line);
        }

        await EqualAsync(replica);
        await replica.AskAsync("REPLICAOF", "NO", "ONE");
        Assert.That(await replica.AskAsync("FCALL", "answer", "0"), Is.EqualTo(":42"));
    }

    [TestCase(RealRedis.RedisServer)]
    [TestCase(RealRedis.Redis8)]
    public async Task GeneratedCommands_HaveTheSameEffectAtReplicas(string program)
    {
        TestNode leader = await Cluster.LeaderAsync();
        using RealRedis replica = await RealRedis.StartAsync(program, ClientProfile.Plain);
        await replica.AskAsync("REPLICAOF", "127.0.0.1", $"{leader.Port}");
        await UpAsync(replica);
        using OracleConnection connection = new(leader.Port, 2);
        for (ulong round = 0; round < 10; round++)
        {
            connection.Run(GeneratedCommands.Sequence(300, round));
            await EqualAsync(replica);
        }
    }

    [Test]
    public void CommandsUnknownToRedis70_AreRewritten()
    {
        using Stream stream = typeof(CommandDocs).Assembly.GetManifestResourceStream("command-docs.json")!;
        using JsonDocument document = JsonDocument.Parse(stream);
        JsonElement docs = document.RootElement.GetProperty("docs");
        string[] younger =
        [
            .. ReplicatedCommands.Rows.Where(row => row is { Subcommands.Count: 0, Effect: EffectForm.Verbatim })
                .Where(row => !docs.TryGetProperty(row.Name, out JsonElement one)
                    || Version.Parse(one.GetProperty("since").GetString()!) > new Version(7, 0, 99))
                .Select(row => row.Name),
        ];
        Assert.That(younger, Is.Empty, "Redis 7.0 cannot run them verbatim, so their rows need an Effect");
    }

    /// <summary>
    /// Kills the leader, which is not the replica's node. The replica then moves to the third node, and then to the
    /// first.
    /// </summary>
    private async Task MoveAroundAsync(RealRedis replica, MixedLoad load)
    {
        TestNode leader = await Cluster.LeaderAsync();
        TestNode[] others = [.. Cluster.Nodes.Where(node => node != leader)];
        await replica.AskAsync("REPLICAOF", "127.0.0.1", $"{others[0].Port}");
        await UpAsync(replica);
        await load.ProgressAsync(500);

        leader.Process.Kill();
        await load.ProgressAsync(500);
        await replica.AskAsync("REPLICAOF", "127.0.0.1", $"{others[1].Port}");
        await UpAsync(replica);
        await load.ProgressAsync(500);
        leader.Start();
        await leader.ReadyAsync();
        await Cluster.SettledAsync();
        // That node has produced the same replication stream from its log.
        await replica.AskAsync("REPLICAOF", "127.0.0.1", $"{leader.Port}");
        await UpAsync(replica);
        await load.ProgressAsync(500);
    }

    private static string[] Lines =>
    [
        "SET a 1 EX 1000", "SET a 2 KEEPTTL", "SET b 1 PX 1", "GETEX a PERSIST", "SETEX c 100 x", "PSETEX d 100000 x",
        "INCRBYFLOAT f 0.1", "EXPIRE f 100", "INCRBYFLOAT f 0.2",
        "EXPIREAT c 1", "MSET m 1 n 2", "GETSET m 3", "GETDEL n", "APPEND m x", "PFADD p a b c", "PFCOUNT p",
        "SADD s 1 2 3 4 5 6 7 8 9 10", "SPOP s", "SPOP s 3", "SADD t 1 2 3 4 5 6 7 8 9 10 a", "SPOP t 10",
        "SADD u 1 2", "SPOP u 2",
        "HSET h f 1 g 2 i 3", "HINCRBYFLOAT h f 0.5", "HPEXPIRE h 1 FIELDS 1 g", "HEXPIREAT h 1 FIELDS 1 i",
        "HSETEX h EX 100 FIELDS 2 j 1 k 2", "HSETEX h PXAT 1 FIELDS 1 j 1", "HGETDEL h FIELDS 1 k",
        "HSETEX h FIELDS 1 m 1", "HGETEX h PXAT 1 FIELDS 1 m",
        "wait: BLPOP l 0", "RPUSH l 1 2 3", "wait: BLMOVE e l LEFT RIGHT 0", "RPUSH e 1 2",
        "wait: BLMPOP 0 2 y z RIGHT COUNT 2", "RPUSH z 1 2 3",
        "wait: BZPOPMIN q 0", "ZADD q 1 a 2 b", "wait: BZMPOP 0 1 r MAX COUNT 1", "ZADD r 1 a 2 b",
        "wait: BRPOPLPUSH v w 0", "LPUSH v 1 2 3",
        "XADD x * f 1", "XADD x MAXLEN ~ 10 * f 2", "XADD x MAXLEN = 2 * f 3", "XGROUP CREATE x g 0",
        "XGROUP CREATE x k $", "XREADGROUP GROUP g c COUNT 1 STREAMS x >",
        "wait: XREADGROUP GROUP k c BLOCK 0 STREAMS x >", "XADD x * f 4", "XAUTOCLAIM x g d 0 0",
        "XREADGROUP GROUP g c NOACK STREAMS x >", "XTRIM x MAXLEN 2", "XAUTOCLAIM x g c 0 0",
        "XGROUP CREATECONSUMER x k new", "XGROUP SETID x k 0",
        "FUNCTION LOAD \"#!lua name=lib\\nredis.register_function('answer', function() return 42 end)\"",
        "EVAL \"redis.call('set', KEYS[1], redis.call('time')[2]); redis.call('spop', KEYS[2]); "
            + "return redis.call('set', KEYS[3], math.random())\" 3 time s random",
        "MULTI", "SET in 1 EX 100", "SPOP s", "EXEC", "SORT l STORE sorted", "COPY a copy", "RENAME copy moved",
        "COPY a a DB 2", "SELECT 2", "SET b 1 EX 100", "MULTI", "SADD s 1 2 3", "SELECT 0", "INCR n", "EXEC",
        "SELECT 2", "SPOP s", "SET short 1 PX 1", "SELECT 0",
        "SWAPDB 2 4", "SWAPDB 4 1",
    ];

    private static Task UpAsync(RealRedis replica) =>
        Eventually.TrueAsync("the replica to be connected",
            async () => await replica.InfoAsync("master_link_status") == "up");

    /// <summary>Waits until the replica has all that was written by now, and compares.</summary>
    private async Task EqualAsync(RealRedis replica)
    {
        TestNode leader = await Cluster.LeaderAsync();
        string mark = $"{Guid.NewGuid():N}";
        Assert.That(await leader.AskAsync("SET", "last", mark), Is.EqualTo("+OK"));
        await Eventually.TrueAsync("the replica to have everything",
            async () => await replica.AskAsync("GET", "last") == "$" + mark);
        Datasets.AssertEqual(leader.Port, replica.Port);
    }
}
