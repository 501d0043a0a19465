namespace Raft.Storage.Store;

/// <summary>
/// The size and the indexes of a table that has rows or indexes. Like a node of an <see cref="ItemTree{TOrder}"/>, it
/// is changed only by its owner, and copied for any other.
/// </summary>
internal sealed class StoredTable(string name, object owner)
{
    /// <summary>
    /// Those that one build may declare. Twice as many may be stored, so that a deploy can replace all.
    /// </summary>
    public const int MaxIndexes = 16;

    public const int MaxStoredIndexes = 2 * MaxIndexes;

    public string Name => name;

    public object Owner => owner;

    /// <summary>Those that have expired count until they are removed.</summary>
    public long Rows { get; private set; }

    public long ExpiredRows { get; set; }

    public long LiveRows => Rows - ExpiredRows;

    /// <summary>The sum of the rows' <see cref="StoreItem.Cost"/>, and the bytes of the indexes.</summary>
    public long Bytes { get; private set; }

    /// <summary>The <i>catalog</i>. Entries name an index by its position in it, which is its <i>slot</i>.</summary>
    public StoredIndex[] Indexes { get; private set; } = [];

    /// <summary>The stamp of the commit that has last changed the catalog; 0 while that is empty.</summary>
    public long CatalogStamp { get; set; }

    public StoredTable CopyFor(object newOwner) => new(name, newOwner)
    {
        Rows = Rows,
        ExpiredRows = ExpiredRows,
        Bytes = Bytes,
        Indexes = Indexes is [] ? [] : Array.ConvertAll(Indexes, static index => index.Copy()),
        CatalogStamp = CatalogStamp,
    };

    /// <summary>Returns -1 if the table has no such index.</summary>
    public int SlotOf(string index)
    {
        int slot = Indexes.Length - 1;
        while (slot >= 0 && Indexes[slot].Name != index)
            slot--;

        return slot;
    }

    public void Add(StoredIndex index) => Indexes = [.. Indexes, index];

    /// <summary>The rows keep their keys for it until they are written again, and nothing reads those.</summary>
    public void Drop(int slot)
    {
        Bytes -= Indexes[slot].Bytes;
        Indexes = [.. Indexes[..slot], .. Indexes[(slot + 1)..]];
    }

    /// <summary>A written row's keys. It becomes dirty in each index for which its write has brought none.</summary>
    /// <param name="write">Has the keys in the order of the slots, or none.</param>
    public IndexKey[] KeysOf(ReadOnlySpan<byte> write)
    {
        IndexKey[] keys = new IndexKey[Indexes.Length];
        ByteReader reader = new(write, from: 0);
        for (int slot = 0; slot < keys.Length; slot++)
        {
            IndexKey key = reader.IsAtEnd ? IndexKey.Dirty : IndexKey.Read(ref reader);
            keys[slot] = key with { Index = Indexes[slot].Id };
        }

        return keys;
    }

    /// <summary>
    /// The keys of a row that gets a new stamp for the same value. A fill would miss it, so it becomes dirty in an
    /// index that has not covered it yet.
    /// </summary>
    public IndexKey[] KeysOf(StoreItem touched) =>
        [.. Indexes.Select(index => index.KeyOf(touched) ?? IndexKey.Dirty with { Index = index.Id })];

    /// <summary>
    /// A row's keys after a fill has given it one more. A key of no index fills the place of a lacking one.
    /// </summary>
    public IndexKey[] KeysOf(StoreItem row, IndexKey added)
    {
        IndexKey[] keys = new IndexKey[Indexes.Length];
        for (int slot = 0; slot < keys.Length; slot++)
            keys[slot] = Indexes[slot].Id == added.Index ? added : Indexes[slot].KeyOf(row) ?? IndexKey.Dirty;

        return keys;
    }

    /// <summary>What a row counts, with its keys in the indexes.</summary>
    public long CostOf(StoreItem? row)
    {
        long cost = row?.Cost ?? 0;
        foreach (StoredIndex index in Indexes)
            cost += index.KeyOf(row)?.Cost ?? 0;

        return cost;
    }

    /// <summary>
    /// Replaces a row, of which either version may be absent. Returns whether any index has changed its marks.
    /// </summary>
    public bool Replace(StoreItem? former, StoreItem? row)
    {
        Rows += (row is null ? 0 : 1) - (former is null ? 0 : 1);
        Bytes += CostOf(row) - CostOf(former);
        bool hasChangedMarks = false;
        foreach (StoredIndex index in Indexes)
            hasChangedMarks |= index.Replace(former, row, owner);

        return hasChangedMarks;
    }
}
