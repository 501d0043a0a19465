namespace Raft.Storage.LowLevel;

/// <summary>
/// Takes the place of a dedicated thread: runs a function on <see cref="SharedThreads"/> after each signal, and never
/// concurrently. Signals that arrive before a run begins share that run. Thread-safe.
/// </summary>
internal sealed class SharedJob : IDisposable
{
    private const int Idle = 0;
    private const int Running = 1;
    private const int Signalled = 2; // queued, or running and due to run again

    // Like a thread, the job inherits its creator's culture and async locals, and leaks none to other jobs.
    private readonly ExecutionContext? _context = ExecutionContext.Capture();
    private readonly Lock _running = new();
    private readonly SharedThreads _threads;
    private readonly SharedTimer _timer;
    private readonly ITimer? _simulatedTimer; // null in production
    private readonly Action _work;
    private readonly Action _run;
    private volatile bool _isStopped;
    private bool _isRunning; // lets Join wait in a simulation, where it does not take the lock
    private int _state;

    public SharedJob(SharedThreads threads, Action work)
    {
        _threads = threads;
        _work = work;
        _run = Run;
        _timer = new SharedTimer(Signal);
        _simulatedTimer =
            Platform.Simulation?.Time.CreateTimer(_ => Signal(), null, Timeout.InfiniteTimeSpan, TimeSpan.Zero);
    }

    public void Signal()
    {
        if (Interlocked.Exchange(ref _state, Signalled) == Idle)
            _threads.Post(_run);
    }

    /// <summary>Signals at a time of <see cref="BootClock"/>. This replaces any time that was set earlier.</summary>
    public void SignalAt(TimeSpan due) => _timer.Set(due);

    /// <summary>Like <see cref="SignalAt"/>, after a delay.</summary>
    public void SignalAfter(TimeSpan delay)
    {
        if (_simulatedTimer is null)
            SignalAt(delay + BootClock.Now);
        else
            _simulatedTimer.Change(delay, TimeSpan.Zero);
    }

    /// <summary>After <see cref="Dispose"/>: waits for a run that has begun. False after the timeout.</summary>
    public bool Join(TimeSpan timeout)
    {
        if (Platform.Simulation is { } simulation)
            return simulation.Block(() => !_isRunning, timeout);

        if (!_running.TryEnter(timeout))
            return false;

        _running.Exit();
        return true;
    }

    /// <summary>Runs other work on this thread, as if it were a run of the job. False if the job is disposed.</summary>
    public bool TryRun(Action work)
    {
        lock (_running)
        {
            if (_isStopped)
                return false;

            _isRunning = true;
            if (_context is null)
                work();
            else
                ExecutionContext.Run(_context, static work => ((Action)work!)(), work);

            _isRunning = false;
            return true;
        }
    }

    /// <summary>Prevents further runs.</summary>
    public void Dispose()
    {
        _isStopped = true;
        _timer.Cancel();
    }

    private void Run()
    {
        // A signal during the work changes the state from Running to Signalled, and the loop then repeats.
        do
        {
            Interlocked.Exchange(ref _state, Running);
            if (!TryRun(_work))
                return;
        }
        while (Interlocked.CompareExchange(ref _state, Idle, Running) != Running);
    }
}
