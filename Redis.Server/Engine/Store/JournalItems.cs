namespace Redis.Server.Engine.Store;

internal enum JournalKind : byte
{
    /// <summary>The next items belong to the entry at the index Value. Hash is the lower half of its time.</summary>
    Entry,

    /// <summary>A request with a token begins. Value is a hash of the token and its user.</summary>
    Token,

    /// <summary>A key is created. For this and the following kinds, Value is the address of the key's record.</summary>
    Absent,

    /// <summary>A key may change, and its record has the old value.</summary>
    Packed,

    /// <summary>A key may change, and a copy of its old value is kept as an object.</summary>
    Cloned,

    /// <summary>A key may change, and only its old expiry is kept.</summary>
    Large,

    /// <summary>Holds the marks of a key whose own item is not the latest one.</summary>
    Marks,
}

/// <summary>What has happened to a key that was found for writing. A failed SET NX leaves no mark.</summary>
[Flags]
internal enum JournalMarks : byte
{
    None = 0,

    /// <summary>It was modified in a way that aborts the transactions that watch it.</summary>
    BreaksWatch = 1,

    /// <summary>More than its expiry has changed.</summary>
    ValueChanged = 2,
}

internal record struct JournalItem(long Value, uint Hash, JournalKind Kind, JournalMarks Marks);

/// <summary>
/// The items of a <see cref="ChangeJournal"/>, numbered in their order. They lie in chunks, of which the oldest is
/// used again at the limit. Only a search indexes a chunk by hash, so adding an item is one sequential write.
/// </summary>
internal sealed class JournalItems
{
    public const long NotFound = -1;

    private const int ChunkItems = 4096;

    // The items, and their index.
    private const int ChunkBytes = ChunkItems * (16 + (3 * sizeof(ushort)));

    private readonly List<Chunk> _chunks = [];
    private JournalItem[] _newest = [];
    private int _count; // in _newest

    /// <summary>The most memory for the chunks, except that two are always kept.</summary>
    public long Limit { get; set; } = long.MaxValue;

    public long Bytes => (long)_chunks.Count * ChunkBytes;

    /// <summary>The number of the oldest item.</summary>
    public long First { get; private set; }

    /// <summary>The number of the next item.</summary>
    public long End { get; private set; }

    /// <summary>The log index of the last entry that may have lost items to the limit.</summary>
    public long DroppedThrough { get; private set; }

    public ref JournalItem Last => ref _newest[_count - 1];

    public JournalItem this[long number] => ChunkOf(number).Items[OffsetOf(number)];

    /// <summary>Adds an item that belongs to the entry at a log index.</summary>
    public void Add(in JournalItem item, long index)
    {
        if (_count == _newest.Length)
            AddChunk(index);

        _newest[_count++] = item;
        End++;
    }

    /// <summary>The first item with a hash from a number on, or NotFound.</summary>
    public long FindNext(uint hash, long from)
    {
        while (from < End)
        {
            long start = from - OffsetOf(from);
            int found = ChunkOf(from).Find(hash, OffsetOf(from), count: (int)Math.Min(ChunkItems, End - start));
            if (found >= 0)
                return start + found;

            from = start + ChunkItems;
        }

        return NotFound;
    }

    /// <summary>The first item of the entries after a log index, none of whose items may have been dropped.</summary>
    public long FirstAfter(long index)
    {
        int chunk = Math.Max(0, _chunks.FindLastIndex(one => one.FirstIndex <= index));
        long number = First + ((long)chunk * ChunkItems);
        while (number < End && !(this[number] is { Kind: JournalKind.Entry } entry && entry.Value > index))
            number++;

        return number;
    }

    public void Clear()
    {
        _chunks.Clear();
        _newest = [];
        _count = 0;
        First = End;
    }

    private Chunk ChunkOf(long number) => _chunks[(int)((number - First) / ChunkItems)];

    private int OffsetOf(long number) => (int)((number - First) % ChunkItems);

    private void AddChunk(long index)
    {
        JournalItem[]? spare = null;
        while (_chunks.Count > 1 && ChunkBytes > Limit - Bytes)
        {
            spare = _chunks[0].Items;
            _chunks.RemoveAt(0);
            First += ChunkItems;
            DroppedThrough = _chunks[0].FirstIndex;
        }

        _newest = spare ?? new JournalItem[ChunkItems];
        _count = 0;
        _chunks.Add(new Chunk(_newest, index));
    }

    private sealed class Chunk(JournalItem[] items, long firstIndex)
    {
        // Chains of the items with equal low bits of their hashes, in their order. A link is an offset + 1.
        private (ushort Head, ushort Tail)[]? _chains;
        private ushort[]? _next;
        private int _indexed;

        public JournalItem[] Items => items;

        /// <summary>The log index of the first item's entry.</summary>
        public long FirstIndex => firstIndex;

        /// <summary>The lowest offset of a hash from <paramref name="from"/> on, or -1.</summary>
        public int Find(uint hash, int from, int count)
        {
            _chains ??= new (ushort, ushort)[ChunkItems];
            _next ??= new ushort[ChunkItems];
            for (; _indexed < count; _indexed++)
            {
                ref (ushort Head, ushort Tail) chain = ref _chains[items[_indexed].Hash % ChunkItems];
                ref ushort last = ref chain.Tail == 0 ? ref chain.Head : ref _next[chain.Tail - 1];
                last = chain.Tail = (ushort)(_indexed + 1);
            }

            // A search that continues after a match must not walk a busy key's chain from its head again.
            bool continues = from > 0 && items[from - 1].Hash == hash;
            int link = continues ? _next[from - 1] : _chains[hash % ChunkItems].Head;
            while (link != 0 && (link <= from || items[link - 1].Hash != hash))
                link = _next[link - 1];

            return link - 1;
        }
    }
}
