namespace Redis.Server.Data;

/// <summary>
/// The databases of a group, each a <see cref="Keyspace"/>, and what all of them go by. One that was never used is
/// nowhere; number 0 is always there.
/// </summary>
internal sealed class Databases
{
    // By number. Other threads look at it: it is replaced, never changed.
    private volatile Keyspace[] _used;
    private readonly DueTimes _dueTimes = new();

    // Those that the entry has changed so far: its end costs the same however many others there are.
    private readonly List<Keyspace> _changed = [];
    private long _usedMemory;
    private long _now;

    public Databases()
    {
        _used = [new Keyspace(this, 0)];
        Account(_used[0]);
    }

    /// <summary>The databases that were ever used, by number.</summary>
    public ReadOnlySpan<Keyspace> Used => _used;

    /// <summary>The database of this number. Application's turn only, but for number 0.</summary>
    public Keyspace this[int number]
    {
        get
        {
            Keyspace[] used = _used;
            int place = Math.Min(number, used.Length - 1);
            if (used[place].Number == number)
                return used[place]; // nearly always, as databases are mostly used from 0 on
            place = PlaceOf(number);
            if (place < used.Length && used[place].Number == number)
                return used[place];
            Keyspace added = new(this, number);
            _used = [.. used[..place], added, .. used[place..]];
            for (int i = place; i < _used.Length; i++)
                _used[i].Place = i;
            _dueTimes.Insert(place);
            Account(added);
            return added;
        }
    }

    /// <summary>Any thread.</summary>
    public bool HasKeysIn(long number) => Array.Exists(_used, used => used.Number == number && used.Count > 0);

    /// <summary>Cluster time in milliseconds since the Unix epoch: the time of the last entry applied.</summary>
    public long Now
    {
        get => _now;
        set
        {
            _now = value;
            Horizon = value;
            AccessSeconds = SecondsOf(value);
        }
    }

    /// <summary>What fell due before this is gone: <see cref="Now"/>, but for <see cref="KeepDueKeys"/>.</summary>
    public long Horizon { get; private set; }

    /// <summary>
    /// Until the next <see cref="Now"/> no key is treated as expired: the commands that follow come from a server that
    /// removes such keys itself.
    /// </summary>
    public void KeepDueKeys() => Horizon = long.MinValue;

    /// <summary>
    /// During a read the time by this node's clock, else 0: <see cref="Now"/> stands still while no entry comes.
    /// </summary>
    public long Clock
    {
        get;
        set
        {
            field = value;
            AccessSeconds = SecondsOf(Math.Max(Now, value));
        }
    }

    /// <summary>The time as keys remember when they were used.</summary>
    public int AccessSeconds { get; private set; }

    /// <summary>A time in the form of <see cref="AccessSeconds"/>.</summary>
    public static int SecondsOf(long time) => (int)(time / 1000) & 0xFFFFFF;

    /// <summary>CLIENT NO-TOUCH: the running command does not change when keys were last used.</summary>
    public bool LeavesAccessTimes { get; set; }

    /// <summary>
    /// During a read the leader's own clock, else 0. A key that is due by it but not yet by <see cref="Now"/> sets
    /// <see cref="MetDueKey"/>: the read must wait until cluster time has caught up.
    /// </summary>
    public long LeaderClock { get; set; }

    /// <summary>Whether a read met a key that is due by <see cref="LeaderClock"/> only; reset by the reader.</summary>
    public bool MetDueKey { get; set; }

    /// <summary>Gets all changes; null if nobody needs them.</summary>
    public IKeyspaceObserver? Observer { get; private set; }

    /// <summary>The commands that wait for keys.</summary>
    public BlockedClients Blocked { get; } = new();

    /// <summary>What requests with a token were answered.</summary>
    public OnceAnswers Answers { get; } = new();

    /// <summary>Rises with every key that is changed.</summary>
    public long ChangedKeys { get; set; }

    /// <summary>What the snapshot in progress still reads of long strings; null: there is none.</summary>
    public FrozenStrings? FrozenStrings { get; private set; }

    /// <summary>Clients that watch keys on this node.</summary>
    public int Watchers { get; private set; }

    /// <summary>Keys that they watch.</summary>
    public long WatchedKeys => Sum(static keyspace => keyspace.WatchedKeys);

    /// <summary>Number of keys. Any thread.</summary>
    public long Count => Sum(static keyspace => keyspace.Count);

    /// <summary>
    /// Estimated bytes of all keys, values, tables and kept answers, as of the last entry. Any thread.
    /// </summary>
    public long UsedMemory => Volatile.Read(ref _usedMemory) + Answers.MemoryBytes;

    /// <summary>The part of <see cref="UsedMemory"/> that is neither keys nor values.</summary>
    public long TableBytes => Sum(static keyspace => keyspace.TableBytes);

    /// <summary>Keys removed because they were due, since start (INFO expired_keys).</summary>
    public long ExpiredKeys => Sum(static keyspace => keyspace.ExpiredKeys);

    /// <summary>Fields of hashes that were removed because they were due (INFO expired_subkeys).</summary>
    public long ExpiredFields => Sum(static keyspace => keyspace.ExpiredFields);

    /// <inheritdoc cref="Keyspace.ActivelyExpired"/>
    public (long Keys, long Fields) ActivelyExpired =>
        (Sum(static keyspace => keyspace.ActivelyExpired.Keys),
            Sum(static keyspace => keyspace.ActivelyExpired.Fields));

    /// <summary>
    /// Values that Redis would have freed in the background: here the garbage collector does that with all (INFO
    /// lazyfreed_objects).
    /// </summary>
    public long LazilyFreed { get; private set; }

    /// <summary>Lookups by reads that found their key (INFO keyspace_hits).</summary>
    public long Hits => Sum(static keyspace => keyspace.Hits);

    /// <summary>Lookups by reads that did not (INFO keyspace_misses).</summary>
    public long Misses => Sum(static keyspace => keyspace.Misses);

    /// <summary>When the next key, field of a hash or answer falls due; long.MaxValue when none will.</summary>
    public long EarliestExpiry
    {
        get
        {
            foreach (Keyspace keyspace in _changed)
                _dueTimes.Set(keyspace.Place, keyspace.EarliestExpiry);
            return Math.Min(_dueTimes.Soonest, Answers.EarliestExpiry);
        }
    }

    /// <summary>CONFIG RESETSTAT.</summary>
    public void ResetStatistics()
    {
        LazilyFreed = 0;
        foreach (Keyspace keyspace in _used)
            keyspace.ResetStatistics();
    }

    /// <summary>From now on the observer hears of changes.</summary>
    public void Observe(IKeyspaceObserver observer) =>
        Observer = Observer == null
            ? observer
            : new KeyspaceObservers([.. Listening.Where(other => other != observer), observer]);

    /// <summary>The observer hears no more.</summary>
    public void Ignore(IKeyspaceObserver observer)
    {
        IKeyspaceObserver[] left = [.. Listening.Where(other => other != observer)];
        Observer = left.Length > 1 ? new KeyspaceObservers(left) : left.FirstOrDefault();
    }

    /// <summary>
    /// Removes keys due at <see cref="Now"/>, at most <paramref name="budget"/> of them, the same on every replica:
    /// database by database.
    /// </summary>
    public void ExpireDue(int budget)
    {
        if (EarliestExpiry >= Now)
            return;
        while (budget > 0 && _dueTimes.FirstBefore(Now) is >= 0 and int place)
        {
            budget -= _used[place].ExpireDue(budget);
            _dueTimes.Set(place, _used[place].EarliestExpiry);
        }
    }

    /// <summary>A database is about to change for the first time since <see cref="EndEntry"/>.</summary>
    public void Changes(Keyspace keyspace) => _changed.Add(keyspace);

    /// <summary>Ends an entry: stores what its commands have changed, and updates the memory account.</summary>
    public void EndEntry()
    {
        foreach (Keyspace keyspace in _changed)
            keyspace.PutBack();
        foreach (Keyspace keyspace in _changed)
        {
            keyspace.EndEntry();
            Account(keyspace);
        }

        _changed.Clear();
    }

    /// <summary>
    /// Whether removed keys left memory that <see cref="GiveBackMemory"/> would give back. Any thread.
    /// </summary>
    public bool HasHoles => Array.Exists(_used, static keyspace => keyspace.HasHoles);

    /// <summary>
    /// Does that for a fraction of a millisecond. Entries do it as well; this is for times without any.
    /// </summary>
    public void GiveBackMemory()
    {
        const int bytes = 64 * 1024;
        EndEntry(); // a command about this node alone may have changed something
        if (Array.Find(_used, static keyspace => keyspace.HasHoles) is { } keyspace)
            keyspace.GiveBackMemory(bytes);
    }

    /// <summary>Counts values that UNLINK and FLUSHALL ASYNC remove.</summary>
    public void CountLazilyFreed(long values) => LazilyFreed += values;

    /// <summary>Removes all keys of all databases (FLUSHALL).</summary>
    public void Flush()
    {
        foreach (Keyspace keyspace in _used)
            keyspace.Empty();
        Observer?.Flushed();
    }

    /// <summary>
    /// Takes the keys of others, which are not used any more, in place of its own: a snapshot was loaded into them.
    /// </summary>
    public void TakeOver(Databases loaded)
    {
        foreach (Keyspace keyspace in loaded._used)
            _ = this[keyspace.Number];
        foreach (Keyspace keyspace in _used)
        {
            keyspace.TakeOver(loaded[keyspace.Number]);
            Account(keyspace);
        }

        Now = loaded.Now;
        Observer?.Flushed();
    }

    /// <summary>Ends the watching of all keys of a client.</summary>
    public void Unwatch(WatchSet watches)
    {
        Watchers -= watches.Count > 0 && watches.IsOfClient ? 1 : 0;
        foreach (WatchedKeys keys in watches.Databases)
            this[keys.Database].Unwatch(keys, watches);
        watches.Clear();
    }

    /// <summary>Makes all watches dirty: a snapshot replaces entries whose changes this node never sees.</summary>
    public void InvalidateWatches()
    {
        foreach (Keyspace keyspace in _used)
            keyspace.InvalidateWatches();
    }

    /// <summary>From now on changes of the key make <paramref name="watches"/> dirty.</summary>
    public void Watch(Keyspace keyspace, ReadOnlySpan<byte> key, WatchSet watches)
    {
        Watchers += watches.Count == 0 ? 1 : 0;
        keyspace.Watch(key, watches);
    }

    /// <summary>A snapshot begins, which reads these strings while they change.</summary>
    public void BeginSnapshot(FrozenStrings strings) => FrozenStrings = strings;

    /// <summary>No snapshot is in progress any more, if it was that of these strings.</summary>
    public void EndSnapshot(FrozenStrings strings)
    {
        if (FrozenStrings != strings)
            return;
        FrozenStrings = null;
        foreach (Keyspace keyspace in _used)
            keyspace.EndSnapshot();
    }

    /// <summary>The place of a database in the array, or that of the first behind it.</summary>
    private int PlaceOf(int number)
    {
        Keyspace[] used = _used;
        (int low, int high) = (0, used.Length);
        while (low < high)
        {
            int middle = (low + high) / 2;
            (low, high) = used[middle].Number < number ? (middle + 1, high) : (low, middle);
        }

        return low;
    }

    /// <summary>Brings up to date what is known of all databases together.</summary>
    private void Account(Keyspace keyspace)
    {
        _dueTimes.Set(keyspace.Place, keyspace.EarliestExpiry);
        Volatile.Write(ref _usedMemory, _usedMemory + keyspace.TakeMemoryChange());
    }

    private IReadOnlyList<IKeyspaceObserver> Listening =>
        Observer is KeyspaceObservers several ? several.Listening : Observer is { } one ? [one] : [];

    private long Sum(Func<Keyspace, long> figure) => _used.Sum(figure);
}
