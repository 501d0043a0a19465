using static System.FormattableString;

namespace Redis.Server.Tests.Releases;

/// <summary>Seeded requests for the commands that have a fast path, with sizes at which those paths change.</summary>
internal sealed class FastPathRequests(int seed)
{
    private readonly Random _random = new(seed);

    /// <summary>Returns a write, and reads that show what it has done.</summary>
    public (string Write, string[] Reads) Next()
    {
        char type = Pick('p', 'b', 'g', 's', 'z', 'z', 'h');
        int number = Below(4);
        string key = $"{type}{number}", a = $"{type}{(number + 1) % 4}", b = $"{type}{Below(4)}";
        (string write, string read) = type switch
        {
            'p' => (HyperLogLogWrite(key, a, b), $"PFCOUNT {key} {a} {b}"),
            'b' => ($"SETRANGE {key} {Below(9000)} {Text()}", $"BITCOUNT {key} {Below(300)} -{Below(300)}"),
            'g' => (GeoWrite(key, a), $"GEOSEARCH {key} {Area()} WITHDIST WITHCOORD"),
            's' => (SetWrite(key, a, b), $"S{Algebra()} {key} {a}"),
            'z' => (SortedSetWrite(key, a, b), Pick($"ZSCAN {key} 0", $"Z{Algebra()} 2 {key} {a} WITHSCORES")),
            _ => (HashWrite(key, a), Pick($"HGETALL {key}", $"HSCAN {key} 0", $"HPEXPIRETIME {key} {Fields()}")),
        };
        return (Below(12) == 0 ? $"DEL {key}" : write, [read, $"DUMP {key}", $"OBJECT ENCODING {key}"]);

        string Text() => _random.GetHexString(Below(600) + 1);
    }

    private string HyperLogLogWrite(string key, string a, string b) => Pick(
        $"PFADD {key} {Many(Pick(1, 20, 300, 900), () => $"{_random.Next()}")}", $"PFMERGE {key} {a} {b}");

    private string GeoWrite(string key, string source) => Pick(
        $"GEOADD {key} {Many(Size(), () => $"{Place()} {Member(0)}")}",
        $"GEOSEARCHSTORE {key} {source} {Area()}",
        $"GEOSEARCHSTORE z0 {source} {Area()} STOREDIST");

    private string SetWrite(string key, string a, string b)
    {
        int length = Pick(0, 0, 0, 64, 65, 600);
        return Pick($"{Pick("SADD", "SADD", "SREM")} {key} {Many(Size(), () => Member(length))}",
            $"S{Algebra()}STORE {key} {a} {b}", Pick($"SPOP {key} 9", $"COPY {a} {key} REPLACE"));
    }

    private string SortedSetWrite(string key, string a, string b)
    {
        int length = Pick(0, 0, 0, 64, 255, 256, 1000);
        return Pick($"ZADD {key} {Many(Size(), () => $"{Score()} {Member(length)}")}",
            Pick($"Z{Algebra()}STORE {key} 2 {a} {b}", $"COPY {a} {key} REPLACE"),
            $"ZREMRANGEBYRANK {key} {Pick(0, 1, 20)} {Pick(30, 90, -9, -1)}");
    }

    private string HashWrite(string key, string source)
    {
        int count = Pick(1, 3, 3, 20, 140), seconds = 100_000 + Below(3);
        string pairs = Many(count, () => $"f{Below(8 + (4 * count))} {Member(Pick(0, 0, 0, 70))}");
        return Pick($"HSETEX {key} EX {seconds} FIELDS {count} {pairs}", $"HSET {key} {pairs}",
            $"HEXPIRE {key} {Pick(0, seconds)} {Fields()}", $"HPERSIST {key} {Fields()}", $"HGETDEL {key} {Fields()}",
            $"HSETEX {key} PX 1 FIELDS {count} {pairs}", $"COPY {source} {key} REPLACE");
    }

    private string Fields() => $"FIELDS 3 {Many(3, () => $"f{Below(20)}")}";

    // A grid around the origin has many equal distances.
    private string Place() => Invariant($"{(Below(21) - 10) / 100.0} {(Below(21) - 10) / 100.0}");

    private string Area() => $"FROMLONLAT {Pick("0 0", "0 0", "180 0", Place())} "
        + Pick($"BYRADIUS {Below(20_000)} m", "BYRADIUS 20015 km", $"BYBOX {Below(90_000)} 50000 ft")
        + Pick("", " ASC", " DESC") + Pick("", " COUNT 5", " COUNT 40", " COUNT 9 ANY");

    private string Score() =>
        Invariant($"{Pick(Below(9) / 4.0, (_random.NextDouble() - 0.3) * Math.Pow(10, Below(24) - 6))}");

    private string Member(int length) => $"{Pick("", "m")}{Below(300)}".PadRight(length, 'x');

    private string Algebra() => Pick("UNION", "UNION", "INTER", "DIFF");

    private int Size() => Pick(1, 10, 60, 128, 200);

    private int Below(int limit) => _random.Next(limit);

    private T Pick<T>(params T[] choices) => choices[Below(choices.Length)];

    private static string Many(int count, Func<string> next) =>
        string.Join(' ', Enumerable.Range(0, count).Select(_ => next()));
}
