using Medallion.Threading.Redis;
using StackExchange.Redis;

namespace Redis.Server.Tests.Applications;

/// <summary>.NET applications that use StackExchange.Redis, directly or through other libraries.</summary>
internal static class DotNetApplications
{
    private const string Pair = "return redis.call('GET', KEYS[1]) == redis.call('GET', KEYS[2])";

    /// <summary>Every kind of multi-key operation, and a subscriber.</summary>
    public static async Task<Application> WriteAndHearAsync(TestNode[] nodes, string options = "")
    {
        ConnectionMultiplexer redis = await ConnectAsync(nodes, options);
        Application application = new("StackExchange.Redis");
        application.Owns(redis);
        string prefix = $"dotnet:{Guid.NewGuid():N}";
        RedisChannel news = RedisChannel.Literal($"{prefix}:news");
        await redis.GetSubscriber().SubscribeAsync(news, (_, id) => application.Done((int)id));
        application.Start(async id =>
        {
            IDatabase database = redis.GetDatabase();
            RedisKey[] keys = [$"{prefix}:a{id}", $"{prefix}:b{id}"];
            await database.StringSetAsync([new(keys[0], id), new(keys[1], id)]);
            if (!(await database.StringGetAsync(keys)).All(value => value == id)
                || !(bool)await database.ScriptEvaluateAsync(Pair, keys))
            {
                throw new InvalidDataException("MSET, MGET and EVAL do not agree.");
            }

            ITransaction transaction = database.CreateTransaction();
            transaction.AddCondition(Condition.StringEqual(keys[0], id));
            _ = transaction.KeyDeleteAsync(keys);
            if (!await transaction.ExecuteAsync())
                throw new InvalidDataException("The transaction did not take place.");
            await database.PublishAsync(news, id);
        });
        return application;
    }

    /// <summary>A reader-writer lock implemented with Lua scripts.</summary>
    public static async Task<Application> LockAsync(TestNode[] nodes)
    {
        ConnectionMultiplexer redis = await ConnectAsync(nodes);
        Application application = new("DistributedLock");
        application.Owns(redis);
        application.Start(async id =>
        {
            RedisDistributedReaderWriterLock rwLock = new($"lock:{id}", redis.GetDatabase());
            await using (await rwLock.AcquireReadLockAsync())
            {
                if (await rwLock.TryAcquireWriteLockAsync() is not null)
                    throw new InvalidDataException("A writer came in beside a reader.");
            }

            await using (await rwLock.AcquireWriteLockAsync())
                application.Done(id);
        });
        return application;
    }

    private static Task<ConnectionMultiplexer> ConnectAsync(TestNode[] nodes, string options = "") =>
        ConnectionMultiplexer.ConnectAsync($"{string.Join(',', nodes.Select(node => node.Address))},{options}");
}
