using System.Collections.Frozen;

namespace Redis.Server.Engine;

/// <summary>How replicas are told what a command has done (<see cref="EffectRecorder"/>).</summary>
internal enum EffectForm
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
internal static class EffectForms
{
    private static readonly FrozenDictionary<string, EffectForm> Words = new Dictionary<string, EffectForm>
    {
        ["set"] = EffectForm.String,
        ["setex"] = EffectForm.String,
        ["psetex"] = EffectForm.String,
        ["incrbyfloat"] = EffectForm.String,
        ["increx"] = EffectForm.String,
        ["raft.once"] = EffectForm.None, // what is inside is said
        ["raft.answers"] = EffectForm.None,
        ["msetex"] = EffectForm.Strings,
        ["delex"] = EffectForm.Expiry,
        ["delifeq"] = EffectForm.Expiry,
        ["bitop"] = EffectForm.Bits,
        ["pfcount"] = EffectForm.ChangedString,
        ["pfdebug"] = EffectForm.AlwaysAsGiven,
        ["zunionstore"] = EffectForm.Scores,
        ["zinterstore"] = EffectForm.Scores,
        ["getex"] = EffectForm.Expiry,
        ["expire"] = EffectForm.Expiry,
        ["pexpire"] = EffectForm.Expiry,
        ["expireat"] = EffectForm.Expiry,
        ["pexpireat"] = EffectForm.Expiry,
        ["hincrbyfloat"] = EffectForm.Field,
        ["spop"] = EffectForm.Picks,
        ["hexpire"] = EffectForm.FieldTimes,
        ["hpexpire"] = EffectForm.FieldTimes,
        ["hexpireat"] = EffectForm.FieldTimes,
        ["hpexpireat"] = EffectForm.FieldTimes,
        ["hpersist"] = EffectForm.None,
        ["hgetdel"] = EffectForm.FieldTimes,
        ["hgetex"] = EffectForm.FieldTimes,
        ["hsetex"] = EffectForm.FieldValues,
        ["restore"] = EffectForm.Restored,
        ["restore-asking"] = EffectForm.Restored,
        ["blpop"] = EffectForm.Pop,
        ["brpop"] = EffectForm.Pop,
        ["bzpopmin"] = EffectForm.Pop,
        ["bzpopmax"] = EffectForm.Pop,
        ["blmove"] = EffectForm.Move,
        ["brpoplpush"] = EffectForm.Move,
        ["blmpop"] = EffectForm.PopMany,
        ["bzmpop"] = EffectForm.PopMany,
        ["xadd"] = EffectForm.StreamEntry,
        ["xtrim"] = EffectForm.StreamLength,
        ["xdelex"] = EffectForm.StreamRemovals,
        ["xackdel"] = EffectForm.StreamRemovals,
        ["xcfgset"] = EffectForm.Producers,
        ["xidmprecord"] = EffectForm.Producers,
        ["xnack"] = EffectForm.None,
        ["xgroup|create"] = EffectForm.Group,
        ["xgroup|setid"] = EffectForm.Group,
        ["xgroup|createconsumer"] = EffectForm.AlwaysAsGiven,
        ["xgroup|delconsumer"] = EffectForm.AlwaysAsGiven,
        ["xgroup|destroy"] = EffectForm.AlwaysAsGiven,
        ["xack"] = EffectForm.AlwaysAsGiven,
        ["xsetid"] = EffectForm.AlwaysAsGiven,
        ["xreadgroup"] = EffectForm.None,
        ["xclaim"] = EffectForm.None,
        ["xautoclaim"] = EffectForm.None,
        ["swapdb"] = EffectForm.AlwaysAsGiven,
        ["publish"] = EffectForm.AlwaysAsGiven,
        ["spublish"] = EffectForm.AlwaysAsGiven,
        ["function|load"] = EffectForm.AlwaysAsGiven,
        ["function|delete"] = EffectForm.AlwaysAsGiven,
        ["function|flush"] = EffectForm.AlwaysAsGiven,
        ["function|restore"] = EffectForm.AlwaysAsGiven,
    }.ToFrozenDictionary();

    // The feed is the same on all nodes, so older ones must know the word.
    private static readonly FrozenDictionary<string, EffectForm> LaterWords = new Dictionary<string, EffectForm>
    {
        ["sort"] = EffectForm.Stored,
        ["geosearchstore"] = EffectForm.Stored,
        ["georadius"] = EffectForm.Stored,
        ["georadiusbymember"] = EffectForm.Stored,
        ["hpersist"] = EffectForm.FieldTimes,
    }.ToFrozenDictionary();

    public static EffectForm Of(Command command, int groupVersion) =>
        groupVersion >= GroupVersion.StoredTies && LaterWords.TryGetValue(command.FullName, out EffectForm later) ? later
        : Words.TryGetValue(command.FullName, out EffectForm word) ? word
        : command.IsWrite ? EffectForm.AsGiven
        : EffectForm.None;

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
