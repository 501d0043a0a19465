using System.Numerics;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace Redis.Server.Engine.Values;

/// <summary>
/// Stores the entries of a <see cref="HashTable{TItem}"/> at indexes 0 to Count - 1. They lie in arrays of up to 1,024
/// entries, called chunks, so that growing never copies all of them.
/// </summary>
/// <remarks>
/// MEMORY USAGE reports a "nominal" capacity instead of the allocated one. The rules for it must not change. Before
/// GroupVersion.AgreedLocalReplies, a script could store its own node's reply in a key. A node that replays such a log
/// entry runs the script again, and would store another number if the rules had changed.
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

    private Entry[][] _chunks = []; // the elements from _chunkCount on are null
    private int _chunkCount;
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

    /// <inheritdoc cref="TableShape.SpareChunkSlots"/>
    protected int SpareChunkSlots => Math.Max(0, _chunks.Length - 1);

    // The entries by which the last chunk grows.
    private int GrowthStep => Count == 0 ? MinCapacity : Math.Max(2 * MinCapacity, Count / 16);

    public void PrefetchEntry(int index) => Prefetch.Struct(ref At(index));

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    protected ref Entry At(int index) => ref _chunks[index >> ChunkBits][index & (ChunkSize - 1)];

    /// <summary>Allocates the entry at an index, which may be at most one past the last allocated entry.</summary>
    protected void EnsureCapacity(int index)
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

        int indexInChunk = index & (ChunkSize - 1);
        if (indexInChunk == _chunks[chunk].Length)
            Array.Resize(ref _chunks[chunk], Math.Min(ChunkSize, _chunks[chunk].Length + GrowthStep));
    }

    /// <summary>Shortens the arrays of the chunks that are not full. The number of chunks stays.</summary>
    protected void TrimChunks()
    {
        // A chunk with more than one and a half growth steps to spare keeps half a step.
        for (int chunk = Count >> ChunkBits; chunk < _chunkCount; chunk++)
        {
            int used = Count - (chunk << ChunkBits); // negative for a spare chunk beyond the last entry
            if (_chunks[chunk].Length > Math.Max(0, used + (GrowthStep * 3 / 2)))
                Array.Resize(ref _chunks[chunk], Math.Max(0, used + (GrowthStep / 2)));
        }
    }

    /// <summary>Lowers the nominal capacity if less than half of it is used. Runs after each TrimChunks.</summary>
    protected void TrimNominalCapacity()
    {
        if (Count < _nominalCapacity / 2)
        {
            _nominalCapacity = (int)CountAsPowerOfTwo;
            if (_chunkCount > 1) // all entries are in the first chunk, so the second is empty
                RemoveLastChunk();
        }
    }

    protected void SetNominalCapacity(int capacity, int spareChunkSlots)
    {
        EnsureCapacity(index: 0); // creates the first chunk if there is none
        _nominalCapacity = capacity;
        Array.Resize(ref _chunks, 1 + spareChunkSlots);
    }

    /// <summary>The size that MEMORY USAGE reports for the chunks. Any thread may call this.</summary>
    protected long NominalChunkBytes(int entryBytes)
    {
        Entry[][] chunks = _chunks;
        int count = Math.Min(_chunkCount, chunks.Length); // the two reads may race with a resize
        long entries = count == 1 ? _nominalCapacity : (long)count * ChunkSize;
        long chunkOverhead = (8L * chunks.Length) + ((long)count * TableShape.ArrayHeader); // references and headers
        return (entries * entryBytes) + chunkOverhead;
    }

    /// <summary>Moves entry i to index <paramref name="indexes"/>[i]. The caller must rebuild the chains.</summary>
    protected void PermuteEntries(ReadOnlySpan<int> indexes)
    {
        Entry[][] old = _chunks;
        _chunks = new Entry[old.Length][];
        for (int i = 0; i < _chunkCount; i++)
            _chunks[i] = new Entry[old[i].Length];
        for (int i = 0; i < Count; i++)
            At(indexes[i]) = old[i >> ChunkBits][i & (ChunkSize - 1)];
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
        _chunks = [];
        _chunkCount = _nominalCapacity = 0;
    }

    private void RemoveLastChunk()
    {
        _chunks[--_chunkCount] = null!;
        if (_chunkCount < _chunks.Length / 2)
            Array.Resize(ref _chunks, _chunkCount);
    }
}
