using System.Collections.Immutable;

namespace Raft.Storage.Store;

/// <summary>
/// The items of a store or a dictionary as of one moment, and the validation of reads against them. One thread may
/// change a state, and any may read one that no longer changes, such as a <see cref="Fork"/>.
/// </summary>
/// <remarks>
/// A key ceases to exist as soon as <see cref="Time"/> reaches its expiry, so that any number of keys expire in one
/// step. The <see cref="ReplicatedStore"/> later frees them, and reports them to the watches.
/// </remarks>
internal sealed class StoreState
{
    private ItemTree<ByKey> _items = ItemTree<ByKey>.Empty;
    private ItemTree<ByExpiry> _expiries = ItemTree<ByExpiry>.Empty;
    private ImmutableDictionary<string, StoredTable> _tables = [];
    private object _owner = new();
    private long _bytes;
    private int _latestIndexId;

    /// <summary>The version of the latest change. Versions are consecutive, except after a restore.</summary>
    public long Version { get; set; }

    /// <summary>The cluster time of the latest commit or expiry; 0 in a dictionary.</summary>
    public long Time { get; set; }

    /// <summary>The application version in force. The node stores it, so a snapshot of the store does not.</summary>
    public int ApplicationVersion { get; set; }

    /// <summary>The items in the order of their tables and keys, with those that await removal.</summary>
    public IEnumerable<StoreItem> Items => _items.All();

    /// <summary>The tables that have rows or indexes, in no order.</summary>
    public IEnumerable<StoredTable> Tables => _tables.Values;

    /// <summary>The size of all tables. Any thread may read it.</summary>
    public long Bytes => Volatile.Read(ref _bytes);

    /// <summary>
    /// Rises when a catalog or the dirty rows change. It only wakes local tasks, so no snapshot has it.
    /// </summary>
    public long IndexChanges { get; private set; }

    /// <summary>The item with the earliest expiry, which may have passed.</summary>
    public StoreItem? FirstToExpire => _expiries.First;

    public long? FirstExpiry => FirstToExpire?.ExpiresAt;

    /// <summary>Returns an equal state in constant time. A change of either does not affect the other.</summary>
    public StoreState Fork()
    {
        _owner = new object();
        StoreState fork = (StoreState)MemberwiseClone();
        fork._owner = new object();
        return fork;
    }

    public bool HasExpired(StoreItem item) => item.LivesUntil <= Time;

    public StoredTable? FindTable(string name) => _tables.TryGetValue(name, out StoredTable? table) ? table : null;

    public long Count(string table) => FindTable(table)?.LiveRows ?? 0;

    public StoreItem? Find(string table, string key) =>
        FindEvenIfExpired(table, key) is { } item && !HasExpired(item) ? item : null;

    public StoreItem? FindEvenIfExpired(string table, string key) => _items.Find(new ByKey(table, key));

    public IEnumerable<StoreItem> Scan(KeyRange range, bool descending = false) => range.Scan(_items, descending, Time);

    /// <summary>The items that exist now and would not at a later time, in the order of their expiry.</summary>
    public IEnumerable<StoreItem> ExpiringUntil(long time) => time > Time && FirstExpiry <= time ? Expiring(time) : [];

    /// <summary>Repeats the reads of a transaction, and returns a <see cref="CommitVerdict"/>.</summary>
    public int Validate(ReadOnlySpan<byte> entry)
    {
        OperationReader operations = new(entry);
        return Validate(ref operations);
    }

    /// <summary>Leaves the reader at the first write, if there is one and all reads are true.</summary>
    public int Validate(ref OperationReader operations)
    {
        if (operations.ApplicationVersion is { } version && version != ApplicationVersion)
            return CommitVerdict.OutdatedVersion;

        for (int index = 0; operations.MoveNext() && !operations.IsWrite; index++)
        {
            if (!IsTrue(operations))
                return index;
        }

        return CommitVerdict.Valid;
    }

    /// <summary>Whether the reader's current operation, which is no write, would give the same result now.</summary>
    /// <remarks>An absent key may have existed meanwhile, which is harmless: the commit takes effect now.</remarks>
    public bool IsTrue(in OperationReader read) => read.Kind switch
    {
        Operation.Read => (Find(read.Table, read.Key)?.Stamp ?? 0) == read.Stamp,
        Operation.Scan => AreUnchanged(Scan(read.Range), read.Count, read.Stamp),
        Operation.Count => Count(read.Table) == read.Stamp,
        Operation.ReadCatalog => (FindTable(read.Table)?.CatalogStamp ?? 0) == read.Stamp,
        _ => FindTable(read.Table)?.Indexes is { } indexes && read.Slot < indexes.Length
            && IsUnchanged(indexes[read.Slot], read),
    };

    /// <summary>
    /// Gives a fork the items that a commit will probably leave, which is not in the log yet. Their versions and
    /// expiries are unknown, and so 0.
    /// </summary>
    public void Speculate(ReadOnlySpan<byte> entry)
    {
        OperationReader writes = new(entry);
        if (Validate(ref writes) != CommitVerdict.Valid || !writes.IsWrite)
            return;

        CommitHeader header = CommitHeader.Read(entry);
        if (writes.IsOfIndex)
        {
            ChangeIndexes(writes, header);
            return;
        }

        do
        {
            StoreItem? touched = writes.Kind == Operation.Touch ? Find(writes.Table, writes.Key) : null;
            byte[]? value = writes.Kind == Operation.Set ? writes.Value.ToArray() : touched?.Value;
            Put(new StoreItem(writes.Table, writes.Key, value, Stamp: header.Stamp), writes.Keys, touched);
        }
        while (writes.MoveNext());
    }

    /// <summary>Makes a change, and returns the item that it replaces.</summary>
    /// <param name="change">The change.</param>
    /// <param name="keys">The keys for indexes that its write has brought.</param>
    /// <param name="touched">The row, if the change keeps its value, and so its keys.</param>
    public StoreItem? Put(StoreItem change, ReadOnlySpan<byte> keys = default, StoreItem? touched = null)
    {
        StoredTable table = Own(change.Table);
        return table.Indexes is [] || change.Value is null
            ? Replace(table, change)
            : Replace(table, change with { Keys = touched is null ? table.KeysOf(keys) : table.KeysOf(touched) });
    }

    /// <summary>Makes a change of a snapshot, which has its keys already.</summary>
    public void Load(StoreItem change) => Replace(Own(change.Table), change);

    /// <summary>Adds an index without entries.</summary>
    public void AddIndex(string table, string name, long generation, bool isFilled, long catalogStamp)
    {
        StoredTable owned = Own(table);
        owned.Add(new StoredIndex(name, generation, ++_latestIndexId) { IsFilled = isFilled });
        owned.CatalogStamp = catalogStamp;
    }

    /// <summary>Applies the writes of a commit that changes only indexes, from the current one on.</summary>
    public void ChangeIndexes(OperationReader writes, CommitHeader header)
    {
        IndexChanges++;
        do
        {
            if (writes.Kind == Operation.Fill)
                Fill(writes, header.Session);
            else
                ChangeCatalog(Own(writes.Table), writes.Key, writes.Change, header.Stamp);
        }
        while (writes.MoveNext());
    }

    /// <summary>Called once for each row whose expiry the time passes.</summary>
    public void OnExpired(StoreItem row) => Own(row.Table).ExpiredRows++;

    private static bool AreUnchanged(IEnumerable<StoreItem> items, int count, long fingerprints)
    {
        foreach (StoreItem item in items)
        {
            fingerprints -= item.Fingerprint;
            if (--count < 0)
                return false; // and the work is bounded by what the transaction has read
        }

        return count == 0 && fingerprints == 0;
    }

    private bool IsUnchanged(StoredIndex index, in OperationReader scan) => scan.Count == 0
        ? !index.HasAny(scan.Part, scan.Entries, Time)
        : AreUnchanged(index.Scan(scan.Part, scan.Entries, Time), scan.Count, scan.Stamp);

    private StoredTable Own(string name)
    {
        StoredTable? table = FindTable(name);
        if (table?.Owner == _owner)
            return table;

        table = table?.CopyFor(_owner) ?? new StoredTable(name, _owner);
        _tables = _tables.SetItem(name, table);
        return table;
    }

    private StoreItem? Replace(StoredTable table, StoreItem change)
    {
        StoreItem? row = change.Value is null ? null : change;
        _items = row is null
            ? _items.Remove(ByKey.Of(change), _owner, out StoreItem? former) : _items.Set(row, _owner, out former);
        if (former is { ExpiresAt: not 0 })
            _expiries = _expiries.Remove(ByExpiry.Of(former), _owner, out _);

        if (change.ExpiresAt != 0)
            _expiries = _expiries.Set(change, _owner, out _);

        long bytesBefore = table.Bytes;
        table.ExpiredRows -= former is not null && HasExpired(former) ? 1 : 0;
        IndexChanges += table.Replace(former, row) ? 1 : 0;
        OnResized(table, bytesBefore);
        return former;
    }

    private void OnResized(StoredTable table, long bytesBefore)
    {
        Volatile.Write(ref _bytes, _bytes + table.Bytes - bytesBefore);
        if (table is { Rows: 0, Indexes: [] })
            _tables = _tables.Remove(table.Name);
    }

    /// <summary>
    /// Gives a row its key. That changes no value, version, stamp or expiry, so nobody else notices it.
    /// </summary>
    private void Fill(in OperationReader fill, long session)
    {
        if (Find(fill.Table, fill.Key) is not { } row || row.Stamp != fill.Stamp)
            return;

        StoredTable table = Own(fill.Table);
        StoredIndex index = table.Indexes[fill.Slot];
        ByteReader encoded = new(fill.Keys, from: 0);
        IndexKey key = IndexKey.Read(ref encoded) with { Index = index.Id };
        if (index.KeyOf(row) is { } stored && (stored.IsKnown || stored == key))
            return;

        Replace(table, row with { Keys = table.KeysOf(row, key) });
        index.LatestFill = (session, index.LatestFill.Rows + 1);
    }

    private void ChangeCatalog(StoredTable table, string name, CatalogChange change, long stamp)
    {
        long bytesBefore = table.Bytes;
        if (change == CatalogChange.Add)
            AddIndex(table.Name, name, generation: stamp, isFilled: table.LiveRows == 0, stamp);
        else if (change == CatalogChange.Drop)
            table.Drop(table.SlotOf(name));
        else
            table.Indexes[table.SlotOf(name)].IsFilled = change == CatalogChange.MarkFilled;

        table.CatalogStamp = table.Indexes is [] ? 0 : stamp;
        OnResized(table, bytesBefore);
    }

    private IEnumerable<StoreItem> Expiring(long until) =>
        _expiries.From(new ByExpiry(Time + 1, new ByKey("", ""))).TakeWhile(item => item.ExpiresAt <= until);
}
