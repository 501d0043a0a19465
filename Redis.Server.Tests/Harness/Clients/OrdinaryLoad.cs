namespace Redis.Server.Tests.Harness;

/// <summary>Generates large but ordinary requests, which must be served at any level below maxmemory.</summary>
/// <param name="random">Draws their order, sizes and forms.</param>
/// <param name="maxMemory">The largest values take a tenth of it.</param>
internal sealed class OrdinaryLoad(Random random, long maxMemory)
{
    private const string Call = "local reply = redis.call(unpack(ARGV)) return type(reply)";

    private const string Clean = "local keys = redis.call('keys', ARGV[1]) "
        + "for i = 1, #keys, 5000 do redis.call('del', unpack(keys, i, math.min(i + 4999, #keys))) end";

    private int Elements => (int)(maxMemory / 1000);

    /// <summary>
    /// Returns requests and transactions. None should get an error. Each begins with the data at the given percentage
    /// of maxmemory, unless it only deletes.
    /// </summary>
    public IEnumerable<Request[]> At(int percent, Func<long> usedBytes)
    {
        yield return [Loop(Elements, "'sadd', 'set', 'member' .. i")];
        yield return [Loop(Elements, "'geoadd', 'places', 1, 1 + i / 1e6, i")];
        yield return [Loop(Elements, "'set', 'cache:' .. redis.sha1hex(i), 1")];

        // "text" is copied, so it stays below a tenth of maxmemory. "log" is only changed in place, and is larger.
        // LCS needs a table of the square of the length of "short", four bytes a cell, which takes a sixth.
        yield return [new("SETRANGE", "text", $"{maxMemory / 11}", "x")];
        yield return [new("SETRANGE", "log", $"{maxMemory / 7}", "x")];
        yield return [new("SETRANGE", "short", $"{(int)Math.Sqrt(maxMemory / 24)}", "x")];
        Request[][] steps = [.. Steps()];
        random.Shuffle(steps);
        int fillers = 0;
        foreach (Request[] step in steps.Append([new("EVAL", Clean, "0", "cache:*")]))
        {
            while (maxMemory / 100 * percent - usedBytes() is > 20_000 and long missing)
                yield return [Loop(missing / 20_000, $"'setrange', '{fillers++}:' .. i, 10000, 'x'")];
            yield return step;
            yield return [new("DEL", "out")];
        }
    }

    private static Request Loop(long rounds, string arguments) =>
        new("EVAL", $"for i = 1, {rounds} do redis.call({arguments}) end", "0");

    private static Request[] Transaction(params IEnumerable<Request> requests) =>
        [new("MULTI"), .. requests, new("EXEC")];

    private IEnumerable<string> Ids(int most) =>
        Enumerable.Range(100_000, random.Next(most / 4, most / 2) * 2).Select(id => $"{id}");

    private IEnumerable<Request[]> Steps()
    {
        foreach (string line in (string[])[
            "GETEX text", "APPEND log x", "SETBIT log 7 1", "BITOP NOT log log", "BITOP ONE out text text",
            "COPY text out", "DUMP text", "LCS short short LEN", "SORT set ALPHA LIMIT 0 9", "SORT places STORE out",
            "SUNION set none", "SINTERSTORE out set set", "ZUNIONSTORE out 1 set", "ZRANGESTORE out places 0 -1",
            "GEORADIUS places 1 1 99 km COUNT 9", "KEYS cache:*"])
        {
            string[] words = line.Split(' ');
            yield return random.Next(4) switch
            {
                0 => [new(words)],
                1 => Transaction(new Request("DEL", "out"), new Request(words)),
                2 => [new(["EVAL", Call, "0", .. words])],
                _ => [new(["RAFT.ONCE", $"token{random.Next()}", "EVAL", Call, "0", .. words])],
            };
        }

        foreach (string name in (string[])["RPUSH", "SADD", "HSET", "ZADD", "PFADD"])
            yield return Transaction(new Request("DEL", "out"), new Request([name, "out", .. Ids(3 * Elements)]));

        // As in Redis, queued commands count towards maxmemory, so these take less than a hundredth of it.
        yield return Transaction(Ids(Elements / 20).Select(id => new Request("HSET", "out", id, "value")));
        yield return [new("SET", "out", new string('v', (int)(maxMemory / 10)))];
        yield return [new("EVAL", $"redis.call('set', 'out', cjson.encode{{('v'):rep({maxMemory / 12})}})", "0")];
    }
}
