using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Once;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Store;

/// <summary>
/// The databases of one Raft group, each a <see cref="Keyspace"/>, and their shared state, such as the time and the
/// blocked clients. Database 0 always exists; the others are created on first use.
/// </summary>
/// <remarks>
/// Keys expire by cluster time, which only log entries advance. A read between two entries also gets the leader's wall
/// clock, so that it reports a current TTL, and notices keys that should have expired meanwhile:
/// <code>
/// property       value                           used for
/// Now            cluster time                    the time that a log entry sees
/// ExpiryCutoff   Now, unless SuspendExpiry ran   treating expired keys as absent
/// Clock          the leader's clock, in a read   TTL and access times
/// RerunCutoff    Clock, in a read's first run    deciding that the read must run again
/// </code>
/// </remarks>
internal sealed class Databases
{
    // Freed records are reused only after EndEntry. A script or transaction may leave this much garbage until then.
    // More would trigger defragmentation.
    private const int MaxGarbageBytes = 256 * 1024;

    private const int DefragmentStepBytes = 64 * 1024;
    private const int AccessSecondsMask = 0xFFFFFF;

    // Sorted by number. Copy-on-write, because other threads read it.
    private volatile Keyspace[] _keyspaces;

    // The earliest expiry of each database, by its index in _keyspaces. May be stale for those in _modifiedKeyspaces.
    private readonly EarliestExpiryTree _expiryTree = new();

    // The databases that the current log entry has modified, so that EndEntry need not visit all databases.
    private readonly List<Keyspace> _modifiedKeyspaces = [];
    private long _usedMemory;
    private long _bytesToDefragment;
    private long _now;

    public Databases()
    {
        _keyspaces = [new Keyspace(this, 0)];
        UpdateTotals(_keyspaces[0]);
    }

    /// <summary>The databases that have been created, sorted by number.</summary>
    public ReadOnlySpan<Keyspace> Used => _keyspaces;

    /// <summary>Gets or creates a database. Only on the apply thread, except for database 0.</summary>
    public Keyspace this[int number]
    {
        get
        {
            Keyspace[] used = _keyspaces;
            int index = Math.Min(number, used.Length - 1);
            if (used[index].Number == number)
                return used[index]; // fast path: databases are usually numbered without gaps
            index = LowerBound(number);
            if (index < used.Length && used[index].Number == number)
                return used[index];
            return Create(number, index, used);
        }
    }

    private Keyspace Create(int number, int index, Keyspace[] used)
    {
        Keyspace added = new(this, number);
        _keyspaces = [.. used[..index], added, .. used[index..]];
        for (int i = index; i < _keyspaces.Length; i++)
            _keyspaces[i].Position = i;
        _expiryTree.Insert(index);
        UpdateTotals(added);
        return added;
    }

    /// <summary>Returns a database, unless it has never been used.</summary>
    public Keyspace? Find(int number)
    {
        int index = LowerBound(number);
        bool exists = index < _keyspaces.Length && _keyspaces[index].Number == number;
        return exists ? _keyspaces[index] : null;
    }

    /// <summary>Whether a database contains any keys. Callable from any thread.</summary>
    public bool HasKeysIn(long number) => Array.Exists(_keyspaces, used => used.Number == number && used.Count > 0);

    /// <summary>Cluster time in milliseconds since the Unix epoch: the time of the last entry applied.</summary>
    public long Now
    {
        get => _now;
        set
        {
            _now = value;
            ExpiryCutoff = value;
            AccessSeconds = ToAccessSeconds(value);
        }
    }

    /// <summary>
    /// Keys that expire before this time are treated as absent. It equals <see cref="Now"/>, except after
    /// <see cref="SuspendExpiry"/>.
    /// </summary>
    public long ExpiryCutoff { get; private set; }

    /// <summary>
    /// Disables expiry until <see cref="Now"/> is next set, for commands replicated from an upstream Redis. That server
    /// decides when keys expire, and sends a DEL for each.
    /// </summary>
    public void SuspendExpiry() => ExpiryCutoff = long.MinValue;

    /// <summary>During a read, the leader's wall clock; otherwise 0. Setting it updates AccessSeconds.</summary>
    public long Clock
    {
        get;
        set
        {
            field = value;
            AccessSeconds = ToAccessSeconds(Math.Max(Now, value));
        }
    }

    /// <summary>
    /// The cutoff for <see cref="SawExpiredKey"/>: <see cref="Clock"/> during the first run of a read; otherwise 0.
    /// </summary>
    public long RerunCutoff { get; set; }

    /// <summary>
    /// Whether the current read found a key that has expired by <see cref="RerunCutoff"/> but not yet by
    /// <see cref="Now"/>. The read then runs a second time, after a new log entry has advanced Now.
    /// </summary>
    public bool SawExpiredKey { get; set; }

    /// <summary>The current time in the 24-bit format in which keys store their last access.</summary>
    public int AccessSeconds { get; private set; }

    /// <summary>A time in the form of <see cref="AccessSeconds"/>.</summary>
    public static int ToAccessSeconds(long time) => (int)(time / 1000) & AccessSecondsMask;

    /// <summary>The access time of a key that has been idle for this long.</summary>
    public int AccessSecondsBefore(long idleSeconds) => (int)((AccessSeconds - idleSeconds) & AccessSecondsMask);

    /// <summary>The seconds from a 24-bit access time until <paramref name="now"/>.</summary>
    public static int SecondsSince(int accessSeconds, long now)
    {
        // Access times have 24 bits and wrap around. One from a faster clock gives a huge difference, which means 0.
        const int maxClockSkew = 24 * 60 * 60;
        int idle = (ToAccessSeconds(now) - accessSeconds) & AccessSecondsMask;
        return idle > AccessSecondsMask - maxClockSkew ? 0 : idle;
    }

    /// <summary>Tracks the use of keys for an eviction policy; null if the time of the last access is enough.</summary>
    public KeyUsage? Usage { get; private set; }

    /// <summary><see cref="Usage"/> under an LFU policy; otherwise null.</summary>
    public KeyUsage? Frequencies => Usage is { Order: EvictionOrder.Lfu } ? Usage : null;

    /// <summary>Whether a file has given the keys LFU counters, instead of access times.</summary>
    public bool HasLoadedFrequencies { get; set; }

    /// <summary>The <see cref="KeyEntry.Usage"/> of a new key.</summary>
    public int InitialUsage => Usage?.Initial ?? AccessSeconds;

    /// <summary>Keys evicted since startup (INFO evicted_keys).</summary>
    public long EvictedKeys { get; set; }

    /// <summary>CLIENT NO-TOUCH: the running command does not change when keys were last used.</summary>
    public bool IsNoTouch { get; set; }

    /// <summary>
    /// Whether EndEntry trims the unused capacity of modified values. It is on from GroupVersion.MemoryBudget on.
    /// It must stay off in the oldest logs, whose scripts can see the capacity in MEMORY USAGE.
    /// </summary>
    public bool ShrinksValues { get; set; }

    /// <summary>Whether <see cref="KeySize.Discount"/> applies.</summary>
    public bool DiscountsSmallHashes { get; private set; } = true;

    public IKeyspaceObserver? Observer { get; private set; }

    public BlockedClients Blocked { get; } = new();

    public StoredReplies StoredReplies { get; } = new();

    public RecentChanges RecentChanges { get; } = new();

    public ChangeJournal Journal { get; } = new();

    /// <summary>The earlier state that the running read sees; null in an entry and in any other read.</summary>
    public PastState? Past { get; set; }

    /// <summary>A counter that is incremented for every modification of a key.</summary>
    public long ChangedKeys { get; set; }

    /// <summary>What save points count: the keys that write commands have changed, and at least 1 for each.</summary>
    public long Writes { get; set; }

    /// <summary>
    /// Copy-on-write views of the long strings that the snapshot in progress has yet to write; null if no snapshot is
    /// in progress.
    /// </summary>
    public FrozenStrings? FrozenStrings { get; private set; }

    /// <summary>
    /// Copy-on-write views of the long strings that the digest in progress has yet to hash; null if no digest is in
    /// progress.
    /// </summary>
    public FrozenStrings? FrozenDigestStrings { get; set; }

    /// <summary>Whether a snapshot or a digest is under way, which may still read the old values.</summary>
    public bool IsFrozen => FrozenStrings is not null || FrozenDigestStrings is not null;

    /// <summary>The number of clients on this node that watch keys.</summary>
    public int Watchers { get; private set; }

    /// <summary>The number of keys that clients on this node watch.</summary>
    public long WatchedKeys => Sum(static keyspace => keyspace.WatchedKeys);

    /// <summary>The number of keys. May be read from any thread.</summary>
    public long Count => Sum(static keyspace => keyspace.Count);

    /// <summary>
    /// The <see cref="CountedSize"/> of all keys, values, tables and stored replies, as of the last entry or
    /// <see cref="UpdateUsedMemory"/>. May be read from any thread.
    /// </summary>
    public long UsedMemory => Volatile.Read(ref _usedMemory) + StoredReplies.CountedBytes;

    /// <summary>
    /// An upper bound for a snapshot: the counted size plus a quarter, and what the file repeats. May be read from any
    /// thread, also during loading.
    /// </summary>
    public long MaxSnapshotBytes
    {
        get
        {
            long counted = StoredReplies.CountedBytes, repeated = 0;
            foreach (Keyspace keyspace in _keyspaces)
            {
                counted += keyspace.UsedMemory;
                repeated += keyspace.RepeatedNameBytes;
            }

            return (counted / 4 * 5) + repeated;
        }
    }

    /// <summary>The part of <see cref="UsedMemory"/> that is neither keys nor values.</summary>
    public long TableBytes => Sum(static keyspace => keyspace.TableBytes);

    /// <summary>Keys removed by expiry since startup (INFO expired_keys).</summary>
    public long ExpiredKeys => Sum(static keyspace => keyspace.ExpiredKeys);

    /// <summary>Hash fields removed by expiry (INFO expired_subkeys).</summary>
    public long ExpiredFields => Sum(static keyspace => keyspace.ExpiredFields);

    /// <inheritdoc cref="Keyspace.ActivelyExpired"/>
    public (long Keys, long Fields) ActivelyExpired =>
        (Sum(static keyspace => keyspace.ActivelyExpired.Keys),
            Sum(static keyspace => keyspace.ActivelyExpired.Fields));

    /// <summary>
    /// Values that Redis would have freed in the background (INFO lazyfreed_objects). Here the garbage collector frees
    /// all values.
    /// </summary>
    public long LazilyFreed { get; private set; }

    /// <summary>Lookups by reads that found their key (INFO keyspace_hits).</summary>
    public long Hits => Sum(static keyspace => keyspace.Hits);

    /// <summary>Lookups by reads that did not find their key (INFO keyspace_misses).</summary>
    public long Misses => Sum(static keyspace => keyspace.Misses);

    /// <summary>The earliest expiry of a key, hash field or stored reply; long.MaxValue if there is none.</summary>
    public long EarliestExpiry
    {
        get
        {
            RefreshExpiryTree();
            return Math.Min(_expiryTree.Earliest, StoredReplies.EarliestExpiry);
        }
    }

    /// <summary>Counts all keys by the rules of a group version, including those that exist already.</summary>
    public void CountMemoryAsIn(int groupVersion)
    {
        DiscountsSmallHashes = groupVersion >= GroupVersion.PackedFieldExpiries;
        foreach (Keyspace keyspace in _keyspaces)
            UpdateTotals(keyspace);
    }

    /// <summary>What a size counts at the present group version.</summary>
    public long CountedBytesOf(KeySize size) => DiscountsSmallHashes ? size.Bytes - size.Discount : size.Bytes;

    /// <summary>CONFIG RESETSTAT.</summary>
    public void ResetStatistics()
    {
        EvictedKeys = 0;
        LazilyFreed = 0;
        foreach (Keyspace keyspace in _keyspaces)
            keyspace.ResetStatistics();
    }

    /// <summary>
    /// Sets <see cref="Usage"/>. Access times and frequencies cannot be converted into each other, so switching between
    /// them resets the usage of all keys.
    /// </summary>
    public void SetUsageTracker(KeyUsage? usage)
    {
        bool hadFrequencies = Frequencies is not null;
        Usage = usage;
        if (hadFrequencies != (Frequencies is not null))
            Array.ForEach(_keyspaces, static keyspace => keyspace.ResetUsage());
    }

    /// <inheritdoc cref="Keyspace.CountEvictable"/>
    public long CountEvictable(EvictionScope scope)
    {
        long count = 0;
        foreach (Keyspace keyspace in _keyspaces)
            count += keyspace.CountEvictable(scope);
        return count;
    }

    public void AddObserver(IKeyspaceObserver observer) =>
        Observer = Observer == null
            ? observer
            : new KeyspaceObservers([.. Observers.Where(other => other != observer), observer]);

    public void RemoveObserver(IKeyspaceObserver observer)
    {
        IKeyspaceObserver[] remaining = [.. Observers.Where(other => other != observer)];
        Observer = remaining.Length > 1 ? new KeyspaceObservers(remaining) : remaining.FirstOrDefault();
    }

    /// <summary>
    /// Removes at most <paramref name="budget"/> keys that have expired at <see cref="Now"/>, in database order, so
    /// that every replica removes the same ones.
    /// </summary>
    public void RemoveExpired(int budget)
    {
        if (EarliestExpiry >= Now)
            return;
        while (budget > 0)
        {
            int index = _expiryTree.FirstBefore(Now);
            if (index < 0)
                return;
            budget -= _keyspaces[index].RemoveExpired(budget);
            _expiryTree.Set(index, _keyspaces[index].EarliestExpiry);
        }
    }

    /// <summary>
    /// Registers a database for the next <see cref="EndEntry"/>. Called on the database's first modification in a log
    /// entry.
    /// </summary>
    public void MarkModified(Keyspace keyspace) => _modifiedKeyspaces.Add(keyspace);

    /// <summary>
    /// Brings UsedMemory up to date between the commands of an entry. If they have left more than MaxGarbageBytes and
    /// <paramref name="mayRepack"/> is set, it also runs <see cref="EndEntry"/> early. Values that the caller has
    /// looked up are then invalid.
    /// </summary>
    public void UpdateUsedMemory(bool mayRepack)
    {
        if (_modifiedKeyspaces.Count == 0)
            return;
        long garbage = 0;
        foreach (Keyspace keyspace in _modifiedKeyspaces)
        {
            keyspace.MeasureModified();
            garbage += keyspace.GarbageBytes;
            _usedMemory += keyspace.TakeMemoryChange();
        }

        if (mayRepack && garbage > MaxGarbageBytes)
            EndEntry();
    }

    /// <summary>
    /// Finishes applying a log entry: packs the small values that it modified back into their compact form, and updates
    /// the memory total.
    /// </summary>
    public void EndEntry()
    {
        if (_modifiedKeyspaces.Count == 0)
            return;

        // Two passes, because after MOVE a value may point into a record that another database is about to free.
        foreach (Keyspace keyspace in _modifiedKeyspaces)
            keyspace.RepackModified(ShrinksValues);
        foreach (Keyspace keyspace in _modifiedKeyspaces)
        {
            keyspace.EndEntry();
            UpdateTotals(keyspace);
        }

        _modifiedKeyspaces.Clear();
        DefragmentAsRequested();
    }

    /// <summary>The free space between records, which counts towards no limit.</summary>
    public long SpareBytes => _keyspaces.Sum(static keyspace => keyspace.SpareBytes);

    /// <summary>
    /// Lets the next <see cref="EndEntry"/> release about this many spare bytes by defragmenting. By itself, a key
    /// table defragments only fast enough for its own new records, and not for large values or other databases.
    /// </summary>
    public void RequestDefragmentation(long bytes) => _bytesToDefragment += bytes * KeyTable.DefragmentPace;

    private void DefragmentAsRequested()
    {
        while (_bytesToDefragment > 0)
        {
            // Memory is short, so even a slightly fragmented database is worth the work.
            Keyspace? next = FindFragmented()
                ?? Array.Find(_keyspaces, static keyspace => keyspace.IsSlightlyFragmented);
            if (next is null)
            {
                _bytesToDefragment = 0;
                return;
            }

            next.Defragment(DefragmentStepBytes);
            _bytesToDefragment -= DefragmentStepBytes;
        }
    }

    /// <summary>
    /// Whether <see cref="Defragment"/> could reclaim fragmented memory. May be read from any thread.
    /// </summary>
    public bool IsFragmented => Array.Exists(_keyspaces, static keyspace => keyspace.IsFragmented);

    /// <summary>
    /// Defragments for a fraction of a millisecond. Each applied log entry also defragments a little, so this call is
    /// needed only while the log is idle.
    /// </summary>
    public void Defragment()
    {
        EndEntry(); // a node-local command may have modified a value
        FindFragmented()?.Defragment(DefragmentStepBytes);
    }

    private Keyspace? FindFragmented() => Array.Find(_keyspaces, static keyspace => keyspace.IsFragmented);

    /// <summary>Counts values that UNLINK and FLUSHALL ASYNC remove.</summary>
    public void CountLazilyFreed(long values) => LazilyFreed += values;

    /// <summary>Removes all keys of all databases (FLUSHALL).</summary>
    public void Flush()
    {
        foreach (Keyspace keyspace in _keyspaces)
            keyspace.FlushSilently();
        Observer?.OnFlushed();
    }

    /// <summary>
    /// Replaces all keys with those of <paramref name="loaded"/>, into which a snapshot was loaded. That instance must
    /// not be used afterwards.
    /// </summary>
    public void ReplaceWith(Databases loaded)
    {
        foreach (Keyspace keyspace in loaded._keyspaces)
            _ = this[keyspace.Number]; // creates the database if it is missing
        foreach (Keyspace keyspace in _keyspaces)
        {
            keyspace.ReplaceWith(loaded[keyspace.Number]);
            UpdateTotals(keyspace);
        }

        Now = loaded.Now;
        bool needsFrequencies = Frequencies is not null;
        if (loaded.HasLoadedFrequencies != needsFrequencies) // neither form can be converted into the other
            Array.ForEach(_keyspaces, static keyspace => keyspace.ResetUsage());
        Observer?.OnFlushed();
    }

    /// <summary>Watches a key for a client on this node, so that later modifications mark its set dirty.</summary>
    public void Watch(Keyspace keyspace, ReadOnlySpan<byte> key, WatchSet localWatches)
    {
        if (localWatches.Count == 0)
            Watchers++;

        keyspace.Watch(key, localWatches);
    }

    /// <summary>
    /// Removes all watches of a set. Only a set of a client of this node (IsLocal) counts among the Watchers.
    /// </summary>
    public void Unwatch(WatchSet watches)
    {
        if (watches.Count > 0 && watches.IsLocal)
            Watchers--;

        foreach (WatchedKeys keys in watches.Databases)
            this[keys.Database].Unwatch(keys, watches);
        watches.Clear();
    }

    /// <summary>
    /// Marks all watches dirty. Called when a snapshot is installed, because this node cannot tell which keys the
    /// skipped entries have changed.
    /// </summary>
    public void InvalidateWatches()
    {
        foreach (Keyspace keyspace in _keyspaces)
            keyspace.InvalidateWatches();
    }

    /// <summary>Starts copy-on-write for the long strings of a snapshot.</summary>
    public void BeginSnapshot(FrozenStrings strings) => FrozenStrings = strings;

    /// <summary>Ends copy-on-write, unless <paramref name="strings"/> belongs to an earlier snapshot.</summary>
    public void EndSnapshot(FrozenStrings strings)
    {
        if (FrozenStrings != strings)
            return;
        FrozenStrings = null;
        foreach (Keyspace keyspace in _keyspaces)
            keyspace.EndSnapshot();
    }

    /// <summary>Returns a database's index in the array, or the index at which to insert it.</summary>
    private int LowerBound(int number)
    {
        Keyspace[] used = _keyspaces;
        int low = 0;
        int high = used.Length;
        while (low < high)
        {
            int middle = (low + high) / 2;
            if (used[middle].Number < number)
                low = middle + 1;
            else
                high = middle;
        }

        return low;
    }

    /// <summary>Updates the earliest expiry and the memory total from one database.</summary>
    private void UpdateTotals(Keyspace keyspace)
    {
        _expiryTree.Set(keyspace.Position, keyspace.EarliestExpiry);
        Volatile.Write(ref _usedMemory, _usedMemory + keyspace.TakeMemoryChange());
    }

    private void RefreshExpiryTree()
    {
        foreach (Keyspace keyspace in _modifiedKeyspaces)
            _expiryTree.Set(keyspace.Position, keyspace.EarliestExpiry);
    }

    private IReadOnlyList<IKeyspaceObserver> Observers => Observer switch
    {
        KeyspaceObservers several => several.Observers,
        { } one => [one],
        null => [],
    };

    private long Sum(Func<Keyspace, long> selector) => _keyspaces.Sum(selector);
}
