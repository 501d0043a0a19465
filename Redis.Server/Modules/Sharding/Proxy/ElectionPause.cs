using Raft.Storage;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// raft.follower-proxy: while there is no leader, requests that need one wait, so that an election is a pause for
/// clients and not an error. Any thread.
/// </summary>
internal sealed class ElectionPause(ServerOptions options)
{
    private volatile Period? _period;

    /// <summary>Whether requests wait now.</summary>
    public bool IsOn =>
        _period is { } period && options.Raft.FollowerProxy && Platform.TickCount < period.Until;

    /// <summary>No leader is known: requests wait for as long as a leader's answer may take.</summary>
    public void Begin() => Begin(options.Raft.ProxyResponseTimeout);

    /// <summary>The leader cannot be reached. Either it still leads, or its successor will soon be known.</summary>
    public void BeginShortly()
    {
        if (!IsOn)
            Begin(options.Raft.ElectionTimeout);
    }

    /// <summary>Somebody leads.</summary>
    public void End() => Interlocked.Exchange(ref _period, null)?.End();

    /// <summary>Completes when requests may be taken again, or when it is worth to look whether they may.</summary>
    public Task EndAsync() => IsOn && _period is { } period ? period.Ended : Task.CompletedTask;

    private void Begin(TimeSpan length) => Interlocked.Exchange(ref _period, new Period(length))?.End();

    private sealed class Period
    {
        private readonly Completion _ended = new();
        private readonly Task _timedOut;

        public Period(TimeSpan length)
        {
            Until = Platform.TickCount + (long)length.TotalMilliseconds;
            _timedOut = Platform.Delay(length);
        }

        public long Until { get; }

        // A task for each waiter: of several that await one task, all but the first continue on the thread pool.
        public Task Ended => Task.WhenAny(_ended.Task, _timedOut);

        public void End() => _ended.TrySetResult();
    }
}
