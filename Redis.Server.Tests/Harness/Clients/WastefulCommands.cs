namespace Redis.Server.Tests.Harness;

/// <summary>
/// Generates short requests whose results, replies or temporary memory are large, alone and in pipelines,
/// transactions, scripts and tokens. Deletions keep the data moving across the limits.
/// </summary>
/// <param name="random">Draws the requests.</param>
/// <param name="limit">About the data that fits. Sizes range from a thousandth of it to twice as much.</param>
internal sealed class WastefulCommands(Random random, int limit)
{
    private const string Call = "return redis.pcall(unpack(ARGV))";

    // Runs a command many times. # is the round, and * a long text.
    private const string Repeat = "local text = string.rep('x', ARGV[2]) local last for i = 1, ARGV[1] do local a = {} "
        + "for j = 3, #ARGV do a[j - 2] = ARGV[j] == '*' and text or string.gsub(ARGV[j], '#', i) end "
        + "last = redis.pcall(unpack(a)) if type(last) == 'table' and last.err then break end end return last";

    // The simulator knows a request by its token, and a transaction by its first command.
    private int _ids;

    /// <summary>Whether a word is one of the keys that these requests use.</summary>
    public static bool IsKey(string word) => word.Split(':')
        is ["big" or "list" or "set" or "zset" or "hash" or "log" or "out", [>= '1' and <= '6']];

    public Request[] Next() => random.Next(14) switch
    {
        0 => [new("MULTI"), new("EXISTS", $"txn:waste{_ids++}"), .. Several(), new("EXEC")],
        1 => Several(),
        2 => [new(["EVAL", Call, "0", .. Single().Split(' ')])],
        3 => [new(["RAFT.ONCE", $"waste{_ids++}", "EVAL", Call, "0", .. Single().Split(' ')])],
        4 or 5 or 6 => [Loop()],
        7 or 8 => [new("DEL", Key("big"), Key("big"), Key(Pick("list", "set", "zset", "hash", "log", "out")))],
        9 => [new(Single().Split(' ')), new("EXPIRE", Key("big"), "1000"), new("EXPIRE", Key("big"), "2000")],
        10 => [new("EXPIRE", Key("big"), "1000"), new("STRLEN", Key("big")), new("PERSIST", Key("big"))],
        _ => [new(Single().Split(' '))],
    };

    private Request[] Several() =>
        [.. Enumerable.Range(0, random.Next(2, 9)).Select(_ => new Request(Single().Split(' ')))];

    private string Single() => random.Next(19) switch
    {
        0 => $"SETBIT {Key("big")} {8L * Size()} 1",
        1 => $"SETRANGE {Key("big")} {Size()} x",
        2 => $"BITFIELD {Key("big")} SET u8 #{Size()} 1",
        3 => $"BITOP {Pick("OR", "XOR", "ONE", "DIFF")} {Key("big")} {Key("big")} {Key("big")}",
        4 => $"APPEND {Key("big")} x",
        5 => $"COPY {Key(Pick("big", "list", "set", "zset", "hash", "log"))} {Key("out")} REPLACE",
        6 => $"{Pick("SUNIONSTORE", "SINTERSTORE", "SDIFFSTORE")} {Key("set")} {Key("set")} {Key("set")}",
        7 => $"{Pick("ZUNIONSTORE", "ZINTERSTORE", "ZDIFFSTORE")} {Key("zset")} 2 {Key("zset")} {Key("set")}",
        8 => $"ZRANGESTORE {Key("zset")} {Key("zset")} 0 -1",
        9 => $"SORT {Key("list")} BY nosort GET # GET # STORE {Key("list")}",
        10 => $"SORT {Key(Pick("list", "set"))} ALPHA BY big:* LIMIT 0 9 GET big:* STORE {Key("out")}",
        11 => $"LCS {Key("big")} {Key("big")} LEN",
        12 => $"{Pick($"SRANDMEMBER {Key("set")}", $"HRANDFIELD {Key("hash")}")} -{Size() / 2000}",
        13 => $"XREADGROUP GROUP g{random.Next(1, 4)} c STREAMS {Key("log")} >",
        14 => $"XGROUP CREATE {Key("log")} g{random.Next(1, 4)} 0 MKSTREAM",
        15 => $"GEOSEARCHSTORE {Key("out")} {Key("zset")} FROMLONLAT 0 0 BYRADIUS 30000 km",
        16 => $"{Pick("GET", "DUMP")} {Key("big")}",
        17 => $"SPOP {Key("set")} {Size() / 100}",
        _ => $"RENAME {Key("out")} {Key("big")}",
    };

    private Request Loop()
    {
        string command = Pick(
            $"RPUSH {Key("list")} * 1 2", $"SADD {Key("set")} # m#", $"ZADD {Key("zset")} # m#",
            $"HSET {Key("hash")} f# *", $"XADD {Key("log")} 1-* f *", $"APPEND {Key("big")} *", $"SET {Key("out")} *",
            $"SETRANGE {Key("big")} #000 *");
        int length = Pick(1, 30, 300, 3000), rounds = Math.Clamp(Size() / (length + 100), 1, 30_000);
        return new Request(["EVAL", Repeat, "0", $"{rounds}", $"{length}", .. command.Split(' ')]);
    }

    private int Size() => (int)(limit * Math.Pow(2, 1 - (11 * random.NextDouble())));

    private string Key(string kind) => $"{kind}:{random.Next(1, kind == "big" ? 7 : 3)}";

    private T Pick<T>(params T[] choices) => choices[random.Next(choices.Length)];
}
