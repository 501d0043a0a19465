namespace Raft.Storage.Store;

/// <summary>The changes that the history has of one table.</summary>
/// <param name="Name">The table's name.</param>
/// <param name="Base">The history has all of the table's changes after this version.</param>
/// <param name="Changes">Those changes.</param>
/// <param name="Joined">The changes that end no transaction for a watch, although the next has another stamp.</param>
internal sealed record TableChanges(string Name, long Base, ItemTree<ByVersion> Changes, ItemTree<ByVersion> Joined);

/// <summary>The changes from which a watch can resume. Not thread-safe.</summary>
/// <remarks>
/// The <see cref="Latest"/> changes of all tables are replicated state. A quiet table also keeps its <i>older</i>
/// ones, and each table knows which version it has lost last, so that other tables keep no watch from resuming. No
/// entry depends on that knowledge, which a node lacks if it has loaded a snapshot of release 0.15.0.
/// </remarks>
/// <param name="hasRows">Whether a table has rows, and so may be remembered without making this grow with age.</param>
internal sealed class ChangeHistory(Func<string, bool> hasRows)
{
    public const int MaxCount = 100_000;
    public const long MaxBytes = 32 * 1024 * 1024;

    /// <summary>What the older changes of all tables may cost. One table may have an eighth of it.</summary>
    public const long MaxOlderCost = 8 * 1024 * 1024;

    /// <summary>The tables without rows and changes that are remembered at least.</summary>
    public const int KeptEmptyTables = 1024;

    private readonly Queue<(StoreItem Change, Table Table)> _latest = new();
    private readonly Dictionary<string, Table> _tables = [];

    // Where the versions of the latest changes jump. Those in between belong to a cluster that a restore has replaced.
    private readonly List<(long After, long Before)> _gaps = [];
    private object _owner = new();
    private long _version;
    private long _latestCost;
    private long _maxLatestCost = SizeLimit.None.HistoryBytes;
    private long _olderCost;
    private int _maxTables = KeptEmptyTables;

    /// <summary>The version before the first of the latest changes.</summary>
    public long Base { get; private set; }

    /// <summary>Earlier versions are refused for all tables, because they may lie in a gap.</summary>
    public long Earliest { get; set; }

    /// <summary>The base of the tables that are not remembered.</summary>
    public long BaseOfOthers { get; set; }

    public IEnumerable<StoreItem> Latest => _latest.Select(kept => kept.Change);

    /// <summary>The size of the keys and values of the latest changes.</summary>
    public long LatestBytes => _latestCost - ((long)StoreItem.Overhead * _latest.Count);

    private long OlderCostLimit => Math.Min(MaxOlderCost, _maxLatestCost / 4);

    // The latest change always stays, because restoring a snapshot takes the version from it.
    private bool IsOverfull =>
        _latest.Count > 1 && (_latest.Count > MaxCount || LatestBytes > MaxBytes || _latestCost > _maxLatestCost);

    /// <summary>Makes an empty history begin after a version.</summary>
    public void BeginAfter(long version) => _version = Base = BaseOfOthers = version;

    /// <summary>Bounds the cost of the latest changes, from the next one on.</summary>
    public void LimitTo(long cost) => _maxLatestCost = cost;

    public void Add(StoreItem change)
    {
        if (change.Version != _version + 1)
            _gaps.Add((_version, change.Version));

        _version = change.Version;
        Table table = TableOf(change.Table);
        table.Add(change, _owner);
        _latest.Enqueue((change, table));
        _latestCost += change.Cost;
        while (IsOverfull)
            RetireOldest();

        if (_olderCost > OlderCostLimit || _tables.Count > _maxTables)
            Sweep();
    }

    public void JoinLatestToNext(string table)
    {
        if (_tables.GetValueOrDefault(table) is { Changes.Last: { } last } known)
            known.Joined = known.Joined.Set(last, _owner, out _);
    }

    /// <summary>
    /// The changes of a table after a version, with a null after each transaction. Any thread may enumerate them. Null
    /// if some are no longer kept, or the history has never had that version.
    /// </summary>
    public IEnumerable<StoreItem?>? ChangesAfter(string table, long version)
    {
        TableChanges kept = ChangesOf(table);
        bool isInGap = _gaps.Exists(gap => gap.After < version && version < gap.Before);
        return isInGap || version < kept.Base ? null : WithEnds(kept, version);
    }

    /// <summary>Any thread may read the result.</summary>
    public TableChanges ChangesOf(string table)
    {
        _owner = new object();
        Table kept = _tables.GetValueOrDefault(table) ?? new Table(BaseOfOthers);
        return new TableChanges(table, Math.Max(kept.Base, Earliest), kept.Changes, kept.Joined);
    }

    public TableChanges[] ChangesOfAllTables() => [.. _tables.Keys.Select(ChangesOf)];

    /// <summary>Restores what a snapshot has of one table, after all of the latest changes.</summary>
    public void Load(string name, long baseVersion, IEnumerable<StoreItem> older, IEnumerable<long> joined)
    {
        Table table = TableOf(name);
        table.Base = baseVersion;
        foreach (StoreItem change in older)
        {
            table.Add(change, _owner);
            table.OlderCost += change.Cost;
            _olderCost += change.Cost;
        }

        foreach (long version in joined)
            table.Joined = table.Joined.Set(table.Changes.Find(new ByVersion(version))!, _owner, out _);
    }

    private static IEnumerable<StoreItem?> WithEnds(TableChanges table, long version)
    {
        StoreItem? previous = null;
        foreach (StoreItem? next in table.Changes.From(new ByVersion(version + 1)).Append<StoreItem?>(null))
        {
            bool isEnd = previous is not null && previous.Stamp != next?.Stamp;
            if (isEnd && table.Joined.Find(ByVersion.Of(previous!)) is null)
                yield return null;

            if (next is not null)
                yield return previous = next;
        }
    }

    private Table TableOf(string name) => _tables.GetValueOrDefault(name) ?? (_tables[name] = new Table(BaseOfOthers));

    private void RetireOldest()
    {
        (StoreItem oldest, Table table) = _latest.Dequeue();
        long cost = oldest.Cost;
        Base = oldest.Version;
        _latestCost -= cost;
        table.OlderCost += cost;
        _olderCost += cost;
        while (table.OlderCost > 0 && table.Cost > OlderCostLimit / 8)
            _olderCost -= table.RemoveOldest(_owner);

        if (_gaps is [var gap, ..] && gap.Before <= Base)
        {
            Earliest = gap.Before;
            _gaps.RemoveAt(0);
        }
    }

    /// <summary>Shares half of the space for older changes among the tables, and forgets empty ones.</summary>
    private void Sweep()
    {
        long share = OlderCostLimit / 2 / Math.Max(1, _tables.Values.Count(table => table.OlderCost > 0));
        foreach (Table table in _tables.Values)
        {
            while (table.OlderCost > share)
                _olderCost -= table.RemoveOldest(_owner);
        }

        KeyValuePair<string, Table>[] empty = [.. _tables.Where(one => one.Value.Cost == 0 && !hasRows(one.Key))];
        foreach ((string name, Table table) in empty.OrderBy(one => one.Value.Base).SkipLast(KeptEmptyTables))
        {
            BaseOfOthers = Math.Max(BaseOfOthers, table.Base);
            _tables.Remove(name);
        }

        _maxTables = Math.Max(KeptEmptyTables, 2 * _tables.Count);
    }

    private sealed class Table(long baseVersion)
    {
        public long Base { get; set; } = baseVersion;

        public ItemTree<ByVersion> Changes { get; private set; } = ItemTree<ByVersion>.Empty;

        public ItemTree<ByVersion> Joined { get; set; } = ItemTree<ByVersion>.Empty;

        public long Cost { get; private set; }

        /// <summary>The part of the cost that belongs to older changes.</summary>
        public long OlderCost { get; set; }

        public void Add(StoreItem change, object owner)
        {
            Changes = Changes.Set(change, owner, out _);
            Cost += change.Cost;
        }

        /// <summary>Removes an older change, and returns its cost.</summary>
        public long RemoveOldest(object owner)
        {
            StoreItem oldest = Changes.First!;
            Changes = Changes.Remove(ByVersion.Of(oldest), owner, out _);
            if (ReferenceEquals(Joined.First, oldest))
                Joined = Joined.Remove(ByVersion.Of(oldest), owner, out _);

            long cost = oldest.Cost;
            Base = oldest.Version;
            Cost -= cost;
            OlderCost -= cost;
            return cost;
        }
    }
}
