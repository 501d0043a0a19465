namespace Raft.Storage.Store;

/// <summary>Writes the operations by which a transaction changes an index.</summary>
internal delegate void IndexWrites(ref OperationWriter writer);

/// <summary>What a scan has seen of one part of an index.</summary>
internal sealed class IndexRead(string table, int slot, IndexPart part)
{
    private long _fingerprints;

    /// <summary>How far the scan has got.</summary>
    public required IndexRange Range { get; set; }

    public int Count { get; private set; }

    public void Add(StoreItem entry)
    {
        Count++;
        _fingerprints += entry.Fingerprint;
    }

    public void Encode(ref OperationWriter writer) => writer.ScanIndex(table, slot, part, Range, Count, _fingerprints);
}

/// <summary>Records what one run of a function reads and writes, and turns that into an entry.</summary>
/// <param name="state">What the function reads.</param>
/// <param name="maxEntryBytes">The limit of the entry.</param>
internal sealed class TransactionRecord(StoreState state, long maxEntryBytes)
{
    /// <summary>Every node repeats the reads of a commit, and applies nothing else meanwhile.</summary>
    public const int MaxReads = 100_000;

    // The version of a write that keeps its row's value.
    private const long TouchMark = -1;

    // The state's items, and one with the stamp 0 for each absent key.
    private ItemTree<ByKey> _reads = ItemTree<ByKey>.Empty;

    // Here, ExpiresAt is counted from the commit.
    private ItemTree<ByKey> _writes = ItemTree<ByKey>.Empty;
    private List<RangeRead>? _scans;
    private List<(Operation Kind, string Table)>? _numbers; // the catalogs and the counts that were read
    private List<IndexRead>? _indexScans;
    private object? _owner;
    private long _readKeys;
    private long _writtenBytes;

    /// <summary>Whether the entry may have the operations of protocol 11.</summary>
    public bool HasAllOperations { get; init; }

    /// <summary>Set by a transaction that changes only an index.</summary>
    public IndexWrites? IndexWrites { get; set; }

    public bool HasWrites => _writes.First is not null || IndexWrites is not null;

    public long ReadCount => _readKeys + (_scans?.Sum(scan => (long)Math.Max(scan.Count, 1)) ?? 0)
        + (_indexScans?.Sum(scan => (long)Math.Max(scan.Count, 1)) ?? 0);

    // The first owner is this object, which saves an allocation.
    private object Owner => _owner ?? this;

    /// <summary>The function's own write of a key, which may be a removal, or else the state's item.</summary>
    public StoreItem? Read(string table, string key) => FindWrite(table, key) ?? ReadStored(table, key);

    /// <summary>The state's item, even if the function has written its key.</summary>
    public StoreItem? ReadStored(string table, string key)
    {
        // A loop over a scan often reads or removes the key that it has just got.
        StoreItem? item = state.Find(table, key);
        if (_scans?[^1].Covers(table, key) == true)
            return item;

        _reads = _reads.Set(item ?? new StoreItem(table, key, Value: null), Owner, out StoreItem? former);
        if (former is null && table != StoreItem.RequestTable)
            _readKeys++;

        return item;
    }

    /// <summary>The function's own write of a key, which may be a removal. It has its lifetime as its expiry.</summary>
    public StoreItem? FindWrite(string table, string key) => _writes.Find(new ByKey(table, key));

    /// <summary>Returns the writes so far, which later ones do not change.</summary>
    public ItemTree<ByKey> FreezeWrites()
    {
        if (_writes.First is not null)
            _owner = new object();

        return _writes;
    }

    /// <summary>The number of a table's rows, after the function's writes.</summary>
    public long Count(string table)
    {
        if (!HasAllOperations)
            return Scan(new KeyRange(table), descending: false).LongCount();

        AddNumber(Operation.Count, table);
        long count = state.Count(table);
        foreach (StoreItem write in new KeyRange(table).Scan(_writes, descending: false))
            count += (write.Value is null ? 0 : 1) - (ReadStored(table, write.Key) is null ? 0 : 1);

        return count;
    }

    public void ReadCatalog(string table) => AddNumber(Operation.ReadCatalog, table);

    /// <summary>Begins the record of a scan of an index. The table's catalog must have been read.</summary>
    public IndexRead ScanIndex(string table, int slot, IndexPart part, IndexRange range)
    {
        (_indexScans ??= []).Add(new IndexRead(table, slot, part) { Range = range });
        return _indexScans[^1];
    }

    /// <param name="table">The table's name.</param>
    /// <param name="key">The key.</param>
    /// <param name="value">Null for a removal.</param>
    /// <param name="lifetime">As in <see cref="Operation.Set"/>.</param>
    /// <param name="keys">A key for each slot of the table's catalog, which must have been read; or null.</param>
    /// <exception cref="ArgumentException">The entry would be too large.</exception>
    public void Write(string table, string key, byte[]? value, long lifetime, IndexKey[]? keys = null) =>
        Add(new StoreItem(table, key, value, ExpiresAt: lifetime) { Keys = keys });

    /// <summary>Gives a row that was read, or written by the function, a new lifetime.</summary>
    public void Touch(StoreItem row, long lifetime)
    {
        if (FindWrite(row.Table, row.Key) is not null)
            Add(row with { ExpiresAt = lifetime });
        else if (HasAllOperations)
            Add(row with { ExpiresAt = lifetime, Version = TouchMark });
        else
            Write(row.Table, row.Key, row.Value, lifetime);
    }

    /// <summary>
    /// Merges the state's items with the function's writes. The keys are those from when the scan began, so a loop that
    /// adds keys ends. The values are the current ones, so it loses none of its own changes.
    /// </summary>
    public IEnumerable<StoreItem> Scan(KeyRange range, bool descending)
    {
        RangeRead read = new(range, descending);
        (_scans ??= []).Add(read);
        ItemTree<ByKey> earlierWrites = FreezeWrites();
        using IEnumerator<StoreItem> stored = state.Scan(range, descending).GetEnumerator();
        using IEnumerator<StoreItem> own = range.Scan(earlierWrites, descending).GetEnumerator();
        StoreItem? nextStored = Advance(stored);
        StoreItem? nextOwn = Advance(own);
        while (Earlier(nextOwn, nextStored, descending) is { } item)
        {
            read.LastKey = item.Key;
            if (nextStored?.Key == item.Key)
            {
                read.Add(nextStored);
                nextStored = Advance(stored);
            }

            if (nextOwn?.Key == item.Key)
                nextOwn = Advance(own);

            StoreItem current = _writes.Find(ByKey.Of(item)) ?? item;
            if (current.Value is not null)
                yield return current;
        }

        read.LastKey = null;

        static StoreItem? Advance(IEnumerator<StoreItem> items) => items.MoveNext() ? items.Current : null;
    }

    /// <summary>Returns the entry without its header.</summary>
    /// <param name="includesWrites">False for the reads alone.</param>
    /// <param name="applicationVersion">The version under which the function ran; null for protocol 10.</param>
    public byte[] Encode(bool includesWrites, int? applicationVersion)
    {
        OperationWriter writer = new(CommitHeader.Size);
        if (applicationVersion is { } version)
            writer.ApplicationVersion(version);

        for (int index = 0; index < _numbers?.Count; index++)
        {
            (Operation kind, string table) = _numbers[index];
            long number = kind == Operation.Count ? state.Count(table) : state.FindTable(table)?.CatalogStamp ?? 0;
            writer.ReadNumber(kind, table, number);
        }

        foreach (StoreItem read in _reads.All())
            writer.Read(read.Table, read.Key, read.Stamp);

        for (int index = 0; index < _scans?.Count; index++)
            writer.Scan(_scans[index].Enumerated, _scans[index].Count, _scans[index].Fingerprints);

        for (int index = 0; index < _indexScans?.Count; index++)
            _indexScans[index].Encode(ref writer);

        if (includesWrites)
            EncodeWrites(ref writer);

        return writer.Finish();
    }

    /// <summary>Why an entry from <see cref="Encode"/> cannot go into the log; null if it can.</summary>
    public string? FindExceededLimit(byte[] entry)
    {
        if (ReadCount > MaxReads)
        {
            return $"A transaction that writes may read {MaxReads} items, and this one has read {ReadCount}: nothing "
                + "was done. Divide the work, or use ReadAsync, which has no limit.";
        }

        return entry.Length > maxEntryBytes ? DescribeSize(entry.Length) : null;
    }

    private static StoreItem? Earlier(StoreItem? one, StoreItem? other, bool descending)
    {
        if (one is null || other is null)
            return one ?? other;

        bool isOneLower = string.CompareOrdinal(one.Key, other.Key) < 0;
        return isOneLower != descending ? one : other;
    }

    private void AddNumber(Operation kind, string table)
    {
        if (!(_numbers ??= []).Contains((kind, table)))
            _numbers.Add((kind, table));
    }

    private void Add(StoreItem write)
    {
        long bytes = _writtenBytes + SizeOf(write) - SizeOf(_writes.Find(ByKey.Of(write)));
        if (bytes > maxEntryBytes)
            throw new ArgumentException(DescribeSize(bytes));

        _writes = _writes.Set(write, Owner, out _);
        _writtenBytes = bytes;

        static long SizeOf(StoreItem? item) =>
            item is null ? 0 : 1 + item.Key.Length + (item.Version == TouchMark ? 0 : item.Value?.Length ?? 0);
    }

    private void EncodeWrites(ref OperationWriter writer)
    {
        IndexWrites?.Invoke(ref writer);
        foreach (StoreItem write in _writes.All())
        {
            if (write.Version == TouchMark)
                writer.Touch(write.Table, write.Key, lifetime: write.ExpiresAt);
            else
                writer.Write(write.Table, write.Key, write.Value, lifetime: write.ExpiresAt, write.Keys);
        }
    }

    private string DescribeSize(long bytes) =>
        $"A transaction of {bytes} bytes or more is larger than MaxEntryBytes, {maxEntryBytes}: nothing was done.";

    /// <summary>What a scan has seen of the state.</summary>
    private sealed class RangeRead(KeyRange range, bool descending)
    {
        public int Count { get; private set; }

        public long Fingerprints { get; private set; }

        /// <summary>How far the scan has got; null once it has seen the whole range.</summary>
        public string? LastKey { get; set; }

        public KeyRange Enumerated
        {
            get
            {
                if (LastKey is null)
                    return range;

                return descending ? range with { From = LastKey } : range with { To = KeyRange.After(LastKey) };
            }
        }

        public void Add(StoreItem item)
        {
            Count++;
            Fingerprints += item.Fingerprint;
        }

        public bool Covers(string table, string key) => range.Contains(table, key) && Enumerated.Contains(table, key);
    }
}
