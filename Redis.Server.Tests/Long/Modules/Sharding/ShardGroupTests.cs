using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Modules.Sharding;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>Two groups as RedisRaft's operators and any cluster client see them.</summary>
[TestFixture]
[Category("Long")]
internal sealed class ShardGroupTests
{
    private const string A = "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa";
    private const string B = "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb";
    private const string C = "cccccccccccccccccccccccccccccccc";
    private const string Wrong = "ERR wrong number of arguments for 'raft.shardgroup' command";
    private const string Objection = "ERR Unable to validate shard groups: ";

    private TestGroups _groups = null!;

    private TestNode One => _groups[0];

    private TestNode Other => _groups[1];

    [OneTimeSetUp]
    public async Task FormAsync() =>
        _groups = await TestGroups.FormAsync(2, 1, [.. TestCluster.ProductTiming, "--raft.response-timeout", "4000"]);

    [SetUp]
    public async Task ResetAsync()
    {
        await _groups.AssignAsync("0 16383 1 0", "");
        await One.AskAsync("FLUSHALL");
        await Other.AskAsync("FLUSHALL");
    }

    [TearDown]
    public void Report() => _groups.ReportIfFailed();

    [OneTimeTearDown]
    public void Stop() => _groups.Dispose();

    [TestCase("NONSENSE", "RAFT.SHARDGROUP supports GET/ADD/REPLACE/LINK only")]
    [TestCase("ADD", Wrong)]
    [TestCase("ADD short 0 0", "ERR shard group id must be 32 characters (argv[2])")]
    [TestCase("ADD 0123456789abcdef0123456789abcde\t 0 0",
        "ERR shard group id must have no spaces or control characters (argv[2])")]
    [TestCase($"ADD {C} x 0", "ERR failed to parse number of slots (argv[3])")]
    [TestCase($"ADD {C} 0 x", "ERR failed to parse number of nodes (argv[4])")]
    [TestCase($"ADD {C} 1 0", Wrong)]
    [TestCase($"ADD {C} 1 0 0 16384 1 0", "ERR failed to parse slot range (argv[5]:argv[8])")]
    [TestCase($"ADD {C} 1 0 5 4 1 0", "ERR failed to parse slot range (argv[5]:argv[8])")]
    [TestCase($"ADD {C} 1 0 5 5 4 0", "ERR failed to parse slot range (argv[5]:argv[8])")]
    [TestCase($"ADD {C} 1 0 5 5 1 -1", "ERR failed to parse slot range (argv[5]:argv[8])")]
    [TestCase($"ADD {C} 0 1 short h:1", "ERR node id must be 40 characters (argv[5])")]
    [TestCase($"ADD {C} 0 1 {C}00000001 nowhere", "ERR failed to parse node address (argv[6])")]
    [TestCase($"ADD {C} 1 0 5 5 1 0", "ERR invalid shardgroup configuration. Consult the logs for more info.")]
    [TestCase($"ADD {A} 0 0", "ERR Invalid ShardGroup Update")]
    [TestCase($"ADD {B} 0 0", "ERR Invalid ShardGroup Update")]
    [TestCase("REPLACE", Wrong)]
    [TestCase("REPLACE x", "ERR invalid shard group message(1)")]
    [TestCase("REPLACE 16384", "ERR invalid shard group message(1)")]
    [TestCase("REPLACE 0", "ERR invalid shard group message (extra arguments)")]
    [TestCase("REPLACE 1 short 0 0", "ERR shard group id must be 32 characters (argv[1])")]
    [TestCase($"REPLACE 1 {A} 0 0 more", "ERR invalid shard group message (extra arguments)")]
    [TestCase($"REPLACE 2 {A} 1 0 0 9 1 0 {B} 1 0 9 9 1 0", $"{Objection}shard group already owns this slot")]
    [TestCase($"REPLACE 2 {A} 1 0 0 9 2 0 {B} 1 0 9 9 1 0", $"{Objection}slot marked for resharding")]
    [TestCase($"REPLACE 2 {A} 1 0 0 9 2 0 {B} 1 0 9 9 2 0", $"{Objection}shard group already importing this slot")]
    [TestCase($"REPLACE 2 {A} 1 0 0 9 3 0 {B} 1 0 9 9 3 0", $"{Objection}shard group already migrating this slot")]
    [TestCase($"REPLACE 2 {A} 0 0 {A} 0 0", $"{Objection}a shard group is listed twice")]
    [TestCase("LINK nowhere", "ERR invalid address/port specified")]
    public async Task Errors_AreWordedAsByRedisRaft(string line, string error) =>
        Assert.That(await One.AskAsync(["RAFT.SHARDGROUP", .. line.Split(' ')]), Is.EqualTo($"-{error}"));

    [TestCase("RAFT.IMPORT 1 2 key", "ERR wrong number of arguments for 'raft.import' command")]
    [TestCase("RAFT.IMPORT x 2 key v", "ERR failed to parse raft term")]
    [TestCase("RAFT.IMPORT 1 x key v", "ERR failed to parse import migration session key")]
    [TestCase("RAFT.IMPORT 1 2 key v", "ERR not an importing slot")]
    [TestCase("RAFT.SCAN 0 x", "ERR couldn't parse slots")]
    [TestCase("RAFT.SCAN x 1", "ERR scan returned unexpected reply type")]
    [TestCase("MIGRATE - - key - - KEYS key", "ERR RedisRaft doesn't support old style single key migration")]
    [TestCase("MIGRATE - - _ - - KEYS", "ERR Didn't provide any keys to migrate")]
    [TestCase("MIGRATE - - _ - - KEYS key key1", "CROSSSLOT Keys in request don't hash to the same slot")]
    [TestCase("MIGRATE - - _ - - KEYS key", "ERR keys are not migratable")]
    public async Task Keys_GoOnlyWhereTheSlotsGo(string line, string error) =>
        Assert.That(await One.AskAsync([.. line.Split(' ').Select(word => word == "_" ? "" : word)]),
            Is.EqualTo($"-{error}"));

    /// <summary>The steps of RedisRaft's operators, with a client that follows redirections.</summary>
    [Test]
    public async Task Slots_MoveWithTheirKeys()
    {
        Assert.That(await One.AskAsync("SET", "key", "v", "PX", "1000000"), Is.EqualTo("+OK"));
        Assert.That(await One.AskAsync("RPUSH", "{key}1", "a", "b"), Is.EqualTo(":2"));
        Assert.That(await One.AskAsync("SET", "key1", "w"), Is.EqualTo("+OK"));
        Assert.That(await Other.AskAsync("GET", "key"), Is.EqualTo($"-MOVED 12539 {One.Address}"));

        await _groups.AssignAsync("0 8000 1 0, 8001 16383 3 123", "8001 16383 2 123");
        Assert.That(await One.AskAsync("GET", "key"), Is.EqualTo("$v"));
        Assert.That(await One.AskAsync("GET", "{key}2"), Is.EqualTo($"-ASK 12539 {Other.Address}"));
        Assert.That(await One.AskAsync("MGET", "key", "{key}2"), Is.EqualTo("-TRYAGAIN"));
        Assert.That(await One.AskAsync("MGET", "key", "key1"),
            Is.EqualTo("-CROSSSLOT Keys in request don't hash to the same slot"));
        Assert.That(await Other.AskAsync("SET", "{key}2", "new"), Is.EqualTo($"-MOVED 12539 {One.Address}"));
        using (TestClient client = await Other.ConnectAsync())
        {
            Assert.That(await client.AskAsync("ASKING"), Is.EqualTo("+OK"));
            Assert.That(await client.AskAsync("SET", "{key}2", "new"), Is.EqualTo("+OK"),
                "a new key in a slot that moves");
            Assert.That(await client.AskAsync("GET", "{key}2"), Is.EqualTo($"-MOVED 12539 {One.Address}"),
                "ASKING is for one request");
            Reply[] replies = await client.PipelineAsync(
                [new("ASKING"), new("MULTI"), new("GET", "{key}2"), new("INCR", "{key}n"), new("EXEC")]);
            Assert.That(ReplyText.Of(replies[^1]), Is.EqualTo("[$new, :1]"));
            foreach (Request[] transaction in (Request[][])[[new("DISCARD")], [new("NONSENSE"), new("EXEC")], [new("EXEC")]])
            {
                replies = await client.PipelineAsync([new("ASKING"), new("MULTI"), .. transaction, new("GET", "{key}2")]);
                Assert.That(ReplyText.Of(replies[^1]), Is.EqualTo($"-MOVED 12539 {One.Address}"),
                    $"ASKING ends with {transaction[^1]}");
            }
        }

        Assert.That((await ScanAsync("8001-16383")).Order(), Is.EquivalentTo(new[] { "key", "key1", "{key}1" }));
        Assert.That(await One.AskAsync("MIGRATE", "", "", "", "", "", "KEYS", "nothing", "{nothing}1"),
            Is.EqualTo("$OK"));
        Assert.That(await One.AskAsync("MIGRATE", "", "", "", "", "", "KEYS", "{key}0", "key", "{key}1"),
            Is.EqualTo("+OK"));
        Assert.That(await One.AskAsync("GET", "key"), Is.EqualTo($"-ASK 12539 {Other.Address}"));
        Assert.That(await One.AskAsync("MIGRATE", "", "", "", "", "", "KEYS", "key1"), Is.EqualTo("+OK"));
        Assert.That(await ScanAsync("8001-16383"), Is.Empty);

        await _groups.AssignAsync("0 8000 1 0", "8001 16383 1 0");
        Assert.That(await One.AskAsync("GET", "key"), Is.EqualTo($"-MOVED 12539 {Other.Address}"));
        Assert.That(await Other.AskAsync("GET", "key"), Is.EqualTo("$v"));
        Assert.That(await Other.AskAsync("LRANGE", "{key}1", "0", "-1"), Is.EqualTo("[$a, $b]"));
        Assert.That(long.Parse((await Other.AskAsync("PTTL", "key"))[1..]), Is.InRange(900_000, 1_000_000),
            "times to live are kept");
        Assert.That(await Other.AskAsync("CLUSTER", "COUNTKEYSINSLOT", "12539"), Is.EqualTo(":4"));
        Assert.That(await One.AskAsync("CLUSTER", "COUNTKEYSINSLOT", "12539"), Is.EqualTo(":0"));
    }

    [Test]
    public async Task AllKeysOfSomeSlots_GoByOneCommand()
    {
        using TestClient client = await One.ConnectAsync();
        await client.PipelineAsync([.. Enumerable.Range(0, 3000).Select(i => new Request("SET", $"key:{i}", $"{i}"))]);
        Assert.That(await client.AskAsync("RAFT.SHARDGROUP", "MIGRATE", "0-16383"),
            Is.EqualTo("-ERR keys are not migratable"));
        await _groups.AssignAsync("0 99 1 0, 100 16383 3 9", "100 16383 2 9");
        int moved = 0;
        while (await client.AskAsync("RAFT.SHARDGROUP", "MIGRATE", "0-16383") is var reply && reply != ":0")
        {
            Assert.That(reply, Does.StartWith(":"));
            moved += int.Parse(reply[1..]);
        }

        Assert.That((await One.AskAsync("DBSIZE"), await Other.AskAsync("DBSIZE")),
            Is.EqualTo(($":{3000 - moved}", $":{moved}")));
        Assert.That(moved, Is.InRange(2900, 3000));
    }

    /// <summary><see cref="MigrationLockTests"/> bounds the time for which it is locked.</summary>
    [Test]
    public async Task ALargeValue_IsChanged_WhileItMoves()
    {
        const string Fill = "local text = string.rep('x', 500) for i = 1, 5000 do redis.call('HSET', KEYS[1], ARGV[1] .. i, text) end";
        using TestClient client = await One.ConnectAsync();
        foreach (int part in Enumerable.Range(0, 4))
            Assert.That(await client.AskAsync("EVAL", Fill, "1", "{key}large", $"{part}."), Is.EqualTo("(nil)"));
        await _groups.AssignAsync("12539 12539 3 7", "12539 12539 2 7");

        Task<string> moving = One.AskAsync("MIGRATE", "", "", "", "", "", "KEYS", "{key}large");
        int count = 0;
        string reply;
        while (((reply = await client.AskAsync("HINCRBY", "{key}large", "count", "1")) == $":{count + 1}"
            || reply == "-TRYAGAIN") && moving is not { IsCompleted: true, Result: not "+OK" })
        {
            count += reply == "-TRYAGAIN" ? 0 : 1;
        }

        Assert.That(reply, Is.EqualTo($"-ASK 12539 {Other.Address}"));
        Assert.That(await moving, Is.EqualTo("+OK"));
        Assert.That(count, Is.GreaterThan(10));
        await _groups.AssignAsync("", "12539 12539 1 0");
        Assert.That(await Other.AskAsync("HGET", "{key}large", "count"), Is.EqualTo($"${count}"));
        Assert.That(await Other.AskAsync("HLEN", "{key}large"), Is.EqualTo(":20001"));
    }

    /// <summary>What an operator's program sends may arrive late, when another has gone on.</summary>
    [Test]
    public async Task Slots_ChangeOnlyForWhoKnowsThem()
    {
        Reply state = await CallAsync("RAFT.SHARDGROUP", "STATE");
        string revision = $"{state.Elements[0].AsString}";
        string[] groups = ["2", A, "1", "0", "0", "99", "1", "0", B, "0", "0"];
        string next = await One.AskAsync(["RAFT.SHARDGROUP", "REPLACEIF", revision, .. groups]);
        Assert.That(next, Does.StartWith(":").And.Not.EqualTo($":{revision}"));
        Assert.That(await One.AskAsync(["RAFT.SHARDGROUP", "REPLACEIF", revision, .. groups]),
            Is.EqualTo("-ERR the slots have changed: read them again with RAFT.SHARDGROUP STATE"));
        Assert.That(await One.AskAsync(["RAFT.SHARDGROUP", "REPLACEIF", next[1..], .. groups]), Does.StartWith(":"));
        Assert.That(await One.AskAsync("RAFT.SHARDGROUP", "REPLACEIF", "x"),
            Is.EqualTo("-ERR invalid shard group message(1)"));
    }

    [TestCase("fail-connect", "ERR failed to connect to import cluster, try again")]
    [TestCase("fail-import", "ERR failed to submit RAFT.IMPORT command, try again")]
    [TestCase("fail-unlock", "ERR Unable to unlock/delete migrated keys, try again")]
    public async Task KeysThatDidNotArrive_AreServedAsBefore(string failure, string error)
    {
        Assert.That(await One.AskAsync("SET", "key", "1"), Is.EqualTo("+OK"));
        Assert.That(await One.AskAsync("SET", "{key}gone", "1"), Is.EqualTo("+OK"));
        await _groups.AssignAsync("12539 12539 3 7", "12539 12539 2 7");
        Assert.That(await One.AskAsync("CONFIG", "SET", "raft.migration-debug", failure), Is.EqualTo("+OK"));
        Assert.That(await One.AskAsync("MIGRATE", "", "", "", "", "", "KEYS", "key", "{key}gone"),
            Is.EqualTo($"-{error}"));
        Assert.That(await One.AskAsync("CONFIG", "SET", "raft.migration-debug", "none"), Is.EqualTo("+OK"));
        Assert.That(await One.AskAsync("INCR", "key"), Is.EqualTo(":2"), "not locked");
        Assert.That(await One.AskAsync("DEL", "{key}gone"), Is.EqualTo(":1"));

        IReadOnlyList<string> left = await ScanAsync("12539");
        Assert.That(left, Is.SupersetOf(new[] { "key" }));
        Assert.That(await One.AskAsync(["MIGRATE", "", "", "", "", "", "KEYS", .. left]), Is.EqualTo("+OK"));
        await _groups.AssignAsync("", "12539 12539 1 0");
        Assert.That(await Other.AskAsync("GET", "key"), Is.EqualTo("$2"));
        Assert.That(await Other.AskAsync("EXISTS", "{key}gone"), Is.EqualTo(":0"),
            "what was deleted does not come back");
    }

    [Test]
    public async Task WhoWaitsForAKeyThatLeaves_IsToldWhereItWent()
    {
        using TestClient client = await One.ConnectAsync();
        Task<string> waiting = client.AskAsync("BLPOP", "{key}list", "0");
        await Eventually.TrueAsync("the client to wait",
            async () => (await One.AskAsync("INFO", "clients")).Contains("blocked_clients:1",
                StringComparison.Ordinal));
        await _groups.AssignAsync("12539 12539 3 7", "12539 12539 2 7");
        Assert.That(await waiting, Is.EqualTo($"-ASK 12539 {Other.Address}"));
    }

    /// <summary>Half of the keys are there already when the operator thinks better of it.</summary>
    [Test]
    public async Task AMove_CanBeTakenBack()
    {
        foreach (string key in (string[])["key", "{key}1", "{key}2"])
            Assert.That(await One.AskAsync("SET", key, "v"), Is.EqualTo("+OK"));
        await _groups.AssignAsync("0 12538 1 0, 12539 12539 3 7, 12540 16383 1 0", "12539 12539 2 7");
        Assert.That(await One.AskAsync("MIGRATE", "", "", "", "", "", "KEYS", "key"), Is.EqualTo("+OK"));
        Assert.That(await One.AskAsync("CONFIG", "SET", "raft.migration-debug", "fail-unlock"), Is.EqualTo("+OK"));
        Assert.That(await One.AskAsync("MIGRATE", "", "", "", "", "", "KEYS", "{key}1"), Does.StartWith("-ERR"));
        Assert.That(await One.AskAsync("CONFIG", "SET", "raft.migration-debug", "none"), Is.EqualTo("+OK"));

        using StringWriter output = new();
        Assert.That(Tool.Run("reshard", [Other.Address, "--back"], output), Is.Zero, $"{output}");
        Assert.That(await One.AskAsync("MGET", "key", "{key}1", "{key}2"), Is.EqualTo("[$v, $v, $v]"));
        Assert.That((await One.AskAsync("DBSIZE"), await Other.AskAsync("DBSIZE")), Is.EqualTo((":3", ":0")));
    }

    [TestCase("--slots 0-9 --to nobody", "no group is called nobody: there are aaaaaaaa")]
    public void Reshard_SaysWhatItCannotDo(string arguments, string reason)
    {
        using StringWriter output = new();
        Assert.That(Tool.Run("reshard", [One.Address, .. arguments.Split(' ')], output),
            Is.EqualTo(ExitCode.CommandFailed));
        Assert.That($"{output}", Does.Contain(reason));
    }

    [Test]
    public async Task Status_HasALineForEachGroup()
    {
        await One.AskAsync("SET", "key", "v");
        await _groups.AssignAsync("0 99 1 0, 12539 12539 3 7", "100 199 1 0, 12539 12539 2 7");
        using StringWriter output = new();
        Assert.That(Tool.Run("status", [Other.Address], output), Is.Zero);
        string[][] lines =
            [.. $"{output}".Split('\n').Select(line => line.Split(' ', StringSplitOptions.RemoveEmptyEntries))];
        Assert.That(lines.Single(words => words is [A, ..]),
            Is.EqualTo(new[] { A, One.Address, "1", "101", "1", "1" }));
        Assert.That(lines.Single(words => words is [B, ..]),
            Is.EqualTo(new[] { B, Other.Address, "1", "100", "0", "0" }));
    }

    /// <summary>From the log, and from a snapshot.</summary>
    [Test]
    public async Task GroupsAndMoves_SurviveARestart([Values] bool isCompacted)
    {
        Assert.That(await One.AskAsync("SET", "key", "v"), Is.EqualTo("+OK"));
        await _groups.AssignAsync("0 99 1 0, 12539 12539 3 7", "100 199 1 0, 12539 12539 2 7");
        Assert.That(await One.AskAsync("CONFIG", "SET", "raft.migration-debug", "fail-unlock"), Is.EqualTo("+OK"));
        Assert.That(await One.AskAsync("MIGRATE", "", "", "", "", "", "KEYS", "key"), Does.StartWith("-ERR"));
        Assert.That(await One.AskAsync("DEL", "key"), Is.EqualTo(":1"));
        if (isCompacted)
            Assert.That(await One.AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
        Assert.That(await One.TerminateAsync(), Is.Zero);
        One.Start();
        await TestGroups.LeaderAsync(_groups.Groups[0]);
        Assert.That(await One.AskAsync("RAFT.SHARDGROUP", "GET"),
            Does.Contain("[[:0, :99, :1], [:12539, :12539, :3]]"));
        Assert.That(await One.AskAsync("GET", "key"), Is.EqualTo("(nil)"), "its copy there is out of date");
        Assert.That(await ScanAsync("12539"), Is.EqualTo(["key"]));
        Assert.That(await One.AskAsync("MIGRATE", "", "", "", "", "", "KEYS", "key"), Is.EqualTo("+OK"));
        Assert.That(await Other.AskAsync("DBSIZE"), Is.EqualTo(":0"));
    }

    /// <summary>It has not applied its log again yet, which says what it gave away.</summary>
    [Test]
    public async Task ANodeThatStarts_ClaimsOnlyItsSlots()
    {
        Assert.That(await One.AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
        await _groups.AssignAsync("0 99 1 0", "100 16383 1 0");
        Assert.That(await One.TerminateAsync(), Is.Zero);
        One.Start("--raft.log-disable-apply", "yes");
        await Eventually.TrueAsync("the node to lead",
            async () => await One.TryInfoAsync() is { IsLeader: true, State: "up" });
        using TestClient program = await One.ConnectAsync(), client = await One.ConnectAsync();
        Task<string> own = program.AskAsync("RAFT.SHARDGROUP", "GET"), all = client.AskAsync("CLUSTER", "SLOTS");
        Assert.That(await One.AskAsync("CONFIG", "SET", "raft.log-disable-apply", "no"), Is.EqualTo("+OK"));
        Assert.That(await own, Does.Contain("[[:0, :99, :1]]"));
        Assert.That(await all, Does.StartWith("[[:0, :99, "));
    }

    [Test]
    public async Task SeveralGroups_HaveOneDatabase()
    {
        Assert.That(await One.AskAsync("SELECT", "1"), Is.EqualTo("-ERR SELECT is not allowed in cluster mode"));
        using TestClient client = await One.ConnectAsync();
        Reply[] replies = await client.PipelineAsync(
            [new("MULTI"), new("SELECT", "1"), new("SET", "key", "v"), new("EXEC")]);
        Assert.That(await One.AskAsync("SWAPDB", "0", "1"), Is.EqualTo("-ERR SWAPDB is not allowed in cluster mode"));
        Assert.That(ReplyText.Of(replies[^1]), Does.StartWith("[-ERR").And.EndsWith(", +OK]"));
        Assert.That(await client.AskAsync("GET", "key"), Is.EqualTo("$v"));
    }

    [Test]
    public async Task ClusterCommands_ShowAllGroups()
    {
        await _groups.AssignAsync("0 8000 1 0, 8002 8002 3 7", "8001 8001 1 0, 8002 8002 2 7");
        Assert.That(await One.AskAsync("CLUSTER", "SLOTS"), Is.EqualTo(
            $"[[:0, :8000, [$127.0.0.1, :{One.Port}, ${A}00000001, []]], [:8002, :8002, [$127.0.0.1, :{One.Port}, ${A}00000001, []]], [:8001, :8001, [$127.0.0.1, :{Other.Port}, ${B}00000001, []]]]"));
        string[] nodes = (await Other.AskAsync("CLUSTER", "NODES")).Split('\n');
        Assert.That(nodes[0],
            Does.StartWith($"${A}00000001 {One.Address}@{One.Port} master - 0 0 0 connected 0-8000 8002"));
        Assert.That(nodes[1],
            Does.StartWith($"{B}00000001 {Other.Address}@{Other.Port} myself,master - 0 0 ")
                .And.EndsWith($" connected 8001 [8002-<-{A}00000001]"));
        Assert.That(await One.AskAsync("CLUSTER", "INFO"),
            Does.Contain("cluster_state:fail").And.Contain("cluster_slots_assigned:8003").And.Contain("cluster_size:2")
                .And.Contain("cluster_known_nodes:2"));
        Assert.That(await One.AskAsync("GET", "key"), Is.EqualTo("-CLUSTERDOWN Hash slot is not served"));
        Assert.That(await One.AskAsync("RAFT.SHARDGROUP", "GET"),
            Is.EqualTo($"[${A}, [[:0, :8000, :1], [:8002, :8002, :3]], [[${A}00000001, ${One.Address}]]]"));
    }

    private async Task<IReadOnlyList<string>> ScanAsync(string slots)
    {
        List<string> found = [];
        string cursor = "0";
        do
        {
            Reply[] page = (await CallAsync("RAFT.SCAN", cursor, slots)).Elements;
            cursor = page[0].AsString;
            found.AddRange(page[1].Elements.Select(pair => pair.Elements[0].AsString));
        }
        while (cursor != "0");
        return found;
    }

    private async Task<Reply> CallAsync(params string[] words)
    {
        using TestClient client = await One.ConnectAsync();
        return await client.CallAsync(words);
    }
}
