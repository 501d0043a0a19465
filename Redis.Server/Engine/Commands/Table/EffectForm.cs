using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// How an executed command is rewritten for an external Redis replica or another shard group. The result must be the
/// same on any Redis 7.0 or later, so it contains no random choice, blocking or relative time.
/// </summary>
internal enum EffectForm
{
    /// <summary>
    /// The command itself is not sent: it changes no data, or reports its own effects, as XCLAIM does.
    /// </summary>
    None,

    /// <summary>The command is sent as it is, if it changed a key. This is the default for writes.</summary>
    Verbatim,

    /// <summary>PUBLISH or FUNCTION LOAD is sent as it is, although it changes no key.</summary>
    AlwaysVerbatim,

    /// <summary>SETEX or INCRBYFLOAT becomes SET with the resulting value and absolute expiry.</summary>
    String,

    /// <summary>PFCOUNT becomes SET of the key in which it has cached its estimate.</summary>
    ChangedString,

    /// <summary>MSETEX becomes one SET for each key.</summary>
    Strings,

    /// <summary>BITOP is sent as it is, or as SET of the result if Redis 7.0 lacks the operation.</summary>
    BitOp,

    /// <summary>ZUNIONSTORE is sent as it is, or as RESTORE of the result if Redis 7.0 lacks the aggregate.</summary>
    SortedSetStore,

    /// <summary>EXPIRE or GETEX becomes PEXPIREAT, PERSIST or DEL, by the resulting state of the key.</summary>
    Expiry,

    /// <summary>HINCRBYFLOAT becomes HSET with the resulting value.</summary>
    Field,

    /// <summary>SPOP becomes SREM of the members that were popped.</summary>
    PoppedMembers,

    /// <summary>
    /// HEXPIRE or HGETEX becomes HDEL for each deleted field, and the resulting expiry for the others.
    /// </summary>
    FieldExpiries,

    /// <summary>
    /// HPERSIST is treated like <c>FieldExpiries</c>. Nothing is sent for it before
    /// <see cref="GroupVersion.RedisTieOrder"/>.
    /// </summary>
    Persisted,

    /// <summary>HSETEX becomes HSET and the expiry of each field, or HDEL if the field has expired at once.</summary>
    FieldValues,

    /// <summary>RESTORE is sent with an absolute expiry.</summary>
    Restored,

    /// <summary>
    /// FUNCTION RESTORE is sent with an RDB version that Redis 7.0 accepts. It is sent as it is before
    /// <see cref="GroupVersion.FuturePayloads"/>.
    /// </summary>
    RestoredFunctions,

    /// <summary>
    /// SORT … STORE or GEOSEARCHSTORE becomes RESTORE or DEL of the destination. It is sent as it is until all members
    /// support <see cref="GroupVersion.RedisTieOrder"/>.
    /// </summary>
    Stored,

    /// <summary>BLPOP becomes LPOP of the key that it popped from.</summary>
    Pop,

    /// <summary>BLMOVE becomes LMOVE.</summary>
    Move,

    /// <summary>BLMPOP becomes LMPOP of the key that it popped from.</summary>
    PopMany,

    /// <summary>XADD is sent with the id that was assigned.</summary>
    StreamEntry,

    /// <summary>
    /// XTRIM is sent with the resulting length, or as XDEL if the removed entries may not be the oldest.
    /// </summary>
    StreamLength,

    /// <summary>XDELEX or XACKDEL becomes XDEL of the removed entries.</summary>
    StreamRemovals,

    /// <summary>XSETID is sent verbatim, or as the whole stream if it resets the id to 0-0.</summary>
    StreamLastId,

    /// <summary>XGROUP CREATE or SETID is sent with the consumer group's resulting id, in place of "$".</summary>
    Group,

    /// <summary>
    /// XCFGSET or XIDMPRECORD becomes a script that sets the stream's deduplication state, if the replica supports
    /// that.
    /// </summary>
    Producers,
}
