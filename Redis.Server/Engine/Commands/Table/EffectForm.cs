using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// How a command is rewritten for an external Redis replica or another shard group. The result must be the same on any
/// Redis 7.0 or later, so it contains no random choice, blocking or relative time.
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

    /// <summary>Like FieldExpiries, from <see cref="GroupVersion.RedisTieOrder"/> on. Nothing before.</summary>
    Persisted,

    /// <summary>HSET of the fields that were set, or HDEL.</summary>
    FieldValues,

    /// <summary>RESTORE with an absolute expiry.</summary>
    Restored,

    /// <summary>RESTORE or DEL of the destination. Verbatim before <see cref="GroupVersion.RedisTieOrder"/>.</summary>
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
