namespace Redis.Server.Engine.Values;

/// <summary>
/// The sizes that count towards used_memory and the memory limits. They estimate the heap, but only from what a
/// snapshot preserves: contents and encodings, never capacities or where a value is stored. All nodes thus count the
/// same bytes, whatever their history. These sizes decide which writes fail, so changing one needs a group version.
/// </summary>
internal static class CountedSize
{
    /// <summary>An entry of an <see cref="ElementTable{TValue}"/> with its buckets, without the element.</summary>
    public const int TableEntry = 22;

    /// <summary>The same for a table that also keeps its entries in a <see cref="ScoreTree"/>.</summary>
    public const int OrderedEntry = 52;

    /// <summary>The objects and smallest arrays of a value that has a table.</summary>
    public const int Table = 560;

    /// <summary>The same for a table with a tree.</summary>
    public const int OrderedTable = 1600;

    /// <summary>The objects and smallest arrays of a stream.</summary>
    public const int Stream = 640;

    /// <summary>A pending entry of a stream's group, in the tables of the group and its consumer.</summary>
    public const int PendingEntry = 72;

    /// <summary>The heap objects of a value that is too large for its key's record.</summary>
    public const int OutOfLine = 160;

    /// <summary>
    /// What a hash with <see cref="PackedExpiries"/> takes besides its fields, its times and its key: the record's
    /// prefix, and an entry in the database's heap of such hashes.
    /// </summary>
    public const int ExpiringHash = 32;

    /// <summary>A key whose value counts <paramref name="valueBytes"/>, without its table entry.</summary>
    public static long OfKey(int nameLength, long valueBytes) =>
        // Rounds up to a multiple of 8 bytes, the unit in which records are allocated.
        (RecordHeader.Size + nameLength + valueBytes + RecordArena.Unit - 1) & -RecordArena.Unit;

    /// <summary>
    /// A string. Up to 1,023 bytes, a record holds it as it is, and up to 8,192 with a length prefix. An integer counts
    /// as its digits, because a snapshot does not keep that encoding.
    /// </summary>
    public static long OfString(int length) => length switch
    {
        <= RecordHeader.MaxBytes => length,
        <= RecordHeader.MaxLongBytes => (long)length + RecordHeader.PrefixSize,
        _ => (long)length + OutOfLine,
    };

    /// <summary>A listpack or intset of this many bytes.</summary>
    public static long OfPack(long size) => size <= RecordHeader.MaxBytes ? size : size + OutOfLine;
}
