using Cronos;

namespace Raft.Storage.Store;

/// <summary>Enqueues one job for each occurrence of a cron expression, however many nodes run it.</summary>
/// <remarks>
/// Each expression that is in use under a name has a row with its next occurrence (8 bytes), and the last one that was
/// enqueued under the name (8). The transaction that enqueues also advances that row. It removes the rows of other
/// expressions, which a build that still runs adds again. So two builds share no occurrence, and no row outlives its
/// build for long.
/// </remarks>
internal sealed class Schedule
{
    private const string Table = "schedules\0next";
    private const int MaxJobsPerTransaction = 32;

    private readonly string _prefix;
    private readonly string _key;
    private readonly CronExpression _expression;
    private readonly TimeZoneInfo _zone;
    private readonly Action<RaftTransaction, DateTimeOffset> _enqueue;

    /// <exception cref="ArgumentException">The name or the expression is not valid.</exception>
    public Schedule(string name, string cron, TimeZoneInfo? zone, Action<RaftTransaction, DateTimeOffset> enqueue)
    {
        ArgumentNullException.ThrowIfNull(cron);
        string[] fields = cron.Split(' ', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries);
        _zone = zone ?? TimeZoneInfo.Utc;
        _prefix = JobKeys.CheckName(name) + '\0';
        _key = $"{_prefix}{string.Join(' ', fields)} {_zone.Id}";
        _enqueue = enqueue;
        try
        {
            CronFormat format = fields.Length > 5 ? CronFormat.IncludeSeconds : CronFormat.Standard;
            _expression = CronExpression.Parse(cron, format);
        }
        catch (Exception exception) when (exception is FormatException or MissingSeedException or ArgumentException)
        {
            throw new ArgumentException(
                $"'{cron}' is no cron expression. {exception.Message}", nameof(cron), exception);
        }

        if (After(0) == long.MaxValue)
            throw new ArgumentException($"The cron expression '{cron}' has no occurrence.", nameof(cron));
    }

    public Task RunAsync(RaftStore store, CancellationToken cancellation)
    {
        WatchLoop loop = new(store.Engine, Table, _prefix);
        TimeSpan began = loop.Now;
        int batchSize = Math.Min(loop.BatchSize, MaxJobsPerTransaction);
        long? seenNext = null;
        return loop.RunAsync(StepAsync, cancellation);

        async ValueTask<bool> StepAsync()
        {
            await loop.LearnClusterTimeAsync(cancellation).ConfigureAwait(false);
            long now = loop.ClusterTime;
            StoreItem? row = store.Engine.Snapshot.Find(Table, _key);
            seenNext = row is null ? seenNext : NextIn(row);
            if (row is not null && NextIn(row) > now)
            {
                loop.WakeAtClusterTime(NextIn(row));
                return false;
            }

            long startedAt = now - (long)(loop.Now - began).TotalMilliseconds;
            await store.RunAsync(tx => Advance(tx, seenNext, startedAt, now, batchSize), cancellation)
                .ConfigureAwait(false);
            loop.Wake();
            return false;
        }
    }

    private static long NextIn(StoreItem row) => new ByteReader(row.Value.AsSpan(), from: 0).Long();

    private static long LastIn(StoreItem row) => new ByteReader(row.Value.AsSpan(), from: sizeof(long)).Long();

    private void Advance(RaftTransaction transaction, long? seenNext, long startedAt, long now, int batchSize)
    {
        List<StoreItem> rows = [.. transaction.ScanItems(KeyRange.OfPrefix(Table, _prefix), descending: false)];
        StoreItem? own = rows.Find(row => row.Key == _key);
        if (own is not null && NextIn(own) > now)
            return;

        // A new expression holds from its start, or from the occurrence that an outage has kept from the former one.
        long overdueSince = rows.Select(NextIn).DefaultIfEmpty(long.MaxValue).Max();
        long from = own is null ? seenNext ?? Math.Min(startedAt + 1, overdueSince) : NextIn(own);
        long last = rows.Select(LastIn).DefaultIfEmpty(0).Max();
        long next = After(Math.Max(from - 1, last));
        if (next <= now)
            rows.ForEach(row => transaction.Write(Table, row.Key, null, null));

        for (int count = 0; count < batchSize && next <= now; count++)
        {
            _enqueue(transaction, TimeZoneInfo.ConvertTime(DateTimeOffset.FromUnixTimeMilliseconds(next), _zone));
            last = next;
            next = After(last);
        }

        byte[] advanced = new byte[2 * sizeof(long)];
        new ByteWriter(advanced).Put(next).Put(last).End();
        transaction.Write(Table, _key, advanced, null);
    }

    /// <summary>The first occurrence after a cluster time; the greatest number if there is none.</summary>
    private long After(long time) =>
        _expression.GetNextOccurrence(DateTimeOffset.FromUnixTimeMilliseconds(time), _zone)?.ToUnixTimeMilliseconds()
        ?? long.MaxValue;
}
