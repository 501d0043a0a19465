using Hangfire;
using Hangfire.Redis.StackExchange;

namespace Frameworks;

/// <summary>
/// A Hangfire client and server. An item is acknowledged when it is enqueued, and done when its job runs.
/// </summary>
public static class HangfireApplication
{
    private const int Workers = 2;

    private static Action<int>? _done;

    public static Func<int, Task> Start(string connection, Action<int> done, bool hasDefaults = false)
    {
        _done = done;
        ThreadPool.SetMinThreads(64, 64); // Hangfire blocks a thread for each request
        RedisStorageOptions options = hasDefaults ? new() : new() { FetchTimeout = TimeSpan.FromSeconds(1) };
        RedisStorage storage = new(connection, options);
        _ = new BackgroundJobServer(new BackgroundJobServerOptions { WorkerCount = Workers }, storage);
        BackgroundJobClient client = new(storage);
        return id => Task.Run(() => client.Enqueue(() => Run(id)));
    }

    public static void Run(int id) => _done!(id);
}
