using NUnit.Framework;

namespace Redis.Server.Tests.Modules.RedisReplication;

/// <summary>
/// A Redis 8.8 gets the ids of producers and the released entries of streams. Older servers ignore them.
/// </summary>
[TestFixture]
[Category("Long")]
internal sealed class StreamStateOfReplicasTests() : FreshCluster(1)
{
    private static readonly string[] Keys = ["copied", "followed"];

    [TestCase(RealRedis.Redis8)]
    [TestCase(RealRedis.Valkey)]
    [TestCase(RealRedis.RedisServer)]
    public async Task AReplica_GetsStreamStateWithItsFullSyncAndLater(string program)
    {
        using RealRedis replica = await RealRedis.StartAsync(program, ClientProfile.Plain);
        TestNode node = Cluster.Nodes[0];
        await FillAsync(node, Keys[0]);
        await replica.AskAsync("REPLICAOF", "127.0.0.1", $"{node.Port}");
        await ArrivedAsync(replica, Keys[0]);
        await FillAsync(node, Keys[1]);
        await ArrivedAsync(replica, Keys[1]);
        await replica.AskAsync("REPLICAOF", "NO", "ONE");
        Assert.That(replica.Log, Does.Not.Contain("CRITICAL"));
        foreach (string key in Keys)
        {
            string[] questions =
                program != RealRedis.Redis8 ? [$"XRANGE {key} - +", $"XCLAIM {key} g d 0 1-1 2-1 JUSTID"] :
            [
                $"XADD {key} IDMP till order-0 * a 1", $"XADD {key} IDMP till order-599 * a 1",
                $"XADD {key} IDMP other recorded * a 1", $"XADD {key} IDMPAUTO till * b 2 a 1 a 1", $"XRANGE {key} - +",
                $"XPENDING {key} g",
                $"EVAL \"local i = redis.call('XINFO', 'STREAM', KEYS[1]) return {{unpack(i, 15, 22)}}\" 1 {key}",
                $"EVAL \"return #redis.call('XINFO', 'CONSUMERS', KEYS[1], 'g')\" 1 {key}",
            ];
            using TestClient ours = await node.ConnectAsync(), theirs = await replica.ConnectAsync();
            foreach (Request question in questions.Select(Request.Parse))
            {
                Assert.That(ReplyText.Of((await theirs.PipelineAsync([question]))[0]),
                    Is.EqualTo(ReplyText.Of((await ours.PipelineAsync([question]))[0])).And.Not.StartsWith("-"),
                    question.ToString());
            }
        }
    }

    [TestCase(RealRedis.Redis8)]
    [TestCase(RealRedis.Valkey)]
    [TestCase(RealRedis.RedisServer)]
    public async Task AReplica_AcceptsALowerLastId_AfterATrim(string program)
    {
        // The last two leave state that only Redis 8.8 can restore.
        string[] trims =
        [
            "XGROUP CREATE {0} g $, XTRIM {0} MAXLEN 0 ACKED",
            "XGROUP CREATE {0} g 0, XREADGROUP GROUP g c STREAMS {0} >, XNACK {0} g FAIL IDS 1 8-0, XTRIM {0} MAXLEN 0",
            "XADD {0} IDMP till order * a 1, XTRIM {0} MAXLEN 0",
        ];
        using RealRedis replica = await RealRedis.StartAsync(program, ClientProfile.Plain);
        TestNode node = Cluster.Nodes[0];
        await node.AskAsync("SET", "copy:done", "1");
        await replica.AskAsync("REPLICAOF", "127.0.0.1", $"{node.Port}");
        await ArrivedAsync(replica, "copy");
        using TestClient client = await node.ConnectAsync();
        foreach ((int number, string trim) in trims.Index())
        {
            foreach (string lastId in new[] { "0-0", "2-0" })
            {
                string key = $"trim-{number}-to-{lastId}";
                string lines = $"XADD {key} 8-0 a 1, {trim.Replace("{0}", key, StringComparison.Ordinal)}, "
                    + $"XSETID {key} {lastId}, XADD {key} 3-0 a 1, SET {key}:done 1";
                Reply[] replies = await client.PipelineAsync([.. lines.Split(", ").Select(Request.Parse)]);
                Assert.That(replies.Select(reply => ReplyText.Of(reply)), Has.None.StartsWith("-"), key);
                await ArrivedAsync(replica, key);
                Assert.That(await replica.AskAsync("XLEN", key), Is.EqualTo(":1"), key);
            }
        }

        Assert.That(replica.Log, Does.Not.Contain("CRITICAL"));
    }

    [Test]
    public async Task AnAutomaticIdOfRedis_IsRecognizedAfterMigration()
    {
        using RealRedis source = await RealRedis.StartAsync(RealRedis.Redis8, ClientProfile.Plain);
        string[] add = ["XADD", "s", "IDMPAUTO", "till", "*", "a", "1", "long", new string('x', 300), "c", ""];
        await source.RunAsync(["XADD s 1-1 a 1", "XCFGSET s IDMP-DURATION 3600"]);
        string id = await source.AskAsync(add);
        TestNode node = Cluster.Nodes[0];
        await node.AskAsync("REPLICAOF", "127.0.0.1", $"{source.Port}");
        await Eventually.TrueAsync("the copy", async () => await node.AskAsync("XLEN", "s") == ":2");
        await node.AskAsync("REPLICAOF", "NO", "ONE");
        Assert.That(await node.AskAsync(add), Is.EqualTo(id));
    }

    private static async Task FillAsync(TestNode node, string key)
    {
        string[] lines =
        [
            $"XADD {key} 1-1 a 1", $"XADD {key} 2-1 a 1", $"XGROUP CREATE {key} g 0",
            $"XREADGROUP GROUP g c STREAMS {key} >", $"XNACK {key} g FAIL IDS 1 1-1",
            $"XCFGSET {key} IDMP-DURATION 3600 IDMP-MAXSIZE 1000",
            .. Enumerable.Range(0, 600).Select(i => $"XADD {key} IDMP till order-{i} * a 1"),
            $"XADD {key} IDMPAUTO till * a 1 b 2 a 1", $"XADD {key} 99999999999999-1 a 1",
            $"XIDMPRECORD {key} other recorded 99999999999999-1", $"XNACK {key} g FAIL IDS 1 99999999999999-1 FORCE",
            $"SET {key}:done 1",
        ];
        using TestClient client = await node.ConnectAsync();
        Reply[] replies = await client.PipelineAsync([.. lines.Select(Request.Parse)]);
        Assert.That(replies.Select(reply => reply.Kind), Has.None.EqualTo('-'));
    }

    private static Task ArrivedAsync(RealRedis replica, string key) =>
        Eventually.TrueAsync(key, async () => await replica.AskAsync("EXISTS", $"{key}:done") == ":1");
}
