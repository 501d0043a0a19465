using Raft.Storage.Node;

namespace Raft.Storage.Store;

/// <summary>Counts what happens to the transactions of one node's callers, and publishes the store's size.</summary>
internal sealed class StoreMeter(NodeMeter meter)
{
    /// <summary>Each table is a time series, so the smaller tables beyond these are summed up.</summary>
    private const int MaxTables = 100;

    public Action OnCommit { get; } = meter.AddCounter("raft.store.commits", "Transactions that have written.");

    public Action OnConflict { get; } =
        meter.AddCounter("raft.store.conflicts", "Commits that failed because another had changed what they read.");

    public Action OnRerun { get; } =
        meter.AddCounter("raft.store.reruns", "Runs of a function after the first of its call.");

    public Action OnTurnWait { get; } =
        meter.AddCounter("raft.store.turn.waits", "How often a transaction has waited for this node's turn.");

    public static void ObserveSizes(NodeMeter meter, StoreEngine engine)
    {
        meter.AddGauges("raft.store.rows", () => Sizes(engine).Select(table => (Tag(table.Name), table.Rows)),
            "The rows of each table.");
        meter.AddGauges("raft.store.size", () => Sizes(engine).Select(table => (Tag(table.Name), table.Bytes)),
            "About the memory that the rows of each table need.", unit: "By");
        meter.AddGauge("raft.store.limit",
            () => engine.Capacity.Limit is < SizeLimit.Unlimited and long bytes ? bytes : 0,
            "The size at which the store is full; 0 while that is out of reach.", unit: "By");

        static KeyValuePair<string, object?> Tag(string table) =>
            new("raft.table", table == StoreItem.RequestTable ? "(requests)" : table.Replace('\0', ':'));
    }

    private static IEnumerable<(string Name, long Rows, long Bytes)> Sizes(StoreEngine engine)
    {
        (string Name, long Rows, long Bytes)[] tables =
            [.. engine.Snapshot.Tables.Select(table => (table.Name, table.Rows, table.Bytes))];
        if (tables.Length <= MaxTables)
            return tables;

        Array.Sort(tables, (one, other) => other.Bytes.CompareTo(one.Bytes));
        (string Name, long Rows, long Bytes)[] rest = tables[MaxTables..];
        return tables.Take(MaxTables).Append(("(others)", rest.Sum(one => one.Rows), rest.Sum(one => one.Bytes)));
    }
}
