using System.Runtime.CompilerServices;
using Raft.Core;
using Raft.Storage.Node;

namespace Raft.Storage.Store;

/// <summary>
/// The state machine behind a <see cref="RaftStore"/> and a <see cref="RaftDictionary{TValue}"/>. It applies their
/// entries, gives snapshots of the state to other threads, feeds the watches, and lets keys expire.
/// </summary>
/// <param name="owner">The store or the dictionary.</param>
internal sealed class StoreEngine(object owner)
{
    // The leader removes an expired key within this time. After it, a reader that finds one does not wait for that.
    private const long ExpiryToleranceMilliseconds = 100;

    private static readonly TimeSpan LoadPollInterval = TimeSpan.FromMilliseconds(50);
    private static readonly byte[] ExpireEntry = [(byte)StoreEntryKind.Expire];
    private static readonly byte[] ExpireByTableEntry = [(byte)StoreEntryKind.ExpireByTable];

    private readonly ChangeSignal _firstExpiryChanged = new();
    private volatile ReplicatedStore _store = new();
    private volatile StoreState? _snapshot; // a fork of the store's state; null if that has changed since
    private volatile Binding? _binding;
    private bool _isExpiryLoopStarted;

    public object Owner => owner;

    public RaftNode<long> Node => Bound.Node;

    /// <summary>The node, or null before one has started.</summary>
    public RaftNode<long>? BoundNode => _binding?.Node;

    public StoreWatches Watches => Bound.Watches;

    public CapacityMonitor Capacity => Bound.Capacity;

    /// <summary>Guards <see cref="Store"/> and <see cref="Feeds"/>, so that nobody sees a part of an entry.</summary>
    public Lock Lock { get; } = new();

    public ReplicatedStore Store => _store;

    /// <summary>Whether the store is empty only because a snapshot is being loaded in its place.</summary>
    public bool IsLoading { get => Volatile.Read(ref field); private set => Volatile.Write(ref field, value); }

    public WatchFeeds Feeds { get; } = new();

    /// <summary>Notified when there may be work for an index, or an end to a wait for one.</summary>
    public ChangeSignal IndexesChanged { get; } = new();

    /// <summary>This node's state, which may be stale. It never changes.</summary>
    public StoreState Snapshot
    {
        get
        {
            if (_snapshot is { } unchanged)
                return unchanged;

            lock (Lock)
                return _snapshot ??= _store.State.Fork();
        }
    }

    /// <summary>Set on the apply loop, between two entries.</summary>
    public int ApplicationVersion
    {
        get => Snapshot.ApplicationVersion;
        set
        {
            lock (Lock)
            {
                _store.State.ApplicationVersion = value;
                _snapshot = null;
            }
        }
    }

    private Binding Bound =>
        _binding ?? throw NodeBinding.Unbound(owner, owner is RaftStore ? "AddRaftStore" : "AddRaftNode");

    /// <summary>The leader's clock, which is right even if this node's own is not.</summary>
    public static long ClusterTimeAt(RaftNode<long> node, StoreState state)
    {
        long? ofLeader = node.IsLeader ? null : node.Member.Replica.LeaderTime;
        return Math.Max(ofLeader ?? node.Member.Replica.ClusterClock.Estimate, state.Time);
    }

    /// <param name="node">The node.</param>
    /// <param name="maxBytes">The size that the program allows at most.</param>
    public void Bind(RaftNode<long> node, long maxBytes = SizeLimit.Unlimited)
    {
        _isExpiryLoopStarted = false;
        _binding = new Binding(node, new StoreWatches(node, this), new CapacityMonitor(node, this, maxBytes));
        StoreMeter.ObserveSizes(node.Meter, this);
        _ = node.Completion.ContinueWith(_ => IndexesChanged.Notify(), Platform.Pool);
    }

    public void Reset()
    {
        NodeBinding.EnsureReleased(owner, BoundNode);
        Replace(new ReplicatedStore(), applicationVersion: 0, isLoading: false);
    }

    /// <inheritdoc cref="ReplicatedStore.Apply(ReadOnlySpan{byte}, long, long)"/>
    public long Apply(in LogEntry entry)
    {
        ReplicatedStore store = _store;
        long version = store.State.Version;
        long? firstExpiry = store.State.FirstExpiry;
        long indexChanges = store.State.IndexChanges;
        long result;
        lock (Lock)
        {
            _snapshot = null;
            store.Observer = Feeds.IsEmpty ? null : Feeds;
            result = store.Apply(entry.Payload.Span, entry.Id.Term, entry.Time);
            Feeds.Publish(version, store.State.Version);
        }

        if (result == CommitVerdict.Full)
            _binding?.Capacity.OnRefused();

        if (store.State.FirstExpiry < (firstExpiry ?? long.MaxValue))
            OnEarlierExpiry();

        if (store.State.IndexChanges != indexChanges)
            IndexesChanged.Notify();

        return result;
    }

    public Action<Stream> Capture(bool isDigest = false)
    {
        lock (Lock)
            return StoreSnapshot.Capture(_store, isDigest);
    }

    /// <summary>
    /// Drops the present state first, because a full store does not fit into the heap twice. Functions then run on an
    /// empty state, as after a start, and reads wait for the apply loop.
    /// </summary>
    public void Restore(Stream snapshot)
    {
        int version = ApplicationVersion; // the node has set that of the snapshot
        Replace(new ReplicatedStore(), version, isLoading: true);
        ReplicatedStore store = StoreSnapshot.Read(snapshot);
        Replace(store, version, isLoading: false);
        IndexesChanged.Notify();
        if (store.State.FirstExpiry is not null)
            OnEarlierExpiry();
    }

    /// <summary>The latest change of a key in a range, as far as the history goes back.</summary>
    public StoreItem? FindLatestChange(KeyRange range)
    {
        TableChanges table;
        lock (Lock)
            table = _store.History.ChangesOf(range.Table);

        return table.Changes.Before(new ByVersion(long.MaxValue)).FirstOrDefault(range.Contains);
    }

    /// <summary>Returns a state with every write that any node has acknowledged so far.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<StoreState> ReadAsync(CancellationToken cancellation)
    {
        StoreState state = await Node.ReadValueAsync(static engine => engine.Snapshot, this, cancellation)
            .ConfigureAwait(false);
        return await WithoutOverdueKeysAsync(state, cancellation).ConfigureAwait(false);
    }

    /// <summary>
    /// Returns the state, or a later one if keys in it should long have expired. That happens after an outage, whose
    /// waiting reads are answered before the new leader's first entry.
    /// </summary>
    public async ValueTask<StoreState> WithoutOverdueKeysAsync(StoreState state, CancellationToken cancellation)
    {
        if (state.FirstExpiry is null
            || !state.ExpiringUntil(Node.Member.Replica.ClusterClock.Estimate - ExpiryToleranceMilliseconds).Any())
        {
            return state;
        }

        // Reads go on while no entry is accepted, as with full disks.
        Task expiry = ProposeExpiryAsync(Node, cancellation);
        await expiry.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        cancellation.ThrowIfCancellationRequested();
        lock (Lock)
            return IsLoading ? state : Snapshot;
    }

    /// <summary>Completes when no snapshot is being loaded, or the node has stopped.</summary>
    public async Task LoadedAsync(CancellationToken cancellation)
    {
        RaftNode<long> node = Node;
        while (IsLoading && !node.Completion.IsCompleted)
            await Platform.Delay(LoadPollInterval, cancellation).ConfigureAwait(false);
    }

    private static Task<long> ProposeExpiryAsync(RaftNode<long> node, CancellationToken cancellation)
    {
        bool isByTable = node.Member.Protocol.Required >= NodeCodec.BoundedStoreProtocol;
        return node.Requests.ProposeAsync<long>(isByTable ? ExpireByTableEntry : ExpireEntry, null, cancellation);
    }

    private void Replace(ReplicatedStore store, int applicationVersion, bool isLoading)
    {
        store.State.ApplicationVersion = applicationVersion;
        lock (Lock)
        {
            Feeds.DetachAll(_store.State.Version);
            IsLoading = isLoading;
            _store = store;
            _snapshot = null;
        }
    }

    /// <summary>
    /// The loop starts only with the first key that expires, because its first call would open a hosted node early.
    /// </summary>
    private void OnEarlierExpiry()
    {
        _firstExpiryChanged.Notify();
        if (_isExpiryLoopStarted || BoundNode is not { } node)
            return;

        _isExpiryLoopStarted = true;
        _ = Platform.Run(() => LeaderTimer.RunAsync(
            node, _firstExpiryChanged, UntilFirstExpiry, () => ProposeExpiryAsync(node, CancellationToken.None)));
    }

    private long? UntilFirstExpiry(long clock)
    {
        lock (Lock)
            return _store.State.FirstExpiry - Math.Max(clock, _store.State.Time);
    }

    /// <summary>The parts that serve one node. The store may get another node after that has stopped.</summary>
    private sealed record Binding(RaftNode<long> Node, StoreWatches Watches, CapacityMonitor Capacity);
}
