using System.Runtime.CompilerServices;
using Raft.Storage.Node;

namespace Raft.Storage.Store;

/// <summary>Runs the watches of one node, and ends them if the node stops or is cut off. Thread-safe.</summary>
/// <remarks>
/// A watch takes the existing items or a part of the history, and attaches itself to its feed in the same step. While
/// it waits for its caller, it holds only changes of its own keys, and never a state.
/// </remarks>
internal sealed class StoreWatches
{
    private readonly RaftNode<long> _node;
    private readonly StoreEngine _engine;
    private bool _isCheckingContact;
    private volatile int _outages;

    public StoreWatches(RaftNode<long> node, StoreEngine engine)
    {
        _node = node;
        _engine = engine;
        _ = node.Completion.ContinueWith(_ => WakeAll(), Platform.Pool);
    }

    /// <summary>
    /// Streams the changes of the keys with a prefix. IsLast marks the last one of each transaction, and of the
    /// existing items.
    /// </summary>
    /// <exception cref="RaftWatchEndedException">The stream would have a gap.</exception>
    public async IAsyncEnumerable<(StoreItem Change, bool IsLast)> WatchAsync(
        string table, string prefix, long? afterVersion, [EnumeratorCancellation] CancellationToken cancellation)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(afterVersion ?? 0, nameof(afterVersion));
        long current = await ReadVersionAsync(cancellation).ConfigureAwait(false);
        if (afterVersion > current)
            throw BeginAgain($"the data has not reached version {afterVersion}");

        using Watch watch = new(this, table, prefix);
        IEnumerable<StoreItem?>? batch;
        while ((batch = afterVersion is { } version ? watch.TryResume(version) : watch.TryList()) is null)
            await ReadVersionAsync(cancellation).ConfigureAwait(false);

        long delivered = afterVersion ?? watch.AttachedAfter;

        // Only the next change, or the null after a transaction, shows whether a change is the last one.
        for (StoreItem? held = null; ;)
        {
            foreach (StoreItem? next in batch)
            {
                if (held is { } change)
                {
                    cancellation.ThrowIfCancellationRequested();
                    delivered = Math.Max(delivered, change.Version);
                    yield return (change, IsLast: next is null);
                }

                held = next;
            }

            batch = []; // or the wait would keep it alive
            batch = await watch.NextAsync(held is null ? null : delivered, cancellation).ConfigureAwait(false);
        }
    }

    private static RaftWatchEndedException BeginAgain(string reason) => new($"{reason}. Begin again without a version");

    private async Task<long> ReadVersionAsync(CancellationToken cancellation) =>
        (await _engine.ReadAsync(cancellation).ConfigureAwait(false)).Version;

    private void WakeAll()
    {
        lock (_engine.Lock)
            _engine.Feeds.WakeAll();
    }

    /// <summary>Called under the engine's lock.</summary>
    private FeedCursor Attach(string table, string prefix)
    {
        if (!_isCheckingContact)
            Platform.Queue(static self => _ = self.CheckContactAsync(), this);

        _isCheckingContact = true;
        return _engine.Feeds.Attach(table, prefix, _engine.Store.Expired.HasAnyIn(table));
    }

    /// <summary>
    /// Ends the waiting watches if a linearizable read fails. Only such a read distinguishes a store without changes
    /// from a node that misses them, and one serves all watches.
    /// </summary>
    private async Task CheckContactAsync()
    {
        while (HasWatches())
        {
            long version = _engine.Snapshot.Version;
            await Platform.Share(_node.Completion).WaitAsync(_node.WatchTimeout / 2, _node.TimeProvider)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (_engine.Snapshot.Version != version)
                continue;

            Task read = _node.Requests.ReadAsync(static _ => 0, 0, isLocal: false, CancellationToken.None).AsTask();
            await read.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (read.IsCompletedSuccessfully)
                continue;

            _outages++;
            WakeAll();
        }

        bool HasWatches()
        {
            lock (_engine.Lock)
                return _isCheckingContact = !_engine.Feeds.IsEmpty && !_node.Completion.IsCompleted;
        }
    }

    /// <summary>Gives one watch its changes in batches, with a null after each transaction.</summary>
    private sealed class Watch(StoreWatches owner, string table, string prefix) : IDisposable
    {
        private FeedCursor? _cursor;

        /// <summary>The version after which the changes come from the cursor.</summary>
        public long AttachedAfter { get; private set; }

        private StoreEngine Engine => owner._engine;

        /// <summary>Returns the existing items, in the order of their versions; null during a load.</summary>
        public IEnumerable<StoreItem?>? TryList()
        {
            StoreState state;
            TableChanges history;
            lock (Engine.Lock)
            {
                if (Engine.IsLoading)
                    return null;

                state = Engine.Snapshot;
                history = Engine.Store.History.ChangesOf(table);
                Attach(state.Version);
            }

            KeyRange range = KeyRange.OfPrefix(table, prefix);
            List<StoreItem?> items = [.. state.Scan(range).OrderBy(item => item.Version), null];

            // The caller learns versions only from changes, so the last one must do for resuming. The versions of a
            // dictionary's items are also those for compare-and-set, and its views have a version of their own.
            if (items is [.., { } last, null] && Engine.Owner is RaftStore && !IsLatestChange(last, range, history))
                items[^2] = last with { Version = state.Version };

            return Consume(items);
        }

        /// <summary>Returns the changes after a version; null during a load.</summary>
        public IEnumerable<StoreItem?>? TryResume(long version)
        {
            IEnumerable<StoreItem?> changes;
            lock (Engine.Lock)
            {
                if (Engine.IsLoading)
                    return null;

                changes = Engine.Store.History.ChangesAfter(table, version) ?? throw BeginAgain(
                    $"the changes after version {version} are no longer kept, or that version was lost in a restore");
                Attach(Math.Max(version, Engine.Store.State.Version));
            }

            List<StoreItem?> own = [];
            foreach (StoreItem? change in changes)
            {
                bool isNeeded = change?.Key.StartsWith(prefix, StringComparison.Ordinal) ?? own is not [.., null];
                if (isNeeded)
                    own.Add(change);
            }

            return Consume(own);
        }

        /// <summary>Waits for the next batch.</summary>
        /// <param name="delivered">How far the program has got; null if it has all earlier batches.</param>
        /// <param name="cancellation">Ends the wait.</param>
        public async ValueTask<IEnumerable<StoreItem?>> NextAsync(long? delivered, CancellationToken cancellation)
        {
            for (int outages = owner._outages; ;)
            {
                // Take the signal before reading the feed, so that a change in between is not missed.
                Task changed = _cursor!.Unread is { Next: not null } ? Task.CompletedTask : _cursor.Feed.Signal.Next;
                if (_cursor.TryRead() is { } changes)
                    return WithoutRepeated(changes);

                if (owner._node.Completion.IsCompleted)
                    throw ResumeElsewhere("the node has stopped", delivered);

                if (_cursor.Unread is null && TryResume(Detach()) is { } missed)
                    return missed;

                if (owner._outages != outages)
                    throw ResumeElsewhere("the node is cut off from the majority, and may miss changes", delivered);

                Task next = _cursor.Unread is null ? Engine.LoadedAsync(cancellation) : changed.WaitAsync(cancellation);
                await next.OnThreadPool().ConfigureAwait(false);
            }
        }

        public void Dispose()
        {
            if (_cursor is not null)
                Detach();
        }

        /// <summary>Lets go of each change as it is taken, so that a stalled watch keeps only what it owes.</summary>
        private static IEnumerable<StoreItem?> Consume(List<StoreItem?> changes)
        {
            for (int index = 0; index < changes.Count; index++)
            {
                yield return changes[index];
                changes[index] = null;
            }
        }

        /// <summary>Whether the history readily shows that no key of the range has changed after an item.</summary>
        private static bool IsLatestChange(StoreItem item, KeyRange range, TableChanges history)
        {
            const int maxSearched = 1000;
            return item.Version >= history.Base && !history.Changes.From(new ByVersion(item.Version + 1))
                .Where((later, index) => index == maxSearched || range.Contains(later)).Any();
        }

        private void Attach(long version)
        {
            _cursor = owner.Attach(table, prefix);
            AttachedAfter = version;
        }

        /// <summary>Returns the version up to which the batches have had all changes.</summary>
        private long Detach()
        {
            lock (Engine.Lock)
            {
                Engine.Feeds.Detach(_cursor!, Engine.Store.State.Version);
                return Math.Max(AttachedAfter, _cursor!.DetachedAfter);
            }
        }

        // A node whose state has differed loads a snapshot that may be older, and applies some entries again.
        private StoreItem?[] WithoutRepeated(StoreItem?[] changes) =>
            Array.Find(changes, static change => change is not null)?.Version <= AttachedAfter ? [] : changes;

        private RaftWatchEndedException ResumeElsewhere(string reason, long? delivered)
        {
            long version = delivered ?? Detach();
            return new($"{reason}. Resume after version {version}, on any node") { ResumeAfterVersion = version };
        }
    }
}
