using System.Runtime.Serialization;

namespace Raft.Storage.Store;

/// <summary>One index as one run of a function sees it, with the function's own writes.</summary>
/// <remarks>
/// The <i>overlay</i> has the entries that the stored index lacks: those of the dirty rows, and of the function's
/// writes. A query merges both, and so has read the whole set of dirty rows.
/// </remarks>
internal sealed class IndexView
{
    private const int MaxNamedRows = 10;

    private readonly RaftTransaction _transaction;
    private readonly TransactionRecord? _record;
    private readonly StoreState _state;
    private readonly StoredIndex? _stored;
    private readonly int _slot;
    private readonly IndexAccess _access;
    private ItemTree<ByIndexKey>? _overlay; // null until the first query
    private Dictionary<string, StoreItem>? _overlayByRow;
    private Dictionary<string, SerializationException>? _unreadable;
    private object? _owner; // of the overlay's nodes
    private List<string>? _written; // since the overlay was last brought up to date

    public IndexView(LocalIndex index, RaftTransaction transaction, TransactionRecord? record)
    {
        Index = index;
        _transaction = transaction;
        _record = record;
        _state = transaction.State;
        StoredTable? table = _state.FindTable(index.Table);
        _slot = table?.SlotOf(index.Name) ?? -1;
        _stored = _slot < 0 ? null : table!.Indexes[_slot];
        _access = index.AccessIn(_state, _stored, transaction.HasWaited);

        // Only members that know catalogs can have loaded a state with one.
        if (record is { HasAllOperations: true } || table?.CatalogStamp is not (null or 0))
            record?.ReadCatalog(index.Table);

        if (_stored is null)
            index.Want();
    }

    public LocalIndex Index { get; }

    private bool UsesStored => _stored is not null && _access != IndexAccess.WholeTable;

    public void OnWritten(string table, string key)
    {
        if (_overlay is not null && table == Index.Table)
            (_written ??= []).Add(key);
    }

    /// <summary>Checks that a row may be written with a key, and puts that among the keys of the write.</summary>
    /// <exception cref="RaftDuplicateException">The write would add a duplicate.</exception>
    public void Admit(string row, IndexKey key, IndexKey[]? keys)
    {
        // The keys of a changed selector would corrupt the index for the build that has filled it.
        string? difference = Index.FindDifference(_state, _stored);
        if (Index.IsUnique && difference is not null)
            throw new InvalidOperationException(difference);

        if (Index.IsUnique && key.Part == IndexPart.Keyed)
            EnsureUnique(row, key.Text);

        if (_stored is not null && difference is null)
            keys![_slot] = key with { Index = _stored.Id };
    }

    /// <summary>The entries of a range. Each has its key in place of its table.</summary>
    public IEnumerable<StoreItem> Query(IndexRange range, bool descending)
    {
        ThrowIfDifferent();
        if (_access is IndexAccess.Backlogged or IndexAccess.Unfilled)
            throw Await(static (_, access) => access is IndexAccess.Merged or IndexAccess.WholeTable);

        IEnumerable<StoreItem> entries = Scan(range, descending);
        return _unreadable?.Values.FirstOrDefault() is { } unreadable
            ? throw new SerializationException(unreadable.Message, unreadable.InnerException) : entries;
    }

    /// <exception cref="RaftDuplicateException">Several rows have the key.</exception>
    public StoreItem? FindOnly(string key)
    {
        StoreItem? found = null;
        foreach (StoreItem entry in Query(IndexRange.OfKey(key), descending: false))
        {
            found = found is null ? entry : throw Duplicate(
                key, rows => $"The rows {rows} have the same key in the unique {Index}. Change or remove all but one.");
        }

        return found;
    }

    /// <summary>Throws if this build's selector gives an entry's row another key.</summary>
    public void Compare(StoreItem entry, IndexKey selected)
    {
        if (_stored is null || selected is { Part: IndexPart.Keyed, Text: { } text } && text == entry.Table)
            return;

        if (!Index.Compare(_stored, entry.Key, IndexKey.Of(entry.Table), selected))
            ThrowIfDifferent();
    }

    private static StoreItem? Advance(IEnumerator<StoreItem> entries) => entries.MoveNext() ? entries.Current : null;

    private void ThrowIfDifferent()
    {
        if (Index.FindDifference(_state, _stored) is { } difference)
            throw new InvalidOperationException(difference);
    }

    private InvalidOperationException Await(Func<StoredIndex?, IndexAccess, bool> isUsable) =>
        _transaction.Meet(Index.WaitUntil(_stored, isUsable));

    private void EnsureUnique(string row, string key)
    {
        // A row that keeps its key adds no duplicate, so it does not depend on the dirty rows.
        if (_record!.FindWrite(Index.Table, row) is null
            && _stored?.KeyOf(_state.Find(Index.Table, row)) is { Part: IndexPart.Keyed } former && former.Text == key)
        {
            _record.ReadStored(Index.Table, row);
            return;
        }

        // The rows of this write could otherwise make a new table too large to be checked before its index is added.
        if (_stored is null && _access == IndexAccess.WholeTable && _record.HasAllOperations)
            throw Await(static (stored, access) => stored is not null || access == IndexAccess.Unfilled);

        if (_access == IndexAccess.Backlogged)
            throw Await(static (_, access) => access != IndexAccess.Backlogged);

        IndexRange range = IndexRange.OfKey(key);
        if (!IsUnused(range) && Scan(range, descending: false).ToArray() is [_, ..] holders
            && !Array.Exists(holders, holder => holder.Key == row))
        {
            throw Duplicate(key, rows => $"The row '{row}' would have the same key as {rows} in the unique {Index}.");
        }
    }

    /// <summary>The usual outcome of a check, which needs no merge.</summary>
    private bool IsUnused(IndexRange range)
    {
        UpdateOverlay();
        if (range.HasAny(_overlay!) || (UsesStored && _stored!.HasAny(IndexPart.Keyed, range, _state.Time)))
            return false;

        if (UsesStored)
            _record!.ScanIndex(Index.Table, _slot, IndexPart.Keyed, range);

        return true;
    }

    private RaftDuplicateException Duplicate(string key, Func<string, string> describe)
    {
        string[] rows = [.. Scan(IndexRange.OfKey(key), descending: false).Take(MaxNamedRows).Select(one => one.Key)];
        return new(describe(string.Join(", ", rows.Select(row => $"'{row}'"))), Index.Name, key, rows);
    }

    private IEnumerable<StoreItem> Scan(IndexRange range, bool descending)
    {
        UpdateOverlay();
        IEnumerable<StoreItem> stored =
            UsesStored ? _stored!.Scan(IndexPart.Keyed, range, _state.Time, descending) : [];
        if (_record is null && _overlay!.First is null)
            return stored;

        _owner = null; // which leaves the overlay unchanged for this scan
        return Merge(stored, range.Scan(_overlay!, descending), range, descending);
    }

    /// <summary>
    /// As in a scan of a table, the order is that from when the scan began, and the values are the current ones.
    /// </summary>
    private IEnumerable<StoreItem> Merge(
        IEnumerable<StoreItem> stored, IEnumerable<StoreItem> overlay, IndexRange range, bool descending)
    {
        IndexRead? read = UsesStored ? _record?.ScanIndex(Index.Table, _slot, IndexPart.Keyed, range) : null;
        ItemTree<ByKey> earlierWrites = _record?.FreezeWrites() ?? ItemTree<ByKey>.Empty;
        using IEnumerator<StoreItem> ofStored = stored.GetEnumerator();
        using IEnumerator<StoreItem> ofOverlay = overlay.GetEnumerator();
        StoreItem? nextStored = Advance(ofStored);
        StoreItem? nextOther = Advance(ofOverlay);
        while (nextStored is not null || nextOther is not null)
        {
            // Of two entries at one position the stored one comes first, so that the read range includes it.
            int order = nextStored is null ? 1 : nextOther is null ? -1
                : ByIndexKey.Of(nextStored).CompareTo(nextOther) * (descending ? -1 : 1);
            StoreItem entry = order <= 0 ? nextStored! : nextOther!;
            read?.Range = range.UpTo(ByIndexKey.Of(entry), descending);
            if (order <= 0)
            {
                read?.Add(entry);
                nextStored = Advance(ofStored);
            }
            else
            {
                nextOther = Advance(ofOverlay);
            }

            StoreItem? earlier = earlierWrites.Find(new ByKey(Index.Table, entry.Key));
            bool isReplaced = order <= 0 && earlier is not null;
            if (!isReplaced && AfterWritesOfLoop(entry, earlier) is { } current && range.Contains(current))
                yield return current;
        }

        read?.Range = range;
    }

    private StoreItem? AfterWritesOfLoop(StoreItem entry, StoreItem? earlierWrite)
    {
        StoreItem? write = _record?.FindWrite(Index.Table, entry.Key);
        return ReferenceEquals(write, earlierWrite) ? entry : EntryOf(write!);
    }

    private void UpdateOverlay()
    {
        if (_overlay is null)
        {
            _overlay = ItemTree<ByIndexKey>.Empty;
            foreach (StoreItem row in RowsWithoutEntries())
                Place(row);
        }

        for (int position = 0; position < _written?.Count; position++)
            Place(_record!.FindWrite(Index.Table, _written[position])!);

        _written?.Clear();
    }

    /// <summary>The function's writes come last, since they replace the others.</summary>
    private IEnumerable<StoreItem> RowsWithoutEntries()
    {
        KeyRange table = new(Index.Table);
        if (_access == IndexAccess.WholeTable)
            return _transaction.ScanItems(table, descending: false);

        IEnumerable<StoreItem> dirty = _access == IndexAccess.Merged ? ReadDirtyRows() : [];
        return _record is { HasWrites: true } ? dirty.Concat(table.Scan(_record.FreezeWrites(), false)) : dirty;
    }

    private StoreItem[] ReadDirtyRows()
    {
        IndexRead? read = _record?.ScanIndex(Index.Table, _slot, IndexPart.Dirty, IndexRange.All);
        StoreItem[] rows =
            _stored!.DirtyRows == 0 ? [] : [.. _stored.Scan(IndexPart.Dirty, IndexRange.All, _state.Time)];
        foreach (StoreItem row in rows)
            read?.Add(row);

        return rows;
    }

    private void Place(StoreItem row)
    {
        _unreadable?.Remove(row.Key);
        if (_overlayByRow?.Remove(row.Key, out StoreItem? former) == true)
            _overlay = _overlay!.Remove(ByIndexKey.Of(former!), _owner ??= new(), out _);

        if (EntryOf(row) is not { } entry)
            return;

        _overlay = _overlay!.Set(entry, _owner ??= new(), out _);
        (_overlayByRow ??= [])[row.Key] = entry;
    }

    private StoreItem? EntryOf(StoreItem row)
    {
        if (row.Value is null)
            return null;

        SerializationException? unreadable = null;
        IndexKey key = _stored?.KeyOf(row) is { IsKnown: true } known ? known : Index.KeyOf(row, out unreadable);
        if (unreadable is not null)
            (_unreadable ??= [])[row.Key] = unreadable;

        return key.Part == IndexPart.Keyed ? new StoreItem(key.Text, row.Key, row.Value, Stamp: row.Stamp) : null;
    }
}
