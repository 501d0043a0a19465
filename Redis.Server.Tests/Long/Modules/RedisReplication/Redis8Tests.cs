using NUnit.Framework;

namespace Redis.Server.Tests.Modules.RedisReplication;

/// <summary>A cluster that follows a Redis 8.8 takes every write that 7.0 does not have.</summary>
[TestFixture]
[Category("Long")]
internal sealed class Redis8Tests() : FreshCluster(0, "--enable-debug-command", "yes")
{
    private static readonly string[] Before =
    [
        "SET text v", "SET a 1", "SET b 3", "XADD stream 1-1 f v", "XADD stream 2-1 f v", "XADD stream 3-1 f v",
        "XADD stream 4-1 f v", "XGROUP CREATE stream group 0", "XREADGROUP GROUP group one COUNT 3 STREAMS stream >",
        "XADD produced IDMP known first * f v", "HSETEX hash EX 1000 FIELDS 2 f 1 g 2", "ZADD scores 1 a 2 b",
    ];

    private static readonly string[] Later =
    [
        "DELEX text IFEQ other", "DELEX text IFEQ v", "DELEX none", "BITOP DIFF bits a b", "BITOP ONE one a b",
        "BITOP ANDOR andor a b", "XNACK stream group FAIL IDS 1 3-1", "XNACK stream group FATAL IDS 1 2-1 RETRYCOUNT 5",
        "XACKDEL stream group DELREF IDS 1 1-1", "XDELEX stream ACKED IDS 2 2-1 4-1", "XDELEX stream KEEPREF IDS 1 2-1",
        "XADD produced IDMP known first * f v", "XADD produced IDMP known second * f v",
        "XADD produced IDMPAUTO known * f w", "XADD produced IDMPAUTO known * f w",
        "XADD stream KEEPREF MAXLEN ~ 100 LIMIT 10 * f v", "XTRIM stream MAXLEN = 2 ACKED", "XTRIM stream MAXLEN = 2 DELREF",
        "XCFGSET produced IDMP-DURATION 100 IDMP-MAXSIZE 10", "INCREX number BYINT 5 UBOUND 10 EX 1000",
        "INCREX number BYFLOAT 0.5", "SET a 2 IFEQ 1 EX 1000", "SET a 3 IFNE 1 KEEPTTL", "MSETEX 2 x 1 y 2 EX 1000",
        "HSETEX hash FNX EX 1000 FIELDS 1 h 3", "HINCRBYFLOAT hash f 1.5", "HGETEX hash PERSIST FIELDS 1 g",
        "HGETDEL hash FIELDS 1 h", "ZUNIONSTORE counts 2 scores scores AGGREGATE COUNT",
        "HSETEX hash FIELDS 1 h 4 EX 1000", "HEXPIRE hash 2000 FIELDS 1 g NX",
    ];

    [Test]
    public async Task NewerCommands_AreReplicated()
    {
        using RealRedis source = await RealRedis.StartAsync(
            RealRedis.Redis8, ClientProfile.Plain, "--enable-debug-command", "yes");
        await source.RunAsync(Before);
        TestNode node = await Cluster.AddAsync();
        await node.AskAsync("RAFT.CLUSTER", "INIT");
        await Cluster.SettledAsync();
        await node.AskAsync("REPLICAOF", "127.0.0.1", $"{source.Port}");
        await source.WaitForReplicaAsync();
        await AssertAlikeAsync(source, node);

        await source.RunAsync(Later);
        await source.WaitForReplicaAsync();
        await AssertAlikeAsync(source, node);
    }

    private static async Task AssertAlikeAsync(RealRedis source, TestNode node)
    {
        Datasets.AssertEqual(source.Port, node.Port);
        string[][] questions =
        [
            ["DEBUG", "DIGEST"], ["HPEXPIRETIME", "hash", "FIELDS", "3", "f", "g", "h"],
            ["XPENDING", "stream", "group"],
        ];
        foreach (string[] question in questions)
            Assert.That(await node.AskAsync(question), Is.EqualTo(await source.AskAsync(question)), question[0]);
    }
}
