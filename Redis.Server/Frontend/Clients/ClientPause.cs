namespace Redis.Server.Frontend.Clients;

/// <summary>The commands that CLIENT PAUSE delays.</summary>
internal enum PauseKind
{
    None,

    /// <summary>Commands that change data or publish messages.</summary>
    Write,

    All,
}

/// <summary>A pause of a kind, until a tick count. The default has ended.</summary>
internal readonly record struct PauseSpan(PauseKind Kind, long Until)
{
    public long MillisecondsLeft => Kind == PauseKind.None ? 0 : Math.Max(0, Until - Platform.TickCount);

    public PauseKind KindNow => MillisecondsLeft > 0 ? Kind : PauseKind.None;

    /// <summary>What it holds back, in words for an operator.</summary>
    public string Scope => Kind == PauseKind.All ? "all commands" : "writes";

    public long SecondsLeft => (MillisecondsLeft + 999) / 1000;

    /// <summary>As in Redis, overlapping pauses combine to the later deadline and the stricter kind.</summary>
    public PauseSpan With(PauseKind kind, long milliseconds) => new(kind > KindNow ? kind : KindNow,
        Platform.TickCount + Math.Max(MillisecondsLeft, Math.Min(milliseconds, int.MaxValue)));
}

/// <summary>
/// Delays the requests of this node's clients, for CLIENT PAUSE and while the node drains them. CLIENT UNPAUSE ends
/// only the former. No thread blocks: each connection awaits the end of the pause. Thread-safe.
/// </summary>
internal sealed class ClientPause : IDisposable
{
    private const long MaxTailMilliseconds = 1000;

    private readonly Lock _lock = new();
    private readonly ITimer _timer;
    private Completion _eased = new();
    private volatile PauseKind _kind;
    private PauseSpan _requested;
    private PauseSpan _logged;
    private PauseSpan _drain;

    // The log releases the writes a moment after a pause of all commands has ended. The other requests wait for that,
    // so that none overtakes them.
    private PauseSpan _tail;
    private bool _isTailDue;
    private int _pausedClients;

    public ClientPause(PauseDoubt doubt)
    {
        Doubt = doubt;
        _timer = Platform.Time.CreateTimer(_ => Update(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
    }

    /// <summary>Holds writes back while there may be a pause of which this node does not know.</summary>
    public PauseDoubt Doubt { get; }

    /// <summary>The strictest of the pauses.</summary>
    public PauseKind Kind => _kind;

    /// <summary>The pause that CLIENT PAUSE has begun.</summary>
    public PauseSpan Requested
    {
        get
        {
            lock (_lock)
                return _requested;
        }
    }

    /// <summary>The pause of the group. After a restart of all nodes, only the log knows of it.</summary>
    public PauseSpan OfGroup
    {
        get
        {
            lock (_lock)
                return Stricter(_requested, _logged);
        }
    }

    /// <summary>Whether the node holds all requests back because it stops.</summary>
    public bool DrainsAll
    {
        get
        {
            lock (_lock)
                return _drain.KindNow == PauseKind.All;
        }
    }

    /// <summary>The number of clients with a delayed request.</summary>
    public int PausedClients => Volatile.Read(ref _pausedClients);

    public void Begin(PauseKind kind, long milliseconds)
    {
        lock (_lock)
            _requested = _requested.With(kind, milliseconds);

        Update();
    }

    /// <summary>Sets how long the log will still refuse writes (<see cref="PauseLog"/>).</summary>
    public void SetLogged(long milliseconds)
    {
        lock (_lock)
        {
            _logged = default(PauseSpan).With(PauseKind.Write, milliseconds);
            if (milliseconds <= 0)
                _tail = default;
        }

        Update();
    }

    public void BeginDrain(PauseKind kind, long milliseconds)
    {
        lock (_lock)
            _drain = _drain.With(kind, milliseconds);

        Update();
    }

    /// <summary>Ends the pause of <see cref="Begin"/>, if there is one.</summary>
    public void End()
    {
        lock (_lock)
            _requested = default;

        Update();
    }

    /// <summary>Completes when the pause ends or gets less strict, or immediately if there is none.</summary>
    public Task WaitForEndAsync()
    {
        lock (_lock)
            return _kind == PauseKind.None ? Task.CompletedTask : _eased.Task;
    }

    /// <summary>Counts a client that starts (1) or stops (-1) waiting.</summary>
    public void AddPausedClients(int change) => Interlocked.Add(ref _pausedClients, change);

    public void Dispose() => _timer.Dispose();

    private static PauseSpan Stricter(PauseSpan first, PauseSpan second) =>
        first.KindNow >= second.KindNow ? first : second;

    private void Update()
    {
        Completion? eased = null;
        lock (_lock)
        {
            bool holdsAll = _requested.KindNow == PauseKind.All;
            if (_isTailDue && !holdsAll)
                _tail = default(PauseSpan).With(PauseKind.All, Math.Min(_logged.MillisecondsLeft, MaxTailMilliseconds));

            _isTailDue = holdsAll;

            // If the stricter span has ended just now, a weaker one may not have, so the timer must still fire.
            PauseSpan stricter = Stricter(Stricter(_drain, _tail), Stricter(_requested, _logged));
            PauseKind kind = stricter.KindNow;
            if (kind != PauseKind.None || _kind != PauseKind.None)
                _timer.Change(TimeSpan.FromMilliseconds(stricter.MillisecondsLeft), Timeout.InfiniteTimeSpan);

            if (kind < _kind)
            {
                eased = _eased;
                _eased = new Completion();
            }

            _kind = kind;
        }

        eased?.TrySetResult();
    }
}
