using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Values;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// Requests that are shaped like applications. Each lets its data grow beyond the engine's thresholds and shrink again,
/// and works on the oldest and the middle elements, which random commands rarely do for long.
/// </summary>
internal sealed class ApplicationLoads(Random random, CommandContext context)
{
    private int _counter;

    public static IReadOnlyList<Func<ApplicationLoads, IEnumerable<Request>>> All { get; } =
    [
        loads => loads.WorkQueue(), loads => loads.Imports(), loads => loads.Leaderboard(), loads => loads.Tags(),
        loads => loads.Profile(), loads => loads.Feed(), loads => loads.Sessions(), loads => loads.Counters(),
        _ => AdHocScripts(),
    ];

    private static Request Line(string line) => new(line.Split(' ', StringSplitOptions.RemoveEmptyEntries));

    private static Request Loop(int count, string body) => new("EVAL", $"for i = 1, {count} do {body} end", "0");

    private IEnumerable<Request> WorkQueue()
    {
        yield return Line("XGROUP CREATE jobs g 0 MKSTREAM");
        yield return Line("XCFGSET jobs IDMP-MAXSIZE 200 IDMP-DURATION 3600");
        foreach (int change in Tide(() => Jobs.Count, 3000))
        {
            string body = $"string.rep('j', {Pick(1, 100, 1500)})";
            yield return change > 0
                ? Loop(change, $"redis.call('XADD', 'jobs', 'IDMP', 'p', '{++_counter}:' .. i, '*', 'job', {body})")
                : Line($"XTRIM jobs MAXLEN {Jobs.Count + change} {Pick("KEEPREF", "DELREF", "DELREF")}");
            string worker = Pick("ann", "ann", "bob");
            yield return Line($"XREADGROUP GROUP g {worker} COUNT {Math.Abs(change)} STREAMS jobs >");
            yield return Line($"XACK jobs g 0-1 {PendingIds(0, Math.Abs(change) / 2)}");
            for (int i = 0; i < 3; i++)
            {
                int count = random.Next(1, 6);
                string ids = $"{PendingIds(random.Next(Jobs.Groups[0].PendingCount), count)}";
                yield return Line(Pick(
                    $"XCLAIM jobs g {Pick("ann", "bob")} 0 0-1 {ids} {Pick("", "IDLE 900", "TIME 3")} JUSTID",
                    $"XCLAIM jobs g ann 0 0-1 {ids} JUSTID", $"XDEL jobs 0-1 {ids}",
                    $"XNACK jobs g FAIL IDS {1 + ids.Count(letter => letter == '-')} 0-1 {ids}",
                    $"XAUTOCLAIM jobs g cy 20 0 COUNT {count} JUSTID",
                    $"XREADGROUP GROUP g cy COUNT {count} BLOCK 0 CLAIM {Pick(30, 1000)} STREAMS jobs >"));
            }
        }

        foreach (string consumer in (string[])["ann", "bob", "cy"])
            yield return Line($"XGROUP DELCONSUMER jobs g {consumer}");
        yield return Line("XCFGSET jobs IDMP-MAXSIZE 5");
    }

    /// <summary>Refills a stream with earlier ids, whose producers it records in any order.</summary>
    private IEnumerable<Request> Imports()
    {
        long now = context.Now;
        for (long first = now + 3000; first > now; first -= 1000)
        {
            yield return Loop(130, $"redis.call('XADD', 'events', ({first} + i) .. '-0', 'n', i)");
            yield return Line($"XCFGSET events IDMP-MAXSIZE {random.Next(2, 6)}");
            for (int i = 0; i < 12; i++)
            {
                yield return Line($"XIDMPRECORD events p m{++_counter} {first + random.Next(1, 130)}-0");
                yield return Line($"XADD events IDMP p m{_counter - random.Next(5)} * n 0");
            }

            string last = $"{((StreamValue)Find("events")!).LastId}";
            yield return Line($"XDEL events {last}");
            yield return Line($"XTRIM events MINID {last}");
            yield return Line($"XSETID events {last} MAXDELETEDID 0-1");
            yield return Line($"XSETID events {first - 1000}-0");
        }
    }

    private IEnumerable<Request> Leaderboard()
    {
        foreach (int change in Tide(() => CountOf("board"), 3000))
        {
            int rank = random.Next(Math.Max(1, CountOf("board") + change));
            yield return Line(change > 0 ? $"ZADD board {Words(change, () => $"{random.Next(50)} player{++_counter}")}"
                : Pick($"ZPOPMIN board {-change}", $"ZREMRANGEBYRANK board {rank} {rank - change - 1}"));
            yield return Line(Pick($"ZINCRBY board 0.5 player{_counter}", "ZRANDMEMBER board 5", "ZSCAN board 0",
                "ZRANGEBYLEX board [player2 + LIMIT 0 3", "ZRANGESTORE top board 0 130 REV", "BZPOPMAX top 0"));
            yield return Line(Pick($"ZREM board player{_counter}", $"ZREM board player{random.Next(_counter)}",
                "ZREMRANGEBYSCORE board (7 (8", "ZMPOP 1 board MAX"));
        }
    }

    private IEnumerable<Request> Tags()
    {
        foreach (string prefix in (string[])["", "tag:"])
        {
            foreach (int change in Tide(() => CountOf("tags"), 1300))
            {
                yield return Line(change > 0
                    ? $"SADD tags {Words(change, () => $"{prefix}{++_counter * 37}")}" : $"SPOP tags {-change}");
                yield return Line(Pick("SRANDMEMBER tags 5", "SSCAN tags 0", "SUNIONSTORE all tags", "SPOP all"));
                yield return Line($"{Pick("SREM tags", "SMOVE tags all")} {prefix}{_counter * 37}");
            }
        }
    }

    private IEnumerable<Request> Profile()
    {
        foreach ((int most, int length) in ((int, int)[])[(90, 150), (3000, 5)])
        {
            foreach (int change in Tide(() => CountOf("profile"), most))
            {
                string value = new('v', length);
                yield return Line(change > 0 ? $"HSET profile {Words(change, () => $"field:{++_counter:d12} {value}")}"
                    : $"HDEL profile {Fields(-change)}");
                int count = most > 100 ? CountOf("profile") : 1;
                yield return Line(Pick("HRANDFIELD profile 5", "HSCAN profile 0", "COPY profile draft REPLACE",
                    $"HPEXPIRE profile {Pick(900_000, 900_001)} FIELDS {count} {Fields(count)}",
                    "HPEXPIRE draft 3 FIELDS 300 " + Fields(300), $"HPERSIST profile FIELDS 1 {Fields(1)}",
                    "HSET draft field 1", "SET draft discarded"));
            }
        }
    }

    private IEnumerable<Request> Feed()
    {
        foreach (int change in Tide(() => CountOf("feed"), 1500))
        {
            string post = new('p', Pick(1, 60, 200));
            yield return Line(change > 0 ? $"{Pick("LPUSH", "RPUSH")} feed {Words(change, () => $"{++_counter}{post}")}"
                : Pick($"RPOP feed {-change}", $"LTRIM feed {-change} -1"));
            yield return Line(Pick($"LINSERT feed BEFORE {_counter}{post} {new string('i', Pick(5, 9000))}",
                $"LSET feed {CountOf("feed") / 2} {post}", $"LREM feed 0 {post}", "BLMOVE seen feed LEFT LEFT 0",
                "RPOPLPUSH feed seen", "DUMP feed"));
        }
    }

    private IEnumerable<Request> Sessions()
    {
        int first = _counter;
        foreach (int change in Tide(() => context.Databases[0].ExpiringCount, 9000))
        {
            // Expiry removes only a few keys with each entry.
            string end = Math.Abs(change) < 200 ? "'PEXPIRE', key, 1" : "'DEL', key";
            yield return change > 0
                ? Loop(change, $"redis.call('SET', 'session:' .. {_counter} + i, i, 'EX', 900 + i % 3)")
                : Loop(-change, $"local key = 'session:' .. {first} + i redis.call({end})");
            _counter += Math.Max(0, change);
            first += Math.Max(0, -change);
            yield return Line(Pick("RANDOMKEY", "SCAN 0", $"GETEX session:{_counter} EX 901"));
        }
    }

    private IEnumerable<Request> Counters()
    {
        for (int round = 0; round < 2; round++)
        {
            for (int length = 1; length < 400_000; length += 1 + length)
            {
                yield return Line(Pick($"APPEND text {new string('7', length)}", $"SETRANGE text {length * 2} 1"));
                yield return Line(Pick($"SETBIT text {random.Next(8 * length)} 1", "INCR text", "BITCOUNT text"));
                yield return Line($"PFADD visitors {Words(150, () => $"{++_counter}")}");
            }

            yield return Line("MSET text 1 visitors 1");
            yield return Line("DEL visitors");
        }
    }

    private static IEnumerable<Request> AdHocScripts()
    {
        for (int i = 0; i < 700; i++)
            yield return new("EVAL", $"return redis.call('INCRBY', 'sum', {(i % 20 == 0 ? i / 2 : i)})", "0");
        yield return Line("SCRIPT FLUSH");
    }

    /// <summary>By how much to change a size, mostly up until it has reached its maximum, and then down to 0.</summary>
    private IEnumerable<int> Tide(Func<int> size, int most)
    {
        foreach (int direction in (int[])[1, -1])
        {
            // The bound ends a tide that other requests work against. Thresholds then reports what it has missed.
            for (int left = 200; left > 0 && (direction > 0 ? size() < most : size() > 0); left--)
            {
                int change = direction * (1 + random.Next(2 + (size() / 2)));
                yield return Math.Max(random.Next(6) == 0 && size() > 5 ? -direction * 3 : change, -size());
            }
        }
    }

    private StreamValue Jobs => (StreamValue)Find("jobs")!;

    private RedisObject? Find(string key) => context.Databases[0].Peek(Encoding.ASCII.GetBytes(key)).Object;

    private int CountOf(string key) => Find(key)?.Count ?? 0;

    private string PendingIds(int skipped, int count)
    {
        List<StreamId> ids = [];
        for (StreamGroup.PendingCursor at = Jobs.Groups[0].Pending(StreamId.Min, StreamId.Max); at.MoveNext();)
            ids.Add(at.Current.Id);
        return string.Join(' ', ids.Skip(skipped).Take(count));
    }

    private string Fields(int count)
    {
        List<string> names = [];
        if (Find("profile") is HashValue hash)
        {
            for (HashCursor at = hash.EnumerateFields(context.Now); at.MoveNext();)
                names.Add(Encoding.ASCII.GetString(at.Field.ToArray()));
        }

        return string.Join(' ', names.Concat(Enumerable.Repeat("none", count)).Take(count));
    }

    private static string Words(int count, Func<string> next) =>
        string.Join(' ', Enumerable.Range(0, count).Select(_ => next()));

    private T Pick<T>(params T[] choices) => choices[random.Next(choices.Length)];
}
