namespace Redis.Server.Frontend.Clients;

/// <summary>The commands that CLIENT PAUSE delays.</summary>
internal enum PauseKind
{
    None,

    /// <summary>Commands that change data or publish messages.</summary>
    Write,

    All,
}

/// <summary>
/// CLIENT PAUSE: delays the requests of this node's clients until a deadline or CLIENT UNPAUSE. No thread blocks: each
/// connection awaits the end of the pause. Thread-safe.
/// </summary>
internal sealed class ClientPause : IDisposable
{
    private readonly Lock _lock = new();
    private readonly ITimer _timer;
    private Completion _ended = new();
    private volatile PauseKind _kind;
    private long _until;
    private int _pausedClients;

    public ClientPause() => _timer =
        Platform.Time.CreateTimer(_ => EndIfDue(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);

    public PauseKind Kind => _kind;

    /// <summary>The number of clients with a delayed request.</summary>
    public int PausedClients => Volatile.Read(ref _pausedClients);

    /// <summary>
    /// Starts a pause. As in Redis, overlapping pauses combine to the later deadline and the stricter kind.
    /// </summary>
    public void Begin(PauseKind kind, long milliseconds)
    {
        lock (_lock)
        {
            long until = Platform.TickCount + Math.Min(milliseconds, int.MaxValue);
            _until = _kind == PauseKind.None ? until : Math.Max(until, _until);
            if (kind > _kind)
                _kind = kind;
            _timer.Change(
                TimeSpan.FromMilliseconds(Math.Max(0, _until - Platform.TickCount)), Timeout.InfiniteTimeSpan);
        }
    }

    /// <summary>Ends the pause, if there is one.</summary>
    public void End()
    {
        Completion ended;
        lock (_lock)
            ended = Clear();

        ended.TrySetResult();
    }

    /// <summary>Completes when the pause ends, or immediately if there is none.</summary>
    public Task WaitForEndAsync()
    {
        lock (_lock)
            return _kind == PauseKind.None ? Task.CompletedTask : _ended.Task;
    }

    /// <summary>Counts a client that starts (1) or stops (-1) waiting.</summary>
    public void AddPausedClients(int change) => Interlocked.Add(ref _pausedClients, change);

    public void Dispose() => _timer.Dispose();

    private void EndIfDue()
    {
        Completion ended;
        lock (_lock)
        {
            if (_kind == PauseKind.None)
                return;

            long left = _until - Platform.TickCount;
            if (left > 0)
            {
                _timer.Change(TimeSpan.FromMilliseconds(left), Timeout.InfiniteTimeSpan);
                return;
            }

            ended = Clear();
        }

        ended.TrySetResult();
    }

    /// <summary>Clears the pause. The caller holds the lock, and completes the result after releasing it.</summary>
    private Completion Clear()
    {
        Completion ended = _ended;
        _kind = PauseKind.None;
        _ended = new Completion();
        return ended;
    }
}
