using Raft.Storage.Node;

namespace Raft.Storage.Store;

/// <summary>
/// Repeats a step whenever some keys change, or a time that the step has named has come. A step looks at this node's
/// state, so waiting costs the cluster nothing. The loop outlasts outages and ended watches.
/// </summary>
/// <param name="engine">That of the store, which must have a node.</param>
/// <param name="table">The table of the keys.</param>
/// <param name="prefix">What they begin with.</param>
internal sealed class WatchLoop(StoreEngine engine, string table, string prefix)
{
    /// <summary>In real time, so that a test's fake clock stalls nothing.</summary>
    public static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(100);

    // Limits a wait for a cluster time, because the wall clock may be changed during it.
    private const long MaxSleepMilliseconds = 10_000;

    // More than the operations of one job take in an entry, without its value.
    private const int EntryBytesPerRow = 2048;

    private readonly ChangeSignal _signal = new();
    private TimeSpan? _wakeAt;
    private bool _knowsLeaderTime;

    public RaftNode<long> Node { get; } = engine.Node;

    /// <summary>The node's monotonic time.</summary>
    public TimeSpan Now => Node.TimeProvider.Elapsed();

    /// <inheritdoc cref="StoreEngine.ClusterTimeAt"/>
    public long ClusterTime => StoreEngine.ClusterTimeAt(Node, engine.Snapshot);

    /// <summary>The number of jobs that one transaction moves at most.</summary>
    public int BatchSize => (int)Math.Clamp(Node.Options.Raft.MaxEntryBytes / EntryBytesPerRow, 1, 256);

    /// <summary>Whether a call has failed because of its node or the cluster, and not because of the caller.</summary>
    public static bool IsOutage(Exception exception) =>
        exception is RaftUnavailableException or RaftOutcomeUnknownException or ObjectDisposedException;

    public static bool IsTransient(Exception exception) =>
        exception is RaftUnavailableException { IsTransient: true } or RaftOutcomeUnknownException;

    /// <summary>The first call reads, because a follower learns the leader's clock from the reply.</summary>
    public async ValueTask LearnClusterTimeAsync(CancellationToken cancellation)
    {
        if (!_knowsLeaderTime)
            await engine.ReadAsync(cancellation).ConfigureAwait(false);

        _knowsLeaderTime = true;
    }

    /// <summary>Makes the step run again. Thread-safe.</summary>
    public void Wake() => _signal.Notify();

    /// <summary>Called by the step, with a value of <see cref="Now"/>. It holds until the next step.</summary>
    public void WakeAt(TimeSpan time) => _wakeAt = _wakeAt < time ? _wakeAt : time;

    /// <summary>Called by the step, with a value of <see cref="ClusterTime"/>.</summary>
    public void WakeAtClusterTime(long time) =>
        WakeAt(Now + TimeSpan.FromMilliseconds(Math.Min(time - ClusterTime, MaxSleepMilliseconds)));

    /// <summary>Runs until the step returns true, or the token is cancelled.</summary>
    /// <exception cref="RaftUnavailableException">The node has stopped, or is a witness.</exception>
    public async Task RunAsync(Func<ValueTask<bool>> step, CancellationToken cancellation)
    {
        using CancellationTokenSource ended = new();
        using CancellationTokenRegistration registration = cancellation.Register(Wake);
        using ITimer timer =
            Node.TimeProvider.CreateTimer(_ => Wake(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        try
        {
            for (Task? watching = null; ;)
            {
                Task woken = _signal.Next;
                _wakeAt = null;
                if (cancellation.IsCancellationRequested || await TryStepAsync(step).ConfigureAwait(false))
                    return;

                if (woken.IsCompleted)
                    continue;

                watching ??= WatchAsync(ended.Token);
                if (SetTimer(timer))
                    await woken.ConfigureAwait(false);
            }
        }
        catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
        {
            // The step has seen the token first, perhaps on the thread that has cancelled it.
            await Platform.Yield();
        }
        finally
        {
            await Platform.CancelAsync(ended).ConfigureAwait(false);
        }
    }

    private async ValueTask<bool> TryStepAsync(Func<ValueTask<bool>> step)
    {
        try
        {
            Node.EnsureHasState();
            return await step().ConfigureAwait(false);
        }
        catch (ObjectDisposedException)
        {
            Node.Failures.ThrowIfDisposed();
            throw;
        }
        catch (Exception exception) when (IsTransient(exception))
        {
            await Platform.Delay(RetryPause).ConfigureAwait(false);
            Wake();
            return false;
        }
    }

    /// <summary>False if the time has come. That is checked again, because a test may just have advanced it.</summary>
    private bool SetTimer(ITimer timer)
    {
        TimeSpan? sleep = _wakeAt - Now;
        if (sleep <= TimeSpan.Zero)
            return false;

        // A timer rounds down to milliseconds, and would fire before the time.
        TimeSpan rounded = TimeSpan.FromMilliseconds(Math.Ceiling(sleep?.TotalMilliseconds ?? Timeout.Infinite));
        timer.Change(rounded, Timeout.InfiniteTimeSpan);
        return !(_wakeAt <= Now);
    }

    /// <summary>The step sees every change up to the version after which a watch begins, so gaps do no harm.</summary>
    private async Task WatchAsync(CancellationToken ended)
    {
        while (!ended.IsCancellationRequested && !Node.Completion.IsCompleted)
        {
            try
            {
                long version = engine.Snapshot.Version;
                Wake();
                await foreach (var _ in engine.Watches.WatchAsync(table, prefix, version, ended).ConfigureAwait(false))
                    Wake();
            }
            catch (Exception exception) when (
                exception is RaftWatchEndedException or OperationCanceledException || IsOutage(exception))
            {
                Wake();
                await Platform.Delay(RetryPause, ended).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }

        Wake();
    }
}
