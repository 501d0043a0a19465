namespace Raft.Storage.Log;

/// <summary>
/// Decides when, and on which thread, a <see cref="LogSyncer"/> runs: on a thread of its own, or as a job on threads
/// that several logs share. In tests it may have neither, and the test calls the syncer.
/// </summary>
/// <remarks>
/// A request causes one sync of all pending records. Once no request has come for the IdleMark time, the syncer writes
/// a mark, which proves to recovery that the last batch was durable.
/// </remarks>
internal sealed class SyncScheduler : IDisposable
{
    private readonly LogSyncer _syncer;
    private readonly RaftLogOptions _options;

    // Used with a thread of its own.
    private readonly Thread? _thread;
    private readonly Wakeup? _wakeup;
    private readonly Func<bool> _hasWork;

    // Used with shared threads.
    private readonly SharedJob? _job;
    private TimeSpan _markDueAt; // when the log counts as idle; each sync postpones it
    private TimeSpan _markTimerAt; // when the job's timer fires, which may be earlier

    private int _isRequested;
    private volatile bool _isStopping;

    public SyncScheduler(LogSyncer syncer, RaftLogOptions options)
    {
        _syncer = syncer;
        _options = options;
        _hasWork = () => _isStopping || _isRequested != 0;
        if (options is { HasThread: true, SharesThreads: true })
        {
            _job = new SharedJob(SharedThreads.Logs, RunSharedJob);
        }
        else if (options.HasThread)
        {
            _wakeup = new Wakeup();
            _thread = new Thread(RunOwnThread) { Name = "LogSyncer", IsBackground = true };
            _thread.Start();
        }
    }

    public bool IsStopping => _isStopping;

    public void Request()
    {
        Volatile.Write(ref _isRequested, 1);
        _wakeup?.Signal();
        _job?.Signal();
    }

    public bool TakeRequest() => Interlocked.Exchange(ref _isRequested, 0) != 0;

    /// <summary>Has the remaining records written, and stops the thread or job.</summary>
    public void Dispose()
    {
        _isStopping = true;
        if (_thread is null)
        {
            _job?.Dispose();
            _job?.Join(Timeout.InfiniteTimeSpan);
            _syncer.Drain();
        }
        else
        {
            _wakeup!.Signal();
            if (Thread.CurrentThread != _thread)
            {
                _thread.Join();
                _wakeup.Dispose();
            }
        }
    }

    private void RunOwnThread()
    {
        while (!_isStopping)
        {
            while (TakeRequest())
                _syncer.SyncOnce();

            int idleTimeout =
                _syncer.ShouldMarkWhenIdle ? (int)_options.IdleMark.TotalMilliseconds : Timeout.Infinite;
            bool hasTimedOut = !_wakeup!.Wait(_hasWork, idleTimeout);
            if (hasTimedOut)
                _syncer.MarkIdle();
        }

        _syncer.Drain();
    }

    private void RunSharedJob()
    {
        while (TakeRequest())
        {
            _syncer.SyncOnce();
            _markDueAt = BootClock.Now + _options.IdleMark;
        }

        // The timer is set only if it is not running, and not for every sync.
        TimeSpan now = BootClock.Now;
        if (now >= _markDueAt)
        {
            _syncer.MarkIdle();
        }
        else if (now >= _markTimerAt)
        {
            _markTimerAt = _markDueAt;
            _job!.SignalAt(_markTimerAt);
        }
    }
}
