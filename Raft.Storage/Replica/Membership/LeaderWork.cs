using Microsoft.Extensions.Logging;

namespace Raft.Storage.Membership;

/// <summary>
/// Tracks the work that a program does only on the leader. A leader that plans to step down pauses the work first, so
/// that it ends before the next leader's begins. Thread-safe.
/// </summary>
/// <param name="limit">The longest wait for cancelled work, in real time.</param>
/// <param name="logger">Gets a warning if work exceeds the limit.</param>
internal sealed class LeaderWork(TimeSpan limit, ILogger logger)
{
    private readonly Lock _lock = new();
    private readonly List<Job> _jobs = [];
    private readonly AsyncLocal<Job?> _current = new();
    private Completion _resumed = new();
    private Task _drained = Task.CompletedTask;
    private int _pauses;

    public TimeSpan Limit => limit;

    public bool IsRunning
    {
        get
        {
            lock (_lock)
                return _jobs.Count > 0;
        }
    }

    /// <summary>Runs work as soon as there is no pause. The next pause cancels <paramref name="stop"/>.</summary>
    public async Task RunAsync(Func<Task> work, CancellationTokenSource stop)
    {
        Job job = new(stop);
        while (AddUnlessPaused(job) is { } resumed)
            await resumed.WaitAsync(stop.Token).ConfigureAwait(false);

        try
        {
            _current.Value = job;
            await work().ConfigureAwait(false);
        }
        finally
        {
            Remove(job);

            // Wait for the cancellation callbacks. The caller disposes of `stop` next, which would drop those that have
            // not run yet.
            await job.Cancelling.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>
    /// Exempts the calling work from pauses. Otherwise work that asks this leader to step down would wait for its own
    /// end.
    /// </summary>
    public void ExemptCaller()
    {
        if (_current.Value is { } job)
            Remove(job);
    }

    /// <summary>Cancels the work and waits for its end. None begins until the matching <see cref="Resume"/>.</summary>
    public Task PauseAsync()
    {
        lock (_lock)
        {
            _pauses++;
            if (_pauses == 1)
            {
                foreach (Job job in _jobs.Where(job => !job.Stop.IsCancellationRequested))
                    job.Cancelling = Platform.CancelAsync(job.Stop);

                _resumed = new Completion();
                _drained = DrainAsync(Task.WhenAll(_jobs.Select(job => job.Ended.Task)));
            }

            return Platform.Share(_drained);
        }
    }

    public void Resume()
    {
        lock (_lock)
        {
            Invariant.Check(_pauses > 0, "Each Resume must match a pause.");
            _pauses--;
            if (_pauses == 0)
                _resumed.SetResult();
        }
    }

    /// <returns>Null if the job was added; otherwise a task that completes when the pause ends.</returns>
    private Task? AddUnlessPaused(Job job)
    {
        lock (_lock)
        {
            if (_pauses > 0)
                return _resumed.Task;

            _jobs.Add(job);
            return null;
        }
    }

    private void Remove(Job job)
    {
        lock (_lock)
            _jobs.Remove(job);

        job.Ended.TrySetResult();
    }

    private async Task DrainAsync(Task ended)
    {
        await ended.WaitAsync(limit, Platform.Time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!ended.IsCompleted)
        {
            logger.LogWarning(
                "A leader service still runs {Seconds} s after it was cancelled, and may overlap with the next "
                + "leader's", limit.TotalSeconds);
        }
    }

    private sealed class Job(CancellationTokenSource stop)
    {
        public CancellationTokenSource Stop => stop;

        public Completion Ended { get; } = new();

        public Task Cancelling { get; set; } = Task.CompletedTask;
    }
}
