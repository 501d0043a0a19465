using System.Runtime.CompilerServices;
using Raft.Core;
using Raft.Storage.Node;

namespace Raft.Storage.Store;

/// <summary>
/// The state machine behind a <see cref="RaftStore"/> and a <see cref="RaftDictionary{TValue}"/>. It applies their
/// entries, gives snapshots of the state to other threads, feeds the watches, and lets keys expire.
/// </summary>
/// <param name="owner">The store or the dictionary, for messages.</param>
internal sealed class StoreEngine(object owner)
{
    // The leader removes an expired key within this time. After it, a reader that finds one does not wait for that.
    private const long ExpiryToleranceMilliseconds = 100;

    private static readonly byte[] ExpireEntry = [(byte)StoreEntryKind.Expire];

    private readonly Lock _lock = new(); // keeps a snapshot from seeing a part of an entry
    private readonly ChangeSignal _changed = new();
    private readonly ChangeSignal _firstExpiryChanged = new();
    private StoreState _state = new();
    private volatile SessionTable _sessions = new();
    private volatile StoreState? _snapshot; // a fork of _state; null if that has changed since
    private volatile RaftNode<long>? _node;
    private bool _isExpiryLoopStarted;

    public RaftNode<long> Node =>
        _node ?? throw NodeBinding.Unbound(owner, owner is RaftStore ? "AddRaftStore" : "AddRaftNode");

    /// <summary>The node, or null before one has started.</summary>
    public RaftNode<long>? BoundNode => _node;

    /// <summary>This node's state, which may be stale. It never changes.</summary>
    public StoreState Snapshot
    {
        get
        {
            if (_snapshot is { } unchanged)
                return unchanged;

            lock (_lock)
                return _snapshot ??= _state.Fork();
        }
    }

    public SessionTable Sessions => _sessions;

    public void Bind(RaftNode<long> node)
    {
        _node = node;
        _isExpiryLoopStarted = false;
        _ = node.Completion.ContinueWith(_ => _changed.Notify(), Platform.Pool); // a stop ends the watches
    }

    public void Reset()
    {
        NodeBinding.EnsureReleased(owner, _node);
        Replace(new StoreState(), new SessionTable());
    }

    /// <returns>The version of a dictionary's change, or a <see cref="CommitVerdict"/>, or else 0.</returns>
    /// <exception cref="InvalidDataException">The entry was written for another state machine.</exception>
    public long Apply(in LogEntry entry)
    {
        long version = _state.Version;
        long? firstExpiry = _state.FirstExpiry;
        long result;
        lock (_lock)
        {
            _snapshot = null;
            result = Change(entry);
        }

        if (_state.Version != version)
            _changed.Notify();

        if (_state.FirstExpiry < (firstExpiry ?? long.MaxValue))
            OnEarlierExpiry();

        return result;
    }

    public Action<Stream> Capture(bool isDigest = false) => StoreSnapshot.Capture(Snapshot, _sessions, isDigest);

    public void Restore(Stream snapshot)
    {
        (StoreState state, SessionTable sessions) = StoreSnapshot.Read(snapshot);
        Replace(state, sessions);
        if (state.FirstExpiry is not null)
            OnEarlierExpiry();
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
            || !state.HasExpiryUntil(Node.Member.Replica.ClusterClock.Estimate - ExpiryToleranceMilliseconds))
        {
            return state;
        }

        // Reads go on while no entry is accepted, as with full disks.
        Task expiry = ProposeExpiryAsync(Node, cancellation);
        await expiry.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        cancellation.ThrowIfCancellationRequested();
        return Snapshot;
    }

    /// <summary>
    /// Streams the changes in a range. IsLast marks the last one of each transaction, and of the existing items.
    /// </summary>
    /// <exception cref="RaftWatchEndedException">The stream would have a gap.</exception>
    public async IAsyncEnumerable<(StoreItem Change, bool IsLast)> WatchAsync(
        KeyRange range, long? afterVersion, [EnumeratorCancellation] CancellationToken cancellation)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(afterVersion ?? 0, nameof(afterVersion));
        StoreState state = await ReadAsync(cancellation).ConfigureAwait(false);
        if (afterVersion > state.Version)
            throw new RaftWatchEndedException($"the data has not reached version {afterVersion}");

        for (long? seen = afterVersion; ; state = await NextStateAsync(seen.Value, cancellation).ConfigureAwait(false))
        {
            IEnumerable<StoreItem> changes = seen is { } version
                ? ChangesAfter(state, version).Where(range.Contains) : state.Scan(range).OrderBy(item => item.Version);
            using IEnumerator<StoreItem> remaining = changes.GetEnumerator();
            for (StoreItem? next = Advance(remaining); next is { } change;)
            {
                cancellation.ThrowIfCancellationRequested();
                next = Advance(remaining);
                yield return (change, IsLast: next is null || (seen is not null && next.Stamp != change.Stamp));
            }

            seen = state.Version;
        }

        static StoreItem? Advance(IEnumerator<StoreItem> items) => items.MoveNext() ? items.Current : null;
    }

    private static IEnumerable<StoreItem> ChangesAfter(StoreState state, long version) =>
        state.ChangesAfter(version) ?? throw new RaftWatchEndedException(
            $"the changes after version {version} are no longer kept, or that version was lost in a restore");

    private static Task<long> ProposeExpiryAsync(RaftNode<long> node, CancellationToken cancellation) =>
        node.Requests.ProposeAsync<long>(ExpireEntry, token: null, cancellation);

    private long Change(in LogEntry entry)
    {
        ReadOnlySpan<byte> payload = entry.Payload.Span;
        switch (payload.IsEmpty ? default : (StoreEntryKind)payload[0])
        {
            case StoreEntryKind.Commit:
                _state.Time = Math.Max(_state.Time, entry.Time);
                return _sessions.CommitOnce(payload, entry.Id.Term, _state);
            case StoreEntryKind.Expire:
                _state.Time = Math.Max(_state.Time, entry.Time);
                _state.RemoveExpired(entry.Id.Term);
                return 0;
            case StoreEntryKind.Claim:
                return 0;
            default:
                return _state.Apply(new DictionaryCommand(payload), entry.Id.Term);
        }
    }

    private void Replace(StoreState state, SessionTable sessions)
    {
        lock (_lock)
        {
            _state = state;
            _sessions = sessions;
            _snapshot = null;
        }

        _changed.Notify();
    }

    /// <summary>
    /// The loop starts only with the first key that expires, because its first call would open a hosted node early.
    /// </summary>
    private void OnEarlierExpiry()
    {
        _firstExpiryChanged.Notify();
        if (_isExpiryLoopStarted || _node is not { } node)
            return;

        _isExpiryLoopStarted = true;
        _ = Platform.Run(() => LeaderTimer.RunAsync(
            node, _firstExpiryChanged, UntilFirstExpiry, () => ProposeExpiryAsync(node, CancellationToken.None)));
    }

    private long? UntilFirstExpiry(long clock)
    {
        lock (_lock)
            return _state.FirstExpiry - Math.Max(clock, _state.Time);
    }

    private async Task<StoreState> NextStateAsync(long version, CancellationToken cancellation)
    {
        while (true)
        {
            // Take the signal before reading the state, so that a change in between is not missed.
            Task changed = _changed.Next;
            StoreState state = Snapshot;
            if (state.Version > version)
                return state;

            if (Node.Completion.IsCompleted)
                throw new RaftWatchEndedException("the node has stopped");

            await changed.WaitAsync(Node.WatchTimeout, Node.TimeProvider, cancellation).OnThreadPool()
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            cancellation.ThrowIfCancellationRequested();
            if (!changed.IsCompleted)
                await ThrowIfCutOffAsync(cancellation).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Ends the watch if a linearizable read fails. Only such a read distinguishes a state without changes from a node
    /// that misses them.
    /// </summary>
    private async Task ThrowIfCutOffAsync(CancellationToken cancellation)
    {
        try
        {
            await ReadAsync(cancellation).ConfigureAwait(false);
        }
        catch (Exception exception) when (exception is RaftUnavailableException or ObjectDisposedException)
        {
            throw new RaftWatchEndedException(Node.Completion.IsCompleted || exception is ObjectDisposedException
                ? "the node has stopped" : "the node is cut off from the majority, and may miss changes");
        }
    }
}
