using System.Collections.Concurrent;
using System.Globalization;
using System.Text;
using FsCheck;
using FsCheck.Fluent;
using Redis.Server.Engine.Commands;
using Redis.Server.Frontend.Requests;
using Redis.Server.Tests.Engine.Scripting;
using Redis.Server.Tests.Oracle.Families;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// What generated clients send. Each run draws its own mix and leaves some kinds of requests out, because a kind that
/// is always there hides the faults that need its absence (swarm testing).
/// </summary>
internal sealed class Workload
{
    /// <summary>The first letter of a client's name is its role.</summary>
    public const char General = 'g', Restricted = 'r', Subscriber = 's', Tracker = 't', Administrator = 'a';

    public const string RestrictedUser = "limited";

    /// <summary>The server may run it as a read, although it is sent with EVAL.</summary>
    public const string ReadingScript = "return redis.call('get', KEYS[1])";

    /// <summary>It gives a journal more items than the smallest one holds, but causes no notifications.</summary>
    public const string FillingScript = "for i = 1, 8300 do redis.call('set', KEYS[1 + i % 2], 1, 'nx') end";

    private const int SeedsPerPool = 200;
    private const int PoolSize = 400;

    // A client id about which a node has to ask the other members.
    private const string ForeignId = "99999999999999";

    private const string Grant = $"ACL SETUSER {RestrictedUser} on >pw ~? ~?? ~txn:* ~unique &* +@all";
    private const string Unique =
        "local t = redis.call('time') local u = 'unique' .. redis.call('incr', KEYS[1]) .. t[1] .. t[2] ";

    private const string CachedScript = "return redis.call('incrby', KEYS[1], ARGV[1])";
    private const string CachedScriptName = "65b45e1e1b8b36c8c3e885080b88ae484e64fde6";

    // It appends to a chain of hashes, so that a reply that differs between nodes leaves a lasting trace.
    public const string StoringScript = "local before = redis.call('get', KEYS[1]) "
        + "return redis.call('set', KEYS[1], redis.sha1hex(cmsgpack.pack(before, redis.pcall(unpack(ARGV)))))";

    /// <summary>All commands of the server.</summary>
    public static readonly CommandTable Table = new(Node.Commands);

    /// <summary>Those that run on the replicated state, also where the differential tests have no generator.</summary>
    public static readonly Command[] DataCommands =
    [
        .. Table.Commands.SelectMany(command => command.Subcommands.Count > 0 ? command.Subcommands : [command])
            .Where(command => command is { Handler: not null } and not LocalCommand && !command.Has(CommandFlags.Admin)
                && !command.FullName.StartsWith("raft", StringComparison.Ordinal)
                && command.FullName is not ("watch" or "function|stats" or "function|kill" or "script|kill" or "script|exists")),
    ];

    private static readonly ConcurrentDictionary<(int Pool, string Family), Request[]> Pools = [];

    private readonly Random _random;
    private readonly Request[][] _families;
    private readonly Func<Request[]>[] _mix;
    private readonly List<Request[]> _withTokens = [];
    private readonly List<string> _tokensToRelease = [];
    private readonly int _databases;
    private readonly bool _isSharded;
    private readonly string _longScript;
    private int _counter;
    private int _longScripts;
    private int _largeValues = 6;

    public Workload(int seed, Random random, Features features)
    {
        _random = random;
        _isSharded = features.HasFlag(Features.Groups);
        _longScripts = random.Next(6) == 0 ? 2 : 0;

        // It pauses between its writes until the leader's verdict is committed: once, or 15 times with little memory
        // for scripts. It must end well within the timeout, because all writes wait for it.
        bool pausesOften = (features & (Features.TinyLimits | Features.BusyScripts)) != 0;
        _longScript = $"redis.call('incr', KEYS[1]) for i = 1, {(pausesOften ? 310_000 : 5_100_000)} do end "
            + "return redis.call('incr', KEYS[1])";
        _databases = random.Next(3) == 0 ? 16 : random.Next(1, 3);
        _families = [.. AllFamilies.List.OrderBy(_ => random.Next()).Take(random.Next(1, 5))
            .Select(family => Pools.GetOrAdd((seed / SeedsPerPool, family.Name), key => Sample(family, key.Pool)))];
        Func<Request[]>[] kinds =
        [
            () => [FromFamily()], () => [FromFamily()],
            Counters, Expiring, Cardinality, Transaction, Optimistic, Queues,
            Scripts, Functions, Tokens, Session, Mistakes, Publishing, AnyCommand, Introspection, ConsumerGroups,
            Conditional, Jobs, RunOfWrites, SharedConnection,
        ];
        _mix = [Counters, .. kinds.SelectMany(kind => Enumerable.Repeat(kind, random.Next(2) * random.Next(1, 5)))];
        if (features.HasFlag(Features.Subscribers))
            _mix = [.. _mix, Publishing, Publishing];

        if (features.HasFlag(Features.StoredReplies))
            _mix = [.. _mix, StoredReply, StoredReply];

        // In earlier group versions, these scripts see the collector of their node.
        if (features.HasFlag(Features.StoredReplies) && !features.HasFlag(Features.Upgrade))
            _mix = [.. _mix, WastefulScript];

        if (features.HasFlag(Features.GeneratedScripts) && !features.HasFlag(Features.Upgrade))
            _mix = [.. _mix, GeneratedScript];

        if (features.HasFlag(Features.LargeValues))
            _mix = [.. _mix, LargeValues];

        if (features.HasFlag(Features.TinyLimits))
            _mix = [.. _mix, BeyondTinyLimits];

        if (features.HasFlag(Features.ClientControl))
            _mix = [.. _mix, Queues];

        if (features.HasFlag(Features.TokenExpiry))
            _mix = [.. _mix, Tokens];

        if (features.HasFlag(Features.BusyScripts))
            _mix = [.. _mix, BeyondTinyLimits];

        if (features.HasFlag(Features.ChangeStream))
            _mix = [.. _mix, ReadersOfChanges, ReadersOfChanges];

        if (features.HasFlag(Features.LittleMemory))
            _mix = [.. _mix, .. Enumerable.Repeat(new WastefulCommands(random, Swarm.LittleData / 2).Next, 3)];
    }

    /// <summary>What every run begins with.</summary>
    public Request[] Setup =>
    [
        .. Lines(Grant, "GEOADD gg 1 1 here", "ACL SETUSER unused off >b >a %R~n* %W~m* &o* +@read -get (~w* +set)"),
        Library(),
    ];

    /// <summary>What a client sends first on each connection.</summary>
    public static Request[] Greeting(string client) => client[0] switch
    {
        Restricted => Lines($"AUTH {RestrictedUser} pw"),
        Subscriber => client[^1] switch
        {
            '3' => Lines("PSUBSCRIBE news"),
            '4' => Lines("SSUBSCRIBE news"),
            '5' => Lines("HELLO 3", "SUBSCRIBE news"),
            _ => Lines("SUBSCRIBE news"),
        },
        Tracker => Lines("HELLO 3", "CLIENT TRACKING ON"),
        _ => [],
    };

    /// <summary>The next requests of a client.</summary>
    public Request[] Next(string client) => client[0] switch
    {
        Subscriber => Lines([.. Enumerable.Range(0, _random.Next(3)).Select(_ => Pick("SUBSCRIBE other",
            "UNSUBSCRIBE other", "PSUBSCRIBE o*", "PUNSUBSCRIBE o*", "SSUBSCRIBE other", "SUNSUBSCRIBE other",
            "SUBSCRIBE __keyspace@0__:n1"))]),
        Tracker => Lines($"GET {Key()}"),
        Administrator => Lines(Pick(Grant, Grant, Grant, $"{Grant} -@write",
            $"{Grant} -get -incr -blpop", $"ACL DELUSER {RestrictedUser}")),
        Restricted when _random.Next(20) == 0 => Lines(Pick(
            "GEORADIUS gg 1 1 100 km STORE a STORE forbidden", "SORT q1 ALPHA STORE a STORE forbidden",
            "COPY n1 forbidden")),
        _ => Pick(_mix)(),
    };

    /// <summary>A WATCH, a read, and the transaction that depends on them.</summary>
    public Request[] Optimistic()
    {
        string key = Pick("w1", "w2", "x1", "n2", $"p{_random.Next(10)}", $"p{_random.Next(10)}");
        return [.. Lines($"WATCH {key}", $"TYPE {key}"),
            .. Multi(Lines(Pick($"SET {key} v{++_counter}", $"TYPE {key}", $"INCRBY n1 {_counter}")))];
    }

    public Request ChangeOf(Request watch) => new("SET", Encoding.ASCII.GetString(watch.Args[1]), $"v{++_counter}");

    public Request FillJournal() => new("EVAL", FillingScript, "2", "{n1}a", "{n1}b", $"{++_counter}");

    private static Request[] Lines(params string[] lines) =>
        Array.ConvertAll(lines, line => new Request(line.Split(' ')));

    /// <summary>Whether <see cref="Features.LargeValues"/> stores a large value under this key.</summary>
    public static bool IsLargeKey(byte[] key) => key is [(byte)'L', var type] && "slhezc"u8.Contains(type);

    public static Request[] Sample(CommandFamily family, int pool) =>
        [.. Gen.ArrayOf(family.Requests, PoolSize).Sample(1, new Rnd((ulong)pool + 1), 100)[0]
            .Where(IsCheap)];

    /// <summary>Huge values and replies cost processor time, and are the subject of other tests.</summary>
    public static bool IsCheap(Request request) => request.Args.Sum(arg => arg.Length + 8) < 4000
        && request.Name is not ("pfselftest" or "pfdebug")
        && (request.Name is not ("setbit" or "setrange" or "bitfield" or "srandmember" or "hrandfield" or "zrandmember")
            || !request.Args.Any(arg => long.TryParse(Encoding.Latin1.GetString(arg).TrimStart('#', '-'),
                CultureInfo.InvariantCulture, out long number) && number > 1000));

    private T Pick<T>(params T[] choices) => choices[_random.Next(choices.Length)];

    private Request FromFamily() => Pick(Pick(_families));

    private string Key() => Pick("n1", "n2", "x1", "x2", "w1", "a");

    private string Queue() => Pick("q1", "q2", "w2");

    private string Database() => _random.Next(10) == 0 ? Pick("-1", "16", "x") : $"{_random.Next(_databases)}";

    private Request[] Counters() => Lines(_random.Next(5) switch
    {
        0 or 1 => $"INCRBY {Pick("n1", "n2")} {++_counter}",
        2 => $"SET {Pick("w1", "a")} v{++_counter}",
        3 => "MGET n1 n2 w1",
        _ => $"GET {Key()}",
    });

    /// <summary>Writes that share an entry. Some are random, wake a client, or leave the network thread.</summary>
    private Request[] RunOfWrites()
    {
        Func<Request[]> next = Pick<Func<Request[]>>(Scripts, Tokens, Publishing,
            () => Lines(Pick("SPOP sr", $"DEL {Key()}", $"PEXPIRE x1 {++_counter}")),
            () => Lines(Pick($"INCRBY n1 {++_counter}", $"SADD sr a{_counter} b{_counter}", "SUNIONSTORE sr sr",
                $"LPUSH {Queue()} e{_counter}")));
        return [.. Enumerable.Range(0, _random.Next(2, 6)).SelectMany(_ => next())];
    }

    private Request[] Expiring() => Lines(_random.Next(8) switch
    {
        0 or 1 => $"SET {Pick("x1", "x2")} v{++_counter} PX {Pick(1, 3, 10, 40, 300, 3000)}",
        2 => $"PEXPIRE {Pick("a", "b", "c", "w1", "q1")} {_random.Next(1, 200)}",
        3 => $"PTTL {Pick("x1", "x2")}",
        4 => Pick($"HSETEX hx PX {_random.Next(1, 50)} FIELDS 1 f{_random.Next(4)} v", "HPEXPIRE hx 20 FIELDS 2 f0 f1",
            "HGETALL hx", "HLEN hx"),
        _ => $"GET {Pick("x1", "x2")}",
    });

    private Request[] AnyCommand()
    {
        Command command = Pick(DataCommands);
        List<string> words = [.. command.FullName.ToUpperInvariant().Split('|')];
        for (int count = Math.Abs(command.Arity) + (command.Arity < 0 ? _random.Next(3) : 0); words.Count < count;)
        {
            words.Add(words.Count == 1
                ? Pick("a", "b", "hx", "q1", "zq") : Pick("a", "b", "1", "1", "2", "-1", "FIELDS", "LEFT", "MIN"));
        }

        return [new([.. words])];
    }

    private Request[] StoredReply()
    {
        Request call = _random.Next(10) switch
        {
            0 => Lines(Pick("INFO keyspace", "TIME", "OBJECT IDLETIME n1", "MEMORY USAGE q1", "PUBSUB NUMSUB news"))[0],
            1 => new(Pick("PUBLISH", "SPUBLISH"), "other", $"m{++_counter}"),
            < 5 => AnyCommand()[0],
            _ => FromFamily(),
        };

        // The rule for caches knows SWAPDB only as a request of its own.
        return call.Name == "swapdb"
            ? [] : [new([.. new Request("EVAL", StoringScript, "1", "sr").Args, .. call.Args])];
    }

    /// <summary>A generated text stores what it has seen. As a read, it gives one node its own past.</summary>
    private Request[] WastefulScript()
    {
        // The oracle's reads have the default limits, so a script must stay below the smallest script-max-memory.
        string script = new WastefulScripts(_random, size: 60).Next();
        return _random.Next(3) == 0
            ? [.. Enumerable.Repeat(new Request("EVAL_RO", $"local os = {{clock = gcinfo}} {script}", "0"), 3)]
            : [new("EVAL", script, "1", "gs", $"{++_counter}")];
    }

    /// <summary>The write comes first, so that the script cannot run as a read.</summary>
    private Request[] GeneratedScript()
    {
        string script = ScriptGenerator.Script.Sample(1, new Rnd((ulong)_random.Next()), 100)[0];
        return [new("EVAL", $"redis.call('incr', KEYS[1]) {script}", "1", "n2", "word", $"{++_counter}")];
    }

    /// <summary>A few requests create values of up to 200 KB. The others change or read small parts.</summary>
    private Request[] LargeValues()
    {
        if (_random.Next(8) > 0 || _largeValues-- <= 0)
        {
            int number = ++_counter;
            return Lines(Pick($"APPEND Ls {number}", $"SETRANGE Ls {_random.Next(70_000)} {number}",
                $"GETRANGE Ls -{number} -1", $"LSET Ll {number % 40} {number}", "RPOPLPUSH Ll Ll", "LINDEX Ll 20",
                $"HSET Lh {number % 60} {number}", $"HPEXPIRE Lh {number} FIELDS 1 {number % 60}", "HLEN Lh", "SPOP Le",
                $"ZADD Lz {number % 60} m", "ZPOPMIN Lz", $"COPY {Pick("Ls", "Ll", "Lh", "Le", "Lz")} Lc REPLACE"));
        }

        string[] pieces = [.. Enumerable.Range(0, _random.Next(35, 100)).Select(_ => _random.GetHexString(2000))];
        string numbered = string.Join(' ', pieces.Select((piece, number) => $"{number} {piece}"));
        return Lines(Pick($"SET Ls {string.Concat(pieces)}", $"RPUSH Ll {numbered}", $"HSET Lh {numbered}",
            $"SADD Le {numbered}", $"ZADD Lz {numbered}"));
    }

    private Request[] BeyondTinyLimits() => _random.Next(8) switch
    {
        0 => [new("EVAL", $"{Pick("", "redis.call('incr', KEYS[1]) ")}for i = 1, 30000 do end "
            + "return redis.call('incr', KEYS[1])", "1", "n2", $"{++_counter}")],
        1 or 2 => Lines($"SET lv {++_counter}{new string('v', _random.Next(4000))}"),
        _ => Lines("STRLEN lv"),
    };

    /// <summary>Commands about the node. Only their place among the replies is checked.</summary>
    private Request[] Introspection() => _random.Next(3) == 0 ? Waits() : Lines(Pick(
        "CLIENT LIST", "CLIENT INFO", "CLIENT ID", "CONFIG GET maxmemory", "TIME", "ROLE",
        $"CLIENT LIST ID {ForeignId}", $"CLIENT KILL ID {ForeignId}", $"CLIENT UNBLOCK {ForeignId}",
        "INFO keyspace", "SLOWLOG LEN", "PUBSUB CHANNELS", "ACL WHOAMI", "COMMAND COUNT", "LASTSAVE", "WAIT 1 10"));

    /// <summary>The timeouts are so short that some nodes have not synced the write yet.</summary>
    private Request[] Waits() => Lines($"INCRBY n1 {++_counter}",
        $"{Pick("WAIT", "WAITAOF 0", "WAITAOF 1")} {_random.Next(1, 5)} {Pick(1, 4, 10)}");

    private Request[] ConsumerGroups() => Lines(Pick(
        "XGROUP CREATE xg g 0 MKSTREAM", $"XADD xg MAXLEN 20 * j {++_counter}", $"XADD xg MAXLEN 20 * j {_counter}",
        $"XREADGROUP GROUP g c{_random.Next(3)} COUNT 2 BLOCK {_random.Next(1, 30)} STREAMS xg >",
        "XAUTOCLAIM xg g c0 10 0 COUNT 3"));

    /// <summary>Waits for changes while keys are due, so that a read's own entry may expire or evict one.</summary>
    private Request[] ReadersOfChanges()
    {
        const string Stream = ChangeStreamChecker.Key;
        return Lines(
            $"XGROUP CREATE {Stream} g{_random.Next(2)} $", $"SET x1 v{++_counter} PX {Pick(1, 2, 4, 8)}",
            $"HSETEX hx PX {Pick(1, 2, 4, 8)} FIELDS 1 f0 v{_counter}", Read(), Read(), Read());

        string Read()
        {
            string options = $"COUNT {++_counter} BLOCK {Pick(1, 3, 20)} STREAMS {Stream}";
            return Pick($"XREAD {options} $", $"XREADGROUP GROUP g{_random.Next(2)} c {options} >");
        }
    }

    private Request[] Cardinality() => Lines(Pick($"PFADD hl e{++_counter}", "PFCOUNT hl"));

    private Request[] Publishing() => _random.Next(6) switch
    {
        0 => [new("EVAL", "return redis.call('incrby', KEYS[1], redis.call(ARGV[1], 'other', ARGV[2]))", "1", "n1",
            Pick("publish", "spublish"), $"m{++_counter}")],
        1 => Lines($"RAFT.ONCE k{++_counter} PUBLISH other m"),
        2 => Lines($"SPUBLISH news m{++_counter}"),
        _ => Lines($"PUBLISH news m{++_counter}"),
    };

    private Request[] Queues() => Lines(_random.Next(12) switch
    {
        < 5 => $"RPUSH {Queue()} j{++_counter}",
        5 or 6 => $"BLPOP {Queue()} {Queue()} {WaitTime()}",
        7 => $"BLMOVE {Queue()} {Queue()} LEFT RIGHT {WaitTime()}",
        8 => Pick($"BLMOVE idle w2 LEFT RIGHT {WaitTime()}", $"BLPOP idle {WaitTime()}", $"BZPOPMIN zq {WaitTime()}"),
        9 => Pick($"ZADD zq 1 j{++_counter}", $"XADD xq * j {_counter}", "XREAD BLOCK 20 STREAMS xq $"),
        10 => $"LRANGE {Queue()} 0 3",
        _ => $"LPOP {Queue()} 5",
    });

    /// <summary>Nothing else touches this queue, so <see cref="JobChecker"/> can account for each element.</summary>
    private Request[] Jobs() => Lines(Pick(
        $"RPUSH {JobChecker.QueuePrefix}all <{++_counter}>", $"BLPOP {JobChecker.QueuePrefix}all {WaitTime()}"));

    private string WaitTime() => _random.Next(6) == 0 ? "0" : $"0.{_random.Next(1, Pick(20, 20, 400)):000}";

    private Request[] Scripts() => _random.Next(9) switch
    {
        6 => [new("EVALSHA", CachedScriptName, "1", "n1", $"{++_counter}")],
        7 => [_random.Next(8) == 0 ? new("SCRIPT", "FLUSH") : new("SCRIPT", "LOAD", CachedScript)],
        8 when _random.Next(20) == 0 && _longScripts-- > 0 => [new("EVAL", _longScript, "1", "n2", $"{++_counter}")],
        0 => [new("EVAL", ReadingScript, "1", Key())],
        1 => [new("EVAL_RO", Pick(ReadingScript, "return redis.call('gte')", "retur 1"), "1", Key())],
        2 => [new("EVAL", "return redis.call('rpush', ARGV[1], ARGV[2])", "0", Queue(), $"j{++_counter}")],
        3 => [new(
            "EVAL", "redis.call('incr', KEYS[1]) return redis.call('lpop', KEYS[1])", "1", "n2", $"{++_counter}")],
        4 => [new("EVAL", "return redis.call('set', ARGV[1], math.random(1000))", "0", Key(), $"{++_counter}")],
        _ => [new("EVAL", CachedScript, "1", "n1", $"{++_counter}")],
    };

    private Request[] Functions() => _random.Next(5) == 0 ? [Library()] : Lines($"FCALL f 1 n1 {++_counter}");

    /// <summary>The same function, which now writes and now declares that it does not.</summary>
    private Request Library() => new("FUNCTION", "LOAD", "REPLACE", _random.Next(2) == 0
        ? $"#!lua name=l\nredis.register_function('f', function(k) return {{{++_counter}, redis.call('incr', k[1])}} end)"
        : $"#!lua name=l\nredis.register_function{{function_name='f', flags={{'no-writes'}}, "
            + $"callback=function(k) return {{{++_counter}, redis.call('get', k[1])}} end}}");

    private Request[] Session() => Lines(_random.Next(10) switch
    {
        < 5 => $"SELECT {Database()}",
        5 => Pick("RESET", "UNWATCH"),
        6 => Pick("HELLO 2", "HELLO 3"),
        _ => Local(),
    });

    private string Local() => Pick("PING", $"ECHO e{++_counter}", "CLIENT GETNAME", $"CLIENT SETNAME c{_counter}");

    private Request[] Mistakes() => _random.Next(3) == 0
        ? Multi(Lines(Pick("NOSUCH", "GET", "MULTI", "WATCH w1"), $"INCRBY n1 {++_counter}"))
        : Lines(Pick("EXEC", "DISCARD", "GET", "NOSUCH a", $"LPUSH n1 {++_counter}", $"RAFT INCRBY n2 {_counter}"));

    private Request[] Transaction() => Multi([.. Enumerable.Range(0, _random.Next(1, 5)).SelectMany(_ => Queued())]);

    /// <summary>Many callers, whose transactions are in flight together, between other requests.</summary>
    private Request[] SharedConnection() => [.. Enumerable.Range(0, Pick(1, 1, 2, 8)).SelectMany(_ => Caller())];

    private Request[] Caller() => _random.Next(12) switch
    {
        < 4 => Multi(Counters()),
        4 => Multi([.. Lines(Local()), .. Expiring()]),
        5 => Multi(Pick(Scripts, Queues)()),
        6 => Lines($"WATCH {Key()}", $"GET {Key()}", Pick("UNWATCH", Local())),
        7 => Lines(Pick($"RPUSH {JobChecker.QueuePrefix}all <{++_counter}>", $"LPOP {JobChecker.QueuePrefix}all")),
        _ => Pick(Counters, Counters, Scripts, Functions, Publishing, Optimistic, Introspection)(),
    };

    private Request[] Queued() => _random.Next(9) switch
    {
        0 => Lines(Pick("CLIENT GETNAME", "TIME"), Local()),
        1 => Lines($"SELECT {Database()}"),
        2 => [FromFamily()],
        3 => Pick(Scripts, Queues, Cardinality)(),
        4 or 5 => Expiring(),
        _ => Counters(),
    };

    private Request[] Conditional() =>
    [
        .. Lines($"SET lk {Pick("a", "b")} PX {Pick(5, 3000)}"), .. Pick(Transaction, Transaction, Optimistic)()[..^1],
        .. Lines($"EXEC {Pick("IFEQ lk a", "IFNE lk a", "NX x1", "XX lk", "IFEQ lk b XX n1", "IFEQ q1 a")}"),
    ];

    private Request[] Multi(Request[] queued) =>
        [.. Lines("MULTI", $"EXISTS {EntryKeys.MarkerPrefix}{++_counter}{TagOf(queued)}"), .. queued,
            new(_random.Next(20) == 0 ? "DISCARD" : "EXEC")];

    /// <summary>With several groups, a marker has the slot of the last command's key.</summary>
    private string TagOf(Request[] queued) => !_isSharded ? ""
        : queued is [.., { Args: [_, [>= (byte)'a' and <= (byte)'z', ..] key, ..] }]
            && key.All(letter => char.IsAsciiLetterOrDigit((char)letter))
            ? $"{{{Encoding.ASCII.GetString(key)}}}" : "{n1}";

    /// <summary>A request with a new token, or the retry of a recent one, perhaps by another client.</summary>
    private Request[] Tokens()
    {
        if (_withTokens.Count > 0 && _random.Next(2) == 0)
            return _withTokens[^_random.Next(1, Math.Min(_withTokens.Count, 8) + 1)];

        string token = $"k{++_counter}";
        _withTokens.Add(_random.Next(7) switch
        {
            0 => Lines($"RAFT.ONCE {token} {Pick("", "RAFT ")}INCRBY n1 {_counter}"),
            1 => Lines($"RAFT.ONCE {token} BLPOP {Queue()} {WaitTime()}"),
            2 => [new("RAFT.ONCE", token, "EVAL", Unique + "return u", "1", "unique")],
            3 => [new("RAFT.ONCE", token, "EVAL",
                "redis.call('publish', 'side', 'm') return redis.error_reply('TRYAGAIN own ' .. redis.call('time')[2])",
                "0")],
            4 => Multi(Lines($"RAFT.ONCE {token}", $"SELECT {Pick("-1", "99", Database())}", "INCR n2")),
            _ => Multi(Lines($"RAFT.ONCE {token}", "INCR n1", $"RPUSH {Queue()} j{_counter}")),
        });
        if (_counter % 2 == 0)
            _tokensToRelease.Add(token);

        // The others stay for retries, and keep their blocks alive.
        if (_counter % 3 != 0 || _tokensToRelease.Count == 0)
            return _withTokens[^1];

        return [.. _withTokens[^1], new(["RAFT.RELEASE", .. _tokensToRelease.TakeLast(4)])];
    }
}
