namespace Raft.Storage.Driver;

/// <summary>
/// Measures for how long this member has been unable to commit: it reaches no leader, or its requests time out although
/// it reaches one. Used under the consensus lock, except for <see cref="Elapsed"/>.
/// </summary>
internal sealed class OutageTimer(TimeProvider time)
{
    private long _elapsed;
    private long _sampledAt = time.Milliseconds();
    private bool _hasTimedOut;

    /// <summary>The length of the current outage; zero if there is none.</summary>
    public TimeSpan Elapsed => TimeSpan.FromMilliseconds(Volatile.Read(ref _elapsed));

    /// <summary>Called when a request has timed out. That begins an outage even if a leader is reachable.</summary>
    public void OnTimedOut() => _hasTimedOut = true;

    /// <summary>
    /// Called when a read index is confirmed. The outage ends at the next tick, unless proposals are still overdue. A
    /// read needs no disk, so its success does not prove that writes can commit.
    /// </summary>
    public void OnReadConfirmed() => _hasTimedOut = false;

    /// <summary>Called when a proposal of this member is committed.</summary>
    public void OnCommitted()
    {
        _hasTimedOut = false;
        Volatile.Write(ref _elapsed, 0);
    }

    /// <summary>
    /// Advances the timer. <c>timeout</c> is the request timeout, and a proposal is overdue if it still waits after
    /// that. The time that a member with a leader spends applying its backlog (<c>isApplyLagging</c>) does not count.
    /// </summary>
    public void OnTick(TimeSpan timeout, bool reachesLeader, bool isAnyOverdue, bool isApplyLagging)
    {
        long now = time.Milliseconds();
        long limit = (long)timeout.TotalMilliseconds;
        long elapsed = _elapsed;

        // A long gap between two ticks means that this process was paused. It counts for at most a quarter of the
        // timeout, plus 1 ms so that the timer advances even with a tiny timeout.
        if (!reachesLeader || !isApplyLagging)
            elapsed += Math.Min(now - _sampledAt, 1 + (limit / 4));

        // A request that has timed out shows that the outage has lasted for at least the timeout.
        if (_hasTimedOut || isAnyOverdue)
            elapsed = Math.Max(elapsed, limit);
        else if (reachesLeader)
            elapsed = 0;

        _sampledAt = now;
        Volatile.Write(ref _elapsed, elapsed);
    }
}
