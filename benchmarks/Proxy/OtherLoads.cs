using System.Diagnostics;
using System.Security.Cryptography.X509Certificates;
using Benchmarks.ClientLibraries;
using Benchmarks.ClusterBenchmark;
using Benchmarks.Measuring;
using Redis.Server.Frontend.Peers;
using Redis.Server.Protocol;
using Redis.Server.Tests.Harness;
using Redis.Server.Tools;
using StackExchange.Redis;

namespace Benchmarks.Proxy;

/// <summary>
/// Large values, many keys, short connections, many subscribers and TLS, through both forms of the proxy: the command
/// against HAProxy, and the package against its library alone. All lead to the same follower.
/// </summary>
internal static class OtherLoads
{
    private const int Many = 1000;
    private const int WarmUpRounds = 2;

    private static readonly string[] Keys = [.. Enumerable.Range(0, Many).Select(number => $"small:{number}")];

    private static readonly Row[] Rows =
    [
        Set("100 KB", 100_000, callers: 10), Get("100 KB", 100_000, callers: 10),
        Set("10 MB", 10_000_000, callers: 1), Get("10 MB", 10_000_000, callers: 1),
        new("MGET of 1,000 keys", GetMany, GetMany),
        new("a connection for each GET", Reconnect, Reconnect),
        new("messages to 1,000 subscribers", Publish, Publish),
        Set("64 B with TLS", 64, callers: 50) with { HasTls = true },
        Get("64 B with TLS", 64, callers: 50) with { HasTls = true },
        Get("100 KB with TLS", 100_000, callers: 10) with { HasTls = true },
    ];

    /// <summary>Measures the rows whose name, after "other loads, FORM: ", contains the plan's selection.</summary>
    public static int Run(BenchmarkPlan plan, string directory)
    {
        (string Form, Row Row)[] selected =
        [
            .. from form in (string[])["command", "package"]
               from row in Rows
               where $"other loads, {form}: {row.Name}".Contains(plan.Only, StringComparison.OrdinalIgnoreCase)
               select (form, row),
        ];
        GoalTable table = new("form", "load", "HAProxy or the library alone, per s", "proxy, per s", "ratio");
        foreach (IGrouping<bool, (string Form, Row Row)> rows in selected.GroupBy(one => one.Row.HasTls))
            Measure(plan, Path.Combine(directory, rows.Key ? "tls" : "plain"), rows, table);

        return selected.Length == 0 ? 0 : table.Print();
    }

    private static void Measure(
        BenchmarkPlan plan, string directory, IGrouping<bool, (string Form, Row Row)> rows, GoalTable table)
    {
        using TestAuthority authority = new("benchmark");
        string[] secure = rows.Key ? authority.ServerOptions("node") : [];
        TlsFiles? tls = rows.Key ? new TlsFiles(secure[1], secure[3], secure[5]) : null;
        using X509Certificate2 certificate = authority.Issue("application");
        using MeasuredCluster cluster =
            MeasuredCluster.Start(plan.Server, 3, directory, [.. secure, .. plan.NodeOptions]);
        int[] nodes = ProxyBenchmark.PortsOf(cluster, isLeaderFirst: false);
        using Forwarder proxy = Forwarder.StartProxy(plan.Server, [nodes[0]], tls);
        using Forwarder haproxy = Forwarder.StartHaproxy(directory, nodes, tls);
        TimeSpan duration = TimeSpan.FromSeconds(plan.IsQuick ? 0.2 : 1);
        using (RespClient client = haproxy.WriteUntilAcknowledged())
            client.Call(["MSET", .. Keys.SelectMany(key => new[] { key, new string('x', 64) })]);

        foreach ((string form, Row row) in rows)
        {
            (double With, double Without)[] rounds = [.. Enumerable.Range(0, WarmUpRounds + plan.Rounds)
                .Select(_ => (RateOf(hasProxy: true), RateOf(hasProxy: false))).ToArray()[WarmUpRounds..]];
            table.Add(isMet: true, goal: null, form, row.Name, (long)Medians.Of(rounds.Select(round => round.Without)),
                (long)Medians.Of(rounds.Select(round => round.With)),
                Medians.Of(rounds.Select(round => round.With / round.Without)));

            double RateOf(bool hasProxy) => form == "command"
                ? row.AtPort(hasProxy ? proxy.Port : haproxy.Port, duration)
                : row.WithLibrary(() => StackExchangeCallers.Connect(Options(), hasProxy), duration);
        }

        ConfigurationOptions Options()
        {
            ConfigurationOptions options =
                ConfigurationOptions.Parse($"{LocalClusterPlan.Host}:{nodes[0]},ssl={rows.Key}");
            options.CheckCertificateRevocation = false;
            options.TrustIssuer(authority.Root);
            options.CertificateSelection += (_, _, _, _, _) => certificate;
            return options;
        }
    }

    private static Row Set(string size, int bytes, int callers) => new($"SET {size}",
        (port, duration) => Repeat(port, callers, duration, lines: 1, "SET", "large", new string('x', bytes)),
        (connect, duration) =>
        {
            byte[] value = new byte[bytes];
            return Repeat(connect, callers, duration, redis => redis.StringSetAsync("large", value));
        });

    private static Row Get(string size, int bytes, int callers) => new($"GET {size}",
        (port, duration) =>
        {
            using (RespClient client = RespDialer.Open(LocalClusterPlan.Host, port, TimeSpan.FromMinutes(1)))
                client.Call("SETRANGE", size, $"{bytes - 1}", "x");

            return Repeat(port, callers, duration, lines: 2, "GET", size);
        },
        (connect, duration) =>
        {
            using (ConnectionMultiplexer connection = connect())
                connection.GetDatabase().StringSetRange(size, bytes - 1, "x");

            return Repeat(connect, callers, duration, async redis =>
            {
                using Lease<byte>? value = await redis.StringGetLeaseAsync(size);
                return value?.Length == bytes;
            });
        });

    private static double GetMany(int port, TimeSpan duration) =>
        Repeat(port, callers: 10, duration, lines: 1 + (2 * Many), ["MGET", .. Keys]);

    private static double GetMany(Func<ConnectionMultiplexer> connect, TimeSpan duration)
    {
        RedisKey[] keys = [.. Keys.Select(key => (RedisKey)key)];
        return Repeat(connect, callers: 10, duration, async redis => (await redis.StringGetAsync(keys))[^1].HasValue);
    }

    private static double Reconnect(int port, TimeSpan duration) => Repeat(duration, () =>
    {
        using PipelinedLoad client = new(port, clients: 1, pipeline: 1);
        client.Run(count: 1, lines: 2, _ => ["GET", Keys[0]]);
    });

    private static double Reconnect(Func<ConnectionMultiplexer> connect, TimeSpan duration) => Repeat(duration, () =>
    {
        using ConnectionMultiplexer connection = connect();
        connection.GetDatabase().StringGet(Keys[0]);
    });

    private static double Publish(int port, TimeSpan duration)
    {
        using PipelinedLoad subscribers = new(port, Many, pipeline: 1);
        using RespClient publisher = RespDialer.Open(LocalClusterPlan.Host, port, TimeSpan.FromMinutes(1));
        subscribers.Run(Many, lines: 6, _ => ["SUBSCRIBE", "news"]);
        return Many * Repeat(duration, () =>
        {
            publisher.Call("PUBLISH", "news", "message");
            subscribers.AwaitPushes(lines: 7);
        });
    }

    /// <summary>The library has one connection for all its subscribers, so each of them gets its own channel.</summary>
    private static double Publish(Func<ConnectionMultiplexer> connect, TimeSpan duration)
    {
        using ConnectionMultiplexer connection = connect();
        ISubscriber redis = connection.GetSubscriber();
        ChannelMessageQueue[] queues =
            Task.WhenAll(Keys.Select(name => redis.SubscribeAsync(RedisChannel.Literal(name)))).Result;
        return Many * StackExchangeCallers.Repeat("PUBLISH", callers: 1, duration, async _ =>
        {
            await Task.WhenAll(queues.Select(queue => redis.PublishAsync(queue.Channel, "message")));
            await Task.WhenAll(queues.Select(queue => queue.ReadAsync().AsTask())).WaitAsync(TimeSpan.FromMinutes(1));
            return true;
        });
    }

    private static double Repeat(int port, int callers, TimeSpan duration, int lines, params string[] words)
    {
        byte[] request = RespClient.Request(words);
        using PipelinedLoad load = new(port, callers, pipeline: 1);
        load.Run(callers, lines: 1, _ => ["PING"]); // all connections have reached the node
        return load.RunFor(duration, lines, () => request);
    }

    private static double Repeat(
        Func<ConnectionMultiplexer> connect, int callers, TimeSpan duration, Func<IDatabase, Task<bool>> call)
    {
        using ConnectionMultiplexer connection = connect();
        IDatabase redis = connection.GetDatabase();
        return StackExchangeCallers.Repeat("a call", callers, duration, _ => call(redis));
    }

    private static double Repeat(TimeSpan duration, Action call)
    {
        Stopwatch clock = Stopwatch.StartNew();
        int calls = 0;
        for (; clock.Elapsed < duration; calls++)
            call();

        return calls / clock.Elapsed.TotalSeconds;
    }

    /// <summary>Both functions return a rate.</summary>
    private sealed record Row(string Name, Func<int, TimeSpan, double> AtPort,
        Func<Func<ConnectionMultiplexer>, TimeSpan, double> WithLibrary)
    {
        public bool HasTls { get; init; }
    }
}
