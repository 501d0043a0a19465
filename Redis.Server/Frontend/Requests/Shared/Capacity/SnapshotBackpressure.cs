namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Slows writes while the leader takes a snapshot in a nearly full heap. The snapshot keeps the old value of each
/// changed key until it is in the file, so fast writes could fill the heap. Writes wait before they enter the log,
/// because delaying a committed write would delay every read too. Thread-safe.
/// </summary>
/// <remarks>
/// Applied writes create a "debt" of bytes that the snapshot must write. New writes wait while the debt exceeds
/// <c>windowBytes</c>. A write's cost is known only after it is applied, so they also wait once <c>windowBytes</c> of
/// writes have been admitted since the last batch.
/// </remarks>
internal sealed class SnapshotBackpressure(long windowBytes)
{
    // The debt is forgiven when writes have waited for MaxWaitTime in all, or for MaxStallTime without any progress of
    // the snapshot. Both are in milliseconds.
    private const int MaxWaitTime = 2000;
    private const int MaxStallTime = 500;

    private readonly Lock _gate = new();
    private volatile bool _isActive;
    private long _debt;
    private long _admittedBytes; // the bytes of writes that have entered the log since the last OnApplied
    private long _lastProgressAt;
    private long? _waitingSince; // when writes began to wait; null if none waits

    /// <summary>Called when the snapshot has caught up or ended, so that the writes that wait may be retried.</summary>
    public Action? Released { get; set; }

    /// <summary>Whether a snapshot is in progress in a nearly full heap.</summary>
    public bool IsActive => _isActive;

    private bool IsLagging => _isActive && (_debt > windowBytes || _admittedBytes >= windowBytes);

    /// <summary>Whether the next write must wait. It also times the wait, and forgives the debt at a timeout.</summary>
    public bool MustDefer()
    {
        lock (_gate)
        {
            long now = Platform.TickCount;
            if (IsLagging)
            {
                _waitingSince ??= now;
                if (!HasTimedOut(_waitingSince.Value, now))
                    return true;

                _debt = 0;
                _admittedBytes = 0;
            }

            _waitingSince = null;
            return false;
        }
    }

    /// <summary>Called when a write enters the log.</summary>
    public void OnAdmitted(int length)
    {
        lock (_gate)
            _admittedBytes += length;
    }

    /// <summary>Called after each batch of entries, before the writes that wait are retried.</summary>
    /// <param name="allocated">The bytes that the entries have allocated.</param>
    /// <param name="pace">The bytes that the snapshot must write for each of those; 0 if it need not hurry.</param>
    public void OnApplied(long allocated, long pace)
    {
        lock (_gate)
        {
            _isActive = pace > 0;
            _debt = pace > 0 ? _debt + (allocated * pace) : 0;
            _admittedBytes = 0;
        }
    }

    /// <summary>Called when a part of the snapshot has reached its file.</summary>
    public void OnWritten(int bytes)
    {
        lock (_gate)
        {
            _debt = Math.Max(_debt - bytes, 0);
            _lastProgressAt = Platform.TickCount;
            if (_waitingSince is null || IsLagging)
                return;

            _waitingSince = null;
        }

        Released?.Invoke();
    }

    /// <summary>Called when the snapshot needs no more old values.</summary>
    public void End()
    {
        // The first call clears the debt, so that the second releases the writes that wait.
        OnApplied(allocated: 0, pace: 0);
        OnWritten(bytes: 0);
    }

    private bool HasTimedOut(long waitingSince, long now)
    {
        long stalledSince = Math.Max(waitingSince, _lastProgressAt);
        return now - waitingSince > MaxWaitTime || now - stalledSince > MaxStallTime;
    }
}
