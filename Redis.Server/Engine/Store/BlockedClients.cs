using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Once;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Store;

/// <summary>
/// The waiters. They are replicated state: only log entries add or remove them (by a push, a timeout or an UNBLOCK), so
/// every replica serves the same waiter with the same element.
/// </summary>
/// <remarks>
/// A waiter needs attention in three cases: one of its keys becomes "ready", because it has changed; its deadline
/// passes; or its wake timer fires (BlockedClient.HasWakeTimer).
/// </remarks>
internal sealed class BlockedClients
{
    // The minimum interval, in milliseconds, between log entries that a leader proposes only for wake timers.
    private const long MinWakeInterval = 100;

    // Timeouts are checked ten times a second, as in an idle Redis. All that fall into one interval then share a log
    // entry and a sync.
    private const long TimeoutResolution = 100;

    private static readonly Comparer<(long Deadline, EntryPosition Id)> EarliestFirst =
        Comparer<(long Deadline, EntryPosition Id)>.Create(
        (a, b) => a.Deadline != b.Deadline ? a.Deadline.CompareTo(b.Deadline) : a.Id.CompareTo(b.Id));

    private readonly SortedDictionary<EntryPosition, BlockedClient> _byId = [];
    private readonly SortedSet<(long Deadline, EntryPosition Id)> _byDeadline = new(EarliestFirst);
    private readonly SortedSet<(long Time, EntryPosition Id)> _byWakeTime = new(EarliestFirst);
    // Each key's waiters are in order of arrival.
    private readonly Dictionary<int, Dict<List<BlockedClient>>> _byDatabaseAndKey = [];
    // By the hash of the request's idempotency token.
    private readonly Dictionary<ulong, BlockedClient> _byToken = [];
    private readonly Queue<(int Database, byte[] Key)> _readyKeys = new();
    private long _lastWakeCheck;

    public int Count => _byId.Count;

    /// <summary>The elements that were popped for waiters, until the clients' nodes take or release them.</summary>
    public Reservations Reservations { get; } = new();

    /// <summary>The waiters in order of arrival. A snapshot must save and restore them in this order.</summary>
    public IEnumerable<BlockedClient> InArrivalOrder => _byId.Values;

    /// <summary>The earliest timeout of any waiter, or long.MaxValue if there is none.</summary>
    public long EarliestDeadline => _byDeadline.Count == 0 ? long.MaxValue : _byDeadline.Min.Deadline;

    /// <summary>
    /// The next deadline or wake timer. When the leader's clock passes this time, the leader proposes a log entry,
    /// which advances cluster time on all replicas.
    /// </summary>
    public long NextDueTime => _byWakeTime.Count == 0 ? NextTimeoutCheck : Math.Min(NextTimeoutCheck, NextWakeCheck);

    public int CountWithDeadline => _byDeadline.Count;

    public int KeyCount => _byDatabaseAndKey.Values.Sum(static byKey => byKey.Count);

    private long NextWakeCheck => Math.Max(_byWakeTime.Min.Time, _lastWakeCheck + MinWakeInterval);

    /// <summary>The earliest deadline, rounded up to the resolution without overflowing.</summary>
    private long NextTimeoutCheck => EarliestDeadline > long.MaxValue - TimeoutResolution
        ? long.MaxValue : (EarliestDeadline + TimeoutResolution - 1) / TimeoutResolution * TimeoutResolution;

    /// <summary>The keys on which an XREADGROUP waits.</summary>
    public int GroupKeyCount { get; private set; }

    public bool HasReady => _readyKeys.Count > 0;

    public BlockedClient? Find(EntryPosition id) => _byId.GetValueOrDefault(id);

    public BlockedClient? Find(ReadOnlySpan<byte> token)
    {
        if (_byToken.Count == 0 || !_byToken.TryGetValue(SipHash.Hash(token), out BlockedClient? client))
            return null;

        return token.SequenceEqual(client.Once!.Token) ? client : null;
    }

    public void AttachToken(EntryPosition id, OnceWaiter once)
    {
        _byId[id].Once = once;
        _byToken[SipHash.Hash(once.Token)] = _byId[id];
    }

    public void Add(BlockedClient client)
    {
        _byId.Add(client.Id, client);
        if (client.Deadline != long.MaxValue)
            _byDeadline.Add((client.Deadline, client.Id));
        if (client.HasWakeTimer)
            _byWakeTime.Add((client.WakeAt, client.Id));
        if (!_byDatabaseAndKey.TryGetValue(client.Database, out Dict<List<BlockedClient>>? byKey))
        {
            byKey = new Dict<List<BlockedClient>>();
            _byDatabaseAndKey.Add(client.Database, byKey);
        }
        foreach (byte[] key in client.Keys)
        {
            ref List<BlockedClient> waiting = ref byKey.GetOrAdd(key, out bool existed);
            if (!existed)
                waiting = [];
            // A command may list the same key twice.
            if (waiting.Count > 0 && ReferenceEquals(waiting[^1], client))
                continue;

            if (client.IsGroupRead && !HasGroupRead(waiting))
                GroupKeyCount++;
            waiting.Add(client);
        }
    }

    /// <summary>Removes all waiters, before the state is replaced.</summary>
    public void Clear()
    {
        foreach (BlockedClient client in _byId.Values.ToArray())
            Remove(client);

        _readyKeys.Clear();
    }

    public void Remove(BlockedClient client)
    {
        _byId.Remove(client.Id);
        if (client.Once is { } once)
            _byToken.Remove(SipHash.Hash(once.Token));
        _byDeadline.Remove((client.Deadline, client.Id));
        _byWakeTime.Remove((client.WakeAt, client.Id));
        Dict<List<BlockedClient>> byKey = _byDatabaseAndKey[client.Database];
        foreach (byte[] key in client.Keys)
        {
            int index = byKey.IndexOf(key);
            if (index < 0 || !byKey.ValueAt(index).RemoveInstance(client))
                continue;

            if (client.IsGroupRead && !HasGroupRead(byKey.ValueAt(index)))
                GroupKeyCount--;
            if (byKey.ValueAt(index).Count == 0)
                byKey.RemoveAt(index);
        }

        if (byKey.Count == 0)
            _byDatabaseAndKey.Remove(client.Database);
    }

    /// <summary>
    /// Returns the waiter with the earliest deadline if that has passed at <paramref name="now"/>; otherwise null.
    /// </summary>
    public BlockedClient? NextTimedOut(long now) =>
        EarliestDeadline <= now ? _byId[_byDeadline.Min.Id] : null;

    /// <summary>Returns the waiters whose wake timer has fired, and starts a new MinWakeInterval.</summary>
    public BlockedClient[] CheckWakeTimers(long now)
    {
        _lastWakeCheck = now;
        return _byWakeTime.Count == 0 || _byWakeTime.Min.Time > now ? [] : CollectWaitersToWake(now);
    }

    /// <summary>A separate method, so that the closure is allocated only when a waiter is due.</summary>
    private BlockedClient[] CollectWaitersToWake(long now) =>
        [.. _byWakeTime.TakeWhile(waiter => waiter.Time <= now).Select(waiter => _byId[waiter.Id])];

    public void WakeLater(BlockedClient client, long time)
    {
        _byWakeTime.Remove((client.WakeAt, client.Id));
        client.WakeAt = time;
        _byWakeTime.Add((time, client.Id));
    }

    /// <summary>
    /// Marks a stream as ready for XREADGROUP with CLAIM, because a pending entry was released or its idle time raised.
    /// </summary>
    public void OnEntryClaimable(int database, ReadOnlySpan<byte> key)
    {
        if (_byWakeTime.Count > 0)
            SignalKeyAsReady(database, key);
    }

    /// <summary>
    /// Marks a key as ready because it got a non-string value or a new stream entry. Its waiters are served after the
    /// current command.
    /// </summary>
    public void SignalKeyAsReady(int database, ReadOnlySpan<byte> key)
    {
        if (_byId.Count > 0 && _byDatabaseAndKey.TryGetValue(database, out Dict<List<BlockedClient>>? byKey)
            && byKey.IndexOf(key) is >= 0 and int index)
        {
            EnqueueReady(database, byKey.KeyArrayAt(index));
        }
    }

    /// <summary>
    /// Marks a stream as ready because it is being deleted or overwritten, so that blocked XREADGROUP commands fail
    /// after the current command.
    /// </summary>
    public void OnKeyDeleting(int database, ReadOnlySpan<byte> key, in RedisValue value)
    {
        if (_byId.Count == 0 || value.Object is not StreamValue)
            return;
        if (!_byDatabaseAndKey.TryGetValue(database, out Dict<List<BlockedClient>>? byKey))
            return;

        int index = byKey.IndexOf(key);
        if (index >= 0 && HasGroupRead(byKey.ValueAt(index)))
            EnqueueReady(database, byKey.KeyArrayAt(index));
    }

    /// <summary>
    /// Marks the keys of blocked XREADGROUP commands as ready, because their database is being flushed.
    /// </summary>
    public void OnFlushing(int database)
    {
        Reservations.OnFlushing(database);
        foreach (BlockedClient client in _byId.Values)
        {
            if (!client.IsGroupRead || client.Database != database)
                continue;

            foreach (byte[] key in client.Keys)
                EnqueueReady(database, key);
        }
    }

    /// <summary>
    /// Called before SWAPDB replaces a database's content. Marks as ready the awaited keys that exist in the new
    /// content, and the streams of the old content that an XREADGROUP is blocked on.
    /// </summary>
    public void OnSwapping(int database, Keyspace before, Keyspace after)
    {
        foreach (BlockedClient client in _byId.Values)
        {
            if (client.Database != database)
                continue;

            foreach (byte[] key in client.Keys)
            {
                if (!after.Peek(key).IsNone || (client.IsGroupRead && before.Peek(key).Type == RedisType.Stream))
                    EnqueueReady(database, key);
            }
        }
    }

    /// <summary>Dequeues the next ready key, with its waiters in order of arrival.</summary>
    public bool TryTakeReady(out byte[] key, out BlockedClient[] waiting)
    {
        waiting = [];
        key = null!;
        if (!_readyKeys.TryDequeue(out (int Database, byte[] Key) ready))
            return false;

        key = ready.Key;
        if (_byDatabaseAndKey.TryGetValue(ready.Database, out Dict<List<BlockedClient>>? byKey)
            && byKey.IndexOf(key) is >= 0 and int index)
        {
            waiting = [.. byKey.ValueAt(index)];
        }

        return true;
    }

    /// <summary>
    /// Resumes suspended waiters. Their keys are marked as ready, so that any data that has arrived meanwhile is served
    /// after the current entry.
    /// </summary>
    public void Reactivate(IEnumerable<BlockedClient> clients)
    {
        // EnqueueReady would search the whole queue for each key. Here, a key's list of waiters identifies duplicates.
        HashSet<List<BlockedClient>> queued = [];
        foreach (BlockedClient client in clients)
        {
            client.IsSuspended = false;
            Dict<List<BlockedClient>> byKey = _byDatabaseAndKey[client.Database];
            foreach (byte[] key in client.Keys)
            {
                if (queued.Add(byKey.ValueAt(byKey.IndexOf(key))))
                    _readyKeys.Enqueue((client.Database, key));
            }
        }
    }

    private static bool HasGroupRead(List<BlockedClient> waiting) =>
        waiting.Exists(static client => client.IsGroupRead);

    private void EnqueueReady(int database, byte[] key)
    {
        foreach ((int otherDatabase, byte[] other) in _readyKeys)
        {
            if (otherDatabase == database && other.AsSpan().SequenceEqual(key))
                return;
        }

        _readyKeys.Enqueue((database, key));
    }
}
