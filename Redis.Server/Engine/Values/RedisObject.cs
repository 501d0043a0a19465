using System.Runtime.CompilerServices;

namespace Redis.Server.Engine.Values;

/// <summary>
/// A value that is not a string: a list, hash, set, sorted set or stream. It is modified in place, and only after
/// <see cref="Store.Keyspace.FindForWrite(ReadOnlySpan{byte})"/> has returned it.
/// </summary>
internal abstract class RedisObject
{
    public abstract RedisType Type { get; }

    /// <summary>The type's name and serialization formats.</summary>
    public abstract ValueSerializer Serializer { get; }

    /// <summary>The encoding name that OBJECT ENCODING reports.</summary>
    public abstract string Encoding { get; }

    /// <summary>
    /// Number of elements, fields or members. A value that becomes empty is removed by the command that emptied it.
    /// </summary>
    public abstract int Count { get; }

    /// <summary>The number of allocations that Redis would have to free, which decides lazy freeing.</summary>
    public virtual int FreeEffort => Encoding is "listpack" or "listpackex" or "intset" ? 1 : Count;

    /// <summary>
    /// The nominal size, which MEMORY USAGE reports below group version 4. It must be cheap to read. Its formula must
    /// stay the same even if the real layout changes, because the scripts in those logs may store it.
    /// </summary>
    public abstract long MemoryBytes { get; }

    /// <summary>
    /// The size that counts towards maxmemory, which is equal on all nodes (<see cref="CountedSize"/>). It must be
    /// cheap to read.
    /// </summary>
    public abstract long CountedBytes { get; }

    /// <summary>
    /// Whether the value has shrunk, and now holds far more memory than its counted size. Replacing it with its
    /// <see cref="Clone"/> frees the excess.
    /// </summary>
    public virtual bool IsSparse => false;

    /// <summary>
    /// Gives back spare capacity, so that the value takes at most 1.3 times its <see cref="CountedBytes"/>. It is
    /// called after each change, so its amortized cost must be constant. It may change <see cref="MemoryBytes"/>.
    /// </summary>
    public abstract void TrimExcess();

    /// <summary>
    /// The earliest expiry of a part of the value, such as a hash field; long.MaxValue if there is none.
    /// </summary>
    public virtual long EarliestExpiry => long.MaxValue;

    /// <summary>Returns the value in the form in which it is kept after a log entry has modified it.</summary>
    /// <param name="shrinks">Whether values give back spare memory.</param>
    public virtual RedisObject PrepareToPack(bool shrinks) => shrinks && IsSparse ? Clone() : this;

    /// <summary>
    /// Encodes a small value as bytes, to be stored inline with its key in a record. Returns the default if the value
    /// is too large or its type is never stored that way.
    /// </summary>
    public virtual PackedValue Pack() => default;

    /// <summary>
    /// A value that was opened from a record (<see cref="PackedValue.Open"/>) works on the record's bytes in place.
    /// When the value has outgrown the record, this method copies those bytes to the value's own memory.
    /// </summary>
    public virtual void DetachFromRecord()
    {
    }

    /// <summary>A deep copy (COPY).</summary>
    public abstract RedisObject Clone();

    /// <summary>
    /// Returns a copy-on-write copy for a snapshot. It is fast for any size, because large parts are shared until this
    /// value modifies them. The copy can be written or hashed once, on the thread that modifies this value.
    /// </summary>
    public abstract RedisObject Freeze();

    /// <summary>
    /// Adds the contents to <paramref name="digest"/> all at once. The result depends neither on the encoding nor on
    /// the element order of an unordered type. It need not equal the result of AddToDigestInSteps.
    /// </summary>
    public abstract void AddTo(ref Digest digest);

    /// <summary>
    /// Hashes the contents for the comparison of replicas (<see cref="Store.DigestView"/>), independent of the
    /// encoding. Works in steps, and yields the number of bytes hashed in each step. If log entries are applied between
    /// the steps, call this on a copy from <see cref="Freeze"/>.
    /// </summary>
    public abstract IEnumerable<int> AddToDigestInSteps(StrongBox<Digest> digest);
}
