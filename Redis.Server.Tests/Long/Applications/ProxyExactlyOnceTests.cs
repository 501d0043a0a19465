using System.Diagnostics;
using System.Net.Sockets;
using NUnit.Framework;

namespace Redis.Server.Tests.Applications;

/// <summary>
/// Libraries and frameworks connect to the proxy. They have their default settings, except for those in the table
/// of docs/clients.md.
/// </summary>
[TestFixture]
[Category("Long")]
[Category("Nightly")]
internal sealed class ProxyExactlyOnceTests : ExactlyOnceTests
{
    private const string Ioredis = "const io = new Redis(PORT, '127.0.0.1');";
    private const string NodeRedis = "const client = createClient({ url: 'redis://127.0.0.1:PORT' });";
    private const string RedisPy = "redis = Redis(host='127.0.0.1', port=PORT)";
    private const string RedisRb = "Redis.new(host: '127.0.0.1', port: PORT)";
    private const string PatientRedisRb = "Redis.new(host: '127.0.0.1', port: PORT, timeout: 25)";
    private const string GoPath = "/usr/share/gocode"; // where Debian's packages put their sources
    private const int CutsOfEachWrite = 2;
    private const int MaxCuts = 40;

    private static readonly TimeSpan Freeze = TimeSpan.FromSeconds(10); // outlasts the libraries' default timeouts
    private static readonly TimeSpan BeforeCut = TimeSpan.FromSeconds(1);

    private static readonly Row[] Rows =
    [
        Library("StackExchange.Redis", (callers, proxy) => callers.StartStackExchangeAsync(proxy.Address)),
        Library("node-redis", Sample("node", "callers.js", NodeRedis, "redis")),
        Library("ioredis-5", Sample("node", "callers.js", Ioredis, "ioredis5")),
        Library("ioredis-6", Sample("node", "callers.js", Ioredis, "ioredis")),
        Library("redis-py-4", Sample("python3", "callers.py", RedisPy, "4")),
        Library("redis-py-7", Sample("python3", "callers.py", RedisPy, "7")),
        Library("redis-py-7-asyncio", Sample("python3", "callers.py", RedisPy, "7", "asyncio")),
        Library("redis-rb-4", Sample("ruby", "callers.rb", RedisRb, "4")),
        Library("redis-rb-5", Sample("ruby", "callers.rb", PatientRedisRb, "5")) with { Setting = "timeout: 25" },
        Library("go-redis", StartGoAsync) with { Setting = "ReadTimeout: 25 * time.Second" },
        new("bull", Script("node", "queue.js", "bull", "defaults"),
            "bull:bull-walk:id\r", Command("BRPOPLPUSH", "bull:bull-walk")),
        new("BullMQ", Script("node", "queue.js", "bullmq", "defaults"),
            "bull:bullmq-walk:id\r", "bull:bullmq-walk:limiter\r"),
        new("bee-queue", Script("node", "queue.js", "bee-queue"),
            "bq:bee-queue-walk:id\r", Command("BRPOPLPUSH", "bq:")) { Setting = "checkStalledJobs(1000)" },
        new("kue", Script("node", "queue.js", "kue", "defaults"),
            Command("INCR", "q:ids"), Command("BLPOP", "q:job"), Command("ZREMRANGEBYRANK", "q:jobs")),
        new("Celery", Script("python3", "queue-celery.py"), Command("LPUSH", "celery"), Command("BRPOP", "celery")),
        new("huey", Script("python3", "queue_huey.py"), Command("LPUSH", "huey"), Command("BRPOP", "huey")),
        new("RQ", Sample("python3", "callers.py", RedisPy, "4", "rq"),
            Command("RPUSH", "rq:queue:RQ"), Command("BLPOP", "rq:queue:RQ")),
        new("Sidekiq-6", Sample("ruby", "callers.rb", RedisRb, "4", "sidekiq"),
            Command("LPUSH", "queue:Sidekiq-6"), Command("BRPOP", "queue:Sidekiq-6")),
        new("Sidekiq-7", Sample("ruby", "callers.rb", PatientRedisRb, "5", "sidekiq"),
            Command("LPUSH", "queue:Sidekiq-7"), Command("BRPOP", "queue:Sidekiq-7"))
            { Setting = "network_timeout: 25" },
        new("Hangfire", Framework("Hangfire"), Command("LPUSH", ".hangfire"), Command("RPOPLPUSH", ".hangfire"))
            { Setting = "ThreadPool.SetMinThreads(64, 64)" },
        new("Orleans", Framework("Orleans"), @"(?s)\nEVAL.*/state/"),
        new("DistributedLock", (callers, proxy) => callers.StartDistributedLockAsync(proxy.Address),
            @"DistributedLock:\d"),
        new("SignalR", Framework("SignalR"), Command("PUBLISH", ".*ItemHub")) { IsBroadcast = true },
        new("Socket.IO", Script("node", "socket-io.js", "createAdapter", "redis-adapter"),
            Command("PUBLISH", "socket.io")) { IsBroadcast = true },
        new("Socket.IO-sharded", Script("node", "socket-io.js", "createShardedAdapter", "redis-adapter"),
            Command("SPUBLISH", "socket.io")) { IsBroadcast = true },
        new("Socket.IO-streams", Script("node", "socket-io.js", "createAdapter", "redis-streams-adapter"),
            Command("XADD", "socket.io")),
    ];

    /// <summary>The pattern of a write, for each time that its reply was lost.</summary>
    private readonly List<string> _cutWrites = [];
    private string _proxyOutput = "";

    private delegate Task Starter(Callers callers, Target proxy);

    private static IEnumerable<string> Names => Rows.Select(row => row.Name).Where(IsChosenRow);

    [OneTimeSetUp]
    public async Task RunAsync()
    {
        using TestCluster cluster = await TestCluster.FormAsync(3, TestCluster.ProductTiming);
        using CuttingRelay first = new(cluster.Nodes[0].Port);
        using CuttingRelay second = new(cluster.Nodes[1].Port);
        using CuttingRelay third = new(cluster.Nodes[2].Port);
        CuttingRelay[] relays = [first, second, third];
        int port = LoopbackPorts.Next();
        using ServerProcess proxy =
            ServerProcess.Start(["proxy", .. relays.Select(relay => relay.Address), "--port", $"{port}"]);
        await Eventually.TrueAsync("the proxy to answer", () => AnswersAsync(port));
        foreach (Row row in Rows.Where(row => IsChosenRow(row.Name)))
        {
            Callers callers = new(row.Name, row.IsQueue) { IsBroadcast = row.IsBroadcast };
            await callers.FillAsync(await cluster.LeaderAsync());
            await AddAsync(row.Name, callers, _ => true,
                () => row.Start(callers, new Target(row.Name, port, cluster.Root)));
        }

        await UnderLoadAsync(async () =>
        {
            await InjectAsync(Restart, cluster, () => FailNodesAsync(cluster, relays, RestartAsync));
            await InjectAsync(Cut, cluster, () => CutAfterCommitsAsync(relays));
            await InjectAsync("crash", cluster, () => FailNodesAsync(cluster, relays, CrashAsync));
            await InjectAsync("freeze", cluster,
                () => FailNodesAsync(cluster, relays, node => FreezeAsync(Freeze, node)));
        });
        _proxyOutput = proxy.Output;
    }

    [TestCaseSource(nameof(Names))]
    public void EachCall_RunsOnce(string name)
    {
        Course course = Report(name);
        Row row = RowOf(name);
        using (Assert.EnterMultipleScope())
        {
            Assert.That(course.Counts.Keys, Is.EqualTo(Faults), $"survived; the proxy printed:\n{_proxyOutput}");
            foreach ((string fault, CallCounts counts) in course.Counts)
            {
                Assert.That((counts.Doubled, counts.Failed), Is.EqualTo((0, 0)), $"doubled and failed: {fault}");
                Assert.That(counts.Lost, Is.Zero, $"lost: {fault}");
            }

            if (Faults.Contains(Cut))
                Assert.That(Uncut(row), Is.Empty, "writes that were not cut after their commit");
            if (row.Setting is not null)
                Assert.That(File.ReadAllText(SourceTree.PathOf("docs", "clients.md")), Does.Contain(row.Setting));
        }
    }

    private static Row RowOf(string name) => Rows.Single(row => row.Name == name);

    /// <summary>A pattern for a request, from its name and the beginning of its key.</summary>
    private static string Command(string name, string key) => $@"\n{name}\r\n\$\d+\r\n{key}";

    private static Row Library(string name, Starter start) =>
        new(name, start, Command("RPUSH", $"{name}:log"), Command("B?LPOP", $"{name}:jobs")) { IsQueue = false };

    private static Starter Sample(string interpreter, string script, string sample, params string[] arguments) =>
        async (callers, proxy) =>
        {
            string file = Path.Combine(proxy.Directory, $"{proxy.Name}.sample");
            await File.WriteAllTextAsync(file, sample.Replace("PORT", $"{proxy.Port}", StringComparison.Ordinal));
            await callers.StartScriptAsync(interpreter, script, file, arguments);
        };

    private static Starter Script(string interpreter, string script, params string[] arguments) => (callers, proxy) =>
        callers.StartProgramAsync(interpreter, script, [.. arguments, $"{proxy.Port}"], proxy.Directory);

    private static Starter Framework(string name) => async (callers, proxy) => await callers.StartProgramAsync(
        "dotnet", await FrameworkProgram.PathAsync(), [name, proxy.Address, $"{LoopbackPorts.Next()}", "defaults"],
        proxy.Directory);

    private static async Task StartGoAsync(Callers callers, Target proxy)
    {
        if (InstalledProgram.Find("go") is not { } go || !Directory.Exists($"{GoPath}/src/gopkg.in/redis.v5"))
            throw new MissingDependencyException("go-redis is not installed (golang-go, golang-gopkg-redis.v5-dev).");

        string program = Path.Combine(proxy.Directory, "callers");
        string source = SourceTree.PathOf("Redis.Server.Tests", "Long", "Applications", "callers.go");
        ProcessStartInfo build = new(go, ["build", "-o", program, source]);
        build.Environment["GO111MODULE"] = "off";
        build.Environment["GOPATH"] = GoPath;
        build.Environment["GOCACHE"] = Path.Combine(proxy.Directory, "go-cache");
        (int code, string output) = await ExternalProcess.RunAsync(build, TimeSpan.FromMinutes(5));
        if (code != 0)
            throw new InvalidOperationException($"The build of callers.go failed:\n{output}");
        await callers.StartProgramAsync("env", program, [proxy.Name, proxy.Address], proxy.Directory);
    }

    private static async Task<bool> AnswersAsync(int port)
    {
        try
        {
            using TestClient client = await TestClient.ConnectAsync(port);
            return await client.AskAsync("PING") == "+PONG";
        }
        catch (Exception exception) when (exception is IOException or SocketException)
        {
            return false;
        }
    }

    /// <summary>Fails the proxy's node as a follower, then as the leader, and then another leader.</summary>
    private async Task FailNodesAsync(TestCluster cluster, CuttingRelay[] relays, Func<TestNode, Task> fail)
    {
        // A node is given by its distance from the one that the proxy uses.
        foreach ((int leader, int victim) in new[] { (1, 0), (0, 0), (1, 1) })
        {
            int used = Array.IndexOf(relays, relays.MaxBy(relay => relay.Connections));
            await MakeLeaderAsync(cluster, cluster.Nodes[(used + leader) % relays.Length]);
            await BurstAsync();
            await fail(cluster.Nodes[(used + victim) % relays.Length]);
            await cluster.SettledAsync();
            await RecoverAsync();
        }
    }

    /// <summary>Cuts connections until each write of each row has been committed and has lost its reply.</summary>
    private async Task CutAfterCommitsAsync(CuttingRelay[] relays)
    {
        for (int i = 0; i < MaxCuts; i++)
        {
            // One write of a row at a time, because the next one may wait for its reply.
            string[] writes = [.. Running.SelectMany(course => Uncut(RowOf(course.Name)).Take(1))];
            if (writes.Length == 0)
                return;

            Array.ForEach(relays, relay => relay.DropRepliesTo(writes));
            await Task.Delay(BeforeCut);
            _cutWrites.AddRange(relays.SelectMany(relay => relay.Cut()));
            await RecoverAsync();
        }
    }

    private IEnumerable<string> Uncut(Row row) =>
        row.Writes.Where(write => _cutWrites.Count(cut => cut == write) < CutsOfEachWrite);

    /// <summary>A row's name, the proxy's port, and a directory for files.</summary>
    private sealed record Target(string Name, int Port, string Directory)
    {
        public string Address => $"127.0.0.1:{Port}";
    }

    /// <summary>A program, and patterns for the writes with which it adds and takes its items.</summary>
    private sealed record Row(string Name, Starter Start, params string[] Writes)
    {
        public bool IsQueue { get; init; } = true;

        /// <summary>Whether its items are messages to subscribers.</summary>
        public bool IsBroadcast { get; init; }

        /// <summary>What its program changes from the defaults, as the manual gives it.</summary>
        public string? Setting { get; init; }
    }
}
