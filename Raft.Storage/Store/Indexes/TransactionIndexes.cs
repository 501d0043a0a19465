using Raft.Storage.Serialization;

namespace Raft.Storage.Store;

/// <summary>The indexes that one run of a function has used. It runs their selectors, and reads their values.</summary>
internal sealed class TransactionIndexes(RaftTransaction transaction, KnownTables tables, TransactionRecord? record)
{
    private readonly List<IndexView> _views = [];

    public RaftItem<T>? Find<T>(RaftIndex<T> index, string key)
    {
        IndexView view = ViewOf(index);
        if (!index.IsUnique)
            throw new ArgumentException($"The index '{index.Name}' is not unique. Use FindAll.", nameof(index));

        return view.FindOnly(key) is { } entry ? Decode(index, view, tables.Codecs.OfTable<T>(), entry) : null;
    }

    public IEnumerable<RaftItem<T>> Query<T>(RaftIndex<T> index, IndexRange range, bool descending) =>
        Enumerate(index, ViewOf(index), range, descending);

    /// <summary>Runs the selectors for a write, and checks the unique ones. Null if the table has no catalog.</summary>
    public IndexKey[]? KeysOf<T>(RaftTable<T> table, LocalIndex[] indexes, string key, T value, byte[] bytes)
    {
        int slots = transaction.State.FindTable(table.Name)?.Indexes.Length ?? 0;
        IndexKey[]? keys = slots == 0 ? null : new IndexKey[slots];
        keys.AsSpan().Fill(IndexKey.Dirty);
        for (int position = 0; position < indexes.Length; position++)
        {
            RaftIndex<T> index = table.Indexes[position];
            IndexKey selected = IndexKey.Of(index.KeyOf(value));
            if (tables.Node?.Options.RunsFunctionsTwice == true)
                EnsureRepeatable(index, selected, new StoreItem(table.Name, key, bytes));

            ViewOf(indexes[position]).Admit(key, selected, keys);
        }

        return keys;
    }

    public void OnWritten(string table, string key)
    {
        foreach (IndexView view in _views)
            view.OnWritten(table, key);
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
        transaction.EnsureOpen();
        transaction.EnsureOnOwnThread();
        ValueCodec<T> codec = tables.Codecs.OfTable<T>();
        foreach (StoreItem entry in view.Query(range, descending))
        {
            yield return Decode(index, view, codec, entry);
            transaction.EnsureOpen();
        }
    }

    private void EnsureRepeatable(IIndexDefinition index, IndexKey selected, StoreItem row)
    {
        if (!index.KeyOf(tables.Codecs, row).IsSameAs(selected))
        {
            throw new InvalidOperationException(
                $"The selector of the index '{index.Name}' gives another key when the value is read back. It must "
                + "depend only on what is stored, and not on the clock or any other variable.");
        }
    }

    private IndexView ViewOf<T>(RaftIndex<T> index)
    {
        ArgumentNullException.ThrowIfNull(index);
        transaction.EnsureOpen();
        transaction.EnsureOnOwnThread(); // even a read changes its view
        foreach (LocalIndex known in tables.IndexesOf(index.Table))
        {
            if (known.Name == index.Name)
                return ViewOf(known);
        }

        throw new InvalidOperationException($"The table '{index.Table.Name}' has no index '{index.Name}'.");
    }

    private IndexView ViewOf(LocalIndex index)
    {
        foreach (IndexView view in _views)
        {
            if (view.Index == index)
                return view;
        }

        _views.Add(new IndexView(index, transaction, record));
        return _views[^1];
    }
}
