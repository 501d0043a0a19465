namespace Raft.Storage.Store;

/// <summary>The size of a table that has rows. Those that have expired count until they are removed.</summary>
internal sealed class StoreTable(string name)
{
    public string Name => name;

    public long Rows { get; set; }

    /// <summary>The sum of the rows' <see cref="StoreItem.Cost"/>.</summary>
    public long Bytes { get; set; }

    public long ExpiredRows { get; set; }

    /// <summary>The expired rows in the order of their expiry, and some that were replaced since; or null.</summary>
    public Queue<StoreItem>? Expired { get; set; }
}

/// <summary>
/// Counts the rows and bytes of each table, and lists its expired rows. All of that follows from the items and the
/// time, so no snapshot has it. Not thread-safe.
/// </summary>
internal sealed class StoreTables(StoreState state)
{
    private readonly Dictionary<string, StoreTable> _byName = [];
    private readonly HashSet<StoreTable> _withExpired = [];
    private long _bytes;

    /// <summary>The size of all tables. Any thread may read it.</summary>
    public long Bytes => Volatile.Read(ref _bytes);

    public IEnumerable<StoreTable> All => _byName.Values;

    public bool HasExpired => _withExpired.Count > 0;

    public StoreTable? Find(string name) => _byName.GetValueOrDefault(name);

    public bool HasRows(string name) => _byName.ContainsKey(name);

    public bool HasExpiredIn(string name) => HasExpired && Find(name)?.ExpiredRows > 0;

    public StoreTable[] WithFewestExpired(int count) =>
        [.. _withExpired.OrderBy(table => table.ExpiredRows).ThenBy(table => table.Name, StringComparer.Ordinal)
            .Take(count)];

    public void OnChange(StoreItem? former, StoreItem change)
    {
        StoreTable table = Find(change.Table) ?? (_byName[change.Table] = new StoreTable(change.Table));
        long growth = (change.Value is null ? 0 : change.Cost) - (former?.Cost ?? 0);
        table.Rows += (change.Value is null ? 0 : 1) - (former is null ? 0 : 1);
        table.Bytes += growth;
        Volatile.Write(ref _bytes, _bytes + growth);
        if (former is not null && state.HasExpired(former) && --table.ExpiredRows == 0)
        {
            table.Expired = null;
            _withExpired.Remove(table);
        }

        if (table.Rows == 0)
            _byName.Remove(table.Name);
    }

    /// <summary>Called once for each row whose expiry the time passes, in that order.</summary>
    public void OnExpired(StoreItem row)
    {
        StoreTable table = _byName[row.Table];
        (table.Expired ??= new Queue<StoreItem>()).Enqueue(row);
        if (++table.ExpiredRows == 1)
            _withExpired.Add(table);
    }

    /// <summary>Returns a table's first expired row, which the caller must remove; null if it has none.</summary>
    public StoreItem? TakeExpired(StoreTable table)
    {
        while (table.Expired is { } expired)
        {
            bool hasReplaced = expired.Count > table.ExpiredRows;
            StoreItem row = expired.Dequeue();
            if (!hasReplaced || ReferenceEquals(state.FindEvenIfExpired(row.Table, row.Key), row))
                return row;
        }

        return null;
    }
}
