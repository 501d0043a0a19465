using System.Globalization;
using Benchmarks.ClusterBenchmark;
using Redis.Server.Protocol;

namespace Benchmarks.Workloads;

/// <summary>A load, and its goal: the leader's processor time as a multiple of redis-server's.</summary>
internal sealed record Workload(string Name, Load Load, double Goal = 1)
{
    private const string Key = "__rand_int__";

    private const string LockScript = """
        if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end
        return redis.call('set', KEYS[1], ARGV[1], 'px', 30000)
        """;

    private const string RateLimitScript = """
        local t = redis.call('time')
        local now = t[1] * 1000 + math.floor(t[2] / 1000)
        redis.call('zremrangebyscore', KEYS[1], 0, now - 1000)
        if redis.call('zcard', KEYS[1]) < 10 then
            redis.call('zadd', KEYS[1], now, now .. ARGV[1])
            redis.call('pexpire', KEYS[1], 60000)
            return 1
        end
        return 0
        """;

    private const string JobScript = """
        local job = cjson.decode(ARGV[1])
        local id = redis.call('incr', 'id')
        job.id = id
        local fields = {}
        for name, value in pairs(cmsgpack.unpack(cmsgpack.pack(job))) do
            table.insert(fields, name)
            table.insert(fields, tostring(value))
        end
        redis.call('hset', KEYS[1], 'json', cjson.encode(job), unpack(fields))
        redis.call('lpush', 'wait', string.format('%s:%d', string.match(KEYS[1], '^(%a+):'), id))
        redis.call('rpop', 'wait')
        return redis.call('xadd', 'events', 'maxlen', '~', 1000, '*', 'event', 'added', 'id', id)
        """;

    private const string Job = """{"name":"mail","attempts":3,"delay":0,"to":"user@example.com","priority":2.5}""";

    private static readonly string[] Days = ["monday", "tuesday", "wednesday"];

    public static IReadOnlyList<Workload> All { get; } =
    [
        Of("lock script", 60_000, "EVAL", LockScript, "1", $"lock:{Key}", "owner") with { Goal = 1.2 },
        Of("rate limit script", 40_000, "EVAL", RateLimitScript, "1", $"rate:{Key}", Key),
        Of("job script", 20_000, "EVAL", JobScript, "1", $"job:{Key}", Job),
        Of("SET of 1 KiB with expiry", 60_000, "SET", $"s:{Key}", new string('x', 1024), "EX", "600"),
        Of("HSET", 150_000, "HSET", $"h:{Key}", "a", Key, "b", Key),
        Of("ZADD to one large key", 100_000, "ZADD", "z", Key, Key),
        Of("XADD", 150_000, "XADD", "x", "MAXLEN", "~", "10000", "*", "field", Key),
        Of("HGETALL of 20 fields", 100_000, "HGETALL", "session"),
        Of("ZRANGE of 50 with scores", 40_000, "ZRANGE", "board", "100", "149", "WITHSCORES"),
        Of("PFMERGE of three keys", 20_000, ["PFMERGE", "visitors", .. Days]) with { Goal = 2 },
        Of("PFCOUNT of three keys", 20_000, ["PFCOUNT", .. Days]) with { Goal = 2 },
        Of("GEOSEARCH for the nearest 5", 10_000,
            "GEOSEARCH", "places", "FROMLONLAT", "13.5", "52.5", "BYRADIUS", "9", "km", "COUNT", "5") with { Goal = 2 },
        new("SET, 16 pipelined", new Load("SET", 50, 16, 500_000), 0.9),
        new("GET, 16 pipelined", new Load("GET", 50, 16, 1_000_000), 0.9),
        new("SET, 50 clients", new Load("SET", 50, 1, 100_000), 1.3),
        new("GET, 50 clients", new Load("GET", 50, 1, 100_000), 1.15),
    ];

    public static IReadOnlyList<Workload> WithTls { get; } =
    [
        new("SET, 50 clients", new Load("SET", 50, 1, 40_000), 1.5),
        new("GET, 50 clients", new Load("GET", 50, 1, 60_000), 1.3),
        new("SET, 16 pipelined", new Load("SET", 50, 16, 300_000), 1.2),
        new("GET, a new connection each", new Load("GET", 4, 1, 800) { Reconnects = true }, 1.5),
    ];

    /// <summary>Gives a server the script or the data that the load needs, and returns the load to run.</summary>
    public Load Prepare(Func<IReadOnlyList<string>, RespReply> call)
    {
        switch (Load.Command)
        {
            case "EVAL":
                string hash = call(["SCRIPT", "LOAD", Load.Words[1]]).Text;
                return Load with { Words = ["EVALSHA", hash, .. Load.Words.Skip(2)] };
            case "HGETALL":
                call(["HSET", Load.Words[1], .. Enumerable.Range(0, 40).Select(i => $"field-or-value-{i}")]);
                break;
            case "ZRANGE":
                call(["ZADD", Load.Words[1], .. Enumerable.Range(0, 1000)
                    .SelectMany(i => (string[])[(i * 1.37).ToString(CultureInfo.InvariantCulture), $"player{i}"])]);
                break;
            case "PFMERGE" or "PFCOUNT":
                foreach (string day in Days)
                    call(["PFADD", day, .. Enumerable.Range(0, 50_000).Select(i => $"{day}{i}")]);

                break;
            case "GEOSEARCH":
                call(["GEOADD", Load.Words[1], .. Enumerable.Range(0, 10_000)
                    .SelectMany(i => (string[])[$"13.{i / 100:D2}", $"52.{i % 100:D2}", $"place{i}"])]);
                break;
            case "GET":
                string value = new('x', Load.ValueBytes);
                foreach (int[] keys in Enumerable.Range(0, Load.Keys).Chunk(1000))
                    call(["MSET", .. keys.SelectMany(key => (string[])[$"key:{key:D12}", value])]);

                break;
        }

        return Load;
    }

    private static Workload Of(string name, int requests, params string[] words) =>
        new(name, new Load(words[0], Clients: 50, Pipeline: 8, requests) { Words = words, Keys = 20_000 });
}
