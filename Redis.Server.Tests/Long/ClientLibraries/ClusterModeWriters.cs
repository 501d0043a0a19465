using System.Diagnostics;
using System.Globalization;
using NUnit.Framework;
using StackExchange.Redis;

namespace Redis.Server.Tests.ClientLibraries;

/// <summary>
/// Clients of several libraries, each in cluster mode, that write until the key moving:stop exists. Each key has one
/// writer, which checks that it holds the last acknowledged value.
/// </summary>
internal sealed class ClusterModeWriters
{
    private const int Writers = 5;
    private const int Keys = 200;

    private static readonly TimeSpan Limit = TimeSpan.FromMinutes(4);

    private static readonly TimeSpan MaxWait = TimeSpan.FromMinutes(1);

    private readonly List<(string Library, Task<int> Writes)> _running = [];

    /// <summary>Libraries that are not installed.</summary>
    public List<string> Missing { get; } = [];

    public static async Task<ClusterModeWriters> StartAsync(IReadOnlyList<TestNode> nodes)
    {
        ClusterModeWriters clients = new();
        clients._running.Add(("StackExchange.Redis", WriteAsync(nodes)));
        string[] ports = [.. nodes.Select(node => node.Port.ToString(CultureInfo.InvariantCulture))];
        string python = File.Exists("/usr/bin/python3") ? "/usr/bin/python3" : "python3";
        await clients.StartAsync("redis-py", python, ["-c", "import redis.cluster"], ["moving.py", .. ports]);
        await clients.StartAsync("ioredis", "node", ["-e", "require('ioredis')"], ["moving.js", "ioredis", .. ports]);
        await clients.StartAsync("node-redis", "node", ["-e", "require('redis')"], ["moving.js", "redis", .. ports]);
        return clients;
    }

    /// <summary>Asserts that no client has exited so far.</summary>
    public async Task CheckAsync()
    {
        foreach ((string library, Task<int> writes) in _running.Where(one => one.Writes.IsCompleted))
            Assert.Fail($"{library} has ended after {await writes} writes");
    }

    /// <summary>Waits for the clients to see the stop key and exit.</summary>
    public async Task EndAsync()
    {
        foreach ((string library, Task<int> writes) in _running)
        {
            TestContext.Out.WriteLine($"{library}: {await writes} writes");
            Assert.That(await writes, Is.Positive, library);
        }
    }

    private static async Task<int> RunAsync(string library, string program, string[] arguments)
    {
        (int code, string output) = await ExternalProcess.RunAsync(new(program, arguments), Limit);
        Assert.That(code, Is.Zero, $"{library}: {output}");
        return int.Parse(output.Split('\n')[0], CultureInfo.InvariantCulture); // redis-py prints noise when it exits
    }

    private static async Task<int> WriteAsync(IReadOnlyList<TestNode> nodes)
    {
        ConfigurationOptions options = new()
        {
            AbortOnConnectFail = false,
            AsyncTimeout = 3_000,
            ConnectTimeout = 1_000,
        };
        foreach (TestNode node in nodes)
            options.EndPoints.Add(node.Address);

        await using ConnectionMultiplexer redis = await ConnectionMultiplexer.ConnectAsync(options);
        int writes = 0;
        await Task.WhenAll(Enumerable.Range(0, Writers).Select(async writer =>
        {
            for (int n = 1; !(bool)await CallAsync("EXISTS", "moving:stop"); n++)
            {
                for (int i = writer; i < Keys; i += Writers)
                {
                    string key = $"moving:se:{i}";
                    RedisResult found = await CallAsync("GET", key);
                    Assert.That((int)(RedisValue)found, Is.EqualTo(n - 1), $"{key}, as it was acknowledged");
                    await CallAsync("SET", key, n);
                    Interlocked.Increment(ref writes);
                    await Task.Delay(5); // leave processor time for other tests
                }
            }
        }));
        return writes;

        async Task<RedisResult> CallAsync(string command, RedisKey key, params object[] arguments)
        {
            string token = Guid.NewGuid().ToString("N");
            long start = Stopwatch.GetTimestamp();
            while (true)
            {
                try
                {
                    return await redis.GetDatabase().ExecuteAsync("RAFT.ONCE", [token, command, key, .. arguments]);
                }
                catch (Exception exception) when (Stopwatch.GetElapsedTime(start) < MaxWait
                    && exception is RedisException or RedisTimeoutException or TaskCanceledException)
                {
                    await Task.Delay(100);
                    await redis.ConfigureAsync(); // find the new leader
                }
            }
        }
    }

    private async Task StartAsync(string library, string program, string[] check, string[] arguments)
    {
        if (InstalledProgram.Find(Path.GetFileName(program)) is null
            || (await ExternalProcess.RunAsync(program, check)).Code != 0)
        {
            Missing.Add(library);
            return;
        }

        string script = Path.Combine(TestContext.CurrentContext.TestDirectory, "ClientLibraries", arguments[0]);
        _running.Add((library, RunAsync(library, program, [script, .. arguments[1..]])));
    }
}
