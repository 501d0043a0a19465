using System.Diagnostics.CodeAnalysis;
using System.Runtime.Serialization;
using Raft.Storage.Serialization;
using Raft.Storage.Store;

namespace Raft.Storage;

/// <summary>
/// What a function of a <see cref="RaftStore"/> reads and writes. It shows all tables as of one moment, and the
/// function's own writes. Use it only within that function, and on its thread.
/// </summary>
/// <remarks>
/// A key is any valid Unicode text; another one throws an <see cref="ArgumentException"/>. A value that cannot be
/// stored, or that this build cannot read, throws a <see cref="SerializationException"/>.
/// </remarks>
public sealed class RaftTransaction
{
    // Follows the function into tasks that it starts, which could otherwise call the store for it.
    private static readonly AsyncLocal<RaftTransaction?> Running = new();

    private readonly StoreState _state;
    private readonly KnownTables _tables;
    private readonly ValueCodecs _codecs;
    private readonly TransactionRecord? _record; // null if the transaction only reads
    private readonly int _thread = Environment.CurrentManagedThreadId;
    private TransactionIndexes? _indexes;
    private long _now; // 0 until the function asks
    private volatile bool _hasEnded;

    internal RaftTransaction(StoreState state, KnownTables tables, TransactionRecord? record)
    {
        _state = state;
        _tables = tables;
        _codecs = tables.Codecs;
        _record = record;
    }

    /// <summary>
    /// The version of the latest change of any table. Pass it to <see cref="RaftStore.WatchAsync"/>, on any node, to
    /// get exactly the changes that this transaction does not see.
    /// </summary>
    /// <exception cref="InvalidOperationException">The function is not one of <see cref="RaftStore.ReadAsync{T}(
    /// Func{RaftTransaction, T}, CancellationToken)"/>.</exception>
    public long Version
    {
        get
        {
            EnsureOpen();
            return _record is null ? _state.Version : throw new InvalidOperationException(
                "Only a function of ReadAsync has a version, because any other takes effect at a later one.");
        }
    }

    /// <summary>
    /// The leader's time, by which keys expire, as this node estimates it. It stays the same within one run of the
    /// function, and is never earlier than a commit that the function sees.
    /// </summary>
    public DateTimeOffset Now
    {
        get
        {
            EnsureOpen();
            return DateTimeOffset.FromUnixTimeMilliseconds(NowMilliseconds);
        }
    }

    internal StoreState State => _state;

    /// <summary>Whether an earlier run of the function has met an obstacle.</summary>
    internal bool HasWaited { get; init; }

    internal int EnqueuedJobs { get; set; }

    /// <summary>What the function has to wait for. Its outcome does not count then, whatever it has caught.</summary>
    internal Obstacle? Obstacle { get; private set; }

    internal KnownTables Tables => _tables;

    private TransactionIndexes Indexes => _indexes ??= new TransactionIndexes(this, _tables, _record);

    private long NowMilliseconds => _now != 0 ? _now : _now = EstimateTime();

    /// <summary>Gets a value.</summary>
    /// <typeparam name="T">The type of the table's values.</typeparam>
    /// <param name="table">The table.</param>
    /// <param name="key">The key.</param>
    /// <param name="value">A copy of the value.</param>
    /// <returns>Whether the key exists.</returns>
    public bool TryGet<T>(RaftTable<T> table, string key, [MaybeNullWhen(false)] out T value)
    {
        byte[]? bytes = Read(NameOf(table), key);
        value = bytes is null ? default : ValueCodecs.Decode(_codecs.OfTable<T>(), table.Name, key, bytes);
        return bytes is not null;
    }

    /// <summary>Gets a copy of a value, or the type's default if the key does not exist.</summary>
    /// <inheritdoc cref="TryGet" path="/typeparam|/param[@name!='value']"/>
    public T? GetValueOrDefault<T>(RaftTable<T> table, string key) =>
        TryGet(table, key, out T? value) ? value : default;

    /// <summary>Finds out whether a key exists, without reading its value.</summary>
    /// <inheritdoc cref="TryGet" path="/typeparam|/param[@name!='value']"/>
    public bool ContainsKey<T>(RaftTable<T> table, string key) => Read(NameOf(table), key) is not null;

    /// <summary>
    /// Returns the version of a key's latest change, or 0 if the key does not exist. A later change has a higher one,
    /// also after a restore, so it can serve as an ETag.
    /// </summary>
    /// <exception cref="InvalidOperationException">
    /// The function has set the key, whose version is not known yet.
    /// </exception>
    /// <inheritdoc cref="TryGet" path="/typeparam|/param[@name!='value']"/>
    public long GetVersion<T>(RaftTable<T> table, string key)
    {
        EnsureValid(key);
        return _record?.FindWrite(NameOf(table), key) switch
        {
            null => ReadCommitted(NameOf(table), key)?.Version ?? 0,
            { Value: null } => 0,
            _ => throw new InvalidOperationException(
                $"The key '{key}' gets its version only at the commit. Ask for the version before you write the key."),
        };
    }

    /// <summary>Returns when a key expires; null if it never does, or does not exist.</summary>
    /// <inheritdoc cref="TryGet" path="/typeparam|/param[@name!='value']"/>
    public DateTimeOffset? GetExpiry<T>(RaftTable<T> table, string key)
    {
        EnsureValid(key);
        long expiresAt = _record?.FindWrite(NameOf(table), key)?.ExpiresAt switch
        {
            null or OperationReader.SameExpiry => ReadCommitted(NameOf(table), key)?.ExpiresAt ?? 0,
            0 => 0,
            long lifetime => NowMilliseconds + lifetime,
        };
        long latest = DateTimeOffset.MaxValue.ToUnixTimeMilliseconds();
        return expiresAt == 0 ? null : DateTimeOffset.FromUnixTimeMilliseconds(Math.Min(expiresAt, latest));
    }

    /// <summary>Returns the number of a table's rows, without reading them.</summary>
    /// <inheritdoc cref="TryGet" path="/typeparam|/param[@name='table']"/>
    public long Count<T>(RaftTable<T> table) => _record?.Count(NameOf(table)) ?? _state.Count(NameOf(table));

    /// <summary>Lists the tables that have rows or indexes, in the order of their names.</summary>
    /// <exception cref="InvalidOperationException">The function is not one of <see cref="RaftStore.ReadAsync{T}(
    /// Func{RaftTransaction, T}, CancellationToken)"/>.</exception>
    public IReadOnlyList<RaftTableInfo> GetTables()
    {
        EnsureOpen();
        if (_record is not null)
            throw new InvalidOperationException("Only a function of ReadAsync can list the tables.");

        return [.. _state.Tables.Where(table => !table.Name.Contains('\0'))
            .OrderBy(table => table.Name, StringComparer.Ordinal).Select(table => _tables.Describe(table, _state))];
    }

    /// <summary>Adds or replaces a value.</summary>
    /// <typeparam name="T">The type of the table's values.</typeparam>
    /// <param name="table">The table.</param>
    /// <param name="key">The key.</param>
    /// <param name="value">Serialized at once, so a later change of the object is not stored.</param>
    /// <param name="expiresAfter">
    /// The key is removed this long after the commit. Null keeps it for ever, even if it was to expire before.
    /// </param>
    /// <exception cref="ArgumentException">The writes exceed <see cref="Core.RaftOptions.MaxEntryBytes"/>.</exception>
    /// <exception cref="RaftDuplicateException">Another row has the value's key in a unique index.</exception>
    public void Set<T>(RaftTable<T> table, string key, T value, TimeSpan? expiresAfter = null)
    {
        _ = NameOf(table);
        Write(table, key, value, _codecs.OfTable<T>().Encode(value), LifetimeOf(expiresAfter));
    }

    /// <summary>Replaces the value of an existing key, and keeps its expiry.</summary>
    /// <returns>Whether the key exists. If not, nothing is written.</returns>
    /// <inheritdoc cref="Set" path="/typeparam|/param[@name!='expiresAfter']|/exception"/>
    public bool Replace<T>(RaftTable<T> table, string key, T value)
    {
        if (RemainingLifetime(NameOf(table), key) is not { } lifetime)
            return false;

        Write(table, key, value, _codecs.OfTable<T>().Encode(value), lifetime);
        return true;
    }

    /// <summary>Gives a key a new expiry, without sending its value again. For a watch, that is a change.</summary>
    /// <returns>Whether the key exists.</returns>
    /// <inheritdoc cref="Set" path="/typeparam|/param[@name!='value']"/>
    public bool Touch<T>(RaftTable<T> table, string key, TimeSpan? expiresAfter)
    {
        TransactionRecord record = RecordForWrite();
        long lifetime = LifetimeOf(expiresAfter);
        if (ReadItem(NameOf(table), key) is not { } row)
            return false;

        record.Touch(row, lifetime);
        _indexes?.OnWritten(table.Name, key);
        return true;
    }

    /// <summary>Adds a value, unless the key exists.</summary>
    /// <returns>Whether it was added.</returns>
    /// <inheritdoc cref="Set" path="/typeparam|/param|/exception"/>
    public bool TryAdd<T>(RaftTable<T> table, string key, T value, TimeSpan? expiresAfter = null)
    {
        _ = RecordForWrite();
        if (ContainsKey(table, key))
            return false;

        Set(table, key, value, expiresAfter);
        return true;
    }

    /// <summary>Removes a key.</summary>
    /// <returns>Whether it existed.</returns>
    /// <inheritdoc cref="TryGet" path="/typeparam|/param[@name!='value']"/>
    public bool Remove<T>(RaftTable<T> table, string key)
    {
        _ = RecordForWrite();
        if (!ContainsKey(table, key))
            return false;

        Write(table.Name, key, value: null, expiresAfter: null);
        return true;
    }

    /// <summary>
    /// Enumerates items in the ordinal order of their keys. Only what is enumerated counts as read, so use <c>Take</c>
    /// or <c>First</c> as a limit. To return the items from the function, call <c>ToList</c>.
    /// </summary>
    /// <remarks>The loop may write. It does not get to the keys that it adds.</remarks>
    /// <typeparam name="T">The type of the table's values.</typeparam>
    /// <param name="table">The table.</param>
    /// <param name="prefix">What the keys begin with.</param>
    /// <param name="from">The lowest key, which is included.</param>
    /// <param name="to">The upper bound, which is not included.</param>
    /// <param name="descending">Whether to begin with the highest key. The bounds keep their meaning.</param>
    public IEnumerable<RaftItem<T>> Scan<T>(
        RaftTable<T> table, string prefix = "", string? from = null, string? to = null, bool descending = false)
    {
        ArgumentNullException.ThrowIfNull(prefix);
        return Enumerate(KeyRange.OfPrefix(NameOf(table), prefix, from, to), descending, _codecs.OfTable<T>());
    }

    /// <summary>Finds the row that has a key in a unique index.</summary>
    /// <typeparam name="T">The type of the table's values.</typeparam>
    /// <param name="index">The index.</param>
    /// <param name="key">What the selector returns for the row.</param>
    /// <returns>Null if there is no such row.</returns>
    /// <exception cref="ArgumentException">The index is not unique.</exception>
    /// <exception cref="RaftDuplicateException">Several rows have the key.</exception>
    public RaftItem<T>? Find<T>(RaftIndex<T> index, string key)
    {
        ArgumentNullException.ThrowIfNull(key);
        return Indexes.Find(index, key);
    }

    /// <summary>Enumerates the rows that have a key in an index, in the order of their own keys.</summary>
    /// <inheritdoc cref="Find" path="/typeparam|/param"/>
    public IEnumerable<RaftItem<T>> FindAll<T>(RaftIndex<T> index, string key)
    {
        ArgumentNullException.ThrowIfNull(key);
        return Indexes.Query(index, IndexRange.OfKey(key), descending: false);
    }

    /// <summary>
    /// Enumerates rows in the order of their keys in an index, and then of their own keys. Only what is enumerated
    /// counts as read, so use <c>Take</c> as a limit. To return the items from the function, call <c>ToList</c>.
    /// </summary>
    /// <remarks>The loop may write. It gets to each row at most once.</remarks>
    /// <typeparam name="T">The type of the table's values.</typeparam>
    /// <param name="index">The index.</param>
    /// <param name="prefix">What the keys in the index begin with.</param>
    /// <param name="from">The lowest key in the index, which is included.</param>
    /// <param name="to">The upper bound, which is not included.</param>
    /// <param name="descending">Whether to begin with the highest key. The bounds keep their meaning.</param>
    /// <param name="after">Where the page before has ended, from <see cref="RaftIndex{T}.CursorAfter"/>.</param>
    /// <exception cref="ArgumentException">The cursor is not valid.</exception>
    public IEnumerable<RaftItem<T>> Scan<T>(
        RaftIndex<T> index, string prefix = "", string? from = null, string? to = null, bool descending = false,
        string? after = null)
    {
        ArgumentNullException.ThrowIfNull(prefix);
        IndexRange range = IndexRange.Of(KeyRange.OfPrefix("", prefix, from, to));
        if (!string.IsNullOrEmpty(after))
            range = range.After(ByIndexKey.FromCursor(after), descending);

        return Indexes.Query(index, range, descending);
    }

    /// <exception cref="InvalidOperationException">The caller is a function of a store.</exception>
    internal static void ThrowIfRunning()
    {
        if (Running.Value is { _hasEnded: false })
        {
            throw new InvalidOperationException(
                "A function cannot call the store. Use its transaction, or call the store before or after it.");
        }
    }

    /// <summary>The application version that the running function of a store sees; null if none runs here.</summary>
    internal static int? ApplicationVersionIn(ValueCodecs ofStore) =>
        Running.Value is { _hasEnded: false } running && running._codecs == ofStore
            ? running._state.ApplicationVersion : null;

    /// <summary>Runs the function, and ends the transaction.</summary>
    internal T Run<T>(Func<RaftTransaction, T> function)
    {
        SynchronizationContext? former = SynchronizationContext.Current;
        SynchronizationContext.SetSynchronizationContext(AsyncVoidGuard.Instance);
        Running.Value = this;
        try
        {
            T result = function(this);
            if (_record is not null && LazyQueries.AreIn(result, this))
            {
                throw new InvalidOperationException(
                    "The function returns a lazy query that refers to its transaction, and so nothing was written. "
                    + "End the query with ToList.");
            }

            return result;
        }
        finally
        {
            _hasEnded = true;
            Running.Value = null;
            SynchronizationContext.SetSynchronizationContext(former);
        }
    }

    internal byte[]? Read(string table, string key) => ReadItem(table, key)?.Value;

    /// <summary>A row, or the function's own write of it. Its version and its expiry may be wrong.</summary>
    internal StoreItem? ReadItem(string table, string key)
    {
        EnsureOpen();
        EnsureValid(key);
        return (_record is null ? _state.Find(table, key) : _record.Read(table, key)) is { Value: not null } item
            ? item : null;
    }

    /// <summary>A row as it was before the function's writes, with its true version and expiry.</summary>
    internal StoreItem? ReadCommitted(string table, string key)
    {
        EnsureOpen();
        EnsureValid(key);
        StoreItem? row = _record is null ? _state.Find(table, key) : _record.ReadStored(table, key);
        return row?.Version == 0 ? throw Meet(Obstacle.Commit) : row;
    }

    /// <summary>The rows of a range, as <see cref="ReadItem"/> returns them.</summary>
    internal IEnumerable<StoreItem> ScanItems(KeyRange range, bool descending)
    {
        EnsureOpen();
        return _record?.Scan(range, descending) ?? _state.Scan(range, descending);
    }

    /// <summary>Writes without keys for indexes, so that a value makes its row dirty in those of its table.</summary>
    internal void Write(string table, string key, byte[]? value, TimeSpan? expiresAfter)
    {
        EnsureValid(key);
        RecordForWrite().Write(table, key, value, LifetimeOf(expiresAfter));
        _indexes?.OnWritten(table, key);
    }

    /// <summary>
    /// Stores bytes, and keeps the expiry if the key exists. If this node has used the table, its type must be able to
    /// read them, and its indexes get their keys.
    /// </summary>
    internal void ReplaceRaw(string table, string key, byte[] value)
    {
        if (_tables.Find(table) is { } known)
        {
            known.Replace(this, key, value);
            return;
        }

        RecordForWrite().Write(table, key, value, RemainingLifetime(table, key) ?? 0);
    }

    internal void ReplaceEncoded<T>(RaftTable<T> table, string key, byte[] bytes)
    {
        T value = ValueCodecs.Decode(_codecs.OfTable<T>(), table.Name, key, bytes);
        Write(table, key, value, bytes, RemainingLifetime(table.Name, key) ?? 0);
    }

    /// <summary>Notes an obstacle, and returns the exception that ends the function.</summary>
    internal InvalidOperationException Meet(Obstacle obstacle)
    {
        Obstacle ??= obstacle;
        return new InvalidOperationException("The function has to wait, and will run again. Nothing was written.");
    }

    internal bool HasWritten(string table, string key) => _record?.FindWrite(table, key) is not null;

    internal TransactionRecord RecordForWrite() =>
        _record ?? throw new InvalidOperationException("A function of ReadAsync cannot write. Use RunAsync.");

    internal void EnsureOpen()
    {
        if (_hasEnded)
        {
            throw new InvalidOperationException(
                "The transaction has ended with its function. Do not keep it, and return a scan with ToList.");
        }

        // A race could lose a read, which would then not be validated.
        if (_record is not null)
            EnsureOnOwnThread();
    }

    internal void EnsureOnOwnThread()
    {
        if (_thread != Environment.CurrentManagedThreadId)
            throw new InvalidOperationException("A transaction can be used only on the thread of its function.");
    }

    private static long LifetimeOf(TimeSpan? expiresAfter) => expiresAfter <= TimeSpan.Zero
        ? throw new ArgumentOutOfRangeException(nameof(expiresAfter), expiresAfter, "The time must be positive.")
        : (long)Math.Ceiling(expiresAfter?.TotalMilliseconds ?? 0);

    private static void EnsureValid(string key)
    {
        ArgumentNullException.ThrowIfNull(key);
        _ = StrictUtf8.Encoding.GetByteCount(key);
    }

    private long EstimateTime()
    {
        if (_tables.Node is not { } node)
            return _state.Time;

        bool knowsLeadersClock = node.IsLeader || node.Member.Replica.LeaderTime is not null;
        return knowsLeadersClock ? StoreEngine.ClusterTimeAt(node, _state) : throw Meet(Obstacle.LeaderClock);
    }

    private void Write<T>(RaftTable<T> table, string key, T value, byte[] bytes, long lifetime)
    {
        EnsureValid(key);
        TransactionRecord record = RecordForWrite();
        LocalIndex[] indexes = _tables.IndexesOf(table);
        IndexKey[]? keys = indexes is [] ? null : Indexes.KeysOf(table, indexes, key, value, bytes);
        record.Write(table.Name, key, bytes, lifetime, keys);
        _indexes?.OnWritten(table.Name, key);
    }

    /// <summary>The lifetime with which a write keeps a key's expiry; null if the key does not exist.</summary>
    private long? RemainingLifetime(string table, string key)
    {
        TransactionRecord record = RecordForWrite();
        if (ReadItem(table, key) is null)
            return null;

        if (record.FindWrite(table, key) is { } own)
            return own.ExpiresAt;

        if (record.HasAllOperations)
            return OperationReader.SameExpiry;

        long expiresAt = ReadCommitted(table, key)!.ExpiresAt;
        return expiresAt == 0 ? 0 : Math.Max(1, expiresAt - NowMilliseconds);
    }

    private IEnumerable<RaftItem<T>> Enumerate<T>(KeyRange range, bool descending, ValueCodec<T> codec)
    {
        foreach (StoreItem item in ScanItems(range, descending))
        {
            yield return new RaftItem<T>(item.Key, ValueCodecs.Decode(codec, item.Table, item.Key, item.Value!));
            EnsureOpen();
        }
    }

    private string NameOf<T>(RaftTable<T> table)
    {
        ArgumentNullException.ThrowIfNull(table);
        EnsureOpen();
        _tables.Note(table);
        return table.Name;
    }

    /// <summary>
    /// Refuses an <c>async void</c> method before its first statement. Otherwise the writes before its first await
    /// would be committed, and its next use of the transaction would throw on the thread pool and end the process.
    /// </summary>
    private sealed class AsyncVoidGuard : SynchronizationContext
    {
        public static readonly AsyncVoidGuard Instance = new();

        public override void OperationStarted() => throw new InvalidOperationException(
            "A function cannot be or call an async void method, such as an async lambda that is passed as an Action. "
            + "Await before or after the transaction.");
    }
}
