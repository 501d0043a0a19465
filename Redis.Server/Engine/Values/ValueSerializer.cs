using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>
/// Converts the values of one Redis data type to their external forms: the type name, the RDB encoding, the commands
/// that recreate a value, and the digest of DEBUG DIGEST.
/// </summary>
internal abstract class ValueSerializer
{
    /// <summary>The type's name in TYPE and SCAN.</summary>
    public abstract ReadOnlySpan<byte> Name { get; }

    /// <summary>The byte before the key in an RDB file.</summary>
    public abstract RdbType RdbTypeOf(RedisObject value, RdbDialect dialect);

    /// <summary>
    /// Writes a small value at once and returns null. For a large value, returns an enumeration whose steps each write
    /// a part; the yielded bools mean nothing, and the value must not change meanwhile. Hash tables are written in
    /// their internal order, because commands such as SPOP pick members by position and must pick the same ones on a
    /// replica that loads the file.
    /// </summary>
    public abstract IEnumerable<bool>? WriteRdb(RedisObject value, RdbDialect dialect, RdbOutput output);

    /// <summary>
    /// Returns an enumeration whose steps each write some of the commands that recreate the value; null if commands
    /// cannot express it (<see cref="ValueCommands.Write"/>). The value may change as soon as this returns.
    /// </summary>
    public abstract IEnumerable<bool>? WriteCommands(RedisObject value, byte[] key, RespWriter output);

    /// <summary>Adds Redis's type number and the contents to a digest.</summary>
    public abstract void AddTo(RedisObject value, RedisDigest digest);
}

/// <summary>A <see cref="ValueSerializer"/> for values of a known class.</summary>
internal abstract class ValueSerializer<T> : ValueSerializer
    where T : RedisObject
{
    public sealed override RdbType RdbTypeOf(RedisObject value, RdbDialect dialect) => TypeOf((T)value, dialect);

    public sealed override IEnumerable<bool>? WriteRdb(RedisObject value, RdbDialect dialect, RdbOutput output) =>
        Write((T)value, dialect, output);

    public sealed override IEnumerable<bool>? WriteCommands(RedisObject value, byte[] key, RespWriter output) =>
        Rebuild((T)value, key, output);

    public sealed override void AddTo(RedisObject value, RedisDigest digest) => Digest((T)value, digest);

    /// <inheritdoc cref="ValueSerializer.RdbTypeOf"/>
    protected abstract RdbType TypeOf(T value, RdbDialect dialect);

    /// <inheritdoc cref="ValueSerializer.WriteRdb"/>
    protected abstract IEnumerable<bool>? Write(T value, RdbDialect dialect, RdbOutput output);

    /// <inheritdoc cref="ValueSerializer.WriteCommands"/>
    protected abstract IEnumerable<bool>? Rebuild(T value, byte[] key, RespWriter output);

    /// <inheritdoc cref="ValueSerializer.AddTo"/>
    protected abstract void Digest(T value, RedisDigest digest);
}
