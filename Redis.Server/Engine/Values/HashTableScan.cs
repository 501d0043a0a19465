namespace Redis.Server.Engine.Values;

/// <summary>
/// SCAN over a hash table, with the reverse binary iteration of Pieter Noordhuis (Redis's dictScan). Every entry that
/// exists throughout a scan is returned at least once, even if the table is rehashed meanwhile.
/// </summary>
internal static class HashTableScan
{
    /// <summary>
    /// Appends the indexes of one bucket's entries to <paramref name="found"/>, and returns the next cursor, or 0 at
    /// the end. A script that scans must get the same result on all replicas, but their numbers of buckets can differ.
    /// The cursor therefore runs over virtual buckets, whose number depends only on the number of entries.
    /// </summary>
    public static ulong Scan<TItem>(this HashTable<TItem> table, ulong cursor, List<int> found)
        where TItem : struct
    {
        ulong mask = table.CountAsPowerOfTwo - 1;
        int first = found.Count;
        CollectVirtualBucket(table, table.Buckets, cursor & mask, mask, found);
        if (table.IsRehashing)
            CollectVirtualBucket(table, table.NewBuckets, cursor & mask, mask, found);
        found.Sort(first, found.Count - first, comparer: null); // hides the order of the actual chains
        return NextCursor(cursor, mask);
    }

    /// <summary>
    /// Like Scan, but over the actual buckets. It serves scripts in log entries of release 0.1.0, which must get that
    /// release's cursors.
    /// </summary>
    public static ulong ScanBuckets<TItem>(this HashTable<TItem> table, ulong cursor, List<int> found)
        where TItem : struct
    {
        if (!table.IsRehashing)
        {
            CollectBucket(table, table.Buckets, cursor, found);
            return NextCursor(cursor, MaskOf(table.Buckets));
        }

        ReadOnlySpan<int> small = table.IsShrinking ? table.NewBuckets : table.Buckets;
        ReadOnlySpan<int> large = table.IsShrinking ? table.Buckets : table.NewBuckets;
        CollectBucket(table, small, cursor, found);

        // Visit all buckets of the larger array that correspond to that bucket of the smaller.
        ulong extraBits = MaskOf(small) ^ MaskOf(large);
        do
        {
            CollectBucket(table, large, cursor, found);
            cursor = NextCursor(cursor, MaskOf(large));
        }
        while ((cursor & extraBits) != 0);
        return cursor;
    }

    private static void CollectBucket<TItem>(
        HashTable<TItem> table, ReadOnlySpan<int> buckets, ulong cursor, List<int> found)
        where TItem : struct
    {
        for (int link = buckets[(int)(cursor & MaskOf(buckets))]; link != 0; link = table.LinkAfter(link))
            found.Add(link - 1);
    }

    /// <summary>
    /// Collects the entries of a virtual bucket: those whose hash, under <paramref name="mask"/>, equals its number.
    /// </summary>
    private static void CollectVirtualBucket<TItem>(
        HashTable<TItem> table, ReadOnlySpan<int> buckets, ulong number, ulong mask, List<int> found)
        where TItem : struct
    {
        for (ulong at = number & MaskOf(buckets); at < (ulong)buckets.Length; at += mask + 1)
        {
            for (int link = buckets[(int)at]; link != 0; link = table.LinkAfter(link))
            {
                if ((table.HashAtLink(link) & mask) == number)
                    found.Add(link - 1);
            }
        }
    }

    private static ulong MaskOf(ReadOnlySpan<int> buckets) => (ulong)buckets.Length - 1;

    /// <summary>Increments the bits under the mask in reverse order, beginning with the highest.</summary>
    private static ulong NextCursor(ulong cursor, ulong mask) => Reverse(Reverse(cursor | ~mask) + 1);

    private static ulong Reverse(ulong value)
    {
        value = (value >> 1 & 0x5555555555555555) | (value & 0x5555555555555555) << 1;
        value = (value >> 2 & 0x3333333333333333) | (value & 0x3333333333333333) << 2;
        value = (value >> 4 & 0x0F0F0F0F0F0F0F0F) | (value & 0x0F0F0F0F0F0F0F0F) << 4;
        return System.Buffers.Binary.BinaryPrimitives.ReverseEndianness(value);
    }
}
