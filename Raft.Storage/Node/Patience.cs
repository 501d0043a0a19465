namespace Raft.Storage;

/// <summary>The time limit of a call. If the caller's own token ends it, that is an exception.</summary>
internal sealed class Patience : IDisposable
{
    private readonly CancellationToken _caller;
    private readonly CancellationTokenSource _timeOut;
    private readonly CancellationTokenSource _limit;

    /// <param name="options">Say how long, and by which time.</param>
    /// <param name="caller">Ends it earlier.</param>
    public Patience(RaftNodeOptions options, CancellationToken caller)
    {
        caller.ThrowIfCancellationRequested();
        _caller = caller;
        _timeOut = new CancellationTokenSource(options.Timeout, options.TimeProvider);
        _limit = CancellationTokenSource.CreateLinkedTokenSource(caller, _timeOut.Token);
    }

    /// <summary>Runs something; false when the time is up.</summary>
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

    /// <summary>A pause before the next attempt; false when the time is up.</summary>
    public Task<bool> RestAsync(TimeSpan pause) => WaitAsync(limit => Task.Delay(pause, limit));

    public void Dispose()
    {
        _limit.Dispose();
        _timeOut.Dispose();
    }
}
