namespace Redis.Server.Engine;

/// <summary>
/// A value that is not a string: list, hash, set, sorted set. Changed in place, and only after
/// <see cref="Keyspace.FindForWrite(ReadOnlySpan{byte})"/> gave it for writing.
/// </summary>
internal abstract class RedisObject
{
    public abstract RedisType Type { get; }

    /// <summary>The type's name and serialization formats.</summary>
    public abstract ValueForms Forms { get; }

    /// <summary>What OBJECT ENCODING says.</summary>
    public abstract string Encoding { get; }

    /// <summary>
    /// Number of elements, fields or members. A value that becomes empty is removed by the command that emptied it.
    /// </summary>
    public abstract int Count { get; }

    /// <summary>The number of allocations that Redis would have to free, which decides lazy freeing.</summary>
    public virtual int Pieces => Encoding is "listpack" or "listpackex" or "intset" ? 1 : Count;

    /// <summary>
    /// An estimate of the bytes that this value takes on the heap. Must be cheap: updated with each change, not
    /// counted.
    /// </summary>
    public abstract long MemoryBytes { get; }

    /// <summary>When the first part of the value expires (fields of hashes do); long.MaxValue when none will.</summary>
    public virtual long EarliestExpiry => long.MaxValue;

    /// <summary>Whether all parts of the value have expired at <paramref name="now"/>.</summary>
    public virtual bool IsGoneAt(long now) => false;

    /// <summary>
    /// Returns the value's encoding for a record; the default if it is too large or its type is never packed.
    /// </summary>
    public virtual PackedForm Pack() => default;

    /// <summary>
    /// Copies data that is still in a record (<see cref="PackedForm.Open"/>) to its own memory, because the value has
    /// outgrown the record.
    /// </summary>
    public virtual void LeaveRecord()
    {
    }

    /// <summary>A deep copy (COPY).</summary>
    public abstract RedisObject Clone();

    /// <summary>
    /// Returns a copy-on-write copy for a snapshot. It is fast for any size, because large parts are shared until this
    /// value modifies them.
    /// </summary>
    public abstract RedisObject Freeze();

    /// <summary>
    /// Adds the contents to <paramref name="digest"/>, independent of encoding, and of order where the type has none:
    /// two values that answer all commands alike have the same digest.
    /// </summary>
    public abstract void AddTo(ref Digest digest);
}
