using System.Numerics;

namespace Redis.Server.Engine.Values;

/// <summary>
/// The array sizes (the shape) that a <see cref="HashTable{TItem}"/> of at most 128 entries has after a series of
/// changes. MEMORY USAGE depends on them, and the number of entries alone does not determine them. A small hash that is
/// stored without a table therefore keeps these four bytes, and updates them as the table would grow and shrink.
/// </summary>
/// <param name="Capacity">The length of the array of entries.</param>
/// <param name="Buckets">The number of buckets.</param>
/// <param name="NewBuckets">The number of new buckets during a rehash; otherwise 0.</param>
/// <param name="Migrated">The number of migrated buckets during a rehash; otherwise 0.</param>
internal readonly record struct TableShape(byte Capacity, byte Buckets, byte NewBuckets, byte Migrated)
{
    /// <summary>The size of one table entry. A nominal size is the one that MEMORY USAGE reports.</summary>
    public const int NominalEntryBytes = 24;

    public const int MinBuckets = 4;

    // A rehash is incremental, as in Redis. Each change migrates this many of the old buckets to the new array.
    public const int GrowingStep = 4;
    public const int ShrinkingStep = 16;

    // The size of a table object (72), plus the headers of its array of buckets and its array of chunks. A chunk is an
    // array of entries, and a table this small has at most one.
    public const int OverheadBytes = 72 + 2 * ArrayHeader;
    public const int ArrayHeader = 24;

    public static TableShape Empty => new(0, MinBuckets, 0, 0);

    /// <inheritdoc cref="ElementTable{TValue}.NominalBytes"/>
    public long NominalBytes => OverheadBytes + (sizeof(int) * (Buckets + NewBuckets)) + ChunkBytes;

    // The array of entries, and the 8-byte reference to it.
    private int ChunkBytes => Capacity == 0 ? 0 : 8 + ArrayHeader + (Capacity * NominalEntryBytes);

    /// <summary>The shape after an addition that has made <paramref name="count"/> entries.</summary>
    public TableShape AfterAdd(int count)
    {
        TableShape shape = this with { Capacity = Math.Max(Capacity, SizeFor(count)) };
        if (NewBuckets == 0 && count > Buckets)
            shape = shape with { NewBuckets = (byte)(Buckets * 2) };
        return shape.AfterRehashStep();
    }

    /// <summary>The shape after a removal that has left <paramref name="count"/> entries.</summary>
    public TableShape AfterRemove(int count)
    {
        TableShape shape = this;
        if (NewBuckets == 0 && count < Buckets / 8)
            shape = shape with { NewBuckets = SizeFor(count) };
        return shape.AfterRehashStep();
    }

    private static byte SizeFor(int count) =>
        checked((byte)BitOperations.RoundUpToPowerOf2((uint)Math.Max(count, MinBuckets)));

    private TableShape AfterRehashStep()
    {
        if (NewBuckets == 0)
            return this;
        int migrated = Migrated + (NewBuckets > Buckets ? GrowingStep : ShrinkingStep);
        return migrated < Buckets ? this with { Migrated = (byte)migrated } : new(Capacity, NewBuckets, 0, 0);
    }
}
