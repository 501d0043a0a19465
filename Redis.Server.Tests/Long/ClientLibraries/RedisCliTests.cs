using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Tests.ClientLibraries;

/// <summary>
/// The special modes of redis-cli against a live cluster, in plain text and over TLS as an ACL user. Skipped with a
/// message if redis-cli is not installed.
/// </summary>
[TestFixture(false, TestName = "RedisCliTests")]
[TestFixture(true, TestName = "RedisCliTests over TLS")]
[Category("Long")]
internal sealed class RedisCliTests(bool isSecure)
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(30);

    private readonly ClientSecurityMode _entrance = new(isSecure);
    private TestCluster _cluster = null!;
    private TestNode _leader = null!;
    private string _cli = null!;

    [OneTimeSetUp]
    public async Task FormAsync()
    {
        if (InstalledProgram.Find("redis-cli") is not { } cli)
        {
            Assert.Ignore("redis-cli is not installed.");
            return;
        }

        _cli = cli;
        _cluster = await TestCluster.FormAsync(3, _entrance.Profile, _entrance.ServerOptions);
        _leader = await _cluster.LeaderAsync();
        using TestClient client = await _leader.ConnectAsync();
        await client.PipelineAsync([
            new("SET", "string", "0123456789"), new("RPUSH", "list", "1", "2", "3"),
            new("HSET", "hash", "a", "1", "b", "2"), new("SADD", "set", "a"), new("ZADD", "zset", "1", "a"),
        ]);
    }

    [OneTimeTearDown]
    public void TearDown()
    {
        _cluster?.Dispose();
        _entrance.Dispose();
    }

    [TearDown]
    public void Report() => _cluster.ReportIfFailed();

    [Test]
    public async Task Scan_ListsTheKeys()
    {
        (int code, string output) = await RunAsync("--scan", "--pattern", "*s*");
        Assert.That((code, string.Join(' ',
            output.Split('\n', StringSplitOptions.RemoveEmptyEntries).Order(StringComparer.Ordinal))),
            Is.EqualTo((0, "hash list set string zset")));
    }

    [Test]
    public async Task BigKeys_FindsTheBiggest()
    {
        (int code, string output) = await RunAsync("--bigkeys");
        Assert.That(code, Is.Zero);
        Assert.That(output,
            Does.Contain("Biggest   list found '\"list\"' has 3 items")
                .And.Contain("Biggest string found '\"string\"' has 10 bytes"));
    }

    [Test]
    public async Task MemKeys_FindsTheKeyWithMostMemory()
    {
        (int code, string output) = await RunAsync("--memkeys");
        Assert.That(code, Is.Zero);
        Assert.That(output,
            Does.Match("Biggest   hash found '\"hash\"' has [0-9]+ bytes").And.Match("Biggest   zset found"));
    }

    [Test]
    public async Task Latency_IsMeasured()
    {
        (int code, string output) = await RunAsync("--latency", "--raw", "-i", "0.1");
        Assert.That(code, Is.Zero);
        Assert.That(output.Trim(), Does.Match(@"^[\d.]+ [\d.]+ [\d.]+ \d+$"));
    }

    [Test]
    public async Task Stat_PrintsOneLinePerInterval()
    {
        // Redirected output is buffered, so the interval must be short enough to fill a buffer.
        using ExternalProcess process = Start("--stat", "-i", "0.001");
        string? line = null;
        using CancellationTokenSource limit = new(Limit);
        for (int i = 0; i < 6; i++)
            line = await process.StandardOutput.ReadLineAsync(limit.Token);
        process.Kill();
        Assert.That(line, Does.Match(@"^\d+\s+[\d.]+[BKMG]\s+\d+\s+\d+\s+\d+ \(\+\d+\)\s+\d+"));
    }

    [Test]
    public async Task Pipe_LoadsInBulk()
    {
        using ExternalProcess process = Start("--pipe");
        byte[] requests = TestClient.Encode(
            Enumerable.Range(0, 1000).Select(i => new Request("SET", $"pipe:{i}", "v")));
        await process.StandardInput.BaseStream.WriteAsync(requests);
        process.StandardInput.Close();
        (int code, string output) = await EndAsync(process);
        Assert.That(code, Is.Zero);
        Assert.That(output, Does.Contain("errors: 0, replies: 1000"));
        Assert.That(await _leader.AskAsync(["DEL", .. Enumerable.Range(0, 1000).Select(i => $"pipe:{i}")]),
            Is.EqualTo(":1000"));
    }

    [Test]
    public async Task Rdb_CopiesTheDataToAFile()
    {
        string file = Path.Combine(TestContext.CurrentContext.WorkDirectory, "copied.rdb");
        (int code, string output) = await RunAsync("--rdb", file);
        Assert.That(code, Is.Zero, output);
        Assert.That(File.ReadAllBytes(file).AsSpan(0, 5).SequenceEqual("REDIS"u8), output);
    }

    [Test]
    public async Task FunctionsRdb_CopiesTheFunctionsAlone()
    {
        const string Library = "#!lua name=copied\nredis.register_function('copied', function() return 1 end)";
        Assert.That(await _leader.AskAsync("FUNCTION", "LOAD", "REPLACE", Library), Is.EqualTo("$copied"));
        string file = Path.Combine(TestContext.CurrentContext.WorkDirectory, "functions.rdb");
        (int code, string output) = await RunAsync("--functions-rdb", file);
        Assert.That(code, Is.Zero, output);
        using FileStream copy = File.OpenRead(file);
        Databases databases = new();
        RdbReader reader = new(copy, new DataOptions());
        reader.Load(databases);
        Assert.That(reader.Extras.Functions.Select(Encoding.UTF8.GetString), Is.EqualTo(new[] { Library }));
        Assert.That(reader.KeysRead, Is.Zero);
        Assert.That(await _leader.AskAsync("REPLCONF", "rdb-filter-only", "keys"),
            Is.EqualTo("-ERR Unsupported rdb-filter-only option: keys"));
    }

    [Test]
    public async Task ClusterBackup_CopiesTheLeadersData()
    {
        string folder = Directory.CreateTempSubdirectory("backup-").FullName;
        (int code, string output) =
            await EndAsync(StartAnywhere("--cluster", "backup", _cluster.Nodes[0].Address, folder));
        Assert.That(code, Is.Zero, output);
        Assert.That(Directory.GetFiles(folder, $"redis-node-127.0.0.1-{_leader.Port}-*.rdb"), Has.Length.EqualTo(1));
        Assert.That(Directory.GetFiles(folder), Has.Length.EqualTo(2), "and nodes.json");
        Directory.Delete(folder, recursive: true);
    }

    [Test]
    public async Task Resp3_ShowsTypes()
    {
        (int code, string output) = await RunAsync("-3", "--no-raw", "HGETALL", "hash");
        Assert.That((code, output.Trim()), Is.EqualTo((0, "1# \"a\" => \"1\"\n2# \"b\" => \"2\"")));
    }

    [TestCase("--latency-history", " seconds range")]
    [TestCase("--latency-dist", "from 1 to 9     milliseconds")]
    public async Task LatencyHistoryAndDistribution_AreShown(string option, string sign)
    {
        using ExternalProcess process = Start(option, "--no-raw", "-i", "0.1");
        using CancellationTokenSource limit = new(Limit);
        string line = "";
        while (!line.Contains(sign, StringComparison.Ordinal))
            line = await process.StandardOutput.ReadLineAsync(limit.Token) ?? throw new EndOfStreamException(line);
        process.Kill();
    }

    [Test]
    public async Task Hotkeys_ReportsItsMissingPrerequisite()
    {
        (int code, string output) = await RunAsync("--hotkeys");
        Assert.That(code, Is.Not.Zero);
        Assert.That(output, Does.Contain("An LFU maxmemory policy is not selected"));
    }

    [Test]
    public async Task Eval_RunsAFile()
    {
        string file = Path.Combine(TestContext.CurrentContext.WorkDirectory, $"{Guid.NewGuid():N}.lua");
        await File.WriteAllTextAsync(file, "return {KEYS[1], ARGV[1], redis.call('get', KEYS[1])}");
        Assert.That(await RunAsync("--eval", file, "string", ",", "more"),
            Is.EqualTo((0, "string\nmore\n0123456789\n")));
        File.Delete(file);
    }

    [TestCase("--csv", "\"1\",\"2\",\"3\"")]
    [TestCase("--json", "[\"1\",\"2\",\"3\"]")]
    [TestCase("--no-raw", "1) \"1\"\n2) \"2\"\n3) \"3\"")]
    [TestCase("--raw", "1\n2\n3")]
    public async Task Replies_UseTheRequestedOutputFormat(string format, string expected) =>
        Assert.That(await RunAsync(format, "LRANGE", "list", "0", "-1"), Is.EqualTo((0, expected + "\n")));

    [Test]
    public async Task TheLastArgument_ComesFromStandardInput()
    {
        using ExternalProcess process = Start("-x", "SET", "from-stdin");
        await process.StandardInput.WriteAsync("several\nlines");
        process.StandardInput.Close();
        Assert.That(await EndAsync(process), Is.EqualTo((0, "OK\n")));
        Assert.That(await _leader.AskAsync("GET", "from-stdin"), Is.EqualTo("$several\nlines"));
        Assert.That(await _leader.AskAsync("DEL", "from-stdin"), Is.EqualTo(":1"));
    }

    [Test]
    public async Task SubscribeAndMonitor_PrintIncomingMessages()
    {
        using ExternalProcess subscriber = Start("--csv", "SUBSCRIBE", "cli:news");
        using ExternalProcess monitor = Start("MONITOR");
        using CancellationTokenSource limit = new(Limit);
        Assert.That(await monitor.StandardOutput.ReadLineAsync(limit.Token), Is.EqualTo("OK"));
        await Eventually.TrueAsync("the subscriber",
            async () => await _leader.AskAsync("PUBLISH", "cli:news", "hello") == ":1");
        string heard = "";
        while (!heard.EndsWith("\"hello\"", StringComparison.Ordinal))
            heard = await subscriber.StandardOutput.ReadLineAsync(limit.Token) ?? throw new EndOfStreamException(heard);
        Assert.That(heard, Is.EqualTo("\"message\",\"cli:news\",\"hello\""));
        string seen = "";
        while (!seen.EndsWith("\"PUBLISH\" \"cli:news\" \"hello\"", StringComparison.Ordinal))
            seen = await monitor.StandardOutput.ReadLineAsync(limit.Token) ?? throw new EndOfStreamException(seen);
    }

    [Test]
    public async Task ClusterCall_AsksEveryNode()
    {
        (int code, string output) = await EndAsync(StartAnywhere("--cluster", "call", _leader.Address, "PING"));
        Assert.That(code, Is.Zero, output);
        foreach (TestNode node in _cluster.Nodes)
            Assert.That(output, Does.Contain($"{node.Address}: PONG"));
    }

    [TestCase("check", "[OK] All 16384 slots covered.")]
    [TestCase("info", "[OK] ")]
    public async Task ClusterSubcommands_SeeOneShard(string subcommand, string expected)
    {
        (int code, string output) = await EndAsync(StartAnywhere("--cluster", subcommand, _leader.Address));
        Assert.That(output, Does.Contain(expected).And.Contain("16384 slots | 2 slaves"));
        Assert.That(code, Is.Zero, output);
    }

    private ExternalProcess StartAnywhere(params string[] arguments) =>
        ExternalProcess.StartPiped(new(_cli, [.. _entrance.CliArguments, .. arguments]));

    private ExternalProcess Start(params string[] arguments) => StartAnywhere(["-p", $"{_leader.Port}", .. arguments]);

    private Task<(int Code, string Output)> RunAsync(params string[] arguments) => EndAsync(Start(arguments));

    private static async Task<(int Code, string Output)> EndAsync(ExternalProcess process)
    {
        using (process)
            return await process.EndAsync(Limit);
    }
}
