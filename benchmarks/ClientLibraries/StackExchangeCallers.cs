using System.Diagnostics;
using StackExchange.Redis;

namespace Benchmarks.ClientLibraries;

/// <summary>Concurrent callers on one multiplexer of StackExchange.Redis, with its defaults.</summary>
internal static class StackExchangeCallers
{
    private static readonly TimeSpan Expiry = TimeSpan.FromMinutes(1);

    /// <summary>What one caller repeats with its own key. Each call returns whether it has succeeded.</summary>
    public static OrderedDictionary<string, Func<IDatabase, RedisKey, Task<bool>>> Rows { get; } = new()
    {
        ["StackExchange.Redis: SET"] = (redis, key) => redis.StringSetAsync(key, "value"),
        ["StackExchange.Redis: transaction"] = (redis, key) => IncrementAsync(redis, key, condition: null),
        ["StackExchange.Redis: transaction with a condition"] = (redis, key) =>
            IncrementAsync(redis, key, Condition.StringNotEqual(key, "closed")),
        ["StackExchange.Redis: take, extend and release a lock"] = async (redis, key) =>
            await redis.LockTakeAsync(key, "owner", Expiry)
            && await redis.LockExtendAsync(key, "owner", Expiry)
            && await redis.LockReleaseAsync(key, "owner"),
        ["StackExchange.Redis: script"] = async (redis, key) =>
            (long)await redis.ScriptEvaluateAsync("return redis.call('INCR', KEYS[1])", [key]) > 0,
    };

    /// <summary>Returns the calls a second.</summary>
    /// <exception cref="IOException">A call has failed.</exception>
    public static double Run(string row, string host, int port, int callers, TimeSpan duration, bool hasPackage)
    {
        try
        {
            ConfigurationOptions options = ConfigurationOptions.Parse($"{host}:{port}");
            if (hasPackage)
                options.UseRedisOnRaft();

            using ConnectionMultiplexer connection = ConnectionMultiplexer.Connect(options);
            IDatabase redis = connection.GetDatabase();
            Stopwatch clock = Stopwatch.StartNew();
            int[] calls = Task.WhenAll(Enumerable.Range(0, callers).Select(RepeatAsync)).GetAwaiter().GetResult();
            return calls.Sum() / clock.Elapsed.TotalSeconds;

            async Task<int> RepeatAsync(int caller)
            {
                int count = 0;
                for (RedisKey key = $"key{caller}"; clock.Elapsed < duration; count++)
                {
                    if (!await Rows[row](redis, key))
                        throw new IOException($"{row} has failed at port {port}");
                }

                return count;
            }
        }
        catch (Exception exception) when (exception is RedisException or TimeoutException)
        {
            throw new IOException($"{row} has failed at port {port}: {exception.Message}", exception);
        }
    }

    private static Task<bool> IncrementAsync(IDatabase redis, RedisKey key, Condition? condition)
    {
        ITransaction transaction = redis.CreateTransaction();
        if (condition is not null)
            transaction.AddCondition(condition);

        _ = transaction.StringIncrementAsync(key);
        _ = transaction.KeyExpireAsync(key, Expiry);
        return transaction.ExecuteAsync();
    }
}
