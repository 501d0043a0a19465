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
    private object _owner = new();

    /// <summary>The version of the latest change. Versions are consecutive, except after a restore.</summary>
    public long Version { get; set; }

    /// <summary>The cluster time of the latest commit or expiry; 0 in a dictionary.</summary>
    public long Time { get; set; }

    /// <summary>The application version in force. The node stores it, so a snapshot of the store does not.</summary>
    public int ApplicationVersion { get; set; }

    /// <summary>The items in the order of their tables and keys, with those that await removal.</summary>
    public IEnumerable<StoreItem> Items => _items.All();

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

    /// <summary>Whether the reader's current operation, a read or a scan, would give the same result now.</summary>
    /// <remarks>An absent key may have existed meanwhile, which is harmless: the commit takes effect now.</remarks>
    public bool IsTrue(in OperationReader read) => read.Kind == Operation.Read
        ? (Find(read.Table, read.Key)?.Stamp ?? 0) == read.Stamp
        : IsUnchanged(read.Range, read.Count, read.Stamp);

    /// <summary>Gives a fork the items that a commit will probably leave, which is not in the log yet.</summary>
    public void Speculate(ReadOnlySpan<byte> entry)
    {
        OperationReader writes = new(entry);
        if (Validate(ref writes) != CommitVerdict.Valid || !writes.IsWrite)
            return;

        long stamp = CommitHeader.Read(entry).Stamp;
        do
        {
            byte[]? value = writes.Kind == Operation.Remove ? null : writes.Value.ToArray();
            PutItem(new StoreItem(writes.Table, writes.Key, value, Stamp: stamp));
        }
        while (writes.MoveNext());
    }

    /// <summary>Makes a change, and returns the item that it replaces.</summary>
    public StoreItem? Put(StoreItem change)
    {
        StoreItem? former = PutItem(change);
        if (former is { ExpiresAt: not 0 })
            _expiries = _expiries.Remove(ByExpiry.Of(former), _owner, out _);

        if (change.ExpiresAt != 0)
            _expiries = _expiries.Set(change, _owner, out _);

        return former;
    }

    private StoreItem? PutItem(StoreItem change)
    {
        _items = change.Value is null
            ? _items.Remove(ByKey.Of(change), _owner, out StoreItem? former) : _items.Set(change, _owner, out former);
        return former;
    }

    private IEnumerable<StoreItem> Expiring(long until) =>
        _expiries.From(new ByExpiry(Time + 1, new ByKey("", ""))).TakeWhile(item => item.ExpiresAt <= until);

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
}
