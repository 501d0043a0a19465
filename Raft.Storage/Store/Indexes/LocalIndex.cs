using System.Runtime.Serialization;
using Raft.Storage.Node;

namespace Raft.Storage.Store;

/// <summary>How a transaction can use an index in one state.</summary>
internal enum IndexAccess
{
    /// <summary>It merges the stored entries with the dirty rows, for which it runs the selector itself.</summary>
    Merged,

    /// <summary>The index is not filled, but the table is small enough to run the selector for all rows.</summary>
    WholeTable,

    /// <summary>The index is filled, but its dirty rows must be cleaned first.</summary>
    Backlogged,

    /// <summary>A query must wait for the fill, and a write goes on without a complete check.</summary>
    Unfilled,
}

/// <summary>An index that this build declares, and what this node has found out about it. Thread-safe.</summary>
/// <param name="table">The table's name.</param>
/// <param name="definition">The declaration.</param>
/// <param name="tables">Has the node.</param>
internal sealed class LocalIndex(string table, IIndexDefinition definition, KnownTables tables)
{
    /// <summary>The rows without a key for which a transaction runs the selector itself.</summary>
    public const int MaxUnindexedRows = 1000;

    /// <summary>The same for a transaction that has waited, since the other build may never pause.</summary>
    public const int MaxBacklog = 20_000;

    private const int SampleSize = 32;

    private volatile Finding? _difference;
    private long _sampledGeneration;

    public string Table => table;

    public string Name => definition.Name;

    public bool IsUnique => definition.IsUnique;

    /// <summary>
    /// Whether a transaction has missed it in the catalog. A dropped index returns only if it is used.
    /// </summary>
    public bool IsWanted { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

    /// <summary>Describes the duplicates that the latest audit has found; null if there were none.</summary>
    public string? Duplicates { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

    /// <summary>Why the latest attempt to fill or clean it has left rows without a key; null if it has not.</summary>
    public string? FillFailure { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

    /// <summary>Whether all members can store an index.</summary>
    public bool CanBeAdded => tables.Node?.Member.Protocol.Required >= NodeCodec.BoundedStoreProtocol;

    /// <summary>The latest finding that the selector differs from a stored key; null if there is none.</summary>
    public object? Difference => _difference;

    public override string ToString() => $"index '{Name}' of the table '{table}'";

    /// <summary>
    /// Starts the work in the background, without the ambient values of the function that has used it.
    /// </summary>
    public void Start()
    {
        if (tables is not { Store: { } store, Node: { HasState: true } node })
            return;

        IsWanted = true;
        Platform.Queue(static filler => _ = filler.RunAsync(), new IndexFiller(this, store, node));
        Platform.Queue(static audit => _ = audit.RunAsync(), new IndexAudit(this, store.Engine, node));
    }

    public void Want()
    {
        if (IsWanted)
            return;

        IsWanted = true;
        tables.Store?.Engine.IndexesChanged.Notify();
    }

    public StoredIndex? FindIn(StoreState state) =>
        state.FindTable(table) is { } stored && stored.SlotOf(Name) is >= 0 and int slot ? stored.Indexes[slot] : null;

    public IndexAccess AccessIn(StoreState state, StoredIndex? stored, bool hasWaited = false)
    {
        // Without a node, nobody would end a wait.
        long limit = tables.Node is null ? long.MaxValue : MaxUnindexedRows;
        long dirtyLimit = hasWaited ? Math.Max(limit, MaxBacklog) : limit;
        if (stored is { IsFilled: true })
            return stored.DirtyRows <= dirtyLimit ? IndexAccess.Merged : IndexAccess.Backlogged;

        return state.Count(table) <= limit ? IndexAccess.WholeTable : IndexAccess.Unfilled;
    }

    /// <summary>Runs the selector. Returns a dirty key if this build cannot read the row.</summary>
    public IndexKey KeyOf(StoreItem row, out SerializationException? unreadable)
    {
        unreadable = null;
        try
        {
            return definition.KeyOf(tables.Codecs, row);
        }
        catch (SerializationException exception)
        {
            unreadable = exception;
            return IndexKey.Dirty;
        }
    }

    /// <summary>
    /// Says that the selector has changed; null if nothing shows that. The first call checks a sample.
    /// </summary>
    public string? FindDifference(StoreState state, StoredIndex? stored)
    {
        if (stored is null)
            return null;

        if (Volatile.Read(ref _sampledGeneration) != stored.Generation)
            CheckSample(state, stored);

        return _difference is { } found && found.Generation == stored.Generation ? found.Message : null;
    }

    /// <summary>Runs the selector for a row. Returns whether the result agrees with the row's stored key.</summary>
    public bool Check(StoredIndex stored, StoreItem row) =>
        stored.KeyOf(row) is not { IsKnown: true } key || Compare(stored, row.Key, key, KeyOf(row, out _));

    /// <summary>Called when all rows have agreed with the selector, in a check that began after a finding.</summary>
    public void Forget(object finding)
    {
        if (ReferenceEquals(Interlocked.CompareExchange(ref _difference, null, (Finding)finding), finding))
            tables.Store?.Engine.IndexesChanged.Notify();
    }

    /// <summary>A failure is no difference, so that a selector which has thrown can be mended under its name.</summary>
    public bool Compare(StoredIndex stored, string row, IndexKey storedKey, IndexKey selected)
    {
        if (!selected.IsKnown || selected.IsSameAs(storedKey))
            return true;

        bool isNew = _difference is null;
        _difference = new Finding(
            stored.Generation,
            $"The selector of the {this} gives the row '{row}' another key than the stored one. If you have changed "
            + "it, give the index a new name. Otherwise make it depend on the value alone, or remove the row.");
        if (isNew)
            tables.Store?.Engine.IndexesChanged.Notify();

        return false;
    }

    /// <summary>What the health check says; null if all is well.</summary>
    public string? FindProblem(StoreState state)
    {
        StoredIndex? stored = FindIn(state);
        if (_difference is { } difference && difference.Generation == stored?.Generation)
            return difference.Message;

        if (IsUnique && AccessIn(state, stored) == IndexAccess.Unfilled)
            return $"The unique {this} is not enforced, because it {DescribeWait()}.";

        if (stored?.Scan(IndexPart.Failed, IndexRange.All, state.Time).FirstOrDefault() is { } failed)
            return $"The {this} lacks the row '{failed.Key}', because its selector throws. Mend either of them.";

        return FillFailure is { } failure ? $"The {this} lacks some rows. {failure}" : Duplicates;
    }

    /// <summary>The wait of a transaction that cannot use the index yet.</summary>
    /// <param name="met">The index as the transaction has seen it.</param>
    /// <param name="isUsable">Whether the transaction could use it, with the access that a state gives.</param>
    public Obstacle WaitUntil(StoredIndex? met, Func<StoredIndex?, IndexAccess, bool> isUsable)
    {
        // Once the cleaning has got through as many rows as were dirty, it is no use to wait for fewer.
        long patience = met?.LatestFill.Rows + met?.DirtyRows ?? long.MaxValue;
        return new Obstacle(HasGone, () => $"the {this} could not be used, because it {DescribeWait()}");

        bool HasGone(StoreState state)
        {
            StoredIndex? stored = FindIn(state);
            if (stored is null)
                Want();

            IndexAccess access = AccessIn(state, stored, hasWaited: stored?.LatestFill.Rows >= patience);
            return isUsable(stored, access) || FindDifference(state, stored) is not null;
        }
    }

    /// <inheritdoc cref="RaftStore.FillIndexesAsync" path="/exception"/>
    public async Task FillAsync(CancellationToken cancellation)
    {
        StoreEngine engine = tables.Store!.Engine;
        if (!CanBeAdded && engine.Node.Options.AllowDowngrade && FindIn(engine.Snapshot) is null)
            throw new InvalidOperationException($"The {this} {DescribeWait()}.");

        await WaitUntil(met: null, static (_, access) => access == IndexAccess.Merged)
            .WaitAsync(engine, elapsed: null, cancellation).ConfigureAwait(false);
        StoreState state = engine.Snapshot;
        if (FindDifference(state, FindIn(state)) is { } difference)
            throw new InvalidOperationException(difference);
    }

    private string DescribeWait() =>
        !CanBeAdded ? "cannot be stored until all members run this release, and none has AllowDowngrade"
        : FillFailure is { } failure ? $"cannot be filled ({failure.TrimEnd('.')})"
        : "is still being filled";

    private void CheckSample(StoreState state, StoredIndex stored)
    {
        // A state just after a start may be too early to have any row.
        if (stored.Entries == 0 && state.Count(table) == 0)
            return;

        KeyRange all = new(table);
        IEnumerable<StoreItem> keyed = stored.Scan(IndexPart.Keyed, IndexRange.All, state.Time).Take(SampleSize)
            .Select(entry => state.Find(table, entry.Key)!);
        IEnumerable<StoreItem> ends =
            state.Scan(all).Take(SampleSize).Concat(state.Scan(all, descending: true).Take(SampleSize));
        foreach (StoreItem row in keyed.Concat(ends))
            _ = Check(stored, row);

        Volatile.Write(ref _sampledGeneration, stored.Generation);
    }

    private sealed record Finding(long Generation, string Message);
}
