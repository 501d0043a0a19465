using NUnit.Framework;

namespace Redis.Server.Tests.Modules.RedisReplication;

/// <summary>What Valkey has and Redis 7.0 has not: fields that expire, newer commands, and a file format of its own.</summary>
[TestFixture]
[Category("Long")]
internal sealed class ValkeyTests() : FreshCluster(0, "--enable-debug-command", "yes")
{
    private const string Time = "4102444800000";

    private static readonly string[] Before =
    [
        "HSET hash stays 1 goes 2", $"HPEXPIREAT hash {Time} FIELDS 1 goes", "XADD stream 1-1 f v",
        "XGROUP CREATE stream group 0", "XREADGROUP GROUP group consumer STREAMS stream >", "ZADD scores 1.5 a",
        "RPUSH list a 1", "SADD words a b", "SADD numbers 1 2", "SET word value",
        "FUNCTION LOAD \"#!lua name=one\\nserver.register_function('answer', function() return 42 end)\"",
    ];

    private static readonly string[] Later =
    [
        "SET word other IFEQ value", "SET word last IFEQ other EX 1000", "MSETEX 2 a 1 b 2 EX 1000",
        "MSETEX 2 a 3 b 4 XX KEEPTTL", "DELIFEQ word nothing", "SET lock token", "DELIFEQ lock token",
        $"HSETEX hash PXAT {Time} FIELDS 2 x 1 y 2", "HSETEX hash XX KEEPTTL FIELDS 1 x 3", "HGETDEL hash FIELDS 1 y",
        "EVAL \"return server.call('set', KEYS[1], 1)\" 1 scripted",
        "GEOADD shops 1 1 inside 9 9 outside", "GEOSEARCHSTORE near shops BYPOLYGON 4 0 0 0 5 5 5 5 0",
    ];

    [Test]
    public async Task NewerCommands_AreReplicated()
    {
        using RealRedis source = await RealRedis.StartAsync(RealRedis.Valkey, ClientProfile.Plain);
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

    [Test]
    public async Task FilesAndPayloads_LoadInBothDirections()
    {
        using RealRedis valkey = await RealRedis.StartAsync(RealRedis.Valkey, ClientProfile.Plain);
        await valkey.RunAsync(Before);
        Assert.That(await valkey.AskAsync("SAVE"), Is.EqualTo("+OK"));
        string directory = Directory.CreateDirectory(Path.Combine(Cluster.Root, "new")).FullName;
        File.Copy(valkey.SavedFile, Path.Combine(directory, "dump.rdb"));
        TestNode node = Cluster.Open("new", LoopbackPorts.Next());
        await node.ReadyAsync();
        Assert.That(await node.AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK"));
        await Cluster.SettledAsync();
        await AssertAlikeAsync(valkey, node);

        using (TestClient from = await valkey.ConnectAsync(), to = await node.ConnectAsync())
        {
            byte[] payload = (await from.CallAsync("DUMP", "hash")).Text;
            byte[][] restore = [[.. "RESTORE"u8], [.. "copy"u8], [.. "0"u8], payload];
            await to.SendAsync(TestClient.Encode(new Request(restore)));
            Assert.That((await to.ReadAsync()).AsString, Is.EqualTo("OK"));
            Assert.That(await to.AskAsync("HPEXPIRETIME", "copy", "FIELDS", "2", "stays", "goes"),
                Is.EqualTo($"[:-1, :{Time}]"));
            await to.AskAsync("DEL", "copy", "hash");
            await from.AskAsync("DEL", "hash");
        }

        Assert.That(await node.AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
        using RealRedis again = await RealRedis.StartAsync(RealRedis.Valkey, ClientProfile.Plain, "--dir", directory);
        Datasets.AssertEqual(valkey.Port, again.Port);
    }

    private static async Task AssertAlikeAsync(RealRedis valkey, TestNode node)
    {
        Datasets.AssertEqual(valkey.Port, node.Port);
        string[] times = ["HPEXPIRETIME", "hash", "FIELDS", "4", "stays", "goes", "x", "y"];
        Assert.That(await node.AskAsync(times), Is.EqualTo(await valkey.AskAsync(times)));
        Assert.That(await node.AskAsync("FCALL", "answer", "0"), Is.EqualTo(":42"));
    }
}
