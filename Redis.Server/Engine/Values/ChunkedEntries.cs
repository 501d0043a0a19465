using System.Numerics;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace Redis.Server.Engine.Values;

/// <summary>
/// Stores the entries of a <see cref="HashTable{TItem}"/> at indexes 0 to Count - 1. They lie in arrays of up to 1,024
/// entries, called pages, so that growing never copies all of them. A table of medium size has short pages, because it
/// grows in short steps, and each step leaves a copy of the last page as a gap in the heap.
/// </summary>
/// <remarks>
/// Below GroupVersion.AgreedLocalReplies, MEMORY USAGE reports a "nominal" capacity, in chunks, and a script can store
/// its own node's reply in a key. The rules of that capacity must not change. A node that replays such a log entry runs
/// the script again, and would otherwise store another number.
/// <code>
/// allocated                 4, 12, 20, ...   (see GrowthStep)
/// nominal, one chunk        4, 8, 16, ...
/// nominal, several chunks   1,024 for each chunk
/// </code>
/// </remarks>
internal abstract class ChunkedEntries<TItem>
    where TItem : struct
{
    private const int ChunkBits = 10;
    private const int ChunkSize = 1 << ChunkBits;
    private const int MinCapacity = TableShape.MinBuckets;
    private const int ShortPageBits = 5;
    private const int GrowthDivisor = 16;

    // From this count on, a step of growth is a whole long page.
    private const int MaxCountInShortPages = GrowthDivisor * ChunkSize;

    private Entry[][] _pages = []; // the elements from _pageCount on are null
    private int _pageCount;
    private int _pageBits = ShortPageBits;
    private int _chunkCount;
    private int _chunkSlots; // the nominal length of an array of chunks
    private int _nominalCapacity; // applies while there is one chunk

    [StructLayout(LayoutKind.Sequential, Pack = 2)]
    protected struct Entry
    {
        public TItem Item;
        public uint Hash;

        /// <summary>The index + 1 of the next entry in the bucket's chain, or 0 at its end.</summary>
        public int Next;
    }

    public int Count { get; protected set; }

    /// <summary>The smallest power of two that is at least Count, and at least 4.</summary>
    public uint CountAsPowerOfTwo => BitOperations.RoundUpToPowerOf2((uint)Math.Max(Count, MinCapacity));

    protected int NominalCapacity => _nominalCapacity;

    private int PageSize => 1 << _pageBits;

    private int LastPageStart => (_pageCount - 1) << _pageBits;

    // The entries by which the last page grows.
    private int GrowthStep => Count == 0 ? MinCapacity : Math.Max(2 * MinCapacity, Count / GrowthDivisor);

    public void PrefetchEntry(int index) => Prefetch.Struct(ref At(index));

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    protected ref Entry At(int index) => ref _pages[index >> _pageBits][index & (PageSize - 1)];

    /// <summary>Allocates the entry at an index, which may be at most one past the last allocated entry.</summary>
    protected void EnsureCapacity(int index)
    {
        EnsureNominalCapacity(index);
        if (index == MaxCountInShortPages && _pageBits == ShortPageBits)
            MergeShortPages();

        int page = index >> _pageBits;
        if (page == _pageCount)
        {
            if (page == _pages.Length)
                Array.Resize(ref _pages, page + (page / 2) + 1);
            _pages[_pageCount++] = [];
        }

        int length = _pages[page].Length;
        if ((index & (PageSize - 1)) == length)
            Array.Resize(ref _pages[page], Math.Min(PageSize, length + GrowthStep));
    }

    /// <summary>Frees spare entries. The number of chunks stays.</summary>
    protected void TrimPages()
    {
        // A table with more than one and a half growth steps to spare keeps half a step.
        if (_pageCount == 0 || LastPageStart + _pages[_pageCount - 1].Length <= Count + (GrowthStep * 3 / 2))
            return;
        int kept = Count + (GrowthStep / 2);
        while (LastPageStart >= kept)
            RemoveLastPage();
        Array.Resize(ref _pages[_pageCount - 1], kept - LastPageStart);
    }

    /// <summary>Lowers the nominal capacity if less than half of it is used. Runs after each TrimPages.</summary>
    protected void TrimNominalCapacity()
    {
        if (Count < _nominalCapacity / 2)
        {
            _nominalCapacity = (int)CountAsPowerOfTwo;
            if (_chunkCount > 1) // all entries are in the first chunk, so the second is empty
                RemoveLastChunk();
        }
    }

    protected void SetNominalCapacity(int capacity)
    {
        EnsureNominalCapacity(index: 0); // creates the first chunk if there is none
        _nominalCapacity = capacity;
    }

    /// <summary>The nominal size of the chunks. Any thread may call this.</summary>
    protected long NominalChunkBytes(int entryBytes)
    {
        int count = _chunkCount;
        long entries = count == 1 ? _nominalCapacity : (long)count * ChunkSize;
        long chunkOverhead = (8L * _chunkSlots) + ((long)count * TableShape.ArrayHeader); // references and headers
        return (entries * entryBytes) + chunkOverhead;
    }

    /// <summary>Moves entry i to index <paramref name="indexes"/>[i]. The caller must rebuild the chains.</summary>
    protected void PermuteEntries(ReadOnlySpan<int> indexes)
    {
        Entry[][] old = _pages;
        _pages = new Entry[old.Length][];
        for (int i = 0; i < _pageCount; i++)
            _pages[i] = new Entry[old[i].Length];
        for (int i = 0; i < Count; i++)
            At(indexes[i]) = old[i >> _pageBits][i & (PageSize - 1)];
    }

    /// <summary>Frees the last chunk if enough others are spare. Runs after each removal of an entry.</summary>
    protected void ReleaseSpareChunk()
    {
        // Keep one empty chunk, so that a count that oscillates around a chunk boundary does not keep allocating.
        int chunksInUse = (Count >> ChunkBits) + 1;
        if (_chunkCount > chunksInUse + 1)
            RemoveLastChunk();
    }

    protected void ReleaseAllChunks()
    {
        _pages = [];
        _pageCount = _chunkCount = _chunkSlots = _nominalCapacity = 0;
    }

    private void EnsureNominalCapacity(int index)
    {
        int chunk = index >> ChunkBits;
        if (chunk == _chunkCount)
        {
            if (chunk == _chunkSlots)
                _chunkSlots = chunk + chunk / 8 + 1;
            _chunkCount++;
        }

        if (chunk == 0 && index == _nominalCapacity)
            _nominalCapacity = Math.Max(MinCapacity, 2 * index);
    }

    private void MergeShortPages()
    {
        Entry[][] merged = new Entry[MaxCountInShortPages / ChunkSize][];
        for (int index = 0; index < MaxCountInShortPages; index += PageSize)
        {
            Entry[] page = merged[index >> ChunkBits] ??= new Entry[ChunkSize];
            _pages[index >> ShortPageBits].CopyTo(page, index & (ChunkSize - 1));
        }

        _pages = merged;
        _pageCount = merged.Length;
        _pageBits = ChunkBits;
    }

    private void RemoveLastChunk()
    {
        _chunkCount--;
        if (_chunkCount < _chunkSlots / 2)
            _chunkSlots = _chunkCount;
        while (_pageCount > _chunkCount << (ChunkBits - _pageBits))
            RemoveLastPage();
    }

    private void RemoveLastPage()
    {
        _pages[--_pageCount] = null!;
        if (_pageCount <= _pages.Length / 2)
            Array.Resize(ref _pages, _pageCount);
    }
}
