using System.Collections.Concurrent;
using Hangfire;
using Hangfire.Redis.StackExchange;
using Medallion.Threading.Redis;
using Microsoft.AspNetCore.SignalR;
using Microsoft.AspNetCore.SignalR.Client;
using Microsoft.Extensions.Caching.Distributed;
using static User.Given;

namespace User;

/// <summary>
/// Keeps calls of each framework in flight. It prints a line at the start and for each line of its input, once every
/// caller has made further calls. Any failed or repeated call fails the program.
/// </summary>
public static class Frameworks
{
    private const int CallersOfEach = 3;
    private const int CallsPerStep = 10;

    private static readonly string Prefix = NewKey();
    private static readonly ConcurrentDictionary<string, int> JobRuns = new();
    private static readonly ConcurrentDictionary<string, int> Messages = new();
    private static int _jobs;

    /// <summary>Makes a caller's call with this number, which counts from 1.</summary>
    private delegate Task Call(string caller, int number);

    public static void RunJob(string id) => JobRuns.AddOrUpdate(id, 1, (_, runs) => runs + 1);

    internal static async Task RunAsync()
    {
        ThreadPool.SetMinThreads(64, 64); // Hangfire blocks a thread for each request
        Call[] frameworks =
        [
            StartCache(), StartHangfire(), await StartSignalRAsync(), StartLock(),
#if VERSION_3
            StartAspire(),
#endif
        ];
        int[] counts = new int[frameworks.Length * CallersOfEach];
        bool isDone = false;
        Task[] callers = [.. Enumerable.Range(0, counts.Length).Select(caller => Task.Run(async () =>
        {
            for (; !Volatile.Read(ref isDone); counts[caller]++)
                await frameworks[caller / CallersOfEach]($"{Prefix}:{caller}", counts[caller] + 1);
        }))];

        do
        {
            int[] goals = [.. counts.Select(count => count + CallsPerStep)];
            int messages = Messages.Count;
            await UntilAsync("further calls", () => callers.Any(caller => caller.IsFaulted)
                || (Messages.Count > messages && counts.Zip(goals).All(one => one.First >= one.Second)));
            await Task.WhenAll(callers.Where(caller => caller.IsFaulted));
            Console.WriteLine("served");
        }
        while (Console.ReadLine() is not null);

        Volatile.Write(ref isDone, true);
        await Task.WhenAll(callers);
        await UntilAsync("all jobs", () => JobRuns.Count == _jobs);
        Assert.That(JobRuns.Values, Is.All.EqualTo(1));
        Assert.That(Messages.Values, Is.All.EqualTo(1));
    }

    private static void Configure(ConfigurationOptions options)
    {
        options.UseRedisOnRaft();
        options.ClientName = "frameworks";
        if (CaFile is not null)
            TlsCases.Secure(options);
    }

    private static ConfigurationOptions NewOptions() => ConfigurationOptions.Parse(Nodes).Apply(Configure);

    private static Call StartCache()
    {
        IDistributedCache cache = new ServiceCollection()
            .AddStackExchangeRedisCache(cache => cache.ConfigurationOptions = NewOptions())
            .BuildServiceProvider().GetRequiredService<IDistributedCache>();
        DistributedCacheEntryOptions sliding = new() { SlidingExpiration = TimeSpan.FromMinutes(5) };
        return async (caller, number) =>
        {
            await cache.SetStringAsync(caller, $"{number}", sliding);
            Assert.That(await cache.GetStringAsync(caller), Is.EqualTo($"{number}"));
        };
    }

#if VERSION_3
    private static Call StartAspire()
    {
        HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(settings: null);
        builder.Configuration.AddInMemoryCollection([new("ConnectionStrings:redis", Nodes)]);
        builder.AddRedisClient("redis", configureOptions: Configure);
        IServiceProvider services = builder.Build().Services;
        IDatabase redis = services.GetRequiredService<IConnectionMultiplexer>().GetDatabase();
        var health = services.GetRequiredService<Microsoft.Extensions.Diagnostics.HealthChecks.HealthCheckService>();
        return async (caller, number) =>
        {
            Assert.That(await redis.StringIncrementAsync(caller), Is.EqualTo(number));
            if (number % CallsPerStep == 0)
                Assert.That($"{(await health.CheckHealthAsync()).Status}", Is.EqualTo("Healthy"));
        };
    }
#endif

    private static Call StartHangfire()
    {
        RedisStorage storage = new(ConnectionMultiplexer.Connect(NewOptions()),
            new RedisStorageOptions { Prefix = $"{Prefix}:", FetchTimeout = TimeSpan.FromSeconds(1) });
        _ = new BackgroundJobServer(new BackgroundJobServerOptions { WorkerCount = 2 * CallersOfEach }, storage);
        BackgroundJobClient client = new(storage) { RetryAttempts = 0 };
        return async (caller, number) =>
        {
            string id = $"{caller}:{number}";
            client.Enqueue(() => RunJob(id));
            Interlocked.Increment(ref _jobs);
            await UntilAsync($"job {id}", () => JobRuns.ContainsKey(id));
        };
    }

    /// <summary>Taking a lock twice would fail, because the first time has taken it.</summary>
    private static Call StartLock()
    {
        IDatabase redis = ConnectionMultiplexer.Connect(NewOptions()).GetDatabase();
        return async (caller, _) =>
        {
            // The library waits for a tenth of the expiry, and a busy machine prolongs the pause.
            RedisDistributedLock mutex = new(caller, redis, options => options.Expiry(TimeSpan.FromMinutes(3)));
            await using RedisDistributedLockHandle? handle = await mutex.TryAcquireAsync();
            Assert.That(handle, Is.Not.Null);
        };
    }

    private static async Task<Call> StartSignalRAsync()
    {
        WebApplication sender = await StartServerAsync();
        WebApplication receiver = await StartServerAsync();
        HubConnection client = new HubConnectionBuilder().WithUrl($"{receiver.Urls.Single()}/items").Build();
        client.On("item", (string id) => { Messages.AddOrUpdate(id, 1, (_, copies) => copies + 1); });
        await client.StartAsync();
        IHubContext<ItemHub> hub = sender.Services.GetRequiredService<IHubContext<ItemHub>>();
        return (caller, number) => hub.Clients.All.SendAsync("item", $"{caller}:{number}");
    }

    private static async Task<WebApplication> StartServerAsync()
    {
        WebApplicationBuilder builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        builder.WebHost.UseUrls("http://127.0.0.1:0");
        builder.Services.AddSignalR().AddStackExchangeRedis(Nodes, backplane => Configure(backplane.Configuration));
        WebApplication server = builder.Build();
        server.MapHub<ItemHub>("/items");
        await server.StartAsync();
        return server;
    }

    public sealed class ItemHub : Hub;
}
