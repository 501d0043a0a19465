namespace Redis.Server.Engine.Values;

/// <summary>
/// The expiry times of a hash's fields. Commands cannot tell its two forms apart:
/// <see cref="PackedExpiries"/> and <see cref="ExpiryTable"/>.
/// </summary>
internal abstract class FieldExpiries
{
    public abstract int Count { get; }

    /// <summary>The soonest expiry; long.MaxValue when there is none.</summary>
    public abstract long Earliest { get; }

    /// <summary>The nominal size, which assumes 40 bytes for each name.</summary>
    public long MemoryBytes => NominalTableBytes + ScoreTree.MemoryBytesOf(Count) + (Count * 40L);

    /// <summary>The counted size as a table, before <see cref="HashValue.DiscountFor"/>.</summary>
    public long CountedBytes => CountedSize.OrderedTable + NameBytes + ((long)Count * CountedSize.OrderedEntry);

    /// <inheritdoc cref="ElementTable{TValue}.NominalBytes"/>
    protected abstract long NominalTableBytes { get; }

    /// <summary>The size of the names in <see cref="ElementBlocks"/>.</summary>
    protected abstract long NameBytes { get; }

    /// <summary>
    /// Returns the name at an index, which is valid until the next call. A new name gets the last index, and the last
    /// name fills the gap of a removed one.
    /// </summary>
    public abstract ReadOnlySpan<byte> NameAt(int index);

    /// <summary>Returns the expiry time of the name at an index.</summary>
    public abstract long TimeAt(int index);

    /// <summary>When the name expires, or -1.</summary>
    public abstract long TimeOf(ReadOnlySpan<byte> name);

    /// <summary>
    /// Whether the name has expired at <paramref name="now"/>. Like a key, it is still live in the millisecond of its
    /// expiry.
    /// </summary>
    public bool IsExpired(ReadOnlySpan<byte> name, long now)
    {
        long time = TimeOf(name);
        return time >= 0 && time < now;
    }

    /// <summary>Counts the names that have expired at <paramref name="now"/>.</summary>
    public abstract int CountExpired(long now);

    /// <summary>Removes a name's expiry; false if it had none.</summary>
    public abstract bool Remove(ReadOnlySpan<byte> name);

    public abstract void TrimExcess();
}
