namespace Raft.Storage.Store;

/// <summary>Records what one run of a function reads and writes, and turns that into an entry.</summary>
/// <param name="state">What the function reads.</param>
/// <param name="maxEntryBytes">The limit of the entry.</param>
internal sealed class TransactionRecord(StoreState state, long maxEntryBytes)
{
    /// <summary>Every node repeats the reads of a commit, and applies nothing else meanwhile.</summary>
    public const int MaxReads = 100_000;

    // The state's items, and one with the stamp 0 for each absent key.
    private ItemTree<ByKey> _reads = ItemTree<ByKey>.Empty;

    // Here, ExpiresAt is counted from the commit.
    private ItemTree<ByKey> _writes = ItemTree<ByKey>.Empty;
    private List<RangeRead>? _scans;
    private object? _owner;
    private long _readKeys;
    private long _writtenBytes;

    public bool HasWrites => _writes.First is not null;

    public long ReadCount => _readKeys + (_scans?.Sum(scan => (long)Math.Max(scan.Count, 1)) ?? 0);

    // The first owner is this object, which saves an allocation.
    private object Owner => _owner ?? this;

    /// <summary>The function's own write of a key, which may be a removal, or else the state's item.</summary>
    public StoreItem? Read(string table, string key)
    {
        if (_writes.Find(new ByKey(table, key)) is { } own)
            return own;

        // A loop over a scan often reads or removes the key that it has just got.
        StoreItem? item = state.Find(table, key);
        if (_scans?[^1].Covers(table, key) == true)
            return item;

        _reads = _reads.Set(item ?? new StoreItem(table, key, Value: null), Owner, out StoreItem? former);
        if (former is null && table != StoreItem.RequestTable)
            _readKeys++;

        return item;
    }

    /// <exception cref="ArgumentException">The entry would be too large.</exception>
    public void Write(string table, string key, byte[]? value, long lifetime)
    {
        StoreItem write = new(table, key, value, ExpiresAt: lifetime);
        long bytes = _writtenBytes + SizeOf(write) - SizeOf(_writes.Find(ByKey.Of(write)));
        if (bytes > maxEntryBytes)
            throw new ArgumentException(DescribeSize(bytes));

        _writes = _writes.Set(write, Owner, out _);
        _writtenBytes = bytes;

        static long SizeOf(StoreItem? item) => item is null ? 0 : 1 + item.Key.Length + (item.Value?.Length ?? 0);
    }

    /// <summary>
    /// Merges the state's items with the function's writes. The keys are those from when the scan began, so a loop that
    /// adds keys ends. The values are the current ones, so it loses none of its own changes.
    /// </summary>
    public IEnumerable<StoreItem> Scan(KeyRange range, bool descending)
    {
        RangeRead read = new(range, descending);
        (_scans ??= []).Add(read);
        ItemTree<ByKey> earlierWrites = _writes;
        _owner = new object(); // freezes that tree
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

        foreach (StoreItem read in _reads.All())
            writer.Read(read.Table, read.Key, read.Stamp);

        for (int index = 0; index < _scans?.Count; index++)
            writer.Scan(_scans[index].Enumerated, _scans[index].Count, _scans[index].Fingerprints);

        foreach (StoreItem write in includesWrites ? _writes.All() : [])
            writer.Write(write.Table, write.Key, write.Value, lifetime: write.ExpiresAt);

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
