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
    private readonly ValueCodecs _codecs;
    private readonly TransactionRecord? _record; // null if the transaction only reads
    private readonly int _thread = Environment.CurrentManagedThreadId;
    private volatile bool _hasEnded;

    internal RaftTransaction(StoreState state, ValueCodecs codecs, TransactionRecord? record)
    {
        _state = state;
        _codecs = codecs;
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

    /// <summary>Adds or replaces a value.</summary>
    /// <typeparam name="T">The type of the table's values.</typeparam>
    /// <param name="table">The table.</param>
    /// <param name="key">The key.</param>
    /// <param name="value">Serialized at once, so a later change of the object is not stored.</param>
    /// <param name="expiresAfter">
    /// The key is removed this long after the commit. Null keeps it for ever, even if it was to expire before.
    /// </param>
    /// <exception cref="ArgumentException">The writes exceed <see cref="Core.RaftOptions.MaxEntryBytes"/>.</exception>
    public void Set<T>(RaftTable<T> table, string key, T value, TimeSpan? expiresAfter = null) =>
        Write(NameOf(table), key, _codecs.OfTable<T>().Encode(value), expiresAfter);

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

    internal byte[]? Read(string table, string key)
    {
        EnsureValid(key);
        return (_record is null ? _state.Find(table, key) : _record.Read(table, key))?.Value;
    }

    internal void Write(string table, string key, byte[]? value, TimeSpan? expiresAfter)
    {
        EnsureValid(key);
        if (expiresAfter <= TimeSpan.Zero)
            throw new ArgumentOutOfRangeException(nameof(expiresAfter), expiresAfter, "The time must be positive.");

        RecordForWrite().Write(table, key, value, lifetime: (long)Math.Ceiling(expiresAfter?.TotalMilliseconds ?? 0));
    }

    private static void EnsureValid(string key)
    {
        ArgumentNullException.ThrowIfNull(key);
        _ = StrictUtf8.Encoding.GetByteCount(key);
    }

    private IEnumerable<RaftItem<T>> Enumerate<T>(KeyRange range, bool descending, ValueCodec<T> codec)
    {
        EnsureOpen();
        foreach (StoreItem item in _record?.Scan(range, descending) ?? _state.Scan(range, descending))
        {
            yield return new RaftItem<T>(item.Key, ValueCodecs.Decode(codec, item.Table, item.Key, item.Value!));
            EnsureOpen();
        }
    }

    private string NameOf<T>(RaftTable<T> table)
    {
        ArgumentNullException.ThrowIfNull(table);
        EnsureOpen();
        return table.Name;
    }

    private TransactionRecord RecordForWrite() =>
        _record ?? throw new InvalidOperationException("A function of ReadAsync cannot write. Use RunAsync.");

    private void EnsureOpen()
    {
        if (_hasEnded)
        {
            throw new InvalidOperationException(
                "The transaction has ended with its function. Do not keep it, and return a scan with ToList.");
        }

        // A race could lose a read, which would then not be validated.
        if (_record is not null && _thread != Environment.CurrentManagedThreadId)
            throw new InvalidOperationException("A transaction can be used only on the thread of its function.");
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
