using System.Text;

namespace Raft.Storage.Store;

/// <summary>The size of a queue.</summary>
/// <param name="Name">The queue's name.</param>
/// <param name="Jobs">The jobs that wait or run.</param>
/// <param name="DeadJobs">The jobs whose attempts have all failed.</param>
internal sealed record QueueSummary(string Name, long Jobs, long DeadJobs);

/// <summary>A dead job, with its value as it is stored.</summary>
internal sealed record DeadJobRow(string Id, int Attempts, string Error, DateTimeOffset FailedAt, byte[]? Body);

/// <summary>Shows and repairs queues whose types need not be known.</summary>
internal static class QueueInspection
{
    /// <summary>The queues that have any job, by name. Only for a transaction that does not write.</summary>
    public static IReadOnlyList<QueueSummary> List(RaftTransaction tx)
    {
        Dictionary<string, long> rows = tx.State.Tables.ToDictionary(table => table.Name, table => table.Rows);
        return
        [
            .. from table in rows.Keys.Order(StringComparer.Ordinal)
               where table.EndsWith(QueueTables.BodiesSuffix, StringComparison.Ordinal) && rows[table] > 0
               let name = table[..^QueueTables.BodiesSuffix.Length]
               let dead = rows.GetValueOrDefault(new QueueTables(name).Dead)
               select new QueueSummary(name, rows[table] - dead, dead),
        ];
    }

    /// <summary>The dead jobs in the order of their ids, from an id on, which is included.</summary>
    public static IEnumerable<DeadJobRow> DeadJobs(RaftTransaction tx, string queue, string? fromId)
    {
        QueueTables tables = new(queue);
        return tx.ScanItems(new KeyRange(tables.Dead, fromId ?? ""), descending: false)
            .Select(row => Describe(row, tx.Read(tables.Bodies, row.Key)));
    }

    /// <summary>Gives a dead job all its attempts again. False if it is not dead.</summary>
    public static bool Retry(RaftTransaction tx, string queue, string id)
    {
        QueueTables tables = new(queue);
        if (tx.Read(tables.Dead, id) is null)
            return false;

        tx.Write(tables.Dead, id, null, null);
        tables.Add(tx, id, due: tx.State.Time);
        return true;
    }

    /// <summary>Removes a dead job. False if it is not dead.</summary>
    public static bool Discard(RaftTransaction tx, string queue, string id)
    {
        QueueTables tables = new(queue);
        if (tx.Read(tables.Dead, id) is null)
            return false;

        tx.Write(tables.Dead, id, null, null);
        tx.Write(tables.Bodies, id, null, null);
        return true;
    }

    private static DeadJobRow Describe(StoreItem row, byte[]? body)
    {
        ByteReader reader = new(row.Value.AsSpan(), from: 0);
        int attempts = reader.Int();
        DateTimeOffset failedAt = DateTimeOffset.FromUnixTimeMilliseconds(reader.Long());
        string error = Encoding.UTF8.GetString(reader.Take(reader.Remaining));
        return new DeadJobRow(row.Key, attempts, error, failedAt, body);
    }
}
