namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Keeps writes out of the leader's log while memory is short. A write waits until eviction has made space for it and
/// for the writes before it. A write may also have to wait for a running snapshot to catch up
/// (<see cref="SnapshotBackpressure"/>). Called under the consensus lock, unless stated otherwise.
/// </summary>
/// <remarks>
/// This class only decides, and stores no payloads. A deferred write stays in the queue of proposals on its client's
/// node, which <see cref="WriteBackpressure"/> bounds, and is retried until TryAdmit returns true.
/// </remarks>
internal sealed class DeferredWrites(CommandContext context)
{
    // If no key is evicted for this many milliseconds, writes stop waiting for eviction, because SCRIPT KILL may be
    // queued behind one of them.
    private const int StallTimeout = 1000;

    // For this many milliseconds, writes that fit may overtake the oldest deferred write. A follower retries less often
    // than the leader, whose writes could otherwise keep taking the freed space.
    private const int MaxOvertakingTime = 50;

    // Milliseconds without a retry after which a deferred write is presumed abandoned.
    private const int RetryTimeout = 500;

    // A retry is recognized by a hash of its first bytes only, so that retrying a large write is cheap. Writes with the
    // same hash share a record. That affects waiting and Target, but loses no write, because each stays in its queue.
    private const int MaxHashedBytes = 256;

    private const int NotDeferred = -1;

    private readonly UnappliedWrites _unapplied = new();

    // For each node whose queue of proposals is waiting, the first write in that queue. The oldest comes first.
    private readonly List<DeferredWrite> _deferred = [];

    // For StallTimeout: the count of evicted keys, and since when writes have not fitted without that count changing.
    private long _evictedKeysLastSeen;
    private long? _stalledSince;

    private long _target = MemoryBudget.Unlimited;
    private volatile bool _isDeferring;

    // When a write that had waited for a snapshot was last admitted, which restarts MaxOvertakingTime. Suppose that a
    // snapshot holds back the writes of nodes A and B for 200 ms, and then A's is admitted. Without the restart, A's
    // next writes would wait for B's retry, although they fit. A wait for eviction restarts nothing, because overtaking
    // writes would take the freed space that the oldest one needs.
    private long _snapshotWaitEndedAt = long.MinValue;

    /// <summary>Called when <see cref="Target"/> has fallen.</summary>
    public Action? TargetLowered { get; set; }

    /// <summary>The size to which the data must shrink so that each deferred write fits. Thread-safe.</summary>
    public long Target => Volatile.Read(ref _target);

    /// <summary>Whether a write waits. Thread-safe.</summary>
    public bool IsDeferring => _isDeferring;

    /// <summary>Forgets the writes that have been applied or abandoned.</summary>
    public void Update(long appliedIndex)
    {
        _unapplied.RemoveThrough(appliedIndex);
        int abandoned = _deferred.RemoveAll(static write => Platform.TickCount - write.RetriedAt > RetryTimeout);
        if (abandoned > 0)
            UpdateTarget();
    }

    /// <summary>
    /// Returns whether a write may enter the log now. If so, its size counts as used until it is applied.
    /// </summary>
    /// <param name="size">Its size.</param>
    /// <param name="maxUsed">The largest size of the data at which the write still fits.</param>
    /// <param name="index">The index that its entry would get.</param>
    /// <param name="retryKey">
    /// The payload of a write that a queue of proposals will retry. The leader first tries its own clients' writes with
    /// no key (an empty span), and queues those that must wait. Only a write with a key is recorded as deferred.
    /// </param>
    /// <param name="waitsForSnapshot">Whether it must wait for a snapshot, even if it fits.</param>
    public bool TryAdmit(
        RequestSize size, long maxUsed, long index, ReadOnlySpan<byte> retryKey, bool waitsForSnapshot = false)
    {
        _unapplied.SettleTentative(nextIndex: index);
        bool fits = context.Budget.UsedBytes + _unapplied.Bytes <= maxUsed;
        bool hasEvicted = _evictedKeysLastSeen != context.Databases.EvictedKeys;
        if (fits || hasEvicted)
            ResetStallTimer();

        bool mayHaveToWait = waitsForSnapshot || !fits || _deferred.Count > 0;
        if (mayHaveToWait)
        {
            long now = Platform.TickCount;
            bool needsOnlyEviction = !fits && !waitsForSnapshot;
            if (needsOnlyEviction)
                _stalledSince ??= now;

            DeferredWrite attempt = new(IdOf(retryKey), maxUsed, Since: now, RetriedAt: now, waitsForSnapshot);
            int position = PositionOf(attempt.Id);
            bool waits = MustWait(fits, waitsForSnapshot, isOldest: position == 0, now);
            RecordAttempt(attempt, position, waits, hasRetryKey: !retryKey.IsEmpty);
            if (waits)
                return false;
        }

        _unapplied.AddTentative(index, size.DataBytes);
        return true;
    }

    /// <summary>Drops any record of the write with this payload, which has nothing to wait for any more.</summary>
    public void Forget(ReadOnlySpan<byte> retryKey)
    {
        if (_deferred.Count == 0)
            return;
        int position = PositionOf(IdOf(retryKey));
        if (position != NotDeferred)
        {
            _deferred.RemoveAt(position);
            UpdateTarget();
        }
    }

    private static uint IdOf(ReadOnlySpan<byte> retryKey) =>
        KeyTable.HashOf(retryKey[..Math.Min(retryKey.Length, MaxHashedBytes)]);

    private int PositionOf(uint id)
    {
        for (int position = _deferred.Count - 1; position >= 0; position--)
        {
            if (_deferred[position].Id == id)
                return position;
        }

        return NotDeferred;
    }

    private bool MustWait(bool fits, bool waitsForSnapshot, bool isOldest, long now)
    {
        if (waitsForSnapshot)
            return true;
        if (!fits)
            return now - _stalledSince <= StallTimeout;
        return !isOldest && !MayOvertakeOldest(now);
    }

    private void RecordAttempt(DeferredWrite attempt, int position, bool waits, bool hasRetryKey)
    {
        bool wasDeferred = position != NotDeferred;
        if (wasDeferred && waits)
            _deferred[position] = _deferred[position] with { MaxUsed = attempt.MaxUsed, RetriedAt = attempt.RetriedAt };
        else if (wasDeferred)
            EndWait(position, attempt.RetriedAt);
        else if (waits && hasRetryKey)
            _deferred.Add(attempt);

        UpdateTarget();
    }

    // The time counts from when the oldest write was deferred or, if that is later, from _snapshotWaitEndedAt.
    private bool MayOvertakeOldest(long now) =>
        now - Math.Max(_deferred[0].Since, _snapshotWaitEndedAt) <= MaxOvertakingTime;

    // Removes the record of an admitted write. If a snapshot first deferred it, MaxOvertakingTime restarts.
    private void EndWait(int position, long now)
    {
        if (_deferred[position].FirstWaitedForSnapshot)
            _snapshotWaitEndedAt = now;

        _deferred.RemoveAt(position);
    }

    private void ResetStallTimer()
    {
        _stalledSince = null;
        _evictedKeysLastSeen = context.Databases.EvictedKeys;
    }

    private void UpdateTarget()
    {
        long target = MemoryBudget.Unlimited;
        foreach (DeferredWrite write in _deferred)
            target = Math.Min(target, write.MaxUsed);

        _isDeferring = _deferred.Count > 0;
        long previousTarget = Interlocked.Exchange(ref _target, target);
        if (target < previousTarget)
            TargetLowered?.Invoke();
    }

    private readonly record struct DeferredWrite(
        uint Id, long MaxUsed, long Since, long RetriedAt, bool FirstWaitedForSnapshot);

    /// <summary>The admitted writes that are not applied yet, and so are missing from the budget's UsedBytes.</summary>
    private sealed class UnappliedWrites
    {
        private readonly Queue<(long Index, long Bytes)> _appended = new();

        // The latest admitted write, which may still be refused for another reason, and get no entry.
        private (long Index, long Bytes) _tentative;

        public long Bytes { get; private set; }

        public void AddTentative(long index, long bytes)
        {
            _tentative = (index, bytes);
            Bytes += bytes;
        }

        /// <summary>Keeps the tentative write if the log has grown past its index, and otherwise drops it.</summary>
        public void SettleTentative(long nextIndex)
        {
            if (_tentative.Index < nextIndex && _tentative.Bytes > 0)
                _appended.Enqueue(_tentative);
            else
                Bytes -= _tentative.Bytes;

            _tentative = default;
        }

        public void RemoveThrough(long appliedIndex)
        {
            while (_appended.TryPeek(out (long Index, long Bytes) write) && write.Index <= appliedIndex)
                Bytes -= _appended.Dequeue().Bytes;

            if (_tentative.Index <= appliedIndex)
            {
                Bytes -= _tentative.Bytes;
                _tentative = default;
            }
        }
    }
}
