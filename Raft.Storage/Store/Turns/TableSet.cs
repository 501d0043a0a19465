namespace Raft.Storage.Store;

/// <summary>The names of some tables, or all tables. Immutable.</summary>
internal sealed class TableSet
{
    public static readonly TableSet Empty = new([]);
    public static readonly TableSet All = new([]);

    private readonly string[] _names;

    private TableSet(string[] names) => _names = names;

    public ReadOnlySpan<string> Names => _names;

    public int Count => this == All ? int.MaxValue : _names.Length;

    /// <summary>The id of a request is used once, so nobody competes for it, and its table is in no set.</summary>
    public bool Contains(string table) => this == All ? table != StoreItem.RequestTable : _names.Contains(table);

    public TableSet With(string table) =>
        table == StoreItem.RequestTable || Contains(table) ? this : new TableSet([.. _names, table]);

    public bool Covers(TableSet other) => this == All || (other != All && CountShared(other) == other.Count);

    public bool Overlaps(TableSet other) => this == All || other == All || CountShared(other) > 0;

    private int CountShared(TableSet other)
    {
        int shared = 0;
        foreach (string name in other._names)
            shared += Contains(name) ? 1 : 0;

        return shared;
    }
}
