using System.Collections.Concurrent;

namespace Raft.Storage.Store;

/// <summary>A <see cref="RaftTable{T}"/> of any type.</summary>
internal interface ITableDefinition
{
    string Name { get; }

    IReadOnlyList<IIndexDefinition> Indexes { get; }

    /// <summary>Stores bytes that the table's type can read, with their keys for its indexes.</summary>
    void Replace(RaftTransaction transaction, string key, byte[] value);
}

/// <summary>A <see cref="RaftIndex{T}"/> of any type.</summary>
internal interface IIndexDefinition
{
    string Name { get; }

    bool IsUnique { get; }

    /// <exception cref="System.Runtime.Serialization.SerializationException">The row cannot be read.</exception>
    IndexKey KeyOf(ValueCodecs codecs, StoreItem row);
}

/// <summary>
/// The tables that a program has used at one node, which is the only way to learn of them. Thread-safe.
/// </summary>
/// <param name="codecs">The formats of the values.</param>
/// <param name="store">The store with that node; null to read a state without one.</param>
internal sealed class KnownTables(ValueCodecs codecs, RaftStore? store = null)
{
    /// <summary>A program may have a table for each tenant. The types of further ones are not noted.</summary>
    private const int MaxPlainTables = 4096;

    private readonly ConcurrentDictionary<string, ITableDefinition> _plain = new();
    private readonly ConcurrentDictionary<string, IndexedTable> _indexed = new();
    private int _plainCount;
    private volatile bool _hasIndexes;

    public ValueCodecs Codecs => codecs;

    public RaftStore? Store => store;

    public RaftNode<long>? Node { get; } = store?.Engine.Node;

    /// <summary>Stands for this object in a static field, which must not keep the store alive.</summary>
    public object Id { get; } = new();

    public ITableDefinition? Find(string name) =>
        _indexed.GetValueOrDefault(name)?.Definition ?? _plain.GetValueOrDefault(name);

    /// <summary>Notes the use of a table, which starts the work on its indexes.</summary>
    public void Note<T>(RaftTable<T> table)
    {
        if (table.NotedBy == Id)
            return;

        if (table.Indexes is not [])
            _ = Register(table);
        else if (_plainCount < MaxPlainTables && _plain.TryAdd(table.Name, table))
            Interlocked.Increment(ref _plainCount);

        table.NotedBy = Id;
    }

    /// <summary>The indexes of a table that is written or queried, in the order of their declaration.</summary>
    /// <exception cref="InvalidOperationException">Another object has given the table other indexes.</exception>
    public LocalIndex[] IndexesOf<T>(RaftTable<T> table)
    {
        if (!_hasIndexes && table.Indexes is [])
            return [];

        IndexedTable? known = table.Indexes is [] ? _indexed.GetValueOrDefault(table.Name) : Register(table);
        if (known is null || known.Definition == table || HaveSameIndexes(known.Definition, table))
            return known?.Indexes ?? [];

        throw new InvalidOperationException(
            $"Two RaftTable objects give the table '{table.Name}' different indexes. Declare it in one place.");
    }

    /// <summary>What makes the health check degraded; null if nothing does.</summary>
    public string? FindProblem(StoreState state) => _indexed.SelectMany(table => table.Value.Indexes)
        .Select(index => index.FindProblem(state)).FirstOrDefault(problem => problem is not null);

    public RaftTableInfo Describe(StoredTable table, StoreState state)
    {
        LocalIndex[] known = _indexed.GetValueOrDefault(table.Name)?.Indexes ?? [];
        return new RaftTableInfo(table.Name, table.LiveRows, table.Bytes, Array.ConvertAll(table.Indexes, Describe));

        RaftIndexInfo Describe(StoredIndex index) => new(
            index.Name, index.IsFilled, index.Entries, index.DirtyRows,
            Array.Find(known, one => one.Name == index.Name)?.FindProblem(state));
    }

    private static bool HaveSameIndexes(ITableDefinition one, ITableDefinition other) =>
        one.Indexes.Select(index => (index.Name, index.IsUnique))
            .SequenceEqual(other.Indexes.Select(index => (index.Name, index.IsUnique)));

    private IndexedTable Register(ITableDefinition table) => _indexed.GetValueOrDefault(table.Name) ?? Add(table);

    private IndexedTable Add(ITableDefinition table)
    {
        _hasIndexes = true;
        IndexedTable added = new(table, [.. table.Indexes.Select(index => new LocalIndex(table.Name, index, this))]);
        if (_indexed.TryAdd(table.Name, added))
            Array.ForEach(added.Indexes, index => index.Start());

        return _indexed[table.Name];
    }

    private sealed record IndexedTable(ITableDefinition Definition, LocalIndex[] Indexes);
}
