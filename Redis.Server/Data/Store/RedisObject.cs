namespace Redis.Server.Data;

/// <summary>
/// A value that is not a string: list, hash, set, sorted set. Changed in place, and only after
/// <see cref="Keyspace.FindForWrite(ReadOnlySpan{byte})"/> gave it for writing.
/// </summary>
internal abstract class RedisObject
{
    public abstract RedisType Type { get; }

    /// <summary>Its type's name, and how it is written.</summary>
    public abstract ValueForms Forms { get; }

    /// <summary>What OBJECT ENCODING says.</summary>
    public abstract string Encoding { get; }

    /// <summary>
    /// Number of elements, fields or members. A value that becomes empty is removed by the command that emptied it.
    /// </summary>
    public abstract int Count { get; }

    /// <summary>How many pieces of memory Redis would have to free one by one.</summary>
    public virtual int Pieces => Encoding is "listpack" or "listpackex" or "intset" ? 1 : Count;

    /// <summary>
    /// An estimate of the bytes that this value takes on the heap. Must be cheap: updated with each change, not
    /// counted.
    /// </summary>
    public abstract long MemoryBytes { get; }

    /// <summary>When the first part of the value expires (fields of hashes do); long.MaxValue when none will.</summary>
    public virtual long EarliestExpiry => long.MaxValue;

    /// <summary>Whether readers find nothing any more at <paramref name="now"/>: all parts are due.</summary>
    public virtual bool IsGoneAt(long now) => false;

    /// <summary>
    /// The value as a record can hold it: none when it is large, or of a kind that is always an object.
    /// </summary>
    public virtual PackedForm Pack() => default;

    /// <summary>
    /// Moves what still lies in a record (<see cref="PackedForm.Open"/>) to memory of its own: the value has become too
    /// large for one.
    /// </summary>
    public virtual void LeaveRecord()
    {
    }

    /// <summary>A deep copy (COPY).</summary>
    public abstract RedisObject Clone();

    /// <summary>
    /// A copy for a snapshot to read, made in a short time however large the value is: large parts are shared, and this
    /// value copies them before it changes them.
    /// </summary>
    public abstract RedisObject Freeze();

    /// <summary>
    /// Adds the contents to <paramref name="digest"/>, independent of encoding, and of order where the type has none:
    /// two values that answer all commands alike have the same digest.
    /// </summary>
    public abstract void AddTo(ref Digest digest);
}
