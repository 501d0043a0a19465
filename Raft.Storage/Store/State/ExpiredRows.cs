namespace Raft.Storage.Store;

/// <summary>
/// Lists each table's expired rows that await their removal. That follows from the items and the time, so no snapshot
/// has it. Not thread-safe.
/// </summary>
internal sealed class ExpiredRows(StoreState state)
{
    // The rows in the order of their expiry, and some that were replaced since.
    private readonly Dictionary<string, Queue<StoreItem>> _byTable = [];

    public bool IsEmpty => _byTable.Count == 0;

    public bool HasAnyIn(string table) => !IsEmpty && _byTable.ContainsKey(table);

    public string[] TablesWithFewest(int count) =>
        [.. _byTable.Keys.OrderBy(CountIn).ThenBy(table => table, StringComparer.Ordinal).Take(count)];

    /// <summary>Called once for each row whose expiry the time passes, in that order.</summary>
    public void Add(StoreItem row)
    {
        state.OnExpired(row);
        (_byTable.GetValueOrDefault(row.Table) ?? (_byTable[row.Table] = new Queue<StoreItem>())).Enqueue(row);
    }

    /// <summary>Called after the state has replaced or removed a row.</summary>
    public void OnReplaced(StoreItem? former)
    {
        if (former is not null && state.HasExpired(former) && CountIn(former.Table) == 0)
            _byTable.Remove(former.Table);
    }

    /// <summary>Returns a table's first expired row, which the caller must remove; null if it has none.</summary>
    public StoreItem? Take(string table)
    {
        while (_byTable.TryGetValue(table, out Queue<StoreItem>? expired))
        {
            bool hasReplaced = expired.Count > CountIn(table);
            StoreItem row = expired.Dequeue();
            if (!hasReplaced || ReferenceEquals(state.FindEvenIfExpired(row.Table, row.Key), row))
                return row;
        }

        return null;
    }

    private long CountIn(string table) => state.FindTable(table)?.ExpiredRows ?? 0;
}
