namespace Raft.Storage;

/// <summary>
/// The count and duration of the log's fsyncs. Written by the thread that syncs the log, and readable from any thread.
/// </summary>
internal sealed class SyncStatistics
{
    private static readonly TimeSpan Window = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan SlowAverage = TimeSpan.FromMilliseconds(100);

    // Slow syncs count only once they have taken this long together, because every disk has an occasional one.
    private static readonly TimeSpan SlowTotal = TimeSpan.FromSeconds(1);

    // The syncs of the current window and of the one before it. Only the thread that syncs uses them.
    private (TimeSpan Time, long Count) _current;
    private (TimeSpan Time, long Count) _previous;
    private long _windowBegan;

    private long _recentTicks;
    private long _slowAt; // the timestamp of the latest sync if the recent ones were slow then; otherwise 0
    private long _count;
    private long _totalTicks;
    private long _maxTicks;
    private long _lastTicks;
    private long _runningSince; // the timestamp at which the current write and sync began; 0 if there is none

    /// <summary>Number of syncs of the log file.</summary>
    public long FsyncCount => Volatile.Read(ref _count);

    /// <summary>Total duration of all syncs.</summary>
    public TimeSpan FsyncTotal => new(Volatile.Read(ref _totalTicks));

    /// <summary>Duration of the longest sync.</summary>
    public long FsyncMaxMicroseconds => Volatile.Read(ref _maxTicks) / TimeSpan.TicksPerMicrosecond;

    /// <summary>Duration of the latest sync.</summary>
    public TimeSpan FsyncLast => new(Volatile.Read(ref _lastTicks));

    /// <summary>Average duration of a sync.</summary>
    public long FsyncAverageMicroseconds =>
        FsyncCount == 0 ? 0 : Volatile.Read(ref _totalTicks) / FsyncCount / TimeSpan.TicksPerMicrosecond;

    /// <summary>
    /// How long the write and sync in progress has taken so far, or zero if there is none. Used to detect a stalled
    /// disk.
    /// </summary>
    public TimeSpan Running
    {
        get
        {
            long started = Volatile.Read(ref _runningSince);
            return started == 0 ? TimeSpan.Zero : Platform.ElapsedSince(started);
        }
    }

    /// <summary>
    /// Called with the duration of each sync, on the thread that syncs. It must be fast and not throw.
    /// </summary>
    public Action<TimeSpan>? Measured { get; set; }

    /// <summary>
    /// The average sync time over the last 5 to 10 seconds in which the log synced. If the running sync has stalled for
    /// longer than that average, its duration is returned instead.
    /// </summary>
    internal TimeSpan Recent
    {
        get
        {
            long averageTicks = Volatile.Read(ref _recentTicks);
            TimeSpan running = Running;
            long stalledTicks = running >= SlowTotal ? running.Ticks : 0;
            return new TimeSpan(Math.Max(averageTicks, stalledTicks));
        }
    }

    /// <summary>Resets the statistics (CONFIG RESETSTAT).</summary>
    public void Reset()
    {
        Volatile.Write(ref _count, 0);
        Volatile.Write(ref _totalTicks, 0);
        Volatile.Write(ref _maxTicks, 0);
    }

    /// <summary>How long a sync takes while the disk is slow; otherwise null. An idle disk is not slow.</summary>
    /// <param name="running">How long the running sync of any of the node's files has taken so far.</param>
    internal TimeSpan? FindSlowSync(TimeSpan running)
    {
        if (running >= SlowTotal)
            return new TimeSpan(Math.Max(running.Ticks, Recent.Ticks));
        long slowAt = Volatile.Read(ref _slowAt);
        bool wasSlowRecently = slowAt != 0 && Platform.ElapsedSince(slowAt) < 2 * Window;
        return wasSlowRecently ? Recent : null;
    }

    internal void RestartStallTimer() => Volatile.Write(ref _runningSince, Platform.Timestamp);

    internal void StopStallTimer() => Volatile.Write(ref _runningSince, 0);

    internal void Count(TimeSpan elapsed)
    {
        Volatile.Write(ref _totalTicks, _totalTicks + elapsed.Ticks);
        Volatile.Write(ref _maxTicks, Math.Max(_maxTicks, elapsed.Ticks));
        Volatile.Write(ref _lastTicks, elapsed.Ticks);
        Volatile.Write(ref _count, _count + 1);
        CountRecent(elapsed);
        Measured?.Invoke(elapsed);
    }

    private void CountRecent(TimeSpan elapsed)
    {
        TimeSpan age = Platform.ElapsedSince(_windowBegan);
        if (age >= Window)
        {
            _previous = age < 2 * Window ? _current : default;
            _current = default;
            _windowBegan = Platform.Timestamp;
        }

        _current = (_current.Time + elapsed, _current.Count + 1);
        TimeSpan total = _previous.Time + _current.Time;
        TimeSpan average = total / (_previous.Count + _current.Count);
        Volatile.Write(ref _recentTicks, average.Ticks);
        bool isSlow = average > SlowAverage && total >= SlowTotal;
        Volatile.Write(ref _slowAt, isSlow ? Platform.Timestamp : 0);
    }
}
