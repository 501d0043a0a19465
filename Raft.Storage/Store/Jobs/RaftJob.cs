using Raft.Storage.Store;

namespace Raft.Storage;

/// <summary>One attempt at a job, as its handler gets it.</summary>
/// <typeparam name="T">The type of the queue's values.</typeparam>
public sealed class RaftJob<T>
{
    private readonly JobAttempt _attempt;

    internal RaftJob(JobAttempt attempt, T value)
    {
        _attempt = attempt;
        Value = value;
    }

    /// <summary>The same in each attempt, and never used again. Pass it to other systems as idempotency key.</summary>
    public string Id => _attempt.Id;

    /// <summary>A copy of the value that was enqueued.</summary>
    public T Value { get; }

    /// <summary>One more than the number of the attempts that have failed.</summary>
    public int Attempt => _attempt.Number;

    /// <summary>
    /// Removes the job and runs a function, in one transaction. Of all attempts at a job, at most one commits this. A
    /// handler that has nothing to write can simply return.
    /// </summary>
    /// <param name="function">As in <see cref="RaftStore.RunAsync(Action{RaftTransaction}, CancellationToken)"/>. If
    /// it throws, the job is not completed.</param>
    /// <param name="cancellationToken">Ends the call.</param>
    /// <exception cref="OperationCanceledException">This worker no longer holds the job, or the token has ended the
    /// call. Nothing was written.</exception>
    /// <exception cref="InvalidOperationException">The job is completed, or its handler has returned.</exception>
    /// <exception cref="RaftUnavailableException">Nothing was written.</exception>
    /// <exception cref="RaftOutcomeUnknownException">The job may be completed. Let the handler throw this, and the job
    /// runs again only if it is not.</exception>
    public Task CompleteAsync(Action<RaftTransaction> function, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(function);
        RaftTransaction.ThrowIfRunning();
        return _attempt.CompleteAsync(function, cancellationToken);
    }
}
