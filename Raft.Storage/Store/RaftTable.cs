using Raft.Storage.Serialization;
using Raft.Storage.Store;

namespace Raft.Storage;

/// <summary>
/// Names a table of a <see cref="RaftStore"/>, the type of its values, and its indexes. It holds no data, so keep it in
/// a static field. A table needs no creation, and its keys are strings in ordinal order.
/// </summary>
/// <typeparam name="T">The type of the values. They are stored serialized, so each read returns a copy.</typeparam>
public sealed class RaftTable<T> : ITableDefinition
{
    /// <summary>Names a table.</summary>
    /// <param name="name">
    /// Identifies the stored data. The empty name is that of the items which a <see cref="RaftDictionary{TValue}"/> has
    /// stored in the same cluster.
    /// </param>
    /// <exception cref="ArgumentException">The name has a null character, or is not valid Unicode.</exception>
    public RaftTable(string name)
        : this(name, isOfLibrary: false)
    {
    }

    /// <summary>Names a table with indexes.</summary>
    /// <param name="name">Identifies the stored data.</param>
    /// <param name="indexes">Up to 16 indexes with different names, which belong to no other table.</param>
    /// <exception cref="ArgumentException">The name or an index is not allowed.</exception>
    public RaftTable(string name, params ReadOnlySpan<RaftIndex<T>> indexes)
        : this(name)
    {
        Indexes = [.. indexes];
        if (Array.Exists(Indexes, index => index is null))
        {
            throw new ArgumentException(
                $"An index of the table '{name}' is null. Declare its field before the table's.", nameof(indexes));
        }

        if (Indexes.Length > StoredTable.MaxIndexes || Indexes.DistinctBy(index => index.Name).Count() < Indexes.Length)
        {
            throw new ArgumentException(
                $"A table may have {StoredTable.MaxIndexes} indexes, and each needs its own name.", nameof(indexes));
        }

        Array.ForEach(Indexes, index => index.BindTo(this));
    }

    private RaftTable(string name, bool isOfLibrary)
    {
        ArgumentNullException.ThrowIfNull(name);
        if (name.Contains('\0') && !isOfLibrary)
            throw new ArgumentException("The name of a table cannot have a null character.", nameof(name));

        _ = StrictUtf8.Encoding.GetByteCount(name);
        Name = name;
    }

    /// <summary>The table's name.</summary>
    public string Name { get; }

    IReadOnlyList<IIndexDefinition> ITableDefinition.Indexes => Indexes;

    internal RaftIndex<T>[] Indexes { get; } = [];

    /// <summary>The <see cref="KnownTables.Id"/> of the store that has noted this table last.</summary>
    internal object? NotedBy { get; set; }

    void ITableDefinition.Replace(RaftTransaction transaction, string key, byte[] value) =>
        transaction.ReplaceEncoded(this, key, value);

    /// <summary>A table whose name has a null character, so that no program can name it.</summary>
    internal static RaftTable<T> OfLibrary(string name) => new(name, isOfLibrary: true);
}
