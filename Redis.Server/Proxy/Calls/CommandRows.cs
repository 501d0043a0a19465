namespace Redis.Server.Proxy;

/// <summary>Whether a call may be sent again.</summary>
internal enum CallKind : byte
{
    /// <summary>It concerns no data, and a second run does no harm.</summary>
    Harmless,

    /// <summary>It may be resent unless a later write has changed what it reads.</summary>
    Read,

    /// <summary>It may be resent with its token.</summary>
    Write,

    /// <summary>It has an effect, but cannot have a token. It is never resent if it may have run.</summary>
    Unrepeatable,
}

/// <summary>What a command reads or writes. The rule may name too much, but never too little.</summary>
internal enum KeyScope : byte
{
    None,
    FirstArgument,
    AnyArgument,

    /// <summary>The arguments after a script's number of keys; all keys if that number is 0.</summary>
    ScriptKeys,
    AllKeys,

    /// <summary>The loaded scripts and functions.</summary>
    Code,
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

    /// <summary>The reply differs between nodes, so a transaction with the command cannot have a token.</summary>
    LocalReply = 4,
}

internal sealed record CommandRow(string Name, CallKind Kind, KeyScope Keys, Verb Verb, CallTraits Traits)
{
    public bool Has(CallTraits traits) => (Traits & traits) != 0;
}

/// <summary>What the proxy knows about each command. A test compares this table with the server's.</summary>
internal static class CommandRows
{
    private const int MaxNameLength = 24;
    private const CallTraits BlockingPop = CallTraits.Blocks | CallTraits.Pops;

    /// <summary>A command that is not listed may be an operator's, a renamed one, or one of a later release.</summary>
    public static readonly CommandRow Unknown =
        new("", CallKind.Unrepeatable, KeyScope.AnyArgument, Verb.Other, CallTraits.LocalReply);

    private static readonly CommandRow[] All =
    [
        .. Rows(CallKind.Read, KeyScope.FirstArgument, """
            get getrange substr strlen digest getbit bitcount bitpos bitfield_ro type ttl pttl expiretime pexpiretime
            dump hexists hexpiretime hget hgetall hkeys hlen hmget hpexpiretime hpttl hrandfield hscan hstrlen httl
            hvals lindex llen lpos lrange scard sismember smembers smismember srandmember sscan zcard zcount zlexcount
            zmscore zrandmember zrange zrangebylex zrangebyscore zrank zrevrange zrevrangebylex zrevrangebyscore
            zrevrank zscan zscore geodist geohash geopos georadius_ro georadiusbymember_ro geosearch xlen xpending
            xrange xrevrange
            """),
        .. Rows(CallKind.Read, KeyScope.AnyArgument,
            "mget lcs exists touch sdiff sinter sintercard sunion zdiff zinter zintercard zunion pfcount xinfo"),
        .. Rows(CallKind.Read, KeyScope.AnyArgument, "object memory|usage", CallTraits.LocalReply),
        .. Rows(CallKind.Read, KeyScope.ScriptKeys, "eval_ro evalsha_ro fcall_ro"),
        .. Rows(CallKind.Read, KeyScope.AllKeys, "keys scan randomkey dbsize sort_ro"),
        .. Rows(CallKind.Read, KeyScope.Code, "script|exists function|list function|dump"),
        .. Rows(CallKind.Read, KeyScope.None, "pfselftest"),
        new("xread", CallKind.Read, KeyScope.AnyArgument, Verb.ReadStream, CallTraits.Blocks),
        new("watch", CallKind.Read, KeyScope.AnyArgument, Verb.Watch, CallTraits.None),

        .. Rows(CallKind.Write, KeyScope.FirstArgument, """
            append decr decrby delex delifeq getex incr incrby incrbyfloat increx psetex set setex setnx setrange
            bitfield setbit hdel hexpire hexpireat hgetex hincrby hincrbyfloat hmset hpersist hpexpire hpexpireat hset
            hsetex hsetnx linsert lpush lpushx lrem lset ltrim rpush rpushx sadd sdiffstore sinterstore srem
            sunionstore zadd zdiffstore zincrby zinterstore zrangestore zrem zremrangebylex zremrangebyrank
            zremrangebyscore zunionstore pfadd pfmerge geoadd geosearchstore xack xackdel xadd xautoclaim xcfgset xclaim
            xdel xdelex xidmprecord xnack xsetid xtrim expire expireat move persist pexpire pexpireat restore
            restore-asking
            """),
        .. Rows(CallKind.Write, KeyScope.AnyArgument, """
            mset msetex msetnx bitop smove pfdebug georadius georadiusbymember xgroup copy del unlink rename renamenx
            sort
            """),
        .. Rows(CallKind.Write, KeyScope.FirstArgument, "getdel getset hgetdel lpop rpop spop zpopmax zpopmin",
            CallTraits.Pops),
        .. Rows(CallKind.Write, KeyScope.AnyArgument, "lmove lmpop rpoplpush zmpop", CallTraits.Pops),
        .. Rows(CallKind.Write, KeyScope.AnyArgument,
            "blmove blmpop blpop brpop brpoplpush bzmpop bzpopmax bzpopmin xreadgroup", BlockingPop),
        .. Rows(CallKind.Write, KeyScope.ScriptKeys, "eval evalsha fcall"),
        .. Rows(CallKind.Write, KeyScope.AllKeys, "flushall flushdb swapdb"),
        .. Rows(CallKind.Write, KeyScope.Code,
            "script|load script|flush function|load function|delete function|flush function|restore"),
        .. Rows(CallKind.Write, KeyScope.None, "publish spublish"),

        .. Local(Verb.Other, """
            ping echo time info role lolwut lastsave command pubsub asking raft.health config|get
            client|id client|getname client|info client|list client|caching client|capa client|getredir
            client|trackinginfo acl|whoami acl|cat acl|getuser acl|list acl|users acl|dryrun acl|genpass memory|stats
            memory|doctor slowlog|get slowlog|len latency|latest latency|history function|stats module|list
            """),
        .. Rows(CallKind.Harmless, KeyScope.None, "wait waitaof", CallTraits.Blocks | CallTraits.LocalReply),
        .. Local(Verb.Setting, "client|setname client|setinfo client|no-evict client|no-touch readonly readwrite"),
        .. Local(Verb.Subscription, "subscribe psubscribe ssubscribe unsubscribe punsubscribe sunsubscribe"),
        .. Local(Verb.Tunnel, "sync psync replconf raft.peer"), .. Local(Verb.Http, "post host:"),
        .. Local(Verb.Auth, "auth"), .. Local(Verb.Hello, "hello"), .. Local(Verb.Reset, "reset"),
        .. Local(Verb.Tracking, "client|tracking"), .. Local(Verb.ClientReply, "client|reply"),
        .. Local(Verb.Multi, "multi"), .. Local(Verb.Exec, "exec"), .. Local(Verb.Discard, "discard"),
        .. Local(Verb.Unwatch, "unwatch"), .. Local(Verb.Monitor, "monitor"), .. Local(Verb.Quit, "quit"),
        .. Local(Verb.Cluster, "cluster"), .. Local(Verb.Sentinel, "sentinel"), .. Local(Verb.RaftPrefix, "raft"),
        .. Local(Verb.Release, "raft.release"),
        new("select", CallKind.Harmless, KeyScope.None, Verb.Select, CallTraits.None),
        new("raft.once", CallKind.Harmless, KeyScope.None, Verb.Once, CallTraits.None),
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

    private static IEnumerable<CommandRow> Rows(
        CallKind kind, KeyScope keys, string names, CallTraits traits = CallTraits.None) =>
        names.Split([' ', '\r', '\n'], StringSplitOptions.RemoveEmptyEntries)
            .Select(name => new CommandRow(name, kind, keys, Verb.Other, traits));

    private static IEnumerable<CommandRow> Local(Verb verb, string names) =>
        Rows(CallKind.Harmless, KeyScope.None, names, CallTraits.LocalReply).Select(row => row with { Verb = verb });
}
