namespace Raft.Storage.LowLevel;

/// <summary>
/// Detects timeouts in a FIFO queue. An item expires once it has waited as long as the timeout, and no item has
/// completed in that time. The owner samples the queue at every tick, so that enqueuing an item need not read the
/// clock.
/// </summary>
internal sealed class StallTimer(TimeProvider time)
{
    // Large items get extra time, assuming a transfer rate of about 1 MB/s.
    private const int BytesPerMillisecond = 1024;

    // A long gap between two ticks means that this process was paused, and the replies are probably waiting in its
    // sockets. A gap therefore counts for at most 1/MinTicks of the timeout.
    private const int MinTicks = 4;

    // Each sample that sees new items adds an element, which holds the time (by the _elapsed clock) and the newest
    // item's number. The samples are cleared whenever an item completes, which restarts all timeouts.
    private readonly Queue<(double SeenAt, long Item)> _samples = new();
    private long _completed; // the last item that has completed or expired
    private long _newest;
    private long _sampledAt;
    // A clock in milliseconds that leaves out pauses.
    private double _elapsed;

    /// <summary>Milliseconds that an item of this size may wait.</summary>
    public static double Limit(TimeSpan timeout, long bytes) =>
        timeout.TotalMilliseconds + (bytes / BytesPerMillisecond);

    /// <summary>Samples the queue, whose items are numbered from 1. The caller removes expired ones.</summary>
    /// <param name="completed">The last item that has left the queue.</param>
    /// <param name="newest">The last item that has entered it.</param>
    /// <param name="timeout">How long a small item may wait.</param>
    /// <param name="isPaused">Whether the time since the last sample does not count.</param>
    /// <param name="bytes">What has to be transferred before the oldest item can complete.</param>
    /// <returns>The last item that has expired; <paramref name="completed"/> if none has.</returns>
    public long Sample(long completed, long newest, TimeSpan timeout, bool isPaused = false, long bytes = 0)
    {
        long now = time.Milliseconds();
        if (!isPaused)
            _elapsed += Math.Min(now - _sampledAt, timeout.TotalMilliseconds / MinTicks);

        _sampledAt = now;
        // Restart all timeouts if an item has completed, or if the newest items are no longer in the queue.
        if (completed != _completed || newest < _newest)
        {
            _samples.Clear();
            _completed = _newest = completed;
        }

        if (newest > _newest)
        {
            _newest = newest;
            _samples.Enqueue((_elapsed, newest));
        }

        while (_samples.TryPeek(out (double SeenAt, long) oldest) && _elapsed - oldest.SeenAt > Limit(timeout, bytes))
            _completed = _samples.Dequeue().Item;

        return _completed;
    }

    /// <summary>
    /// Samples a single operation instead of a queue, and returns whether the operation has timed out. After a timeout,
    /// the timer starts again.
    /// </summary>
    /// <param name="wait">A number that identifies the pending operation; 0 if there is none.</param>
    /// <param name="timeout">How long the operation may take.</param>
    public bool HasExpired(long wait, TimeSpan timeout)
    {
        // Treat the operation as the newest item of a queue in which all earlier items have completed.
        long lastExpired = Sample(completed: Math.Max(wait - 1, 0), newest: wait, timeout);
        return wait > 0 && lastExpired == wait;
    }
}
