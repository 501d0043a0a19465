using System.Numerics;

namespace Redis.Server.Engine.Values;

/// <summary>
/// The array sizes (the shape) that a <see cref="HashTable{TItem}"/> of at most 512 entries has after a series of
/// changes. The nominal size depends on them, and the number of entries alone does not determine them. A small hash
/// without a table therefore keeps these four bytes, and updates them as the table would grow and shrink.
/// </summary>
internal readonly struct TableShape
{
    /// <summary>The size of one table entry in <see cref="RedisObject.MemoryBytes"/>.</summary>
    public const int NominalEntryBytes = 24;

    public const int MinBuckets = 4;

    // A rehash is incremental, as in Redis. Each change migrates this many of the old buckets to the new array.
    public const int GrowingStep = 4;
    public const int ShrinkingStep = 16;

    // The size of a table object (72), plus the headers of its array of buckets and its array of chunks. A chunk is an
    // array of entries, and a table this small has at most one.
    public const int OverheadBytes = 72 + 2 * ArrayHeader;
    public const int ArrayHeader = 24;

    // Bits 0-11 hold three powers of two as exponents, and the rest Migrated.
    private const int BucketsShift = 4, NewBucketsShift = 8, MigratedShift = 12;
    private const int FieldMask = 15;

    private readonly int _bits;

    public TableShape(int capacity, int buckets, int newBuckets, int migrated) =>
        _bits = ExponentOf(capacity) | ExponentOf(buckets) << BucketsShift | ExponentOf(newBuckets) << NewBucketsShift
            | migrated << MigratedShift;

    public static TableShape Empty => new(0, MinBuckets, 0, 0);

    /// <summary>Whether this is the default value, which no table has.</summary>
    public bool IsNone => _bits == 0;

    /// <summary>The length of the array of entries.</summary>
    public int Capacity => PowerAt(0);

    public int Buckets => PowerAt(BucketsShift);

    /// <summary>The number of new buckets during a rehash; otherwise 0.</summary>
    public int NewBuckets => PowerAt(NewBucketsShift);

    /// <summary>The number of migrated buckets during a rehash; otherwise 0.</summary>
    public int Migrated => _bits >> MigratedShift;

    /// <inheritdoc cref="ElementTable{TValue}.NominalBytes"/>
    public long NominalBytes => OverheadBytes + (sizeof(int) * (Buckets + NewBuckets)) + ChunkBytes;

    // The array of entries, and the 8-byte reference to it.
    private int ChunkBytes => Capacity == 0 ? 0 : 8 + ArrayHeader + (Capacity * NominalEntryBytes);

    /// <summary>The shape after an addition that has made <paramref name="count"/> entries.</summary>
    public TableShape AfterAdd(int count)
    {
        bool startsRehash = NewBuckets == 0 && count > Buckets;
        return AfterRehashStep(Math.Max(Capacity, SizeFor(count)), startsRehash ? Buckets * 2 : NewBuckets);
    }

    /// <summary>The shape after a removal that has left <paramref name="count"/> entries.</summary>
    public TableShape AfterRemove(int count)
    {
        bool startsRehash = NewBuckets == 0 && count < Buckets / 8;
        return AfterRehashStep(Capacity, startsRehash ? SizeFor(count) : NewBuckets);
    }

    private static int SizeFor(int count) => (int)BitOperations.RoundUpToPowerOf2((uint)Math.Max(count, MinBuckets));

    // No size is 1, so the exponent 0 stands for the size 0.
    private static int ExponentOf(int size) => BitOperations.Log2((uint)size);

    private int PowerAt(int shift) => (1 << ((_bits >> shift) & FieldMask)) & ~1;

    private TableShape AfterRehashStep(int capacity, int newBuckets)
    {
        if (newBuckets == 0)
            return new(capacity, Buckets, 0, 0);
        int migrated = Migrated + (newBuckets > Buckets ? GrowingStep : ShrinkingStep);
        return migrated < Buckets
            ? new(capacity, Buckets, newBuckets, migrated)
            : new(capacity, newBuckets, 0, 0);
    }
}
