namespace Raft.Storage.Store;

/// <summary>
/// Limits the commits that a node has in flight to what it can finish well within their timeout. Thread-safe.
/// </summary>
/// <remarks>
/// A commit that is not confirmed in time has an unknown outcome, whereas one that still waits here can be refused. As
/// in TCP, the window doubles with each round trip while it is in use and the commits are quick, and halves while they
/// are slow. So it limits the backlog, but not the rate.
/// </remarks>
/// <param name="options">Give the timeout, and the largest window.</param>
internal sealed class CommitWindow(RaftNodeOptions options)
{
    // The first window has this much for each second of the timeout, and the smallest one a sixteenth of that.
    private const double AssumedBytesPerSecond = 128 * 1024;

    private readonly long _minSize = (long)(AssumedBytesPerSecond * options.Timeout.TotalSeconds / 16);
    private readonly Lock _lock = new();
    private readonly LinkedList<(long Work, Completion Admitted)> _waiting = [];
    private long _size = (long)(AssumedBytesPerSecond * options.Timeout.TotalSeconds);
    private long _inFlight;

    /// <summary>The <see cref="TransactionCall.Work"/> that may be in flight.</summary>
    public long Size => Volatile.Read(ref _size);

    private bool HasSpace => _inFlight <= _size;

    /// <summary>Takes space for a commit, unless it would have to wait.</summary>
    public bool TryEnter(long work)
    {
        lock (_lock)
        {
            bool hasSpace = _waiting.Count == 0 && HasSpace;
            _inFlight += hasSpace ? work : 0;
            return hasSpace;
        }
    }

    /// <summary>Takes space for a commit of a turn, which limits its commits by itself.</summary>
    public void Enter(long work)
    {
        lock (_lock)
            _inFlight += work;
    }

    /// <summary>Waits for space, in the order of arrival. False if the call is overdue or cancelled first.</summary>
    public async Task<bool> EnterAsync(TransactionCall call)
    {
        LinkedListNode<(long Work, Completion Admitted)> place = new((call.Work, new Completion()));
        lock (_lock)
        {
            _waiting.AddLast(place);
            AdmitWaiting();
        }

        TimeSpan left = TimeSpan.FromTicks(Math.Max(0, (options.Timeout - call.Elapsed).Ticks));
        await place.Value.Admitted.Task.WaitAsync(left, options.TimeProvider, call.Cancellation)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        lock (_lock)
        {
            if (place.List is null)
                return true;

            _waiting.Remove(place);
            return false;
        }
    }

    /// <param name="work">What the commit has entered with.</param>
    /// <param name="latency">How long its answer took; null if it was not sent, or was refused.</param>
    public void Exit(long work, TimeSpan? latency)
    {
        lock (_lock)
        {
            if (latency > options.Timeout / 3)
                _size = Math.Max(_minSize, _size - (work / 2));
            else if (latency < options.Timeout / 4 && _inFlight > _size / 2 && _size < options.Raft.MaxUncommittedBytes)
                _size += work;

            _inFlight -= work;
            AdmitWaiting();
        }
    }

    private void AdmitWaiting()
    {
        while (HasSpace && _waiting.First?.Value is (long work, { } admitted))
        {
            _waiting.RemoveFirst();
            _inFlight += work;
            admitted.SetResult();
        }
    }
}
