using System.Runtime.Serialization;
using Microsoft.Extensions.Logging;
using Raft.Storage.Node;

namespace Raft.Storage.Store;

/// <summary>Adds one index to its table's catalog, fills it, and cleans its dirty rows, until the node stops.</summary>
/// <remarks>
/// A fill names each row's stamp, and skips a row that has changed, so it never conflicts with a write. It reads the
/// rows from the node's own state, since a function might see a speculative one. Any number of nodes may do this work
/// at once, and one that sees another at it stands back. All times are real, so that a fake clock stalls nothing.
/// </remarks>
internal sealed class IndexFiller(LocalIndex index, RaftStore store, RaftNode<long> node)
{
    // A fill leaves time for the writes. Cleaning must outrun a build that writes in large batches.
    private const int MaxRowsPerFill = 1000;
    private const int MaxRowsPerCleaning = 10_000;
    private const int BytesPerFill = 32;

    // A backlog that has not shrunk for so many pauses has nobody who cleans it.
    private const int MaxQuietPauses = 5;

    private static readonly TimeSpan StandBackPause = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(500);

    private readonly StoreEngine _engine = store.Engine;
    private readonly long _maxBytesPerCommit = Math.Min(1024 * 1024, node.Options.Raft.MaxEntryBytes / 2);
    private (long Session, long Rows) _seenFill;
    private long _retriedGeneration;
    private long _quietPauses;
    private bool _hasCaughtUp;
    private bool _hasKeptUp; // whether it has seen the index in use, without a backlog

    private enum Step
    {
        Continue,
        AwaitChange,
        StandBack,
        Retry,
    }

    /// <summary>The function of a transaction that drops an index, if it exists.</summary>
    public static void Drop(RaftTransaction transaction, string table, string name)
    {
        if (ReadCatalog(transaction, table)?.SlotOf(name) >= 0)
            Change(transaction, table, name, CatalogChange.Drop);
    }

    public async Task RunAsync()
    {
        while (!node.Completion.IsCompleted)
        {
            Task changed = _engine.IndexesChanged.Next;
            Task next = await TryStepAsync().ConfigureAwait(false) switch
            {
                Step.AwaitChange when !node.Completion.IsCompleted => changed,
                Step.StandBack => Platform.Delay(StandBackPause),
                Step.Retry => Platform.Delay(RetryPause),
                _ => Task.CompletedTask,
            };
            await next.ConfigureAwait(false);
        }
    }

    private static StoredTable? ReadCatalog(RaftTransaction transaction, string table)
    {
        // If there are no writes, the entry stays at this node, whatever the protocol.
        transaction.RecordForWrite().ReadCatalog(table);
        return transaction.State.FindTable(table);
    }

    private static void Change(RaftTransaction transaction, string table, string name, CatalogChange change) =>
        transaction.RecordForWrite().IndexWrites = (ref writer) => writer.ChangeCatalog(table, name, change);

    private async Task<Step> TryStepAsync()
    {
        try
        {
            return await StepAsync().ConfigureAwait(false);
        }
        catch (Exception exception)
        {
            // An outage has its own report.
            bool isFull = _engine.Capacity.Warning is not null;
            if (isFull || exception is not (RaftUnavailableException or RaftOutcomeUnknownException))
                index.FillFailure = exception.Message;

            return Step.Retry;
        }
    }

    private async Task<Step> StepAsync()
    {
        if (!_hasCaughtUp)
            await _engine.ReadAsync(CancellationToken.None).ConfigureAwait(false);

        _hasCaughtUp = true;
        if (Inspect() is not { } stored)
            return await AddAsync().ConfigureAwait(false);

        if (stored.HasChangedSelector)
            return Step.AwaitChange;

        _hasKeptUp |= stored is { IsFilled: true, DirtyRows: <= LocalIndex.MaxBacklog };
        bool retriesFailures = _retriedGeneration != stored.Generation;
        if (stored is { IsFilled: true, DirtyRows: 0 } && !retriesFailures)
        {
            index.FillFailure = null;
            return Step.AwaitChange;
        }

        _quietPauses = stored.IsAnotherAtWork ? 0 : _quietPauses + 1;
        if (stored.IsAnotherAtWork || (stored.IsFilled && !_hasKeptUp && _quietPauses <= MaxQuietPauses))
            return Step.StandBack;

        // Unique writes wait for a burst, but not for all that has piled up while no build knew the index.
        if (stored.IsFilled && !_hasKeptUp)
            return await MarkAsync(stored.Generation, CatalogChange.MarkUnfilled).ConfigureAwait(false);

        // This build's selector may succeed where another's has thrown.
        IndexPart? part = !stored.IsFilled ? null : retriesFailures ? IndexPart.Failed : IndexPart.Dirty;
        Pass pass = new(stored.Generation, part);
        if (!await RunAsync(pass).ConfigureAwait(false))
            return Step.Continue;

        if (part != IndexPart.Dirty)
            _retriedGeneration = stored.Generation;

        if (part == IndexPart.Failed)
            return Step.Continue;

        index.FillFailure = pass.FirstUnreadable?.Message;
        return await ConcludeAsync(pass, stored.IsFilled).ConfigureAwait(false);
    }

    /// <summary>
    /// A covered row stays covered, and so is each new one. So a pass that meets no other is a proof.
    /// </summary>
    private async Task<Step> ConcludeAsync(Pass pass, bool isFilled)
    {
        bool isStuck = pass.Unreadable > LocalIndex.MaxUnindexedRows;
        if (isStuck && isFilled)
            return await MarkAsync(pass.Generation, CatalogChange.MarkUnfilled).ConfigureAwait(false);

        if (isStuck)
            return Step.Retry;

        if (isFilled)
            return pass.Sent > 0 ? Step.Continue : Step.AwaitChange;

        bool isComplete =
            pass.Uncovered == 0 && index.FindIn(_engine.Snapshot)?.DirtyRows <= LocalIndex.MaxBacklog / 2;
        return isComplete
            ? await MarkAsync(pass.Generation, CatalogChange.MarkFilled).ConfigureAwait(false) : Step.Continue;
    }

    /// <summary>Copies the facts, because a wait must not keep an old state alive.</summary>
    private Facts? Inspect()
    {
        StoreState state = _engine.Snapshot;
        if (index.FindIn(state) is not { } stored)
            return null;

        bool isAnotherAtWork = stored.LatestFill != _seenFill && stored.LatestFill.Rows > 0
            && stored.LatestFill.Session != store.Committer.SessionId;
        _seenFill = stored.LatestFill;
        index.IsWanted = false;
        bool hasChanged = index.FindDifference(state, stored) is not null;
        return new Facts(stored.Generation, stored.IsFilled, stored.DirtyRows, hasChanged, isAnotherAtWork);
    }

    private async Task<Step> AddAsync()
    {
        if (!index.IsWanted)
            return Step.AwaitChange;

        // No signal tells of an upgrade.
        if (!index.CanBeAdded)
            return node.Options.AllowDowngrade ? Step.AwaitChange : Step.StandBack;

        await store.RunAsync(transaction =>
        {
            StoredTable? table = ReadCatalog(transaction, index.Table);
            if (table?.SlotOf(index.Name) >= 0)
                return;

            if (table?.Indexes.Length >= StoredTable.MaxStoredIndexes)
                throw new InvalidOperationException("The table has too many indexes. Drop those that are not used.");

            Change(transaction, index.Table, index.Name, CatalogChange.Add);
        }).ConfigureAwait(false);
        return Step.Continue;
    }

    private async Task<Step> MarkAsync(long generation, CatalogChange change)
    {
        bool isFilled = change == CatalogChange.MarkFilled;
        bool hasChanged = await store.RunAsync(transaction =>
        {
            _ = ReadCatalog(transaction, index.Table);
            if (index.FindIn(transaction.State) is not { } stored
                || stored.Generation != generation || stored.IsFilled == isFilled)
            {
                return false;
            }

            Change(transaction, index.Table, index.Name, change);
            return true;
        }).ConfigureAwait(false);
        if (hasChanged)
            node.Logger.LogInformation("The {Index} is {State}", index, isFilled ? "filled" : "being filled again");

        return Step.Continue;
    }

    /// <summary>
    /// Returns false if the pass has ended early, because the index has changed or another node is at it.
    /// </summary>
    private async Task<bool> RunAsync(Pass pass)
    {
        while (await FunctionThreads.RunAsync(() => NextBatch(pass)).ConfigureAwait(false) is { } batch)
        {
            if (batch.Count == 0)
                return true;

            await store.RunAsync(transaction => Fill(transaction, pass.Generation, batch)).ConfigureAwait(false);
            pass.Sent += batch.Count;
            if (Inspect() is not { HasChangedSelector: false } stored)
                return false;

            if (stored.IsAnotherAtWork)
            {
                await Platform.Delay(StandBackPause).ConfigureAwait(false);
                return false;
            }
        }

        return false;
    }

    /// <summary>Runs the selector for the next rows that lack a key. Null if the index is gone.</summary>
    private List<(StoreItem Row, IndexKey Key)>? NextBatch(Pass pass)
    {
        StoreState state = _engine.Snapshot;
        if (index.FindIn(state) is not { } stored || stored.Generation != pass.Generation)
            return null;

        IEnumerable<StoreItem> rows = pass.Part is { } part
            ? stored.Scan(part, new IndexRange(new ByIndexKey("", pass.From), To: null), state.Time)
                .Select(entry => state.Find(index.Table, entry.Key)!)
            : state.Scan(new KeyRange(index.Table, pass.From));
        List<(StoreItem Row, IndexKey Key)> batch = [];
        int maxRows = pass.Part is null ? MaxRowsPerFill : MaxRowsPerCleaning;
        long bytes = 0;
        foreach (StoreItem row in rows.Where(row => stored.KeyOf(row)?.IsKnown != true))
        {
            IndexKey key = index.KeyOf(row, out SerializationException? unreadable);
            bytes += BytesPerFill + (3L * (row.Key.Length + key.Text.Length));
            if (batch.Count == maxRows || (batch.Count > 0 && bytes > _maxBytesPerCommit))
                break;

            pass.OnRow(row, isCovered: stored.KeyOf(row) is not null, unreadable);
            if (stored.KeyOf(row)?.IsSameAs(key) != true)
                batch.Add((row, key));
        }

        return batch;
    }

    private void Fill(RaftTransaction transaction, long generation, List<(StoreItem Row, IndexKey Key)> batch)
    {
        StoredTable? table = ReadCatalog(transaction, index.Table);
        if (table?.SlotOf(index.Name) is not (>= 0 and int slot) || table.Indexes[slot].Generation != generation)
            return;

        transaction.RecordForWrite().IndexWrites = (ref writer) =>
        {
            foreach ((StoreItem row, IndexKey key) in batch)
                writer.Fill(row, slot, key);
        };
    }

    private sealed record Facts(
        long Generation, bool IsFilled, long DirtyRows, bool HasChangedSelector, bool IsAnotherAtWork);

    /// <summary>One walk through the rows of a part of the index, or through all rows.</summary>
    private sealed class Pass(long generation, IndexPart? part)
    {
        public long Generation => generation;

        public IndexPart? Part => part;

        /// <summary>The lowest key that it has not looked at.</summary>
        public string From { get; private set; } = "";

        public long Sent { get; set; }

        public long Uncovered { get; private set; }

        /// <summary>These rows stay dirty, for a build that can read them.</summary>
        public long Unreadable { get; private set; }

        public SerializationException? FirstUnreadable { get; private set; }

        public void OnRow(StoreItem row, bool isCovered, SerializationException? unreadable)
        {
            From = KeyRange.After(row.Key);
            Uncovered += isCovered ? 0 : 1;
            Unreadable += unreadable is null ? 0 : 1;
            FirstUnreadable ??= unreadable;
        }
    }
}
