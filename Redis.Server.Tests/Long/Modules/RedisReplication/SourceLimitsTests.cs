using NUnit.Framework;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Tests.Modules.RedisReplication;

/// <summary>Data that the replicated Redis has accepted is never rejected by this server's limits.</summary>
[TestFixture]
[Category("Long")]
internal sealed class SourceLimitsTests() : FreshCluster(0)
{
    [Test]
    public async Task OversizedData_AndMasterOnlyCommands_AreReplicated()
    {
        using FakeMaster master = new(output =>
        {
            output.Raw([(byte)RdbOpcode.SelectDb, 30]);
            RdbFile.WriteKey(output, "copied"u8, RdbType.String, expiry: -1);
            output.String("value"u8);
        });
        TestNode node = await FollowAsync(master, "--databases", "4", "--proto-max-bulk-len", "1mb");
        string[] said =
        [
            "SELECT 0", "XADD s 1-1 f v", "XADD s 2-1 f v", "XADD s MAXLEN = 2 LIMIT 50 3-1 f v",
            "XTRIM s MAXLEN = 1 LIMIT 50", "SETRANGE long 2000000 x", "SELECT 20", "SET far 1", "MOVE far 21",
            "SELECT 0", "RPUSH list 1", "SET weight1 \t5", "SORT list BY weight* STORE sorted", "SET mark 1",
        ];
        foreach (string line in said)
            await master.SayAsync(line);

        using TestClient client = await node.ConnectAsync();
        await Eventually.TrueAsync("all of it", async () => await client.AskAsync("GET", "mark") == "$1");
        Assert.That(await client.AskAsync("XRANGE", "s", "-", "+"), Is.EqualTo("[[$3-1, [$f, $v]]]"));
        Assert.That(await client.AskAsync("STRLEN", "long"), Is.EqualTo(":2000001"));
        Assert.That(await client.AskAsync("LRANGE", "sorted", "0", "-1"), Is.EqualTo("[$1]"));
        foreach ((string database, string key, string value) in new[] { ("21", "far", "$1"), ("30", "copied", "$value") })
        {
            Assert.That(await client.AskAsync("SELECT", database), Is.EqualTo("+OK"));
            Assert.That(await client.AskAsync("GET", key), Is.EqualTo(value));
        }

        Assert.That(await client.AskAsync("SELECT", "20"), Is.EqualTo("-ERR DB index is out of range"));

        // The limits still apply to this cluster's own clients.
        await client.AskAsync("REPLICAOF", "NO", "ONE");
        await client.AskAsync("SELECT", "0");
        Assert.That(await client.AskAsync("XTRIM", "s", "MAXLEN", "=", "1", "LIMIT", "50"), Does.StartWith("-ERR"));
        Assert.That(await client.AskAsync("SETRANGE", "long", "2000000", "x"), Does.StartWith("-ERR"));
        Assert.That(await client.AskAsync("MOVE", "long", "21"), Does.StartWith("-ERR"));
    }

    [Test]
    public async Task UnsupportedData_IsReported_BeforeAnythingHasChanged()
    {
        using FakeMaster old = new(output =>
        {
            output.Byte((byte)RdbOpcode.ModuleAux);
            output.Length(0x45e25238df912c03); // ReJSON-RL
            output.Byte(0);
        });
        TestNode node = await FollowAsync(old);
        Assert.That(await RefusalAsync(node), Does.Contain("module 'ReJSON-RL'"));
        Assert.That(await node.AskAsync("GET", "own"), Is.EqualTo("$1"));

        // The same when it appears later in the stream.
        using FakeMaster master = new(_ => { });
        await node.AskAsync("REPLICAOF", "NO", "ONE");
        await node.AskAsync("REPLICAOF", "127.0.0.1", $"{master.Port}");
        await master.SayAsync("SET fine 1");
        await master.SayAsync("NEWEST fine 2");
        Assert.That(await RefusalAsync(node), Does.Contain("'NEWEST', which this server does not have"));
        Assert.That(await node.AskAsync("GET", "fine"), Is.EqualTo("$1"));
    }

    private async Task<TestNode> FollowAsync(FakeMaster master, params string[] options)
    {
        TestNode node = await Cluster.AddAsync(options);
        await node.AskAsync("RAFT.CLUSTER", "INIT");
        await Cluster.SettledAsync();
        await node.AskAsync("SET", "own", "1");
        Assert.That(await node.AskAsync("REPLICAOF", "127.0.0.1", $"{master.Port}"), Is.EqualTo("+OK"));
        return node;
    }

    private static Task<string> RefusalAsync(TestNode node) => Eventually.GetAsync("a refusal", async () =>
    {
        using TestClient client = await node.ConnectAsync();
        return (await client.CallAsync("INFO", "replication")).AsString.Split("\r\n")
            .FirstOrDefault(line => line.StartsWith("master_refusal:", StringComparison.Ordinal));
    });
}
