namespace Raft.Storage.LowLevel;

/// <summary>
/// Limits how long one connection keeps the thread that serves all connections. Without it, a connection that always
/// has more input would starve the others.
/// </summary>
internal struct TimeSlice
{
    private const int Milliseconds = 5;

    // Receiving, copying and storing this many bytes takes a whole slice.
    private const int MaxBytes = 1024 * 1024;

    // 0 until the slice has started.
    private long _startedAt;

    /// <summary>Completes synchronously during the slice, and on the thread pool after it.</summary>
    /// <param name="unread">
    /// The bytes that wait to be processed. The slice starts only when there are some. If idle time counted, a
    /// connection would yield just as its request arrives, and later requests of other connections would overtake it.
    /// </param>
    public ValueTask YieldIfExpiredAsync(int unread) =>
        unread == 0 ? ValueTask.CompletedTask : YieldIfExpiredAsync(unread, Platform.TickCount);

    /// <summary>
    /// Returns the read unchanged. If the read is still pending, the connection releases the thread, so the slice ends.
    /// </summary>
    public ValueTask<int> Track(ValueTask<int> read)
    {
        _startedAt = read.IsCompleted ? _startedAt : 0;
        return read;
    }

    /// <inheritdoc cref="YieldIfExpiredAsync(int)"/>
    internal ValueTask YieldIfExpiredAsync(int unread, long now)
    {
        if (unread < MaxBytes && (_startedAt == 0 || now - _startedAt < Milliseconds))
        {
            _startedAt = _startedAt == 0 ? now : _startedAt;
            return ValueTask.CompletedTask;
        }

        _startedAt = now;
        return YieldAsync();
    }

    private static async ValueTask YieldAsync() => await Platform.Yield();
}
