using System.Numerics;
using System.Runtime.CompilerServices;

namespace Redis.Server.Engine.Values;

/// <summary>A hash table with a deterministic order, whose items contain their keys.</summary>
/// <remarks>
/// The base class stores the entries at indexes 0 to Count - 1. A new entry is appended, and the last entry fills the
/// gap of a removed one. A random entry can thus be picked in constant time, and the order depends only on the
/// operations, not on hashes. Saving and reloading the items in order keeps their indexes, so a restored replica picks
/// the same SPOP member.
/// <para>
/// This class adds the buckets. Each holds a link to the first entry of its chain. A link is an entry's index + 1, so
/// that a zeroed array consists of empty buckets. As in Redis, each change rehashes a few buckets.
/// </para>
/// <para>
/// The entries' order and hashes are equal on all replicas. The number of buckets and the order within a chain may
/// differ, because a replica that loads a snapshot builds its tables anew. Do not change how either is chosen, though:
/// scripts in old log entries see them through MEMORY USAGE and SCAN.
/// </para>
/// </remarks>
internal abstract class HashTable<TItem> : ChunkedEntries<TItem>
    where TItem : struct
{
    private const int NoLink = 0;
    private const int MinBuckets = TableShape.MinBuckets;
    private const int MaxBuckets = 1 << 30;
    private const int MaxBucketsPerTrim = 16 * 1024;
    private const int AverageBucketBytesPerEntry = sizeof(int) * 3 / 2;

    private int[] _buckets = new int[MinBuckets];

    // During a rehash, the new bucket array; otherwise null.
    private int[]? _newBuckets;

    // During a rehash, the number of old buckets whose entries have moved to the new array.
    private int _migratedBuckets;

    /// <summary>
    /// The nominal size, excluding keys and values. Readable from any thread, but approximate while the table grows.
    /// </summary>
    public long TableBytes => TableBytesFor(Unsafe.SizeOf<Entry>());

    /// <summary>The average table overhead per entry: the entry itself and one to two buckets.</summary>
    public static int BytesPerEntry => Unsafe.SizeOf<Entry>() + AverageBucketBytesPerEntry;

    public bool IsRehashing => _newBuckets != null;

    public bool IsShrinking => _newBuckets != null && _newBuckets.Length < _buckets.Length;

    public ReadOnlySpan<int> Buckets => _buckets;

    public ReadOnlySpan<int> NewBuckets => _newBuckets;

    /// <summary>The sizes of a small table's arrays, which <see cref="Reshape"/> restores.</summary>
    public TableShape Shape =>
        new(NominalCapacity, _buckets.Length, NewBuckets.Length, IsRehashing ? _migratedBuckets : 0);

    public int LinkAfter(int link) => At(link - 1).Next;

    public uint HashAtLink(int link) => At(link - 1).Hash;

    /// <summary>
    /// Looks up several hashes with interleaved chain walks and prefetching, so that their cache misses overlap.
    /// </summary>
    /// <param name="hashes">At most 32 hashes.</param>
    /// <param name="links">Receives, for each hash, the link to the first entry with that hash.</param>
    public void FindBatch(ReadOnlySpan<uint> hashes, Span<int> links)
    {
        for (int i = 0; i < hashes.Length; i++)
            links[i] = Bucket(hashes[i]);
        // Bit i is set while the lookup of hashes[i] still has a chain entry to examine.
        uint pending = 0;
        for (int i = 0; i < hashes.Length; i++)
            pending |= PrefetchLinked(links[i]) << i;

        while (pending != 0)
            pending = AdvanceLookups(pending, hashes, links);
    }

    /// <summary>Examines one entry for each pending lookup, and returns the bits of those that must go on.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private uint AdvanceLookups(uint pending, ReadOnlySpan<uint> hashes, Span<int> links)
    {
        uint stillPending = 0;
        for (; pending != 0; pending &= pending - 1) // clears the lowest set bit
        {
            int i = BitOperations.TrailingZeroCount(pending);
            ref Entry entry = ref At(links[i] - 1);
            if (entry.Hash != hashes[i])
            {
                links[i] = entry.Next;
                stillPending |= PrefetchLinked(entry.Next) << i;
            }
        }

        return stillPending;
    }

    /// <summary>Prefetches the entry that a link points to. Returns 1 if there is one, and otherwise 0.</summary>
    private uint PrefetchLinked(int link)
    {
        if (link == NoLink)
            return 0;
        Prefetch.Struct(ref At(link - 1));
        return 1;
    }

    /// <summary>Prefetches the buckets of the last entries, which this many removals will move.</summary>
    public void PrefetchLast(int count)
    {
        for (int index = Math.Max(0, Count - count); index < Count; index++)
            Prefetch.Struct(ref Bucket(At(index).Hash));
    }

    /// <summary>Removes the entry at <paramref name="index"/> and moves the last entry into its place.</summary>
    public virtual void RemoveAt(int index)
    {
        ref Entry entry = ref At(index);
        FindLinkTo(entry.Hash, index) = entry.Next;
        int last = Count - 1;
        ref Entry moved = ref At(last);
        if (index != last)
        {
            FindLinkTo(moved.Hash, last) = index + 1;
            entry = moved;
        }

        moved = default;
        Count = last;
        ReleaseSpareChunk();
        if (!IsRehashing && _buckets.Length > MinBuckets && Count < _buckets.Length / 8)
            StartRehash((int)CountAsPowerOfTwo);
        RehashStep();
    }

    /// <summary>Frees spare entries and buckets.</summary>
    public virtual void TrimExcess()
    {
        TrimPages();
        TrimBuckets();
        TrimNominalCapacity();
    }

    private void TrimBuckets()
    {
        // A rehash holds two arrays, so advance it where that is cheap: in a small table, or in a shrinking one, whose
        // old buckets are mostly empty.
        bool canFinishAtOnce = _buckets.Length <= MaxBucketsPerTrim;
        if (canFinishAtOnce || IsShrinking)
            MigrateBuckets(MaxBucketsPerTrim);

        // A table shrinks a little below half full, so that it does not do so just after doubling.
        if (!IsRehashing && Count < _buckets.Length / 16 * 7)
        {
            StartRehash((int)CountAsPowerOfTwo);
            MigrateBuckets(MaxBucketsPerTrim);
        }
    }

    /// <summary>Permutes the entries: entry i moves to index <paramref name="indexes"/>[i].</summary>
    public virtual void Permute(ReadOnlySpan<int> indexes)
    {
        PermuteEntries(indexes);
        _buckets = new int[_newBuckets?.Length ?? _buckets.Length];
        _newBuckets = null;
        LinkAll();
    }

    /// <summary>
    /// Sets the reported capacity, the number of buckets and the progress of a rehash, and keeps the entries.
    /// </summary>
    public void Reshape(TableShape shape)
    {
        if (shape.Capacity > 0)
            SetNominalCapacity(shape.Capacity);

        // Avoid relinking if possible, because it changes the order within each chain.
        bool hasSameSizes = shape.Buckets == _buckets.Length && shape.NewBuckets == NewBuckets.Length;
        bool hasSameProgress = !IsRehashing || shape.Migrated == _migratedBuckets;
        if (hasSameSizes && hasSameProgress)
            return;

        _buckets = new int[shape.Buckets];
        _newBuckets = shape.NewBuckets == 0 ? null : new int[shape.NewBuckets];
        _migratedBuckets = shape.Migrated;
        LinkAll();
    }

    /// <summary>Presizes the buckets of an empty table, to avoid rehashing while it is filled.</summary>
    public void Reserve(int count)
    {
        if (Count == 0 && !IsRehashing && count > _buckets.Length)
            _buckets = new int[(int)Math.Min(BitOperations.RoundUpToPowerOf2((uint)count), MaxBuckets)];
    }

    public void Clear()
    {
        ReleaseAllChunks();
        _buckets = new int[MinBuckets];
        _newBuckets = null;
        _migratedBuckets = 0;
        Count = 0;
    }

    public static uint HashOf(ReadOnlySpan<byte> key) => (uint)SipHash.Hash(key);

    /// <summary>
    /// The bucket of a hash. During a rehash, it is in the new array if the hash's old bucket has already been
    /// migrated, and otherwise in the old array.
    /// </summary>
    protected ref int Bucket(uint hash)
    {
        int old = (int)(hash & (uint)(_buckets.Length - 1));
        if (_newBuckets == null || old >= _migratedBuckets)
            return ref _buckets[old];
        return ref _newBuckets[hash & (uint)(_newBuckets.Length - 1)];
    }

    /// <summary>Adds an item whose key is not in the table, and returns its index.</summary>
    protected int Add(in TItem item, uint hash)
    {
        if (!IsRehashing && Count >= _buckets.Length && _buckets.Length < MaxBuckets)
            StartRehash(_buckets.Length * 2);
        RehashStep();
        int index = Count;
        EnsureCapacity(index);
        ref Entry entry = ref At(index);
        entry.Item = item;
        entry.Hash = hash;
        ref int bucket = ref Bucket(hash);
        entry.Next = bucket;
        bucket = index + 1;
        Count++;
        return index;
    }

    /// <summary>Like <see cref="TableBytes"/>, for entries of a given size.</summary>
    protected long TableBytesFor(int entryBytes)
    {
        long chunkBytes = NominalChunkBytes(entryBytes);
        long bucketBytes = (long)sizeof(int) * (_buckets.Length + (_newBuckets?.Length ?? 0));
        return TableShape.OverheadBytes + chunkBytes + bucketBytes;
    }

    /// <summary>Fills empty buckets as if the entries had been added in their present order.</summary>
    private void LinkAll()
    {
        for (int i = 0; i < Count; i++)
        {
            ref Entry entry = ref At(i);
            ref int bucket = ref Bucket(entry.Hash);
            entry.Next = bucket;
            bucket = i + 1;
        }
    }

    /// <summary>Returns the link that points to an entry: its bucket, or its predecessor's Next.</summary>
    private ref int FindLinkTo(uint hash, int index)
    {
        ref int link = ref Bucket(hash);
        while (link != index + 1)
            link = ref At(link - 1).Next;
        return ref link;
    }

    private void StartRehash(int size)
    {
        _newBuckets = new int[size];
        _migratedBuckets = 0;
    }

    private void RehashStep()
    {
        if (_newBuckets == null)
            return;
        // Shrinking takes larger steps, because the buckets are mostly empty. Also, only adds and removals advance a
        // rehash, and a table that has just been emptied may see few of them.
        MigrateBuckets(_newBuckets.Length > _buckets.Length ? TableShape.GrowingStep : TableShape.ShrinkingStep);
    }

    /// <summary>Moves the entries of up to this many old buckets, and ends the rehash after the last one.</summary>
    private void MigrateBuckets(int buckets)
    {
        if (_newBuckets == null)
            return;

        int end = Math.Min(_migratedBuckets + buckets, _buckets.Length);
        while (_migratedBuckets < end)
        {
            int link = _buckets[_migratedBuckets];
            while (link != NoLink)
            {
                ref Entry entry = ref At(link - 1);
                ref int bucket = ref _newBuckets[entry.Hash & (uint)(_newBuckets.Length - 1)];
                // Push the entry onto its new chain, and continue with the rest of the old chain.
                int next = entry.Next;
                entry.Next = bucket;
                bucket = link;
                link = next;
            }

            _buckets[_migratedBuckets++] = 0;
        }

        if (_migratedBuckets == _buckets.Length)
        {
            _buckets = _newBuckets;
            _newBuckets = null;
        }
    }
}
