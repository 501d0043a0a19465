namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Keeps writes out of the leader's log while memory is short. A write waits until eviction has made space for it and
/// for the writes before it. A "paced" write waits for a running snapshot to catch up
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

    // The admitted writes, other than _last, that are not applied yet. The budget's UsedBytes lacks their bytes.
    private readonly Queue<(long Index, long Bytes)> _unapplied = new();

    // For each node whose queue of proposals is waiting, the first write in that queue. The oldest comes first.
    private readonly List<DeferredWrite> _deferred = [];

    // The bytes of the writes in _unapplied and _last together.
    private long _unappliedBytes;

    // The latest admitted write. It is kept apart because it may still be refused for another reason, and get no entry.
    private (long Index, long Bytes) _last;

    // For StallTimeout: the count of evicted keys, and since when writes have not fitted without that count changing.
    private long _evictedKeysLastSeen;
    private long? _stalledSince;

    private long _target = MemoryBudget.Unlimited;
    private volatile bool _isDeferring;

    // When a write that had waited for a snapshot was last admitted. That restarts MaxOvertakingTime, so that the
    // writes queued after it can follow.
    private long _releasedAt = long.MinValue;

    /// <summary>Called when <see cref="Target"/> has fallen.</summary>
    public Action? TargetLowered { get; set; }

    /// <summary>The size to which the data must shrink so that each deferred write fits. Thread-safe.</summary>
    public long Target => Volatile.Read(ref _target);

    /// <summary>Whether a write waits. Thread-safe.</summary>
    public bool IsDeferring => _isDeferring;

    /// <summary>Forgets the writes that have been applied or abandoned.</summary>
    public void Update(long appliedIndex)
    {
        while (_unapplied.TryPeek(out (long Index, long Bytes) write) && write.Index <= appliedIndex)
            _unappliedBytes -= _unapplied.Dequeue().Bytes;
        if (_last.Index <= appliedIndex)
        {
            _unappliedBytes -= _last.Bytes;
            _last = default;
        }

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
    /// <param name="queued">
    /// Its payload, if the write is in a queue of proposals; a retry is recognized by it. An empty span means that the
    /// write is not queued yet. It may still have to wait, but is not recorded as deferred, and does not lower Target.
    /// </param>
    /// <param name="isPaced">Whether it must wait for a snapshot, even if it fits.</param>
    public bool TryAdmit(RequestSize size, long maxUsed, long index, ReadOnlySpan<byte> queued, bool isPaced = false)
    {
        SettleLastAdmitted(index);
        bool fits = context.Budget.UsedBytes + _unappliedBytes <= maxUsed;

        // Eviction has not stalled if there is space, or if it has removed a key since the last call.
        if (fits || _evictedKeysLastSeen != context.Databases.EvictedKeys)
        {
            _stalledSince = null;
            _evictedKeysLastSeen = context.Databases.EvictedKeys;
        }

        bool mayHaveToWait = !fits || isPaced || _deferred.Count > 0;
        if (mayHaveToWait && TryDefer(fits, isPaced, maxUsed, queued))
            return false;

        _last = (index, size.DataBytes);
        _unappliedBytes += size.DataBytes;
        return true;
    }

    /// <summary>Drops any record of the write with this payload, which has nothing to wait for any more.</summary>
    public void Forget(ReadOnlySpan<byte> queued)
    {
        if (_deferred.Count == 0)
            return;
        int position = PositionOf(IdOf(queued));
        if (position >= 0)
        {
            _deferred.RemoveAt(position);
            UpdateTarget();
        }
    }

    private static uint IdOf(ReadOnlySpan<byte> queued) =>
        KeyTable.HashOf(queued[..Math.Min(queued.Length, IdentifyingBytes)]);

    /// <summary>The position of a write among the deferred ones, or -1.</summary>
    private int PositionOf(uint id)
    {
        int position = _deferred.Count - 1;
        while (position >= 0 && _deferred[position].Id != id)
            position--;

        return position;
    }

    /// <summary>
    /// Moves the last admitted write to the unapplied ones. If its index is still unused, the write was refused for
    /// another reason, and no longer counts.
    /// </summary>
    private void SettleLastAdmitted(long nextIndex)
    {
        if (_last.Index < nextIndex && _last.Bytes > 0)
            _unapplied.Enqueue(_last);
        else
            _unappliedBytes -= _last.Bytes;

        _last = default;
    }

    /// <summary>Decides whether a write waits, and adds, renews or removes its record accordingly.</summary>
    private bool TryDefer(bool fits, bool isPaced, long maxUsed, ReadOnlySpan<byte> queued)
    {
        long now = Platform.TickCount;
        uint id = IdOf(queued);
        int position = PositionOf(id);
        bool waits;
        if (isPaced)
        {
            waits = true;
        }
        else if (fits)
        {
            // It may overtake the oldest deferred write, unless that one has waited too long.
            // There is such a write, or TryAdmit would not have called this method.
            bool isOldest = position == 0;
            waits = !isOldest && now - Math.Max(_deferred[0].Since, _releasedAt) > MaxOvertakingTime;
        }
        else
        {
            // It waits for eviction. If that has stalled, it is admitted although it does not fit.
            _stalledSince ??= now;
            waits = now - _stalledSince <= StallTimeout;
        }

        // A write with a position has been deferred before. One that is not in a queue of proposals yet (queued is
        // empty) gets no record until that queue retries it.
        if (position >= 0 && waits)
        {
            _deferred[position] = _deferred[position] with { MaxUsed = maxUsed, RetriedAt = now };
        }
        else if (position >= 0)
        {
            if (_deferred[position].WasPaced)
                _releasedAt = now;
            _deferred.RemoveAt(position);
        }
        else if (waits && !queued.IsEmpty)
        {
            _deferred.Add(new DeferredWrite(id, maxUsed, Since: now, RetriedAt: now, WasPaced: isPaced));
        }

        UpdateTarget();
        return waits;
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

    private readonly record struct DeferredWrite(uint Id, long MaxUsed, long Since, long RetriedAt, bool WasPaced);
}
