using System.Collections.Frozen;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Effects;

/// <summary>
/// How <see cref="EffectRecorder"/> rewrites a command for an external Redis replica or another shard group. The
/// rewritten command must have the same result on any Redis 7.0 or later, so it contains no random choice, blocking or
/// relative time.
/// </summary>
internal enum EffectForm
{
    /// <summary>
    /// Not replicated by the recorder: the command changes no data, or reports its own effects through
    /// <see cref="IEffects"/>.
    /// </summary>
    None,

    /// <summary>Verbatim, if it changed a key.</summary>
    Verbatim,

    /// <summary>Verbatim, even if no key was reported as changed, as with PUBLISH or FUNCTION LOAD.</summary>
    AlwaysVerbatim,

    /// <summary>SET with the resulting value.</summary>
    String,

    /// <summary>SET of the key that was changed, which need not be the first argument.</summary>
    ChangedString,

    /// <summary>SET of each key.</summary>
    Strings,

    /// <summary>Verbatim, or SET for an operation that Redis 7.0 lacks.</summary>
    BitOp,

    /// <summary>Verbatim, or RESTORE for an aggregate that Redis 7.0 lacks.</summary>
    SortedSetStore,

    /// <summary>PEXPIREAT, PERSIST or DEL.</summary>
    Expiry,

    /// <summary>HSET with the resulting value.</summary>
    Field,

    /// <summary>SREM of the members that were popped.</summary>
    PoppedMembers,

    /// <summary>HDEL of the deleted fields, and the expiry times of the remaining fields.</summary>
    FieldExpiries,

    /// <summary>HSET of the fields that were set, or HDEL.</summary>
    FieldValues,

    /// <summary>RESTORE with an absolute expiry.</summary>
    Restored,

    /// <summary>RESTORE of the destination key, or DEL.</summary>
    Stored,

    /// <summary>A non-blocking pop from the key that was served.</summary>
    Pop,

    /// <summary>The non-blocking form of a move between two lists.</summary>
    Move,

    /// <summary>A non-blocking multi-pop from the key that was served.</summary>
    PopMany,

    /// <summary>XADD with the id that was assigned.</summary>
    StreamEntry,

    /// <summary>XTRIM to the resulting length, or XDEL if the removed entries were not the oldest.</summary>
    StreamLength,

    /// <summary>XDEL of the removed entries.</summary>
    StreamRemovals,

    /// <summary>XGROUP with the group's resulting id.</summary>
    Group,

    /// <summary>
    /// The stream's resulting deduplication limits (XCFGSET), and for XIDMPRECORD also the recorded idempotency id.
    /// </summary>
    Producers,
}

/// <summary>
/// The form of each command. Unlisted writes depend only on the data and their arguments, and are replicated verbatim.
/// </summary>
internal static class EffectForms
{
    private static readonly FrozenDictionary<string, EffectForm> Forms = new Dictionary<string, EffectForm>
    {
        ["set"] = EffectForm.String,
        ["setex"] = EffectForm.String,
        ["psetex"] = EffectForm.String,
        ["incrbyfloat"] = EffectForm.String,
        ["increx"] = EffectForm.String,
        ["raft.once"] = EffectForm.None, // the nested command is recorded instead
        ["raft.answers"] = EffectForm.None,
        ["msetex"] = EffectForm.Strings,
        ["delex"] = EffectForm.Expiry,
        ["delifeq"] = EffectForm.Expiry,
        ["bitop"] = EffectForm.BitOp,
        ["pfcount"] = EffectForm.ChangedString,
        ["pfdebug"] = EffectForm.AlwaysVerbatim,
        ["zunionstore"] = EffectForm.SortedSetStore,
        ["zinterstore"] = EffectForm.SortedSetStore,
        ["getex"] = EffectForm.Expiry,
        ["expire"] = EffectForm.Expiry,
        ["pexpire"] = EffectForm.Expiry,
        ["expireat"] = EffectForm.Expiry,
        ["pexpireat"] = EffectForm.Expiry,
        ["hincrbyfloat"] = EffectForm.Field,
        ["spop"] = EffectForm.PoppedMembers,
        ["hexpire"] = EffectForm.FieldExpiries,
        ["hpexpire"] = EffectForm.FieldExpiries,
        ["hexpireat"] = EffectForm.FieldExpiries,
        ["hpexpireat"] = EffectForm.FieldExpiries,
        ["hpersist"] = EffectForm.None,
        ["hgetdel"] = EffectForm.FieldExpiries,
        ["hgetex"] = EffectForm.FieldExpiries,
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
        ["xgroup|createconsumer"] = EffectForm.AlwaysVerbatim,
        ["xgroup|delconsumer"] = EffectForm.AlwaysVerbatim,
        ["xgroup|destroy"] = EffectForm.AlwaysVerbatim,
        ["xack"] = EffectForm.AlwaysVerbatim,
        ["xsetid"] = EffectForm.AlwaysVerbatim,
        ["xreadgroup"] = EffectForm.None,
        ["xclaim"] = EffectForm.None,
        ["xautoclaim"] = EffectForm.None,
        ["swapdb"] = EffectForm.AlwaysVerbatim,
        ["publish"] = EffectForm.AlwaysVerbatim,
        ["spublish"] = EffectForm.AlwaysVerbatim,
        ["function|load"] = EffectForm.AlwaysVerbatim,
        ["function|delete"] = EffectForm.AlwaysVerbatim,
        ["function|flush"] = EffectForm.AlwaysVerbatim,
        ["function|restore"] = EffectForm.AlwaysVerbatim,
    }.ToFrozenDictionary();

    // The replication stream must be identical on all nodes. The entries of this table therefore override the Forms
    // table only once all members support the feature level GroupVersion.RedisTieOrder.
    private static readonly FrozenDictionary<string, EffectForm> LaterForms = new Dictionary<string, EffectForm>
    {
        ["sort"] = EffectForm.Stored,
        ["geosearchstore"] = EffectForm.Stored,
        ["georadius"] = EffectForm.Stored,
        ["georadiusbymember"] = EffectForm.Stored,
        ["hpersist"] = EffectForm.FieldExpiries,
    }.ToFrozenDictionary();

    public static EffectForm ForCommand(Command command, int groupVersion) =>
        groupVersion >= GroupVersion.RedisTieOrder && LaterForms.TryGetValue(command.FullName, out EffectForm later)
            ? later
        : Forms.TryGetValue(command.FullName, out EffectForm form) ? form
        : command.IsWrite ? EffectForm.Verbatim
        : EffectForm.None;

    /// <summary>
    /// Whether a command has an explicit form. Every write command that Redis 7.0 lacks needs one, because a 7.0
    /// replica could not run the command verbatim.
    /// </summary>
    public static bool Has(Command command) => Forms.ContainsKey(command.FullName);

    /// <summary>The non-blocking counterpart of a blocking command.</summary>
    public static ReadOnlySpan<byte> NonBlockingName(Command command) => command.Name switch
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
