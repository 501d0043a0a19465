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

    /// <inheritdoc cref="Repeat"/>
    public static double Run(string row, string host, int port, int callers, TimeSpan duration, bool hasPackage)
    {
        using ConnectionMultiplexer connection = Connect(ConfigurationOptions.Parse($"{host}:{port}"), hasPackage);
        IDatabase redis = connection.GetDatabase();
        return Repeat(row, callers, duration, key => Rows[row](redis, key));
    }

    /// <exception cref="IOException">No connection was made.</exception>
    public static ConnectionMultiplexer Connect(ConfigurationOptions options, bool hasPackage)
    {
        try
        {
            return ConnectionMultiplexer.Connect(hasPackage ? options.UseRedisOnRaft() : options);
        }
        catch (RedisException exception)
        {
            throw new IOException(exception.Message, exception);
        }
    }

    /// <summary>Returns the calls a second.</summary>
    /// <exception cref="IOException">A call has failed.</exception>
    public static double Repeat(string row, int callers, TimeSpan duration, Func<RedisKey, Task<bool>> call)
    {
        Stopwatch clock = Stopwatch.StartNew();
        try
        {
            int[] calls = Task.WhenAll(Enumerable.Range(0, callers).Select(RepeatAsync)).GetAwaiter().GetResult();
            return calls.Sum() / clock.Elapsed.TotalSeconds;
        }
        catch (Exception exception) when (exception is RedisException or TimeoutException)
        {
            throw new IOException($"{row} has failed: {exception.Message}", exception);
        }

        async Task<int> RepeatAsync(int caller)
        {
            int count = 0;
            for (RedisKey key = $"key{caller}"; clock.Elapsed < duration; count++)
            {
                if (!await call(key))
                    throw new IOException($"{row} has failed");
            }

            return count;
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
