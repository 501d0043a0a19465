using System.Numerics;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace Redis.Server.Engine.Values;

/// <summary>A hash table with a deterministic order, whose items contain their keys.</summary>
/// <remarks>
/// Entries are stored densely in chunks, at indexes 0 to Count - 1. A new entry is appended, and the last entry fills
/// the gap of a removed one. A random entry can thus be picked in constant time, and the order depends only on the
/// operations, not on hashes. Saving and reloading the items in order keeps their indexes, so a restored replica picks
/// the same SPOP member.
/// <para>
/// Each bucket holds a link to the first entry of its chain. A link is an entry's index + 1, or 0 for none. Buckets are
/// rehashed incrementally, a few with each change. <see cref="Scan"/> keeps the guarantees of Redis's SCAN meanwhile.
/// </para>
/// <para>
/// The entries' order and hashes, and the results of Scan, must be equal on all replicas. Capacity, the number of
/// buckets and the order within a chain may differ, because a replica that loads a snapshot builds its tables anew.
/// ScanBuckets, which serves log entries of release 0.1.0, does depend on the buckets and their chains.
/// </para>
/// <para>
/// The "nominal" size, which MEMORY USAGE reports, counts capacity and buckets, so it may differ too. Scripts therefore
/// get the leader's reply. In log entries before GroupVersion.AgreedLocalReplies, however, they get their own node's,
/// and may store it. To replay those, the same operations must give the same nominal size as in earlier releases,
/// whatever is really allocated.
/// </para>
/// </remarks>
internal abstract class HashTable<TItem>
    where TItem : struct
{
    private const int ChunkBits = 10;
    private const int ChunkSize = 1 << ChunkBits;
    private const int MinBuckets = TableShape.MinBuckets;
    private const int MinCapacity = MinBuckets; // in entries
    private const int MaxBuckets = 1 << 30;
    private const int MaxBucketsPerTrim = 16 * 1024;

    private Entry[][] _chunks = []; // trailing elements may be null (spare capacity)
    private int _chunkCount;

    // The capacity that the nominal size assumes for a table with one chunk. It doubles (4, 8, 16, ...), whereas the
    // real array grows by GrowthStep (4, 12, 20, ...). With several chunks, each counts as ChunkSize entries instead.
    private int _nominalCapacity;

    private int[] _buckets = new int[MinBuckets];

    // During a rehash, the new bucket array; otherwise null.
    private int[]? _newBuckets;

    // During a rehash, the number of old buckets whose entries have moved to the new array.
    private int _migratedBuckets;

    [StructLayout(LayoutKind.Sequential, Pack = 2)]
    protected struct Entry
    {
        public TItem Item;
        public uint Hash;

        /// <summary>The link to the next entry in the bucket's chain.</summary>
        public int Next;
    }

    /// <summary>Number of entries.</summary>
    public int Count { get; protected set; }

    /// <summary>
    /// The table's nominal size (the one that MEMORY USAGE reports), excluding keys and values. Readable from any
    /// thread, but approximate while the table grows.
    /// </summary>
    public long TableBytes => TableBytesFor(Unsafe.SizeOf<Entry>());

    /// <summary>The average table overhead per entry: the entry itself and one to two buckets.</summary>
    public static int BytesPerEntry => Unsafe.SizeOf<Entry>() + 6;

    /// <summary>Whether an incremental rehash is in progress.</summary>
    public bool IsRehashing => _newBuckets != null;

    // The entries by which the last chunk grows.
    private int GrowthStep => Count == 0 ? MinCapacity : Math.Max(2 * MinCapacity, Count / 16);

    private uint CountAsPowerOfTwo => BitOperations.RoundUpToPowerOf2((uint)Math.Max(Count, MinBuckets));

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
        {
            uint left = pending;
            pending = 0;
            for (; left != 0; left &= left - 1)
            {
                int i = BitOperations.TrailingZeroCount(left);
                ref Entry entry = ref At(links[i] - 1);
                if (entry.Hash != hashes[i])
                {
                    links[i] = entry.Next;
                    pending |= PrefetchLinked(entry.Next) << i;
                }
            }
        }

        // Prefetches the entry that a link points to. Returns 1 if there is such an entry, and 0 at the end of a chain.
        uint PrefetchLinked(int link)
        {
            if (link == 0)
                return 0;
            Prefetch.Struct(ref At(link - 1));
            return 1;
        }
    }

    /// <summary>Prefetches the entry at an index.</summary>
    public void PrefetchEntry(int index) => Prefetch.Struct(ref At(index));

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
        // Keep one empty chunk, so that a count that oscillates around a chunk boundary does not keep allocating.
        int needed = (last >> ChunkBits) + 2;
        if (_chunkCount > needed)
            RemoveLastChunk();
        if (_newBuckets == null && _buckets.Length > MinBuckets && Count < _buckets.Length / 8)
            StartRehash((int)CountAsPowerOfTwo);
        RehashStep();
    }

    /// <summary>Frees spare entries and buckets. This can change the results of <see cref="ScanBuckets"/>.</summary>
    public virtual void TrimExcess()
    {
        TrimChunks();
        TrimBuckets();
        TrimNominalCapacity();
    }

    private void TrimChunks()
    {
        // A chunk with more than one and a half growth steps to spare keeps half a step.
        for (int chunk = Count >> ChunkBits; chunk < _chunkCount; chunk++)
        {
            int used = Count - (chunk << ChunkBits); // negative for a spare chunk beyond the last entry
            if (_chunks[chunk].Length > Math.Max(0, used + (GrowthStep * 3 / 2)))
                Array.Resize(ref _chunks[chunk], Math.Max(0, used + (GrowthStep / 2)));
        }
    }

    private void TrimBuckets()
    {
        // Advance a rehash now, because it holds two bucket arrays, and the table may never change again. A large
        // growing rehash is left to RehashStep: its old array has about one entry per bucket, so it is slow to migrate
        // and wastes only about 4 bytes per entry. The old array of a shrinking rehash is mostly empty.
        bool canFinishAtOnce = _buckets.Length <= MaxBucketsPerTrim;
        bool isShrinking = _newBuckets != null && _newBuckets.Length < _buckets.Length;
        if (canFinishAtOnce || isShrinking)
            Migrate(MaxBucketsPerTrim);

        // Shrink a little below half full, so that a table that has just doubled does not shrink again at once.
        if (_newBuckets == null && Count < _buckets.Length / 16 * 7)
        {
            StartRehash((int)CountAsPowerOfTwo);
            Migrate(MaxBucketsPerTrim);
        }
    }

    private void TrimNominalCapacity()
    {
        if (Count < _nominalCapacity / 2)
        {
            _nominalCapacity = (int)CountAsPowerOfTwo;
            if (_chunkCount > 1) // all entries are in the first chunk, so the second is empty
                RemoveLastChunk();
        }
    }

    /// <summary>Permutes the entries: entry i moves to index <paramref name="indexes"/>[i].</summary>
    public virtual void Permute(ReadOnlySpan<int> indexes)
    {
        Entry[][] old = _chunks;
        int count = Count;
        _chunks = new Entry[old.Length][];
        for (int i = 0; i < _chunkCount; i++)
            _chunks[i] = new Entry[old[i].Length];
        _buckets = new int[_newBuckets?.Length ?? _buckets.Length];
        _newBuckets = null;
        for (int i = 0; i < count; i++)
            At(indexes[i]) = old[i >> ChunkBits][i & (ChunkSize - 1)];
        LinkAll();
    }

    /// <summary>
    /// Sets the nominal capacity, the number of buckets and the progress of a rehash (the "shape"), and keeps the
    /// entries. A small Redis hash may be stored as a listpack, yet track the shape that a table would have after the
    /// same adds and removals. To convert it, HashValue fills a new table and then calls this, so that MEMORY USAGE
    /// stays the same.
    /// </summary>
    public void Reshape(TableShape shape)
    {
        if (shape.Capacity > 0)
        {
            EnsureCapacity(index: 0); // creates the first chunk if there is none
            _nominalCapacity = shape.Capacity;
        }

        // Avoid relinking if possible, because the results of ScanBuckets depend on the order within each chain.
        bool hasSameSizes = shape.Buckets == _buckets.Length && shape.NewBuckets == (_newBuckets?.Length ?? 0);
        if (hasSameSizes && (_newBuckets == null || shape.Migrated == _migratedBuckets))
            return;

        _buckets = new int[shape.Buckets];
        _newBuckets = shape.NewBuckets == 0 ? null : new int[shape.NewBuckets];
        _migratedBuckets = shape.Migrated;
        LinkAll();
    }

    /// <summary>Presizes the buckets of an empty table, to avoid rehashing while it is filled.</summary>
    public void Reserve(int count)
    {
        if (Count == 0 && _newBuckets == null && count > _buckets.Length)
            _buckets = new int[(int)Math.Min(BitOperations.RoundUpToPowerOf2((uint)count), MaxBuckets)];
    }

    /// <summary>Removes everything.</summary>
    public void Clear()
    {
        _chunks = [];
        _chunkCount = _nominalCapacity = 0;
        _buckets = new int[MinBuckets];
        _newBuckets = null;
        _migratedBuckets = 0;
        Count = 0;
    }

    /// <summary>
    /// One step of SCAN (Redis's dictScan, Pieter Noordhuis's reverse binary iteration): appends the indexes of one
    /// bucket's entries to <paramref name="found"/> and returns the next cursor, 0 at the end. Every entry that exists
    /// throughout the scan is returned at least once. A script that scans must get the same result on all replicas, but
    /// their actual numbers of buckets can differ. The cursor therefore runs over virtual buckets, whose number depends
    /// only on <see cref="Count"/>.
    /// </summary>
    public ulong Scan(ulong cursor, List<int> found)
    {
        ulong mask = CountAsPowerOfTwo - 1;
        int first = found.Count;
        CollectVirtualBucket(_buckets, cursor & mask, mask, found);
        if (_newBuckets != null)
            CollectVirtualBucket(_newBuckets, cursor & mask, mask, found);
        found.Sort(first, found.Count - first, comparer: null); // hides the order of the actual chains
        return NextCursor(cursor, mask);
    }

    /// <summary>
    /// Like <see cref="Scan"/>, but over the actual buckets. It serves scripts in log entries of release 0.1.0, which
    /// must get that release's cursors.
    /// </summary>
    public ulong ScanBuckets(ulong cursor, List<int> found)
    {
        int[] small = _buckets, large = _buckets;
        if (_newBuckets != null)
        {
            small = _newBuckets.Length < _buckets.Length ? _newBuckets : _buckets;
            large = _newBuckets.Length < _buckets.Length ? _buckets : _newBuckets;
        }

        ulong smallMask = (ulong)small.Length - 1, largeMask = (ulong)large.Length - 1;
        if (_newBuckets != null)
            CollectBucket(small, cursor & smallMask, found);

        // Visit all buckets of the larger array that correspond to one bucket of the smaller.
        do
        {
            CollectBucket(large, cursor & largeMask, found);
            cursor = NextCursor(cursor, largeMask);
        }
        while ((cursor & (smallMask ^ largeMask)) != 0);
        return cursor;
    }

    public static uint HashOf(ReadOnlySpan<byte> key) => (uint)SipHash.Hash(key);

    /// <summary>Returns the entry at an index.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    protected ref Entry At(int index) => ref _chunks[index >> ChunkBits][index & (ChunkSize - 1)];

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
        if (_newBuckets == null && Count >= _buckets.Length && _buckets.Length < MaxBuckets)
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

    /// <summary>Returns the nominal size for entries of a given size. It may differ between replicas.</summary>
    protected long TableBytesFor(int entryBytes)
    {
        Entry[][] chunks = _chunks;
        int count = Math.Min(_chunkCount, chunks.Length); // the two reads may race with a resize
        long entries = count == 1 ? _nominalCapacity : (long)count * ChunkSize;
        long chunkOverhead = (8L * chunks.Length) + ((long)count * TableShape.ArrayHeader); // references and headers
        long bucketBytes = (long)sizeof(int) * (_buckets.Length + (_newBuckets?.Length ?? 0));
        return TableShape.OverheadBytes + (entries * entryBytes) + chunkOverhead + bucketBytes;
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

    private void CollectBucket(int[] buckets, ulong bucket, List<int> found)
    {
        for (int link = buckets[bucket]; link != 0; link = At(link - 1).Next)
            found.Add(link - 1);
    }

    /// <summary>
    /// Collects the entries of a virtual bucket: those whose hash, under <paramref name="mask"/>, equals its number.
    /// For example, virtual bucket 5 of 8 consists of the actual buckets 5 and 13 of 16, or is a part of bucket 1 of 4.
    /// </summary>
    private void CollectVirtualBucket(int[] buckets, ulong bucket, ulong mask, List<int> found)
    {
        for (ulong at = bucket & ((ulong)buckets.Length - 1); at < (ulong)buckets.Length; at += mask + 1)
        {
            for (int link = buckets[at]; link != 0; link = At(link - 1).Next)
            {
                if ((At(link - 1).Hash & mask) == bucket)
                    found.Add(link - 1);
            }
        }
    }

    private void EnsureCapacity(int index)
    {
        int chunk = index >> ChunkBits;
        if (chunk == _chunkCount)
        {
            if (chunk == _chunks.Length)
                Array.Resize(ref _chunks, chunk + chunk / 8 + 1);
            _chunks[chunk] = [];
            _chunkCount++;
        }

        if (chunk == 0 && index == _nominalCapacity)
            _nominalCapacity = Math.Max(MinCapacity, 2 * index);

        if ((index & (ChunkSize - 1)) == _chunks[chunk].Length)
            Array.Resize(ref _chunks[chunk], Math.Min(ChunkSize, _chunks[chunk].Length + GrowthStep));
    }

    private void RemoveLastChunk()
    {
        _chunks[--_chunkCount] = null!;
        if (_chunkCount < _chunks.Length / 2)
            Array.Resize(ref _chunks, _chunkCount);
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
        Migrate(_newBuckets.Length > _buckets.Length ? TableShape.GrowingStep : TableShape.ShrinkingStep);
    }

    /// <summary>Moves the entries of up to this many old buckets, and ends the rehash after the last one.</summary>
    private void Migrate(int buckets)
    {
        if (_newBuckets == null)
            return;

        int end = Math.Min(_migratedBuckets + buckets, _buckets.Length);
        while (_migratedBuckets < end)
        {
            int link = _buckets[_migratedBuckets];
            while (link != 0)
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
