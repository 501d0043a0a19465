using Benchmarks.Measuring;

namespace Benchmarks.MemoryBenchmark;

/// <summary>
/// A kind of small value, such as a session, cart or counter, and the request that writes the n-th one.
/// </summary>
internal sealed record SmallValue(string Name, Func<int, string[]> Command)
{
    private const int Batch = 1000;

    public static IReadOnlyList<SmallValue> All { get; } =
    [
        new("short strings", n => ["SET", $"string:{n:D7}", $"value:{n}"]),
        new("strings of 64 bytes", n => ["SET", $"string:{n:D9}", $"{n:D9}".PadLeft(64, 'x')]),
        new("hashes of five fields", n =>
        [
            "HSET", $"session:{n:D7}", "name", $"user{n}", "mail", $"user{n}@example.org", "city", "Berlin",
            "visits", $"{n % 1000}", "seen", $"{1_766_300_000 + n}",
        ]),
        new("hashes whose fields expire", n =>
        [
            "HSETEX", $"tokens:{n:D7}", "EX", "86400", "FIELDS", "3", "web", $"w{n:D11}", "phone", $"p{n:D11}",
            "tablet", $"t{n:D11}",
        ]),
        new("sets of three members",
            n => ["SADD", $"set:{n:D7}", $"tag{n % 977}", $"tag{n % 991 + 1000}", $"tag{n % 997 + 2000}"]),
        new("sorted sets of three members", n => ["ZADD", $"zset:{n:D7}", "1", "a", "2", "b", "3", "c"]),
        new("members of one sorted set", n => ["ZADD", "ranks", $"{n * 7919L % 1_000_003}", $"player:{n:D7}"]),
        new("lists of three elements", n => ["RPUSH", $"list:{n:D7}", $"item{n}", $"item{n + 1}", $"item{n + 2}"]),
        new("entries of a stream, 100 bytes", _ => ["XADD", "stream", "*", "data", new string('v', 100)]) { Lines = 2 },
    ];

    /// <summary>Lines of each reply.</summary>
    public int Lines { get; private init; } = 1;

    /// <summary>Writes the given number of values in batches of a thousand.</summary>
    public void Fill(int port, int count)
    {
        using PipelinedLoad load = new(port, clients: 1, pipeline: Batch);
        for (int first = 0; first < count; first += 100 * Batch)
            load.Run(Math.Min(100 * Batch, count - first), Lines, number => Command(first + number));
    }
}
