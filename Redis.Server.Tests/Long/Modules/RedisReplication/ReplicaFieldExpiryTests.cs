using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Modules.RedisReplication;

namespace Redis.Server.Tests.Modules.RedisReplication;

/// <summary>Hash field expiry times reach replicas and RDB copies, if their Redis version supports them.</summary>
[TestFixture]
[Category("Long")]
internal sealed class ReplicaFieldExpiryTests() : FreshCluster(0)
{
    private const string Time = "4102444800000";
    private const string Sooner = "4102444700000";

    private static readonly string[] Before =
    [
        "HSET hash stays 1 goes 2 number 1.5", $"HPEXPIREAT hash {Time} FIELDS 2 goes number", "SELECT 3",
        "HSET hash a 1 b 2", $"HPEXPIREAT hash {Sooner} FIELDS 1 a", "SELECT 0", "SET string raft-field-times",
    ];

    private static readonly string[] Later =
    [
        $"HPEXPIREAT hash {Sooner} FIELDS 1 goes", "HINCRBYFLOAT hash number 1", "HINCRBY hash stays 1",
        $"HSETEX hash PXAT {Time} FIELDS 3 x 1 y 2 z 1", "HPERSIST hash FIELDS 1 x",
        $"HGETEX hash PXAT {Sooner} FIELDS 1 y", "HGETEX hash PERSIST FIELDS 1 z", "HSET other f 1",
        $"HPEXPIREAT other {Time} FIELDS 1 f", "COPY other copied", "RENAME other moved",
        "HSET brief f 1 g 1", "HPEXPIRE brief 1 FIELDS 1 f", "SELECT 3", "HSET hash a 3",
    ];

    private static readonly string[] Hashes = ["hash", "copied", "moved", "brief"];

    [TestCase(RealRedis.RedisServer, false)]
    [TestCase(RealRedis.Valkey, true)]
    [TestCase(RealRedis.Redis8, true)]
    public async Task AReplica_GetsFieldExpiriesAfterItsFullSyncAndLater(string program, bool hasFieldTimes)
    {
        using RealRedis replica = await RealRedis.StartAsync(program, ClientProfile.Plain);
        TestNode node = await StartAsync();
        await replica.AskAsync("REPLICAOF", "127.0.0.1", $"{node.Port}");
        await AssertAlikeAsync(node, replica, hasFieldTimes);

        await RunAsync(node, Later);
        await Eventually.TrueAsync("the field to expire",
            async () => await node.AskAsync("HEXISTS", "brief", "f") == ":0");
        await AssertAlikeAsync(node, replica, hasFieldTimes);

        // The replica resumes at its offset, also under the replication id of its full sync.
        await node.AskAsync("CLIENT", "KILL", "TYPE", "replica");
        await node.AskAsync("SET", "after", "1");
        await AssertAlikeAsync(node, replica, hasFieldTimes);
        Assert.That(replica.Log.Split("Full resync from "), Has.Length.EqualTo(2));
        Assert.That(replica.Log, Does.Not.Contain("CRITICAL"));
    }

    [Test]
    public async Task AnRdbFile_HasFieldExpiries_UnlessItIsForAnOlderRedis()
    {
        string? program = InstalledProgram.Find("redis-cli");
        if (program is null)
            Assert.Ignore("redis-cli is not installed");

        TestNode node = await StartAsync();
        string directory = Directory.CreateDirectory(Path.Combine(Cluster.Root, "new")).FullName;
        string file = Path.Combine(directory, "dump.rdb");
        await ExternalProcess.RunAsync(program!, "-p", $"{node.Port}", "--rdb", file);
        string checker = InstalledProgram.Find("redis-check-rdb")!;
        Assert.That((await ExternalProcess.RunAsync(checker, file)).Output, Does.Contain("Invalid object type: 24"));
        TestNode copy = Cluster.Open("new", LoopbackPorts.Next());
        await copy.ReadyAsync();
        Assert.That(await copy.AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK"));
        Datasets.AssertEqual(node.Port, copy.Port);
        string[] times = await TimesAsync(() => node.ConnectAsync());
        Assert.That(await TimesAsync(() => copy.ConnectAsync()), Is.EqualTo(times));

        await node.AskAsync("CONFIG", "SET", "rdb-field-times", "no");
        await ExternalProcess.RunAsync(program!, "-p", $"{node.Port}", "--rdb", file);
        Assert.That((await ExternalProcess.RunAsync(checker, file)).Output, Does.Contain("RDB looks OK"));
    }

    [Test]
    public void TheCommandsAfterAFullSync_MustBeReceivedCompletely()
    {
        string history = new('a', 40);
        string known = DerivedReplicationId.Derive(history, 1000);
        Assert.That(known, Has.Length.EqualTo(40).And.Not.EqualTo(history));
        Assert.That(DerivedReplicationId.Resolve(known, 999, history), Is.EqualTo(known));
        Assert.That(DerivedReplicationId.Resolve(known, 1000, history), Is.EqualTo(history));
        Assert.That(DerivedReplicationId.Resolve(known, 1000, new string('b', 40)), Is.EqualTo(known));
        Assert.That(DerivedReplicationId.Resolve(history, 5, history), Is.EqualTo(history));
        Assert.That(DerivedReplicationId.Resolve("?", -1, history), Is.EqualTo("?"));
    }

    [Test]
    public void ReplicasWithoutFieldExpiries_Resync_OnceAllNodesAreUpgraded()
    {
        CommandContext context = new()
        {
            Table = new CommandTable(Node.Commands),
            Version = GroupVersion.Replication,
        };
        ReplicaFeed feed = ReplicaFeed.Of(context);
        feed.Apply(FeedPayload.Build(long.MaxValue));
        string history = feed.Backlog.ReplicationId;
        feed.OnVersionRaised(former: GroupVersion.Replication);
        Assert.That(feed.Backlog.ReplicationId, Is.EqualTo(history));

        context.Version = GroupVersion.ReplicatedFieldExpiries;
        feed.OnVersionRaised(former: GroupVersion.Replication);
        string next = feed.Backlog.ReplicationId;
        Assert.That(next, Is.Not.EqualTo(history));
        feed.OnVersionRaised(former: GroupVersion.Replication);
        Assert.That(feed.Backlog.ReplicationId, Is.EqualTo(next), "only once");
    }

    private async Task<TestNode> StartAsync()
    {
        TestNode node = await Cluster.AddAsync();
        await node.AskAsync("RAFT.CLUSTER", "INIT");
        await Cluster.SettledAsync();
        await RunAsync(node, Before);
        return node;
    }

    private static async Task RunAsync(TestNode node, string[] lines)
    {
        using TestClient client = await node.ConnectAsync();
        foreach (string line in lines)
        {
            await client.SendAsync(TestClient.Encode(Request.Parse(line)));
            Assert.That((await client.ReadAsync()).Kind, Is.Not.EqualTo('-'), line);
        }
    }

    private static async Task AssertAlikeAsync(TestNode node, RealRedis replica, bool hasFieldTimes)
    {
        await Eventually.TrueAsync("the replica to have everything", async () =>
            await replica.InfoAsync("master_link_status") == "up"
            && await replica.InfoAsync("slave_repl_offset") == await InfoField.ReadAsync(node, "master_repl_offset"));
        Datasets.AssertEqual(node.Port, replica.Port);
        if (hasFieldTimes)
        {
            Assert.That(await TimesAsync(replica.ConnectAsync),
                Is.EqualTo(await TimesAsync(() => node.ConnectAsync())));
        }
    }

    private static async Task<string[]> TimesAsync(Func<Task<TestClient>> connect)
    {
        using TestClient client = await connect();
        List<string> times = [];
        foreach (string database in new[] { "0", "3" })
        {
            await client.AskAsync("SELECT", database);
            foreach (string hash in Hashes)
            {
                times.Add(await client.AskAsync("HPEXPIRETIME", hash, "FIELDS", "9", "stays", "goes", "number", "x", "y",
                    "z", "f", "a", "b"));
            }
        }

        return [.. times];
    }
}
