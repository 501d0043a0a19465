using Redis.Server.Protocol;

namespace Redis.Server.Data;

/// <summary>What the values of one type are outside of memory: a name, bytes of a file, commands, a digest.</summary>
internal abstract class ValueForms
{
    /// <summary>What TYPE says, and SCAN knows.</summary>
    public abstract ReadOnlySpan<byte> Name { get; }

    /// <summary>The byte before the key in an RDB file.</summary>
    public abstract RdbType RdbTypeOf(RedisObject value, RdbDialect dialect);

    /// <summary>
    /// Writes a small value, and answers null. Of a large one each step of the answer writes a part; it must not change
    /// meanwhile. Tables are written in their own order, so that a replica that loads one picks the same random members.
    /// </summary>
    public abstract IEnumerable<bool>? WriteRdb(RedisObject value, RdbDialect dialect, RdbOutput output);

    /// <summary>See <see cref="ValueCommands.Write"/>. The value may change as soon as this returns.</summary>
    public abstract IEnumerable<bool>? WriteCommands(RedisObject value, byte[] key, RespWriter output);

    /// <summary>Adds Redis's number of the type, and the contents.</summary>
    public abstract void AddTo(RedisObject value, RedisDigest digest);
}

/// <summary>The same for values of a known class.</summary>
internal abstract class ValueForms<T> : ValueForms
    where T : RedisObject
{
    public sealed override RdbType RdbTypeOf(RedisObject value, RdbDialect dialect) => TypeOf((T)value, dialect);

    public sealed override IEnumerable<bool>? WriteRdb(RedisObject value, RdbDialect dialect, RdbOutput output) =>
        Write((T)value, dialect, output);

    public sealed override IEnumerable<bool>? WriteCommands(RedisObject value, byte[] key, RespWriter output) =>
        Rebuild((T)value, key, output);

    public sealed override void AddTo(RedisObject value, RedisDigest digest) => Digest((T)value, digest);

    /// <inheritdoc cref="ValueForms.RdbTypeOf"/>
    protected abstract RdbType TypeOf(T value, RdbDialect dialect);

    /// <inheritdoc cref="ValueForms.WriteRdb"/>
    protected abstract IEnumerable<bool>? Write(T value, RdbDialect dialect, RdbOutput output);

    /// <inheritdoc cref="ValueForms.WriteCommands"/>
    protected abstract IEnumerable<bool>? Rebuild(T value, byte[] key, RespWriter output);

    /// <inheritdoc cref="ValueForms.AddTo"/>
    protected abstract void Digest(T value, RedisDigest digest);
}
