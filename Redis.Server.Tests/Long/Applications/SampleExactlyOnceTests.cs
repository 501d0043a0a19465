using System.Text.RegularExpressions;
using NUnit.Framework;
using Redis.Server.Tests.Documents.Walks;

namespace Redis.Server.Tests.Applications;

/// <summary>Libraries without the proxy: the samples of the manual, and plain clients of a balancer.</summary>
/// <remarks>
/// The balancer prefers the first node, and then the second. So the clients' node is known: they move to the second
/// node when the first fails, and return when the second fails. Sentinel clients follow the leader.
/// </remarks>
[TestFixture]
[Category("Long")]
[Category("Nightly")]
internal sealed class SampleExactlyOnceTests : ExactlyOnceTests
{
    private const string Section = "Libraries";
    private const string Ioredis = "const io = new Redis({ host: 'redis.example', port: 6379, "
        + "maxRetriesPerRequest: null, blockingTimeoutGrace: 25000 });";

    private const string RedisPy = "redis = Redis(host='redis.example', port=6379, socket_timeout=25)";
    private const string RedisRb = "redis = Redis.new(host: 'redis.example', port: 6379, timeout: 25)";
    private const string DotNet = "dotnet";
    private const int WritesBeforeCut = 4;

    private static readonly TimeSpan Freeze = TimeSpan.FromSeconds(27); // outlasts the balancer's and samples' timeouts
    private static readonly TimeSpan Outage = TimeSpan.FromSeconds(30);

    private static readonly Row[] Rows =
    [
        new("ioredis-5", "node", "callers.js", Ioredis, "ioredis5") { Resends = true },
        new("ioredis-6", "node", "callers.js", Ioredis, "ioredis") { Resends = true },
        new("ioredis-6-sentinel", "node", "callers.js", "// ioredis", "ioredis"),
        new("BullMQ", "node", "callers.js", Ioredis, "ioredis", "bullmq") { IsQueue = true },
        new("node-redis", "node", "callers.js", "// node-redis", "redis"),
        new("redis-py-4", "python3", "callers.py", RedisPy, "4"),
        new("redis-py-7", "python3", "callers.py", RedisPy, "7") { Resends = true },
        new("redis-py-7-sentinel", "python3", "callers.py", "# redis-py", "7"),
        new("redis-rb-4", "ruby", "callers.rb", RedisRb, "4") { Resends = true },
        new("redis-rb-5", "ruby", "callers.rb", RedisRb, "5") { Resends = true },
        new("redis-rb-4-sentinel", "ruby", "callers.rb", "# redis-rb", "4"),
        new("Sidekiq-7", "ruby", "callers.rb", RedisRb, "5", "sidekiq") { IsQueue = true },
        new("StackExchange.Redis", DotNet, "", "ConnectionMultiplexer.Connect"),
    ];

    private static IEnumerable<string> Names => Rows.Select(row => row.Name).Where(IsChosenRow);

    [OneTimeSetUp]
    public async Task RunAsync()
    {
        using TestCluster cluster = await TestCluster.FormAsync(3, TestCluster.ProductTiming);
        using HaProxy balancer = await HaProxy.StartAsync(cluster, "first");
        using Relay relay = new(long.MaxValue) { Target = balancer.Port, ForwardsHalfClose = true };
        relay.Begin();
        foreach (Row row in Rows.Where(row => IsChosenRow(row.Name)))
        {
            Callers callers = new(row.Name, row.IsQueue);
            await AddAsync(row.Name, callers, fault => fault == Restart, () => StartAsync(row, callers, cluster, relay.Port));
        }

        await UnderLoadAsync(async () =>
        {
            await InjectAsync(Restart, cluster, () => FailNodesAsync(cluster, 3, RestartAsync));
            await InjectAsync(Cut, cluster, () => CutAfterCommitAsync(cluster, relay));
            await InjectAsync("crash", cluster, () => FailNodesAsync(cluster, 3, CrashAsync));
            await InjectAsync("freeze", cluster, () => FailNodesAsync(cluster, 2, node => FreezeAsync(Freeze, node)));
            await InjectAsync("outage", cluster, () => StopMajorityAsync(cluster));
        });
    }

    [TestCaseSource(nameof(Names))]
    public void TheSample_DoesWhatTheManualSays(string name)
    {
        Course course = Report(name);
        Row row = RowOf(name);

        // A queue's worker may end at any fault but a clean restart.
        bool mayEnd = row.IsQueue;
        Assert.That(course.Counts.Keys, Is.SupersetOf(Faults.Where(fault => !mayEnd || fault == Restart)), "survived");
        using (Assert.EnterMultipleScope())
        {
            foreach ((string fault, CallCounts counts) in course.Counts)
            {
                if (fault == Restart)
                    Assert.That((counts.Doubled, counts.Lost), Is.EqualTo((0, 0)), $"doubled and lost: {fault}");
                if (row.Resends && fault == Cut)
                    Assert.That(counts.Doubled, Is.Positive, "the control finds a doubled write");
            }
        }
    }

    private static Row RowOf(string name) => Rows.Single(row => row.Name == name);

    private static async Task StartAsync(Row row, Callers callers, TestCluster cluster, int balancerPort)
    {
        Page page = Page.ReadAll("direct-connections.md");
        await callers.FillAsync(await cluster.LeaderAsync());
        if (row.Interpreter == DotNet)
        {
            string call = WithAddresses(page.Inline(Section, row.Sample), cluster, balancerPort);
            await callers.StartStackExchangeAsync(call.Split('"')[1]);
            return;
        }

        string sample = row.Sample is Ioredis or RedisPy or RedisRb ? row.Sample : page.Block(Section, row.Sample);
        string file = Path.Combine(cluster.Root, $"{row.Name}.sample");
        await File.WriteAllTextAsync(file, WithAddresses(sample, cluster, balancerPort));
        await callers.StartScriptAsync(row.Interpreter, row.Script, file, row.Arguments);
    }

    private static string WithAddresses(string sample, TestCluster cluster, int balancerPort)
    {
        int[] ports = sample.Contains("redis.example", StringComparison.Ordinal)
            ? [balancerPort]
            : [.. cluster.Nodes.Select(node => node.Port)];
        int next = 0;
        string withPorts = Regex.Replace(sample, "6379", _ => $"{ports[next++ % ports.Length]}");
        return Regex.Replace(withPorts, @"redis\.example|node[123]", "127.0.0.1");
    }

    /// <summary>Fails the clients' node as a follower, then as the leader, and then a leader without them.</summary>
    private async Task FailNodesAsync(TestCluster cluster, int count, Func<TestNode, Task> fail)
    {
        for (int i = 0; i < count; i++)
        {
            await MakeLeaderAsync(cluster, cluster.Nodes[Math.Max(i, 1)]);
            await BurstAsync();
            await fail(cluster.Nodes[i]);
            await cluster.SettledAsync();
            await RecoverAsync();
        }
    }

    private async Task StopMajorityAsync(TestCluster cluster)
    {
        await MakeLeaderAsync(cluster, cluster.Nodes[1]);
        await BurstAsync();
        await FreezeAsync(Outage, cluster.Nodes[1], cluster.Nodes[2]);
        await cluster.SettledAsync();
        await RecoverAsync();
    }

    /// <summary>Ends the balancer's connections when writes have been committed whose replies were discarded.</summary>
    private async Task CutAfterCommitAsync(TestCluster cluster, Relay relay)
    {
        TestNode leader = await cluster.LeaderAsync();
        Callers[] watched =
            [.. Running.Where(course => RowOf(course.Name).Resends).Select(course => course.Callers)];
        Task<int[]> LengthsAsync() => Task.WhenAll(watched.Select(callers => callers.LogLengthAsync(leader)));

        IsLoaded = false;
        await Eventually.TrueAsync("all calls to be answered",
            () => Task.FromResult(watched.All(callers => callers.Unanswered == 0)));
        relay.DropReplies();
        int[] before = await LengthsAsync();
        Array.ForEach(Running, course => course.Callers.Burst());
        await Eventually.TrueAsync("writes to be committed",
            async () => (await LengthsAsync()).Zip(before).All(pair => pair.First >= pair.Second + WritesBeforeCut));
        relay.Cut();
        IsLoaded = true;
        await RecoverAsync();
    }

    /// <summary>A program, and its code or the first characters of its sample in the manual.</summary>
    private sealed record Row(string Name, string Interpreter, string Script, string Sample, params string[] Arguments)
    {
        /// <summary>Whether the library resends without a token, so that the cut must double a write.</summary>
        public bool Resends { get; init; }

        public bool IsQueue { get; init; }
    }
}
