using Raft.Storage.Serialization;
using Raft.Storage.Store;

namespace Raft.Storage;

public sealed partial class RaftTransaction
{
    private List<IndexView>? _views;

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
        IndexView view = ViewOf(index);
        if (!index.IsUnique)
            throw new ArgumentException($"The index '{index.Name}' is not unique. Use FindAll.", nameof(index));

        return view.FindOnly(key) is { } entry ? Decode(index, view, _codecs.OfTable<T>(), entry) : null;
    }

    /// <summary>Enumerates the rows that have a key in an index, in the order of their own keys.</summary>
    /// <inheritdoc cref="Find" path="/typeparam|/param"/>
    public IEnumerable<RaftItem<T>> FindAll<T>(RaftIndex<T> index, string key)
    {
        ArgumentNullException.ThrowIfNull(key);
        return Enumerate(index, ViewOf(index), IndexRange.OfKey(key), descending: false);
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

        return Enumerate(index, ViewOf(index), range, descending);
    }

    /// <summary>Reads an entry's value, which also shows whether the selector still gives the stored key.</summary>
    private static RaftItem<T> Decode<T>(RaftIndex<T> index, IndexView view, ValueCodec<T> codec, StoreItem entry)
    {
        T value = ValueCodecs.Decode(codec, index.Table.Name, entry.Key, entry.Value!);
        view.Compare(entry, index.TryKeyOf(value));
        return new RaftItem<T>(entry.Key, value);
    }

    private IEnumerable<RaftItem<T>> Enumerate<T>(RaftIndex<T> index, IndexView view, IndexRange range, bool descending)
    {
        EnsureOpen();
        EnsureOnOwnThread();
        ValueCodec<T> codec = _codecs.OfTable<T>();
        foreach (StoreItem entry in view.Query(range, descending))
        {
            yield return Decode(index, view, codec, entry);
            EnsureOpen();
        }
    }

    /// <summary>Runs the selectors for a write, and checks the unique ones. Null if the table has no catalog.</summary>
    private IndexKey[]? KeysOf<T>(RaftTable<T> table, LocalIndex[] indexes, string key, T value, byte[] bytes)
    {
        int slots = _state.FindTable(table.Name)?.Indexes.Length ?? 0;
        IndexKey[]? keys = slots == 0 ? null : new IndexKey[slots];
        keys.AsSpan().Fill(IndexKey.Dirty);
        for (int position = 0; position < indexes.Length; position++)
        {
            RaftIndex<T> index = table.Indexes[position];
            IndexKey selected = IndexKey.Of(index.KeyOf(value));
            if (_tables.Node?.Options.RunsFunctionsTwice == true)
                EnsureRepeatable(index, selected, new StoreItem(table.Name, key, bytes));

            ViewOf(indexes[position]).Admit(key, selected, keys);
        }

        return keys;
    }

    private void EnsureRepeatable(IIndexDefinition index, IndexKey selected, StoreItem row)
    {
        if (!index.KeyOf(_codecs, row).IsSameAs(selected))
        {
            throw new InvalidOperationException(
                $"The selector of the index '{index.Name}' gives another key when the value is read back. It must "
                + "depend only on what is stored, and not on the clock or any other variable.");
        }
    }

    private IndexView ViewOf<T>(RaftIndex<T> index)
    {
        ArgumentNullException.ThrowIfNull(index);
        EnsureOpen();
        EnsureOnOwnThread(); // even a read changes its view
        foreach (LocalIndex known in _tables.IndexesOf(index.Table))
        {
            if (known.Name == index.Name)
                return ViewOf(known);
        }

        throw new InvalidOperationException($"The table '{index.Table.Name}' has no index '{index.Name}'.");
    }

    private IndexView ViewOf(LocalIndex index)
    {
        foreach (IndexView view in _views ??= [])
        {
            if (view.Index == index)
                return view;
        }

        _views.Add(new IndexView(index, this, _record));
        return _views[^1];
    }

    private void OnWritten(string table, string key)
    {
        for (int position = 0; position < _views?.Count; position++)
            _views[position].OnWritten(table, key);
    }
}
