using StackExchange.Redis;

namespace Clients;

/// <summary>A client that finds the leader and retries requests idempotently, so that each takes effect once.</summary>
public sealed class RetryingClient(IConnectionMultiplexer redis)
{
    private static readonly string[] Again = ["MOVED", "CLUSTERDOWN", "HELD", "LOADING", "NOCLUSTER", "NOTLEADER", "TIMEOUT", "TRYAGAIN", "UNBLOCKED"];

    /// <summary>Calls a command. Keys should be of the type RedisKey: in cluster mode the library looks for them.</summary>
    public Task<RedisResult> CallAsync(string command, params object[] arguments) =>
        RepeatAsync((database, token) => database.ExecuteAsync("RAFT.ONCE", [token, command, .. arguments]));

    /// <summary>Runs the queued commands atomically.</summary>
    public Task<T> TransactAsync<T>(Func<ITransaction, Task<T>> queue) => RepeatAsync(async (database, token) =>
    {
        ITransaction transaction = database.CreateTransaction();
        Task<T> result = queue(transaction);
        _ = transaction.ExecuteAsync("RAFT.ONCE", token);
        await transaction.ExecuteAsync();
        return await result;
    });

    private async Task<T> RepeatAsync<T>(Func<IDatabase, string, Task<T>> send)
    {
        string token = Guid.NewGuid().ToString("N");
        DateTime deadline = DateTime.UtcNow.AddSeconds(60);
        while (true)
        {
            try
            {
                return await send(redis.GetDatabase(), token);
            }
            catch (Exception lost) when (DateTime.UtcNow < deadline && (lost is RedisConnectionException or RedisTimeoutException or TaskCanceledException
                || Again.Any(code => lost.Message.StartsWith(code, StringComparison.Ordinal))))
            {
                await Task.Delay(100);
                await redis.ConfigureAsync(); // find the new leader
            }
        }
    }
}
