using System.Collections.Frozen;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>How replicas are told what a command has done (<see cref="ReplicaEffects"/>).</summary>
internal enum EffectWord
{
    /// <summary>Not at all: it changes nothing, or has said so itself.</summary>
    None,

    /// <summary>It does the same there.</summary>
    AsGiven,

    /// <summary>The same, where a change does not show in the keyspace.</summary>
    AlwaysAsGiven,

    /// <summary>As SET, with the value that is there now.</summary>
    String,

    /// <summary>The same of the key that it has changed, which need not be its first.</summary>
    ChangedString,

    /// <summary>As SET of each key, with its value.</summary>
    Strings,

    /// <summary>As given, or, with an operation that Redis 7.0 does not have, as SET.</summary>
    Bits,

    /// <summary>As given, or, with an aggregate that Redis 7.0 does not have, as RESTORE.</summary>
    Scores,

    /// <summary>As PEXPIREAT, PERSIST or DEL.</summary>
    Expiry,

    /// <summary>As HSET, with the value that is there now.</summary>
    Field,

    /// <summary>As SREM of those that were drawn.</summary>
    Picks,

    /// <summary>As HDEL of those that are gone, and the times of the others.</summary>
    FieldTimes,

    /// <summary>As HSET of those that were set, or HDEL.</summary>
    FieldValues,

    /// <summary>As RESTORE, with an absolute time.</summary>
    Restored,

    /// <summary>As RESTORE of what it has stored, or DEL.</summary>
    Stored,

    /// <summary>The key that had something, without a time-out.</summary>
    Pop,

    /// <summary>From key to key, without a time-out.</summary>
    Move,

    /// <summary>Several from the key that had something, without a time-out.</summary>
    PopMany,

    /// <summary>As XADD with the id that it has got.</summary>
    StreamEntry,

    /// <summary>As XTRIM to the length that it has now, or as XDEL where others than the first went.</summary>
    StreamLength,

    /// <summary>As XDEL of those that are gone.</summary>
    StreamRemovals,

    /// <summary>With the id that the group has now.</summary>
    Group,

    /// <summary>With the limits for producers that the stream has now, and the id that XIDMPRECORD names.</summary>
    Producers,
}

/// <summary>
/// Which command is told how. Those that are not named are told as given: they depend on nothing but data and
/// arguments.
/// </summary>
internal static class EffectWords
{
    private static readonly FrozenDictionary<string, EffectWord> Words = new Dictionary<string, EffectWord>
    {
        ["set"] = EffectWord.String,
        ["setex"] = EffectWord.String,
        ["psetex"] = EffectWord.String,
        ["incrbyfloat"] = EffectWord.String,
        ["increx"] = EffectWord.String,
        ["raft.once"] = EffectWord.None, // what is inside is said
        ["raft.answers"] = EffectWord.None,
        ["msetex"] = EffectWord.Strings,
        ["delex"] = EffectWord.Expiry,
        ["delifeq"] = EffectWord.Expiry,
        ["bitop"] = EffectWord.Bits,
        ["pfcount"] = EffectWord.ChangedString,
        ["pfdebug"] = EffectWord.AlwaysAsGiven,
        ["zunionstore"] = EffectWord.Scores,
        ["zinterstore"] = EffectWord.Scores,
        ["getex"] = EffectWord.Expiry,
        ["expire"] = EffectWord.Expiry,
        ["pexpire"] = EffectWord.Expiry,
        ["expireat"] = EffectWord.Expiry,
        ["pexpireat"] = EffectWord.Expiry,
        ["hincrbyfloat"] = EffectWord.Field,
        ["spop"] = EffectWord.Picks,
        ["hexpire"] = EffectWord.FieldTimes,
        ["hpexpire"] = EffectWord.FieldTimes,
        ["hexpireat"] = EffectWord.FieldTimes,
        ["hpexpireat"] = EffectWord.FieldTimes,
        ["hpersist"] = EffectWord.None,
        ["hgetdel"] = EffectWord.FieldTimes,
        ["hgetex"] = EffectWord.FieldTimes,
        ["hsetex"] = EffectWord.FieldValues,
        ["restore"] = EffectWord.Restored,
        ["restore-asking"] = EffectWord.Restored,
        ["blpop"] = EffectWord.Pop,
        ["brpop"] = EffectWord.Pop,
        ["bzpopmin"] = EffectWord.Pop,
        ["bzpopmax"] = EffectWord.Pop,
        ["blmove"] = EffectWord.Move,
        ["brpoplpush"] = EffectWord.Move,
        ["blmpop"] = EffectWord.PopMany,
        ["bzmpop"] = EffectWord.PopMany,
        ["xadd"] = EffectWord.StreamEntry,
        ["xtrim"] = EffectWord.StreamLength,
        ["xdelex"] = EffectWord.StreamRemovals,
        ["xackdel"] = EffectWord.StreamRemovals,
        ["xcfgset"] = EffectWord.Producers,
        ["xidmprecord"] = EffectWord.Producers,
        ["xnack"] = EffectWord.None,
        ["xgroup|create"] = EffectWord.Group,
        ["xgroup|setid"] = EffectWord.Group,
        ["xgroup|createconsumer"] = EffectWord.AlwaysAsGiven,
        ["xgroup|delconsumer"] = EffectWord.AlwaysAsGiven,
        ["xgroup|destroy"] = EffectWord.AlwaysAsGiven,
        ["xack"] = EffectWord.AlwaysAsGiven,
        ["xsetid"] = EffectWord.AlwaysAsGiven,
        ["xreadgroup"] = EffectWord.None,
        ["xclaim"] = EffectWord.None,
        ["xautoclaim"] = EffectWord.None,
        ["swapdb"] = EffectWord.AlwaysAsGiven,
        ["publish"] = EffectWord.AlwaysAsGiven,
        ["spublish"] = EffectWord.AlwaysAsGiven,
        ["function|load"] = EffectWord.AlwaysAsGiven,
        ["function|delete"] = EffectWord.AlwaysAsGiven,
        ["function|flush"] = EffectWord.AlwaysAsGiven,
        ["function|restore"] = EffectWord.AlwaysAsGiven,
    }.ToFrozenDictionary();

    // The feed is the same on all nodes, so older ones must know the word.
    private static readonly FrozenDictionary<string, EffectWord> LaterWords = new Dictionary<string, EffectWord>
    {
        ["sort"] = EffectWord.Stored,
        ["geosearchstore"] = EffectWord.Stored,
        ["georadius"] = EffectWord.Stored,
        ["georadiusbymember"] = EffectWord.Stored,
        ["hpersist"] = EffectWord.FieldTimes,
    }.ToFrozenDictionary();

    public static EffectWord Of(Command command, int groupVersion) =>
        groupVersion >= GroupVersion.StoredTies && LaterWords.TryGetValue(command.FullName, out EffectWord later) ? later
        : Words.TryGetValue(command.FullName, out EffectWord word) ? word
        : command.IsWrite ? EffectWord.AsGiven
        : EffectWord.None;

    /// <summary>Whether it is named: commands that Redis 7.0 does not have must be.</summary>
    public static bool Has(Command command) => Words.ContainsKey(command.FullName);

    /// <summary>The name of the command that does the same without waiting.</summary>
    public static ReadOnlySpan<byte> WithoutWaiting(Command command) => command.Name switch
    {
        "blpop" => "LPOP"u8,
        "brpop" => "RPOP"u8,
        "bzpopmin" => "ZPOPMIN"u8,
        "bzpopmax" => "ZPOPMAX"u8,
        "blmove" => "LMOVE"u8,
        "brpoplpush" => "RPOPLPUSH"u8,
        "blmpop" => "LMPOP"u8,
        _ => "ZMPOP"u8,
    };
}
