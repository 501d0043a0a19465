using Raft.Storage.Node;

namespace Raft.Storage.Store;

/// <summary>What one entry has changed among the keys of a feed. The last segment of a feed is still empty.</summary>
/// <param name="costBefore">The cost of all earlier segments of the feed.</param>
internal sealed class FeedSegment(long costBefore)
{
    private volatile FeedSegment? _next;

    public long CostBefore => costBefore;

    /// <summary>The store's version before the entry.</summary>
    public long VersionBefore { get; private set; }

    /// <summary>The changes, with a null after each transaction.</summary>
    public StoreItem?[] Changes { get; private set; } = [];

    /// <summary>Null until this segment is filled.</summary>
    public FeedSegment? Next => _next;

    public FeedSegment Fill(long versionBefore, StoreItem?[] changes, long cost)
    {
        VersionBefore = versionBefore;
        Changes = changes;
        return _next = new FeedSegment(costBefore + cost);
    }
}

/// <summary>The changes of the keys with one prefix. All watches of that prefix share them.</summary>
internal sealed class Feed(string table, string prefix)
{
    public string Table => table;

    public string Prefix => prefix;

    public HashSet<FeedCursor> Cursors { get; } = [];

    /// <summary>Only the cursors refer to earlier segments, so what all have read is garbage.</summary>
    public FeedSegment Last { get; set; } = new(costBefore: 0);

    /// <summary>The changes of the entry that is being applied, or null.</summary>
    public List<StoreItem?>? Pending { get; set; }

    public ChangeSignal Signal { get; } = new();
}

/// <summary>A watch's position in a feed. Its watch advances it without a lock.</summary>
internal sealed class FeedCursor(Feed feed)
{
    private FeedSegment? _unread = feed.Last;

    public Feed Feed => feed;

    /// <summary>Null once the cursor is detached.</summary>
    public FeedSegment? Unread => Volatile.Read(ref _unread);

    /// <summary>Once the cursor is detached, the version up to which its watch has got all changes.</summary>
    public long DetachedAfter { get; private set; }

    /// <summary>Returns the next segment's changes; null if there is none yet, or the cursor is detached.</summary>
    public StoreItem?[]? TryRead() =>
        Unread is { Next: { } next } segment && Interlocked.CompareExchange(ref _unread, next, segment) == segment
            ? segment.Changes : null;

    public void Detach(long version) =>
        DetachedAfter = Interlocked.Exchange(ref _unread, null) is { Next: not null } unread
            ? unread.VersionBefore : version;
}

/// <summary>
/// Sorts each change into the feeds of its table and key, so that a watch costs only the changes that it gets. Not
/// thread-safe.
/// </summary>
/// <remarks>
/// A feed keeps a transaction of any size for its watches, whatever the history has dropped meanwhile. A watch that
/// lags by more is detached, so that it holds no memory, and continues from the history once it reads on.
/// </remarks>
internal sealed class WatchFeeds : IChangeObserver
{
    /// <summary>The cost of the changes by which a watch may lag, apart from the largest segment.</summary>
    public const long MaxLag = 4 * 1024 * 1024;

    private const long LagCheckInterval = MaxLag / 4;

    private readonly Dictionary<string, TableFeeds> _tables = [];
    private readonly List<Feed> _withPending = [];

    public bool IsEmpty => _tables.Count == 0;

    private IEnumerable<Feed> Feeds => _tables.Values.SelectMany(table => table.ByPrefix.Values);

    /// <summary>Returns a cursor for the changes from now on.</summary>
    /// <param name="table">The table.</param>
    /// <param name="prefix">What the keys begin with.</param>
    /// <param name="isInTransaction">Whether the watch may have got changes whose transaction has not ended.</param>
    public FeedCursor Attach(string table, string prefix, bool isInTransaction)
    {
        TableFeeds feeds = _tables.GetValueOrDefault(table) ?? (_tables[table] = new TableFeeds());
        if (!feeds.ByPrefix.TryGetValue(prefix, out Feed? feed))
        {
            feed = feeds.ByPrefix[prefix] = new Feed(table, prefix);
            feeds.PrefixLengths[prefix.Length] = feeds.PrefixLengths.GetValueOrDefault(prefix.Length) + 1;
        }

        if (isInTransaction)
            feeds.InTransaction.Add(feed);

        FeedCursor cursor = new(feed);
        feed.Cursors.Add(cursor);
        return cursor;
    }

    /// <summary>Detaches a cursor, unless that has been done. The version is the store's.</summary>
    public void Detach(FeedCursor cursor, long version)
    {
        Feed feed = cursor.Feed;
        if (!feed.Cursors.Remove(cursor))
            return;

        cursor.Detach(version);
        if (feed.Cursors.Count > 0)
            return;

        TableFeeds feeds = _tables[feed.Table];
        feeds.ByPrefix.Remove(feed.Prefix);
        feeds.InTransaction.Remove(feed);
        if (--feeds.PrefixLengths[feed.Prefix.Length] == 0)
            feeds.PrefixLengths.Remove(feed.Prefix.Length);

        if (feeds.ByPrefix.Count == 0)
            _tables.Remove(feed.Table);
    }

    /// <summary>Called before a snapshot replaces the store, which has this version.</summary>
    public void DetachAll(long version)
    {
        foreach (Feed feed in Feeds.ToArray())
        {
            foreach (FeedCursor cursor in feed.Cursors.ToArray())
                Detach(cursor, version);

            feed.Signal.Notify();
        }
    }

    public void WakeAll()
    {
        foreach (Feed feed in Feeds)
            feed.Signal.Notify();
    }

    public void OnChange(StoreItem change)
    {
        if (!_tables.TryGetValue(change.Table, out TableFeeds? feeds))
            return;

        var byPrefix = feeds.ByPrefix.GetAlternateLookup<ReadOnlySpan<char>>();
        foreach (int length in feeds.PrefixLengths.Keys)
        {
            if (length <= change.Key.Length && byPrefix.TryGetValue(change.Key.AsSpan(0, length), out Feed? feed))
            {
                PendingOf(feed).Add(change);
                feeds.InTransaction.Add(feed);
            }
        }
    }

    public void OnConsistent(string table)
    {
        if (!_tables.TryGetValue(table, out TableFeeds? feeds) || feeds.InTransaction.Count == 0)
            return;

        foreach (Feed feed in feeds.InTransaction)
            PendingOf(feed).Add(null);

        feeds.InTransaction = []; // to clear it would take as long as its largest size, for ever
    }

    /// <summary>Called after each entry, with the store's versions before and after it.</summary>
    public void Publish(long versionBefore, long version)
    {
        foreach (Feed feed in _withPending)
        {
            FeedSegment filled = feed.Last;
            long cost = feed.Pending!.Sum(static change => change?.Cost ?? StoreItem.Overhead);
            feed.Last = filled.Fill(versionBefore, [.. feed.Pending!], cost);
            feed.Pending = null;
            if (feed.Last.CostBefore / LagCheckInterval > filled.CostBefore / LagCheckInterval)
                DetachLagging(feed, version);

            feed.Signal.Notify();
        }

        _withPending.Clear();
    }

    private static bool IsLagging(FeedCursor cursor)
    {
        FeedSegment segment = cursor.Unread!;
        long lag = cursor.Feed.Last.CostBefore - segment.CostBefore;
        long largest = 0;
        for (; lag - largest > MaxLag && segment.Next is { } next; segment = next)
            largest = Math.Max(largest, next.CostBefore - segment.CostBefore);

        return lag - largest > MaxLag;
    }

    private void DetachLagging(Feed feed, long version)
    {
        foreach (FeedCursor cursor in feed.Cursors.Where(IsLagging).ToArray())
            Detach(cursor, version);
    }

    private List<StoreItem?> PendingOf(Feed feed)
    {
        if (feed.Pending is null)
            _withPending.Add(feed);

        return feed.Pending ??= [];
    }

    private sealed class TableFeeds
    {
        public Dictionary<string, Feed> ByPrefix { get; } = new(StringComparer.Ordinal);

        /// <summary>How many of the prefixes have each length.</summary>
        public Dictionary<int, int> PrefixLengths { get; } = [];

        /// <summary>The feeds that await the end of a transaction.</summary>
        public HashSet<Feed> InTransaction { get; set; } = [];
    }
}
