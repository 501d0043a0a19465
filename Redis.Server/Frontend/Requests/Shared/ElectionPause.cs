using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Holds back requests for data while this node knows no leader or is catching up, so that clients see a pause instead
/// of errors. Active only if raft.follower-proxy is enabled. A pause ends after raft.proxy-response-timeout at the
/// latest. Thread-safe.
/// </summary>
internal sealed class ElectionPause(RaftSection options)
{
    private readonly Lock _lock = new();
    private volatile Period? _period;
    private bool _knowsLeader;
    private int _catchUps;

    /// <summary>Whether requests are currently held back.</summary>
    public bool IsActive => _period is { } period && options.Forwards && Platform.TickCount < period.Until;

    /// <summary>Whether this node is between <see cref="BeginCatchUp"/> and <see cref="EndCatchUp"/>.</summary>
    public bool IsCatchingUp => Volatile.Read(ref _catchUps) > 0;

    /// <summary>Completes when the current pause ends. Another one may have begun by then.</summary>
    public Task WaitForEndAsync() => IsActive && _period is { } period ? period.Ended : Task.CompletedTask;

    /// <summary>
    /// Starts a pause because the node is loading a snapshot, or has just started and does not yet know the current ACL
    /// users and the group version.
    /// </summary>
    public void BeginCatchUp()
    {
        lock (_lock)
        {
            _catchUps++;
            Begin();
        }
    }

    public void EndCatchUp()
    {
        lock (_lock)
        {
            _catchUps--;
            if (_catchUps == 0 && _knowsLeader)
                End();
        }
    }

    /// <param name="leader">The leader's node id; 0 if none is known.</param>
    public void OnLeaderChanged(int leader)
    {
        lock (_lock)
        {
            // Begin a pause only when a known leader is lost. If every report of "no leader" began one, each failed
            // election would extend the pause.
            if (leader == 0 && _knowsLeader)
                Begin();
            else if (leader != 0 && _catchUps == 0)
                End();

            _knowsLeader = leader != 0;
        }
    }

    private void Begin() => Interlocked.Exchange(ref _period, new Period(options.ForwardingTimeout))?.End();

    private void End() => Interlocked.Exchange(ref _period, null)?.End();

    /// <summary>One pause. It lasts until <see cref="End"/> is called or its time is up.</summary>
    private sealed class Period(TimeSpan length)
    {
        private readonly Completion _ended = new();
        private readonly Task _timedOut = Platform.Delay(length);

        public long Until { get; } = Platform.TickCount + (long)length.TotalMilliseconds;

        // Each caller gets its own task. If several awaited the same task, all but the first would continue on the
        // thread pool.
        public Task Ended => Task.WhenAny(_ended.Task, _timedOut);

        public void End() => _ended.TrySetResult();
    }
}
