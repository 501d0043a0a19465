namespace Raft.Storage.Node;

/// <summary>
/// The deadline of an administrative call, shared by all its attempts. The methods return false when the deadline
/// passes, and throw if the caller cancels.
/// </summary>
internal sealed class Deadline : IDisposable
{
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(10);

    private readonly CancellationToken _caller;
    private readonly CancellationTokenSource _timeout;
    private readonly CancellationTokenSource _limit;

    public Deadline(RaftNodeOptions options, CancellationToken caller)
    {
        caller.ThrowIfCancellationRequested();
        _caller = caller;
        _timeout = new CancellationTokenSource(options.Timeout, options.TimeProvider);
        _limit = CancellationTokenSource.CreateLinkedTokenSource(caller, _timeout.Token);
    }

    /// <summary>Runs an operation; false if the deadline passes first.</summary>
    public async Task<bool> WaitAsync(Func<CancellationToken, Task> work)
    {
        try
        {
            await work(_limit.Token).ConfigureAwait(false);
            return true;
        }
        catch (OperationCanceledException) when (_limit.IsCancellationRequested)
        {
            _caller.ThrowIfCancellationRequested();
            return false;
        }
    }

    /// <summary>Waits before another attempt; false if the deadline has passed or the node has stopped.</summary>
    public async Task<bool> WaitForRetryAsync(Task nodeStopped) => !nodeStopped.IsCompleted
        && await WaitAsync(limit => Platform.Delay(RetryPause, limit)).ConfigureAwait(false)
        && !nodeStopped.IsCompleted;

    public void Dispose()
    {
        _limit.Dispose();
        _timeout.Dispose();
    }
}
