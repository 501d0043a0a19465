using NUnit.Framework;

namespace Redis.Server.Tests.Engine.PubSub;

/// <summary>Notifications about fields of hashes, and about overwritten keys, are those of Redis 8.8.</summary>
[TestFixture]
[Category("Long")]
internal sealed class Redis88NotificationTests : SingleNode
{
    private static readonly string[] Hashes =
    [
        "HSET h a 1 bb 2 a 3", "HSET x|y a,b 1", "HSET \"x\\ny\" \"a\\nb\" 1", "HDEL h a zz bb",
        "HMSET h a 1 b 2 c 3 d 4 e 5",
        "HSETNX h a 1", "HSETNX h f 1", "HINCRBY h a 1", "HINCRBYFLOAT h a 1.5", "HEXPIRE h 100 FIELDS 3 a b zz",
        "HEXPIRE h 100 FIELDS 2 a c NX", "HPERSIST h FIELDS 3 a zz d", "HEXPIRE h 0 FIELDS 2 a zz",
        "HGETDEL h FIELDS 2 b zz", "HGETEX h FIELDS 3 c d zz EX 100", "HGETEX h PERSIST FIELDS 3 c e zz",
        "HGETEX h FIELDS 1 c", "HGETEX h PXAT 1 FIELDS 2 d zz", "HSETEX h FIELDS 2 a 1 b 2 EX 100",
        "HSETEX h FXX KEEPTTL FIELDS 1 b 1", "HSETEX h FNX FIELDS 1 b 1", "HSETEX h PXAT 1 FIELDS 2 a 1 q 2", "DEL h",
    ];

    private static readonly string[] Keys =
    [
        "SET s 1", "SET s 2 KEEPTTL", "RPUSH l a", "SET l 1 EX 100", "GETSET s 2", "MSET s 1 n 1", "SETNX s 1",
        "INCR s",
        "INCREX s", "INCRBYFLOAT s 1.5", "APPEND s 1", "SETRANGE s 20 1", "SETBIT s 500 1", "BITFIELD s SET u8 900 1",
        "SET s 2 IFNE 1", "SADD z 1 2", "SUNIONSTORE n z", "SINTERSTORE n z", "ZADD y 1 a", "ZUNIONSTORE n 1 y",
        "ZRANGESTORE n y 0 -1", "SORT z STORE n", "BITOP NOT n s", "GEOADD g 1 1 a", "PFADD p 1", "PFADD q 2",
        "PFMERGE p q",
        "GEOSEARCHSTORE n g FROMLONLAT 1 1 BYRADIUS 10 km", "RENAME s n", "COPY n l REPLACE", "COPY z l REPLACE",
        "COPY z new", "SINTERSTORE n nothing",
    ];

    [TestCase("AKESTIV")]
    [TestCase("hI")]
    [TestCase("gKSTIV")]
    public Task FieldNotifications_MatchRedis(string classes) => CompareAsync(classes, Hashes);

    [TestCase("AEnoc")]
    [TestCase("Kc")]
    public Task OverwriteNotifications_MatchRedis(string classes) => CompareAsync(classes, Keys);

    [Test]
    public async Task AnExpiredField_IsNamed()
    {
        using TestClient client = await ConnectAsync(), subscriber = await ConnectAsync();
        await client.AskAsync("CONFIG", "SET", "notify-keyspace-events", "hT");
        await subscriber.AskAsync("SUBSCRIBE", "__subkeyevent@0__:hexpired");
        await client.AskAsync("HSETEX", "brief", "PX", "1", "FIELDS", "1", "field", "1");
        Assert.That((await subscriber.ReadAsync()).Elements[2].AsString, Is.EqualTo("5:brief|5:field"));
    }

    private static async Task<List<string>> MessagesAsync(Func<Task<TestClient>> connect, string classes,
        string[] lines)
    {
        using TestClient client = await connect(), subscriber = await connect();
        await client.AskAsync("FLUSHALL");
        Assert.That(await client.AskAsync("CONFIG", "SET", "notify-keyspace-events", classes), Is.EqualTo("+OK"));
        List<string> messages = [await client.AskAsync("CONFIG", "GET", "notify-keyspace-events")];
        await subscriber.AskAsync("PSUBSCRIBE", "*");
        Reply[] replies = await client.PipelineAsync(
            [.. lines.SelectMany(line => new[] { Request.Parse(line), new("PUBLISH", "done", line) })]);
        Assert.That(replies.Select(reply => reply.Kind), Has.None.EqualTo('-'));
        while (messages[^1] != $"done {lines[^1]}")
            messages.Add(string.Join(' ', (await subscriber.ReadAsync()).Elements[2..].Select(part => part.AsString)));
        return messages;
    }

    private async Task CompareAsync(string classes, string[] lines)
    {
        using RealRedis redis = await RealRedis.StartAsync(RealRedis.Redis8, ClientProfile.Plain);
        Assert.That(await MessagesAsync(ConnectAsync, classes, lines),
            Is.EqualTo(await MessagesAsync(redis.ConnectAsync, classes, lines)));
    }
}
