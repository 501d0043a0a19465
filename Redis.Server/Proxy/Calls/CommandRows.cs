namespace Redis.Server.Proxy;

/// <summary>Whether a call may be sent again.</summary>
internal enum CallKind : byte
{
    /// <summary>It concerns no data, and a second run does no harm.</summary>
    Harmless,

    /// <summary>It reads data, so it must not see a later write of its connection.</summary>
    Read,

    /// <summary>It may be resent with its token.</summary>
    Write,

    /// <summary>It has an effect, but cannot have a token. It is never resent if it may have run.</summary>
    Unrepeatable,
}

/// <summary>The commands that the proxy must recognize.</summary>
internal enum Verb : byte
{
    Other,
    Auth,
    Hello,
    Reset,
    Select,

    /// <summary>Sets a property of the connection, which the command's last call determines.</summary>
    Setting,
    Tracking,
    ClientReply,
    Multi,
    Exec,
    Discard,
    Watch,
    Unwatch,
    Subscription,
    Monitor,
    ReadStream,
    Once,
    Release,
    RaftPrefix,
    Quit,
    Cluster,
    Sentinel,

    /// <summary>Begins another protocol, such as that of replicas.</summary>
    Tunnel,

    /// <summary>A word of an HTTP request, which a web page can make a browser send.</summary>
    Http,
}

[Flags]
internal enum CallTraits : byte
{
    None = 0,
    Blocks = 1,

    /// <summary>The reply may be the only copy of what the command has removed.</summary>
    Pops = 2,

    /// <summary>It can return any error as its own result.</summary>
    Script = 4,

    /// <summary>A node that cannot confirm the login refuses it, and still runs the later requests.</summary>
    NeedsConfirmedLogin = 8,

    /// <summary>It returns the present time, even if its connection reads an earlier state.</summary>
    ReadsClock = 16,
}

internal sealed record CommandRow(string Name, CallKind Kind, Verb Verb, CallTraits Traits)
{
    public bool Has(CallTraits traits) => (Traits & traits) != 0;
}

/// <summary>What the proxy knows about each command. A test compares this table with the server's.</summary>
internal static class CommandRows
{
    private const int MaxNameLength = 24;

    /// <summary>A command that is not listed may be an operator's, a renamed one, or one of a later release.</summary>
    public static readonly CommandRow Unknown = new("", CallKind.Unrepeatable, Verb.Other, CallTraits.None);

    private static readonly CommandRow[] All =
    [
        .. Rows(CallKind.Read, """
            get getrange substr strlen digest getbit bitcount bitpos bitfield_ro type ttl pttl expiretime pexpiretime
            dump hexists hexpiretime hget hgetall hkeys hlen hmget hpexpiretime hpttl hrandfield hscan hstrlen httl
            hvals lindex llen lpos lrange scard sismember smembers smismember srandmember sscan zcard zcount zlexcount
            zmscore zrandmember zrange zrangebylex zrangebyscore zrank zrevrange zrevrangebylex zrevrangebyscore
            zrevrank zscan zscore geodist geohash geopos georadius_ro georadiusbymember_ro geosearch xlen xpending
            xrange xrevrange mget lcs exists touch sdiff sinter sintercard sunion zdiff zinter zintercard zunion pfcount
            xinfo keys scan randomkey dbsize sort_ro script|exists function|list function|dump pfselftest
            object memory|usage
            """),
        .. Rows(CallKind.Read, "eval_ro evalsha_ro fcall_ro", CallTraits.Script),
        new("xread", CallKind.Read, Verb.ReadStream, CallTraits.Blocks),
        new("watch", CallKind.Read, Verb.Watch, CallTraits.None),

        .. Rows(CallKind.Write, """
            append decr decrby delex delifeq getex incr incrby incrbyfloat increx psetex set setex setnx setrange
            bitfield setbit hdel hexpire hexpireat hgetex hincrby hincrbyfloat hmset hpersist hpexpire hpexpireat hset
            hsetex hsetnx linsert lpush lpushx lrem lset ltrim rpush rpushx sadd sdiffstore sinterstore srem
            sunionstore zadd zdiffstore zincrby zinterstore zrangestore zrem zremrangebylex zremrangebyrank
            zremrangebyscore zunionstore pfadd pfmerge geoadd geosearchstore xack xackdel xadd xautoclaim xcfgset xclaim
            xdel xdelex xidmprecord xnack xsetid xtrim expire expireat move persist pexpire pexpireat restore
            restore-asking mset msetex msetnx bitop smove pfdebug georadius georadiusbymember xgroup copy del unlink
            rename renamenx sort flushall flushdb swapdb publish spublish script|load script|flush function|load
            function|delete function|flush function|restore
            """),
        .. Rows(CallKind.Write, "getdel getset hgetdel lpop rpop spop zpopmax zpopmin lmove lmpop rpoplpush zmpop",
            CallTraits.Pops),
        .. Rows(CallKind.Write, "blmove blmpop blpop brpop brpoplpush bzmpop bzpopmax bzpopmin xreadgroup",
            CallTraits.Blocks | CallTraits.Pops),
        .. Rows(CallKind.Write, "eval evalsha fcall", CallTraits.Script),

        .. Local(Verb.Other, """
            ping echo info role lolwut lastsave command asking raft.health config|get
            client|id client|getname client|info client|list client|caching client|capa client|getredir
            client|trackinginfo acl|whoami acl|cat acl|users acl|dryrun acl|genpass memory|stats
            memory|doctor slowlog|len latency|latest latency|history function|stats module|list
            """),
        .. Rows(CallKind.Harmless, "pubsub acl|getuser acl|list slowlog|get", CallTraits.NeedsConfirmedLogin),
        new("time", CallKind.Harmless, Verb.Other, CallTraits.ReadsClock),
        new("monitor", CallKind.Harmless, Verb.Monitor, CallTraits.NeedsConfirmedLogin),
        .. Rows(CallKind.Harmless, "wait waitaof", CallTraits.Blocks),
        .. Local(Verb.Setting, "client|setname client|setinfo client|no-evict client|no-touch readonly readwrite"),
        .. Local(Verb.Subscription, "subscribe psubscribe ssubscribe unsubscribe punsubscribe sunsubscribe"),
        .. Local(Verb.Tunnel, "sync psync replconf raft.peer"), .. Local(Verb.Http, "post host:"),
        .. Local(Verb.Auth, "auth"), .. Local(Verb.Hello, "hello"), .. Local(Verb.Reset, "reset"),
        .. Local(Verb.Tracking, "client|tracking"), .. Local(Verb.ClientReply, "client|reply"),
        .. Local(Verb.Multi, "multi"), .. Local(Verb.Exec, "exec"), .. Local(Verb.Discard, "discard"),
        .. Local(Verb.Quit, "quit"),
        .. Local(Verb.Cluster, "cluster"), .. Local(Verb.Sentinel, "sentinel"), .. Local(Verb.RaftPrefix, "raft"),
        .. Local(Verb.Release, "raft.release"),
        .. Local(Verb.Unwatch, "unwatch"), .. Local(Verb.Select, "select"), .. Local(Verb.Once, "raft.once"),
    ];

    private static readonly Dictionary<string, CommandRow>.AlternateLookup<ReadOnlySpan<char>> ByName =
        All.ToDictionary(row => row.Name, StringComparer.Ordinal).GetAlternateLookup<ReadOnlySpan<char>>();

    /// <summary>Finds a request's row, and removes the prefixes RAFT and RAFT.ONCE from the arguments.</summary>
    public static CommandRow Find(ref CommandArgs args, out bool hasOwnToken)
    {
        hasOwnToken = false;
        while (true)
        {
            CommandRow row = Find(args);
            int prefix = row.Verb switch { Verb.RaftPrefix => 1, Verb.Once => 2, _ => 0 };
            hasOwnToken |= row.Verb == Verb.Once;
            if (prefix == 0 || args.Count <= prefix)
                return row;

            args = args.From(prefix);
        }
    }

    private static CommandRow Find(CommandArgs args)
    {
        Span<char> name = stackalloc char[2 * MaxNameLength + 1];
        if (args.Count == 0 || !TryLower(args[0], name, out int length))
            return Unknown;
        if (ByName.TryGetValue(name[..length], out CommandRow? row))
            return row;

        name[length++] = '|';
        if (args.Count == 1 || !TryLower(args[1], name[length..], out int more))
            return Unknown;
        return ByName.TryGetValue(name[..(length + more)], out row) ? row : Unknown;
    }

    private static bool TryLower(ReadOnlySpan<byte> word, Span<char> name, out int length) =>
        System.Text.Ascii.ToLower(word, name[..MaxNameLength], out length) == System.Buffers.OperationStatus.Done
        && !word.Contains((byte)'|');

    private static IEnumerable<CommandRow> Rows(CallKind kind, string names, CallTraits traits = CallTraits.None) =>
        names.Split([' ', '\r', '\n'], StringSplitOptions.RemoveEmptyEntries)
            .Select(name => new CommandRow(name, kind, Verb.Other, traits));

    private static IEnumerable<CommandRow> Local(Verb verb, string names) =>
        Rows(CallKind.Harmless, names).Select(row => row with { Verb = verb });
}
