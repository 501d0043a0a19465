using Raft.Storage.Node;

namespace Raft.Storage.Store;

/// <summary>
/// The items of a store or a dictionary, their latest changes, and the rules by which entries change both. Values stay
/// serialized, so no code of the program runs here. One thread may change a state, and any may read one that no longer
/// changes, such as a <see cref="Fork"/>.
/// </summary>
/// <remarks>
/// A key ceases to exist as soon as <see cref="Time"/> reaches its expiry, so that any number of keys expire in one
/// step. <see cref="RemoveExpired"/> later frees them, and reports them to the watches.
/// </remarks>
internal sealed class StoreState
{
    public const int MaxHistoryCount = 100_000;
    public const long MaxHistoryBytes = 32 * 1024 * 1024;

    /// <summary>The keys that one entry removes, so that other entries do not wait long.</summary>
    public const int MaxExpiredPerEntry = 2000;

    private const long BytesPerChar = 2;

    private ItemTree<ByKey> _items = ItemTree<ByKey>.Empty;
    private ItemTree<ByExpiry> _expiries = ItemTree<ByExpiry>.Empty;
    private ItemTree<ByVersion> _history = ItemTree<ByVersion>.Empty;
    private object _owner = new();
    private bool _isSpeculative;

    /// <summary>The version of the latest change. Versions are consecutive, except after a restore.</summary>
    public long Version { get; private set; }

    /// <summary>The version before the first change of the history.</summary>
    public long HistoryBase { get; set; }

    public int HistoryCount { get; private set; }

    /// <summary>The size of the keys and values in the history.</summary>
    public long HistoryBytes { get; private set; }

    /// <summary>The cluster time of the latest commit or expiry; 0 in a dictionary.</summary>
    public long Time { get; set; }

    /// <summary>The items in the order of their tables and keys, with those that await removal.</summary>
    public IEnumerable<StoreItem> Items => _items.All();

    public IEnumerable<StoreItem> History => _history.All();

    /// <summary>The earliest expiry of an item, which may have passed; null if there is none.</summary>
    public long? FirstExpiry => _expiries.First?.ExpiresAt;

    /// <summary>Returns an equal state in constant time. A change of either does not affect the other.</summary>
    public StoreState Fork()
    {
        _owner = new object();
        StoreState fork = (StoreState)MemberwiseClone();
        fork._owner = new object();
        return fork;
    }

    /// <summary>A fork for commits that are not in the log yet. It maintains only the items.</summary>
    public StoreState Speculate()
    {
        StoreState fork = Fork();
        fork._isSpeculative = true;
        return fork;
    }

    public StoreItem? Find(string table, string key) =>
        _items.Find(new ByKey(table, key)) is { } item && !HasExpired(item) ? item : null;

    public IEnumerable<StoreItem> Scan(KeyRange range, bool descending = false)
    {
        IEnumerable<StoreItem> items = range.Scan(_items, descending);
        return _isSpeculative || FirstExpiry <= Time ? items.Where(item => !HasExpired(item)) : items;
    }

    /// <summary>Whether a key exists in this state that would not at a later time.</summary>
    public bool HasExpiryUntil(long time) => FirstExpiry <= time
        && _expiries.From(new ByExpiry(Time + 1, new ByKey("", ""))).FirstOrDefault()?.ExpiresAt <= time;

    /// <summary>The changes after a version; null if the history no longer has that version, or never had.</summary>
    public IEnumerable<StoreItem>? ChangesAfter(long version) =>
        version == HistoryBase || _history.Find(new ByVersion(version)) is not null
            ? _history.From(new ByVersion(version + 1)) : null;

    /// <summary>The latest change of a key in a range, as far as the history goes back.</summary>
    public StoreItem? FindLatestChange(KeyRange range) =>
        _history.Before(new ByVersion(long.MaxValue)).FirstOrDefault(range.Contains);

    /// <summary>Repeats the reads of a transaction, and returns a <see cref="CommitVerdict"/>.</summary>
    public int Validate(ReadOnlySpan<byte> entry)
    {
        OperationReader operations = new(entry);
        return Validate(ref operations);
    }

    /// <summary>Stores the writes of a transaction if its reads are still true. Returns the verdict.</summary>
    public int Commit(ReadOnlySpan<byte> entry, long term)
    {
        OperationReader operations = new(entry);
        int verdict = Validate(ref operations);
        if (verdict != CommitVerdict.Valid || !operations.IsWrite)
            return verdict;

        long stamp = CommitHeader.Read(entry).Stamp;
        do
        {
            Write(operations, stamp, term);
        }
        while (operations.MoveNext());
        return CommitVerdict.Valid;
    }

    /// <summary>Returns the version of the change, or 0 if the condition fails or there is nothing to remove.</summary>
    public long Apply(in DictionaryCommand command, long term)
    {
        StoreItem? former = Find(StoreItem.DictionaryTable, command.Key);
        long current = former?.Version ?? 0;
        bool isExpected = command.ExpectedVersion == DictionaryCommand.AnyVersion || command.ExpectedVersion == current;
        if (!isExpected || (command.Removes && current == 0))
            return 0;

        long version = NextVersion(StoreItem.DictionaryTable, term);
        byte[]? value = command.Removes ? null : command.Value.ToArray();
        Put(new StoreItem(StoreItem.DictionaryTable, former?.Key ?? command.Key, value, version, Stamp: version));
        return version;
    }

    /// <summary>Removes some of the keys that have expired. For a watch, each removal is a transaction.</summary>
    public void RemoveExpired(long term)
    {
        for (int left = MaxExpiredPerEntry; left > 0 && _expiries.First is { } item && HasExpired(item); left--)
        {
            long version = NextVersion(item.Table, term);
            Put(new StoreItem(item.Table, item.Key, Value: null, version, Stamp: version));
        }
    }

    /// <summary>Makes a change, and adds it to the history if it is a new one.</summary>
    public void Put(StoreItem change)
    {
        _items = change.Value is null
            ? _items.Remove(ByKey.Of(change), _owner, out StoreItem? former) : _items.Set(change, _owner, out former);
        if (_isSpeculative)
            return;

        if (former is { ExpiresAt: not 0 })
            _expiries = _expiries.Remove(ByExpiry.Of(former), _owner, out _);

        if (change.ExpiresAt != 0)
            _expiries = _expiries.Set(change, _owner, out _);

        if (change.Version > HistoryBase)
            AddToHistory(change);
    }

    private static long SizeOf(StoreItem change) => (BytesPerChar * change.Key.Length) + (change.Value?.Length ?? 0);

    private bool HasExpired(StoreItem item) => item.ExpiresAt != 0 && item.ExpiresAt <= Time;

    /// <summary>Leaves the reader at the first write, if there is one and all reads are true.</summary>
    private int Validate(ref OperationReader operations)
    {
        for (int index = 0; operations.MoveNext() && !operations.IsWrite; index++)
        {
            // An absent key may have existed meanwhile. That is harmless, because the transaction takes effect now.
            bool isTrue = operations.Kind == Operation.Read
                ? (Find(operations.Table, operations.Key)?.Stamp ?? 0) == operations.Stamp
                : IsUnchanged(operations.Range, operations.Count, operations.Stamp);
            if (!isTrue)
                return index;
        }

        return CommitVerdict.Valid;
    }

    private bool IsUnchanged(KeyRange range, int count, long fingerprints)
    {
        foreach (StoreItem item in Scan(range))
        {
            fingerprints -= item.Fingerprint;
            if (--count < 0)
                return false; // and the work is bounded by what the transaction has read
        }

        return count == 0 && fingerprints == 0;
    }

    private void Write(in OperationReader write, long stamp, long term)
    {
        StoreItem? former = _items.Find(new ByKey(write.Table, write.Key));
        bool removes = write.Kind == Operation.Remove;

        // A watch must also see the expiry of a key that is set again before it was removed.
        if (former is not null && (removes || HasExpired(former)))
            Put(new StoreItem(former.Table, former.Key, Value: null, NextVersion(former.Table, term), stamp));

        if (removes)
            return;

        string key = former?.Key ?? write.Key; // one string for all changes of a key in the history
        long expiresAt = write.Lifetime == 0 ? 0 : Time + write.Lifetime;
        long version = NextVersion(write.Table, term);
        Put(new StoreItem(write.Table, key, write.Value.ToArray(), version, stamp, expiresAt));
    }

    // A cluster that is restored or recovered gets a very high term, which makes the version jump above all versions
    // of the old cluster. In any other cluster, FirstVersion is 0.
    private long NextVersion(string table, long term) =>
        table == StoreItem.RequestTable ? 0 : Math.Max(Version + 1, RestoredTerms.FirstVersion(term));

    private void AddToHistory(StoreItem change)
    {
        _history = _history.Set(change, _owner, out _);
        Version = change.Version;
        HistoryCount++;
        HistoryBytes += SizeOf(change);

        // Always keep the latest change, because restoring a snapshot takes the version from it.
        while (HistoryCount > MaxHistoryCount || (HistoryBytes > MaxHistoryBytes && HistoryCount > 1))
        {
            StoreItem oldest = _history.First!;
            _history = _history.Remove(ByVersion.Of(oldest), _owner, out _);
            HistoryBase = oldest.Version;
            HistoryCount--;
            HistoryBytes -= SizeOf(oldest);
        }
    }
}
