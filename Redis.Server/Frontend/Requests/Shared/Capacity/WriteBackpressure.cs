namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Backpressure for writes: while too many bytes wait to be committed, the server stops reading from clients that
/// write. Their requests then wait in the socket buffers instead of this process's memory. Updated under the consensus
/// lock; any thread may wait.
/// </summary>
/// <remarks>
/// The wait has a deadline. If the backlog has not shrunk for raft.proxy-response-timeout, the server resumes reading
/// from clients but refuses their writes, so that read commands and administrative commands get through.
/// </remarks>
internal sealed class WriteBackpressure(Func<TimeSpan> timeout, TimeProvider time, long? highWatermark = null)
{
    /// <summary>Far below the backlog at which Raft refuses proposals (RaftOptions.MaxUncommittedBytes).</summary>
    public const long MaxHighWatermark = 256L << 20;

    private readonly long _highWatermark = highWatermark ?? MaxHighWatermark;

    // Non-null while clients are paused; completed to resume them.
    private volatile Completion? _resumed;
    private long _largestWrite;
    private long _backlog;
    private long _shrankAt;
    private long _holdCount;

    /// <summary>How many times reading from clients was paused.</summary>
    public long HoldCount => Volatile.Read(ref _holdCount);

    /// <summary>Whether the deadline has passed, so that writes must be refused.</summary>
    public bool IsOverdue { get; private set; }

    private long LowWatermark => _highWatermark / 2;

    /// <summary>Completes when clients may be read from.</summary>
    public Task WaitForCapacityAsync() => _resumed is { } capacity ? capacity.Task : Task.CompletedTask;

    /// <summary>
    /// Records the size of a write. Both watermarks are raised by the largest recent write, so that one huge write does
    /// not pause all other clients.
    /// </summary>
    public void OnProposed(int bytes) => _largestWrite = Math.Max(_largestWrite, bytes);

    /// <summary>Pauses or resumes the clients. Called after every input to Raft, including timer ticks.</summary>
    /// <param name="backlog">The bytes that wait to be committed.</param>
    public void Update(long backlog)
    {
        if (backlog <= LowWatermark)
            _largestWrite = 0;
        bool acceptsWrites = _resumed is null && !IsOverdue;
        if (acceptsWrites)
        {
            if (backlog > _highWatermark + _largestWrite)
            {
                Volatile.Write(ref _holdCount, _holdCount + 1);
                _shrankAt = time.GetTimestamp();
                _resumed = new Completion();
            }
        }
        else if (backlog <= LowWatermark + _largestWrite)
        {
            Release(isOverdue: false);
        }
        else if (backlog < _backlog)
        {
            _shrankAt = time.GetTimestamp();
        }
        else if (time.GetElapsedTime(_shrankAt) > timeout())
        {
            Release(isOverdue: true);
        }

        _backlog = backlog;
    }

    private void Release(bool isOverdue)
    {
        IsOverdue = isOverdue;
        Interlocked.Exchange(ref _resumed, null)?.SetResult();
    }
}
