namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Keeps writes out of the leader's log while memory is short. A write waits until eviction has made space for it and
/// for the writes before it. A write may also have to wait for a running snapshot to catch up
/// (<see cref="SnapshotBackpressure"/>). Called under the consensus lock, unless stated otherwise.
/// </summary>
/// <remarks>
/// This class only decides, and stores no payloads. A deferred write stays in the queue of proposals on its client's
/// node, which <see cref="WriteBackpressure"/> bounds, and is retried until TryAdmit returns true. Meanwhile, Target
/// tells the evictor how far the data must shrink.
/// </remarks>
internal sealed class DeferredWrites(CommandContext context)
{
    // If no key is evicted for this many milliseconds, writes stop waiting for eviction, because SCRIPT KILL may be
    // queued behind one of them.
    private const int StallTimeout = 1000;

    // For this many milliseconds, writes that fit may overtake the oldest deferred write. For example, a follower's
    // large SET is deferred at 0 ms. The leader's small SET that fits is admitted at 30 ms, but at 60 ms it would wait.
    // A follower retries less often than the leader, whose writes could otherwise keep taking the freed space.
    private const int MaxOvertakingTime = 50;

    // Milliseconds without a retry after which a deferred write is presumed abandoned.
    private const int RetryTimeout = 500;

    // A retry is recognized by the hash of this many bytes at the start of its payload.
    private const int IdentifyingBytes = 256;

    private const int NotDeferred = -1;

    private readonly UnappliedWrites _unapplied = new();

    // For each node whose queue of proposals is waiting, the first write in that queue. The oldest comes first.
    private readonly List<DeferredWrite> _deferred = [];

    // For StallTimeout: the count of evicted keys, and since when writes have not fitted without that count changing.
    private long _evictedKeysLastSeen;
    private long? _stalledSince;

    private long _target = MemoryBudget.Unlimited;
    private volatile bool _isDeferring;

    // When a write that had waited for a snapshot was last admitted. That restarts MaxOvertakingTime, so that the
    // writes queued after it can follow.
    private long _snapshotWaitEndedAt = long.MinValue;

    /// <summary>What a write may have to wait for.</summary>
    private enum Obstacle
    {
        None,
        Snapshot,
        Eviction,
        OlderWrites,
    }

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
    /// <param name="queuedPayload">
    /// Its payload, if the write is in a queue of proposals; a retry is recognized by it. An empty span means that the
    /// write is not queued yet. It may still have to wait, but is not recorded as deferred, and does not lower Target.
    /// </param>
    /// <param name="waitsForSnapshot">Whether it must wait for a snapshot, even if it fits.</param>
    public bool TryAdmit(
        RequestSize size, long maxUsed, long index, ReadOnlySpan<byte> queuedPayload, bool waitsForSnapshot = false)
    {
        _unapplied.SettleTentative(nextIndex: index);
        bool fits = context.Budget.UsedBytes + _unapplied.Bytes <= maxUsed;
        bool hasEvicted = _evictedKeysLastSeen != context.Databases.EvictedKeys;
        if (fits || hasEvicted)
            ResetStallTimer();

        Obstacle obstacle = FindObstacle(fits, waitsForSnapshot);
        if (obstacle != Obstacle.None && TryDefer(obstacle, maxUsed, queuedPayload))
            return false;

        _unapplied.AddTentative(index, size.DataBytes);
        return true;
    }

    /// <summary>Drops any record of the write with this payload, which has nothing to wait for any more.</summary>
    public void Forget(ReadOnlySpan<byte> queuedPayload)
    {
        if (_deferred.Count == 0)
            return;
        int position = PositionOf(IdOf(queuedPayload));
        if (position != NotDeferred)
        {
            _deferred.RemoveAt(position);
            UpdateTarget();
        }
    }

    private static uint IdOf(ReadOnlySpan<byte> queuedPayload) =>
        KeyTable.HashOf(queuedPayload[..Math.Min(queuedPayload.Length, IdentifyingBytes)]);

    private int PositionOf(uint id)
    {
        for (int position = _deferred.Count - 1; position >= 0; position--)
        {
            if (_deferred[position].Id == id)
                return position;
        }

        return NotDeferred;
    }

    private Obstacle FindObstacle(bool fits, bool waitsForSnapshot)
    {
        if (waitsForSnapshot)
            return Obstacle.Snapshot;
        if (!fits)
            return Obstacle.Eviction;
        return _deferred.Count > 0 ? Obstacle.OlderWrites : Obstacle.None;
    }

    /// <summary>Makes a write wait and returns true, unless it may pass the obstacle.</summary>
    private bool TryDefer(Obstacle obstacle, long maxUsed, ReadOnlySpan<byte> queuedPayload)
    {
        long now = Platform.TickCount;
        if (obstacle == Obstacle.Eviction)
            _stalledSince ??= now;

        uint id = IdOf(queuedPayload);
        int position = PositionOf(id);
        bool wasDeferred = position != NotDeferred;
        bool isQueued = !queuedPayload.IsEmpty;
        bool waits = MustWait(obstacle, isOldest: position == 0, now);
        if (wasDeferred && waits)
            _deferred[position] = _deferred[position] with { MaxUsed = maxUsed, RetriedAt = now };
        else if (wasDeferred)
            EndWait(position, now);
        else if (waits && isQueued)
            _deferred.Add(new DeferredWrite(id, maxUsed, Since: now, RetriedAt: now, FirstObstacle: obstacle));

        UpdateTarget();
        return waits;
    }

    private bool MustWait(Obstacle obstacle, bool isOldest, long now) => obstacle switch
    {
        Obstacle.Snapshot => true,
        Obstacle.Eviction => now - _stalledSince <= StallTimeout,
        Obstacle.OlderWrites => !isOldest && !MayOvertakeOldest(now),
        _ => false,
    };

    private bool MayOvertakeOldest(long now) =>
        now - Math.Max(_deferred[0].Since, _snapshotWaitEndedAt) <= MaxOvertakingTime;

    private void EndWait(int position, long now)
    {
        if (_deferred[position].FirstObstacle == Obstacle.Snapshot)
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
        uint Id, long MaxUsed, long Since, long RetriedAt, Obstacle FirstObstacle);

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
