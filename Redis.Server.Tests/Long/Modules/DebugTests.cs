using NUnit.Framework;

namespace Redis.Server.Tests.Modules;

/// <summary>The harmless DEBUG subcommands, compared with redis-server's, and those that are refused.</summary>
[TestFixture]
[Category("Long")]
internal sealed class DebugTests() : SingleNode("--enable-debug-command", "local")
{
    private static readonly string[] Types =
        ["string", "integer", "double", "null", "array", "set", "map", "attrib", "push", "verbatim", "true", "false",
            "bignum", "nonsense"];

    private static readonly string[] Lines =
    [
        "object nokey", "object", "digest x", "digest-value nokey", "digest-value", "listpack h", "listpack s",
        "listpack nokey", "quicklist s",
        "htstats x", "htstats", "htstats-key h", "htstats-key nokey", "sdslen i", "sdslen l", "sdslen nokey",
        "quicklist-packed-threshold 5g", "quicklist-packed-threshold 4293918720",
        "quicklist-packed-threshold 4293918721", "quicklist-packed-threshold 0", "stringmatch-test x",
        "quicklist-packed-threshold x",
        "error FOO", "error", "log hi", "pause-cron 0",
        "replybuffer resizing 1", "populate 3 dbg:p", "populate 3 dbg:q 10", "populate x", "populate -1",
        "populate 2 pre x", "populate", "sleep 0", "sleep x",
        "sleep", "reload x", "nonsense", "nonsense a b",
    ];

    /// <summary>The digests are those of Redis 8.8. Redis 7.0 writes these scores differently.</summary>
    [TestCase("0.1 a 19.99 b 1766809262.123 c", "791aa55b9532e4f2c92856516d059a556420e789")]
    [TestCase("1e8 a", "dddc2403b2725e5c991f1c5adc90b762a5730adf")]
    [TestCase("1700000000000 a", "3f5adfa19e0d262f90b8ac066f423f5c4d732684")]
    [TestCase("1e-7 a", "d0be7a6da9a95431e5b2f67e169255d8458af401")]
    public async Task TheDigestOfScores_IsThatOfRedis8(string members, string digest)
    {
        using TestClient client = await ConnectAsync();
        await client.AskAsync(["ZADD", digest, .. members.Split(' ')]);

        Assert.That(await client.AskAsync("DEBUG", "DIGEST-VALUE", digest), Is.EqualTo($"[+{digest}]"));
    }

    [Test]
    public async Task TheDigestOfEqualData_IsTheSame()
    {
        using OracleConnection oracle = OracleServer.Connect(2);
        using TestClient client = await ConnectAsync();
        string[] data =
        [
            "FLUSHALL", "SET text hello", "SET number 12", "SETEX brief 1000 x", "RPUSH list a 1 a", "SADD integers 3 1 2",
            "SADD words b a 7", "ZADD scores 1 a 0.5 b -inf c 1e20 d 3 5", "HSET hash f v n 1", "XADD stream 1-2 f v g 1",
            "XADD stream 5-0 f 2", "XGROUP CREATE stream readers 0", "PFADD log a b c", "SELECT 3", "SET text elsewhere",
        ];
        foreach (Request request in data.Select(Request.Parse))
        {
            oracle.Run([request]);
            await client.PipelineAsync([request]);
        }

        Request all = new("DEBUG", "DIGEST");
        Assert.That(await client.AskAsync("DEBUG", "DIGEST"), Is.EqualTo(ReplyText.Of(oracle.Run([all])[0])));
        await client.AskAsync("SELECT", "0");
        Request[] each = [new("SELECT", "0"), new("DEBUG", "DIGEST-VALUE", "text", "number", "brief", "list", "integers",
            "words", "scores", "hash", "stream", "log", "none")];
        Assert.That(ReplyText.Of((await client.PipelineAsync(each))[1]), Is.EqualTo(ReplyText.Of(oracle.Run(each)[1])));
        oracle.Run([new Request("FLUSHALL")]);
    }

    [TestCase(2)]
    [TestCase(3)]
    public async Task AValueOfEachType_IsTheSame(int version)
    {
        using TestClient client = await ConnectAsync();
        await client.CallAsync("HELLO", $"{version}");
        using IDisposable all = Assert.EnterMultipleScope();
        foreach (string type in Types)
        {
            using OracleConnection oracle = OracleServer.Connect(version);
            Request request = new("DEBUG", "PROTOCOL", type);
            Assert.That(await AnswersAsync(client, request, version), Is.EqualTo(Answers(oracle, request, version)),
                type);
        }
    }

    [Test]
    public async Task Replies_AreTheSame()
    {
        using OracleConnection oracle = OracleServer.Connect(2);
        using TestClient client = await ConnectAsync();
        Request[] data = [new("RPUSH", "l", "1"), new("SET", "s", "hello"), new("SET", "i", "12"),
            new("HSET", "h", "a", "b")];
        oracle.Run([new Request("FLUSHALL"), .. data]);
        await client.PipelineAsync(data);
        using IDisposable all = Assert.EnterMultipleScope();
        foreach (string line in Lines)
        {
            Request request = new(["DEBUG", .. line.Split(' ')]);
            Reply ours = (await client.PipelineAsync([request]))[0];
            Assert.That(ReplyText.Of(ours), Is.EqualTo(ReplyText.Of(oracle.Run([request])[0])), line);
        }

        Assert.That(await client.AskAsync("GET", "dbg:q:2"),
            Is.EqualTo(ReplyText.Of(oracle.Run([new Request("GET", "dbg:q:2")])[0])));
        oracle.Run([new Request("FLUSHALL")]);
        const string Value = "^Value at:0x[0-9a-f]+ refcount:1 encoding:";
        const string Idle = " lru:[0-9]+ lru_seconds_idle:[0-9]+";
        Assert.That((await client.CallAsync("DEBUG", "OBJECT", "l")).AsString,
            Does.Match($"{Value}listpack serializedlength:12{Idle}$"));
        await client.CallAsync("RPUSH", "l", new string('x', 10_000));
        Assert.That((await client.CallAsync("DEBUG", "OBJECT", "l")).AsString,
            Does.Match($"{Value}quicklist serializedlength:[0-9]+{Idle} ql_nodes:2 "));
    }

    [Test]
    public async Task StringmatchFuzzTest_Completes()
    {
        using TestClient client = await ConnectAsync();
        Assert.That(await client.AskAsync("DEBUG", "STRINGMATCH-TEST"),
            Is.EqualTo("+Apparently Redis did not crash: test passed"));
    }

    [Test]
    public async Task Reload_PreservesAllData()
    {
        using TestClient client = await ConnectAsync();
        await client.PipelineAsync(
            [new("SET", "a", "1", "EX", "1000"), new("ZADD", "z", "1", "m"), new("SADD", "set", "1", "b"),
                new("HSET", "h2", "f", "v")]);
        string before = await client.AskAsync("DEBUG", "DIGEST");
        Assert.That(before, Has.Length.EqualTo(41));
        Assert.That(await client.AskAsync("DEBUG", "RELOAD"), Is.EqualTo("+OK"));
        Assert.That(await client.AskAsync("DEBUG", "DIGEST"), Is.EqualTo(before));
        Assert.That(await client.AskAsync("SISMEMBER", "set", "b"), Is.EqualTo(":1"));
        Assert.That(await client.AskAsync("TTL", "a"), Does.Match("^:(1000|9[0-9][0-9])$"));
    }

    [Test]
    public async Task ActiveExpiry_CanBeSwitchedOffAndOn()
    {
        using TestClient client = await ConnectAsync();
        Assert.That(await client.AskAsync("DEBUG", "SET-ACTIVE-EXPIRE", "0"), Is.EqualTo("+OK"));
        await client.CallAsync("FLUSHALL");
        await client.CallAsync("SET", "short", "v", "PX", "1");
        await Eventually.TrueAsync("it to be gone for readers",
            async () => await client.AskAsync("EXISTS", "short") == ":0");
        Assert.That(await client.AskAsync("DBSIZE"), Is.EqualTo(":1"));
        await client.CallAsync("DEBUG", "SET-ACTIVE-EXPIRE", "1");
        await Eventually.TrueAsync("it to be removed", async () => await client.AskAsync("DBSIZE") == ":0");
    }

    [TestCase("FAILOVER")]
    [TestCase("MIGRATE 127.0.0.1 1 k 0 1")]
    [TestCase("MODULE LOAD /x.so")]
    [TestCase("DEBUG CHANGE-REPL-ID")]
    [TestCase("DEBUG JMAP")]
    [TestCase("DEBUG SEGFAULT")]
    [TestCase("DEBUG CRASH-AND-RECOVER 10")]
    [TestCase("DEBUG MALLCTL arenas.narenas")]
    [TestCase("DEBUG CLUSTERLINK KILL all x")]
    [TestCase("DEBUG AOF-FLUSH-SLEEP 1")]
    [TestCase("DEBUG CLIENT-EVICTION")]
    public async Task InapplicableSubcommands_AreRefusedWithAReason(string line)
    {
        using TestClient client = await ConnectAsync();
        Assert.That(await client.AskAsync(line.Split(' ')),
            Does.Match("^-ERR (not supported: |RedisRaft doesn't support )."));
    }

    [TestCase("SHUTDOWN ABORT")]
    [TestCase("SHUTDOWN NONSENSE")]
    [TestCase("SHUTDOWN SAVE NOSAVE")]
    [TestCase("SHUTDOWN NOW ABORT")]
    [TestCase("LOLWUT VERSION 1")]
    [TestCase("LOLWUT VERSION x")]
    [TestCase("MODULE HELP")]
    [TestCase("MODULE NONSENSE")]
    [TestCase("SYNC x")]
    [TestCase("MIGRATE")]
    [TestCase("DEBUG")]
    [TestCase("CONFIG SET hz")]
    [TestCase("CONFIG SET hz 1 hz 2")]
    [TestCase("CONFIG SET hz 1 nonsense 2")]
    [TestCase("CONFIG SET maxmemory 10x")]
    [TestCase("CONFIG SET maxmemory 1mb maxmemory-policy nonsense")]
    [TestCase("CONFIG SET latency-tracking-info-percentiles 101")]
    [TestCase("CONFIG SET notify-keyspace-events KEAq")]
    [TestCase("CONFIG SET hash-max-listpack-entries -1")]
    [TestCase("CONFIG SET databases 3")]
    [TestCase("CONFIG SET dir /tmp")]
    [TestCase("CONFIG GET maxmemory")]
    [TestCase("CONFIG GET nonsense")]
    [TestCase("CONFIG REWRITE")]
    public async Task Texts_MatchRedis(string line)
    {
        using TestClient client = await ConnectAsync();
        ReferenceRedis.AssertReply(await client.CallAsync(line.Split(' ')), 2, new Request(line.Split(' ')));
    }

    /// <summary>
    /// Covers the commands that this node answers locally. Names that only redis-server has are skipped.
    /// </summary>
    [Test]
    public async Task CommandMetadata_MatchesRedis()
    {
        using OracleConnection oracle = OracleServer.Connect(2);
        using TestClient client = await ConnectAsync();
        string[] names =
        [
            "config", "slowlog", "latency", "memory", "module", "debug", "info", "role", "lolwut", "lastsave", "bgsave",
            "save", "bgrewriteaof", "shutdown",
            "sync", "psync", "replconf", "replicaof", "slaveof", "failover", "time", "readonly", "readwrite", "asking",
            "command", "object",
        ];
        using IDisposable all = Assert.EnterMultipleScope();
        foreach (string name in names)
        {
            Request request = new("COMMAND", "INFO", name);
            Assert.That(Rows((await client.PipelineAsync([request]))[0].Elements[0]),
                Is.EqualTo(Rows(oracle.Run([request])[0].Elements[0])), name);
        }
    }

    /// <summary>
    /// Name, arity, flags, key positions and categories of a row and its subcommands, in a defined order.
    /// </summary>
    private static IEnumerable<string> Rows(Reply row) =>
    [
        $"{row.Elements[0].AsString} {row.Elements[1].AsString} {Sorted(row.Elements[2])} {Sorted(row.Elements[6])}",
        .. row.Elements[9].Elements.SelectMany(Rows).Order(StringComparer.Ordinal),
    ];

    private static string Sorted(Reply set) =>
        string.Join(' ', set.Elements.Select(one => one.AsString).Order(StringComparer.Ordinal));

    [Test]
    public async Task Directives_HaveRedisNamesAndDefaults()
    {
        using OracleConnection oracle = OracleServer.Connect(2);
        using TestClient client = await ConnectAsync();
        Dictionary<string, string> theirs = Pairs(oracle.Run([new Request("CONFIG", "GET", "*")])[0]);
        Dictionary<string, string> ours = Pairs(await client.CallAsync("CONFIG", "GET", "*"));
        using IDisposable all = Assert.EnterMultipleScope();
        Assert.That(theirs.Keys, Is.SubsetOf(ours.Keys));
        (theirs["appendonly"], theirs["appendfsync"]) = ("yes", "always"); // they describe the Raft log
        string[] own = ["port", "bind", "dir", "databases", "save", "logfile", "enable-debug-command", "raft.addr"];
        Assert.That(theirs.Where(pair => !own.Contains(pair.Key) && ours[pair.Key] != pair.Value)
            .Select(pair => $"{pair.Key} {pair.Value}, not {ours[pair.Key]}"), Is.Empty);
    }

    private static Dictionary<string, string> Pairs(Reply map) =>
        Enumerable.Range(0, map.Elements.Length / 2)
            .ToDictionary(i => map.Elements[2 * i].AsString, i => map.Elements[2 * i + 1].AsString);

    /// <summary>In RESP3 a push and an attribute precede the reply, so read until the next PONG.</summary>
    private static async Task<string> AnswersAsync(TestClient client, Request request, int version)
    {
        await client.SendAsync(TestClient.Encode(request, new Request("PING")));
        List<string> replies = [];
        do
            replies.Add(ReplyText.Of(await client.ReadAsync()));
        while (replies[^1] != "+PONG");
        return $"{version}: {string.Join(' ', replies)}";
    }

    private static string Answers(OracleConnection oracle, Request request, int version)
    {
        List<string> replies = [.. oracle.Run([request, new Request("PING")]).Select(ReplyText.Of)];
        while (replies[^1] != "+PONG")
            replies.AddRange(oracle.Run([new Request("PING")]).Select(ReplyText.Of));
        int pongs = replies.IndexOf("+PONG");
        return $"{version}: {string.Join(' ', replies[..(pongs + 1)])}";
    }
}
