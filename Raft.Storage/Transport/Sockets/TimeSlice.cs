namespace Raft.Storage.Links;

/// <summary>
/// Limits how long one connection keeps the thread that serves all connections. Without it, a connection that always
/// has more input would starve the others.
/// </summary>
internal struct TimeSlice
{
    private const int Milliseconds = 5;

    // A connection with at least this many unread bytes yields at once, because processing them takes a whole slice.
    private const int MaxBytes = 1024 * 1024;

    // 0 until the slice has started.
    private long _startedAt;

    /// <summary>
    /// Completes synchronously while the slice lasts. Once it has expired, yields to the thread pool.
    /// </summary>
    /// <param name="unread">
    /// The bytes that wait to be processed. If there are none, the slice does not start, because idle time must not
    /// count. If it did count, an idle connection would yield just as its next request arrives, and other connections
    /// would overtake it.
    /// </param>
    public ValueTask YieldIfExpiredAsync(int unread) =>
        unread == 0 ? ValueTask.CompletedTask : YieldIfExpiredAsync(unread, Platform.TickCount);

    /// <summary>
    /// Ends the slice if a socket read is still pending, because awaiting that read releases the thread anyway. Returns
    /// the read unchanged.
    /// </summary>
    public ValueTask<int> Track(ValueTask<int> read)
    {
        if (!read.IsCompleted)
            _startedAt = 0;
        return read;
    }

    /// <inheritdoc cref="YieldIfExpiredAsync(int)"/>
    internal ValueTask YieldIfExpiredAsync(int unread, long now)
    {
        bool hasTimeLeft = _startedAt == 0 || now - _startedAt < Milliseconds;
        if (unread < MaxBytes && hasTimeLeft)
        {
            if (_startedAt == 0)
                _startedAt = now;
            return ValueTask.CompletedTask;
        }

        _startedAt = now;
        return YieldAsync();
    }

    private static async ValueTask YieldAsync() => await Platform.Yield();
}
