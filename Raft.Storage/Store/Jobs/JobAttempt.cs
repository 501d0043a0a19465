namespace Raft.Storage.Store;

/// <summary>A job that this node holds, from its lease until its handler has returned. Thread-safe.</summary>
internal sealed class JobAttempt : IDisposable
{
    private readonly RaftStore _store;
    private readonly QueueTables _tables;
    private readonly string _key;
    private readonly long _claim;
    private readonly RowLease _lease;
    private readonly CancellationTokenRegistration _stopping;
    private readonly Lock _lock = new();
    private volatile Completion? _completing; // the latest call of CompleteAsync, which ends with that call
    private volatile bool _isCompleted;
    private bool _hasReturned;

    public JobAttempt(RaftStore store, QueueTables tables, LeasedJob job, CancellationToken stopping)
    {
        _store = store;
        _tables = tables;
        _key = job.Key;
        _claim = job.Claim;
        Id = JobKeys.IdIn(job.Key);
        Number = job.Row.Failures + 1;
        CancellationTokenSource ended = new();
        _stopping = stopping.UnsafeRegister(
            static source => _ = Platform.CancelAsync((CancellationTokenSource)source!), ended);
        _lease = new RowLease(store, $"the job {Id}", job.Duration, job.SentAt, Renew, ended);
    }

    public string Id { get; }

    public int Number { get; }

    /// <summary>Cancelled when the lease is lost, or the worker stops.</summary>
    public CancellationToken Cancellation => _lease.Lost;

    public bool IsCompleted => _isCompleted;

    private bool IsCompleting => _completing is { Task.IsCompleted: false };

    /// <inheritdoc cref="RaftJob{T}.CompleteAsync"/>
    public async Task CompleteAsync(Action<RaftTransaction> function, CancellationToken cancellation)
    {
        Completion completing = new();
        lock (_lock)
        {
            if (IsCompleting || _isCompleted || _hasReturned)
                throw new InvalidOperationException($"Complete the job {Id} only once, and within its handler.");

            _completing = completing;
        }

        try
        {
            if (!await _store.RunAsync(tx => TryComplete(tx, function), cancellation).ConfigureAwait(false))
            {
                await _lease.EndAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                throw new OperationCanceledException(
                    $"This worker no longer holds the job {Id}: nothing was done.", Cancellation);
            }

            _isCompleted = true;
            _lease.StopRenewing();
        }
        finally
        {
            completing.SetResult();
        }
    }

    /// <summary>
    /// Called when the handler has returned. If it has not awaited its completion, the worker's own would overtake
    /// that, and so drop its writes.
    /// </summary>
    /// <exception cref="InvalidOperationException">Such a completion has failed.</exception>
    public async Task OnReturnedAsync()
    {
        lock (_lock)
        {
            _hasReturned = true;
            if (!IsCompleting)
                return;
        }

        await _completing!.Task.ConfigureAwait(false);
        if (!_isCompleted)
            throw new InvalidOperationException("The handler has not awaited CompleteAsync, which has failed.");
    }

    public void Dispose()
    {
        lock (_lock)
            _hasReturned = true;

        _lease.StopRenewing();
        _stopping.Unregister();
    }

    private bool TryComplete(RaftTransaction transaction, Action<RaftTransaction> function)
    {
        if (_tables.FindLease(transaction, _key, _claim) is null)
            return false;

        _tables.Complete(transaction, _key);
        function(transaction);
        return true;
    }

    // A lease that its own completion has removed is not lost.
    private bool Renew(RaftTransaction transaction) =>
        _tables.TryRenew(transaction, _key, _claim) || IsCompleting || _isCompleted;
}

/// <summary>A job as a worker has leased it.</summary>
/// <param name="Key">Its key in <see cref="QueueTables.Leased"/>.</param>
/// <param name="Row">Its state before the lease.</param>
/// <param name="Body">Its serialized value.</param>
/// <param name="Claim">Identifies the lease.</param>
/// <param name="Duration">That of the lease.</param>
/// <param name="SentAt">The node's monotonic time from before the lease was written.</param>
internal sealed record LeasedJob(string Key, JobRow Row, byte[] Body, long Claim, TimeSpan Duration, TimeSpan SentAt);
