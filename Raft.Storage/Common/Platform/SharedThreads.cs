namespace Raft.Storage.LowLevel;

/// <summary>
/// A thread pool for one kind of work of all nodes in the process, so that an idle node needs no thread. Thread-safe.
/// </summary>
/// <remarks>
/// The work may block, in a sync or in a state machine, and heartbeats depend on it. The runtime's pool adds threads
/// too slowly for that, and the program can starve it. Here, a thread that has been in one job for 10 ms no longer
/// counts toward the limit. The thread that became idle last gets the next job, so that one busy node keeps using the
/// same thread, and surplus threads stay idle until they end.
/// </remarks>
internal sealed class SharedThreads
{
    private const int StallMilliseconds = 10;
    private const int IdleMilliseconds = 1000;
    private const int KeptThreads = 2;

    private readonly string _name;
    private readonly int _limit;
    private readonly Lock _lock = new();
    private readonly Queue<(Action Job, long QueuedAt)> _queue = new();
    private readonly List<Worker> _workers = [];
    private readonly List<Worker> _idle = []; // in the order in which they became idle
    private readonly SharedTimer _growTimer;
    private readonly SharedTimer _shrinkTimer;
    private bool _isGrowTimerSet;

    /// <param name="name">The name of the threads.</param>
    /// <param name="limit">How many threads start without delay.</param>
    public SharedThreads(string name, int limit)
    {
        _name = name;
        _limit = limit;
        _growTimer = new SharedTimer(Grow);
        _shrinkTimer = new SharedTimer(Shrink);
    }

    public static SharedThreads Clocks { get; } = new("raft clock", limit: 1);

    public static SharedThreads Logs { get; } = new("raft log", limit: 4);

    /// <summary>Background I/O. It must not occupy the runtime's pool, on which busy connections continue.</summary>
    public static SharedThreads Files { get; } = new("raft files", limit: 2);

    public static SharedThreads StateMachines { get; } = new("raft state machine", limit: 4);

    public string Name => _name;

    /// <summary>No thread is added while so many compute, as opposed to waiting.</summary>
    public int MaxRunning { get; init; } = int.MaxValue;

    public int ThreadCount
    {
        get
        {
            lock (_lock)
                return _workers.Count;
        }
    }

    public void Post(Action job)
    {
        if (Platform.Simulation is { } simulation)
        {
            simulation.Schedule(_name, job);
            return;
        }

        Worker worker;
        lock (_lock)
        {
            long now = Environment.TickCount64;
            if (_idle.Count == 0)
            {
                _queue.Enqueue((job, now));
                if (_workers.Count < _limit)
                    StartWorker(now);

                SetGrowTimer();
                return;
            }

            worker = _idle[^1];
            _idle.RemoveAt(_idle.Count - 1);
            worker.Assign(job, now);
        }

        worker.Wake();
    }

    /// <summary>Gives a worker the next job, or marks it as idle.</summary>
    private void OnJobDone(Worker worker)
    {
        lock (_lock)
        {
            bool hasJob = _queue.TryDequeue(out (Action Job, long) next);
            worker.Assign(hasJob ? next.Job : null, Environment.TickCount64);
            if (!hasJob)
                _idle.Add(worker);
        }
    }

    private void SetGrowTimer()
    {
        if (_queue.Count > 0 && !_isGrowTimerSet)
        {
            _isGrowTimerSet = true;
            _growTimer.Set(BootClock.Now + TimeSpan.FromMilliseconds(StallMilliseconds));
        }
    }

    private void SetShrinkTimer() => _shrinkTimer.Set(BootClock.Now + TimeSpan.FromMilliseconds(IdleMilliseconds));

    /// <summary>If jobs have had to wait, replaces the threads that are stalled, and adds at least one.</summary>
    private void Grow()
    {
        lock (_lock)
        {
            long now = Environment.TickCount64;
            if (_queue.TryPeek(out (Action, long QueuedAt) oldest) && now - oldest.QueuedAt >= StallMilliseconds)
            {
                int progressing = _workers.Count(worker => now - worker.Since < StallMilliseconds);
                int allowed = MaxRunning - _workers.Count(worker => !worker.IsWaiting);
                int newThreads = Math.Min(Math.Clamp(_limit - progressing, 1, _queue.Count), allowed);
                for (int i = 0; i < newThreads; i++)
                    StartWorker(now);
            }

            _isGrowTimerSet = false;
            SetGrowTimer();
        }
    }

    /// <summary>Ends surplus threads. A timer does this, because a wait with a timeout costs a system call.</summary>
    private void Shrink()
    {
        lock (_lock)
        {
            // A periodic burst of short jobs uses every idle thread, so no thread may ever stay idle for long enough.
            // Surplus threads therefore also end if the whole pool is idle at this moment.
            bool isUnused = _idle.Count == _workers.Count;
            while (_workers.Count > KeptThreads && _idle is [var oldest, ..]
                && (isUnused || Environment.TickCount64 - oldest.Since >= IdleMilliseconds))
            {
                _idle.RemoveAt(0);
                _workers.Remove(oldest);
                oldest.Retire();
            }

            if (_workers.Count > KeptThreads)
                SetShrinkTimer();
        }
    }

    /// <summary>Starts a thread for the oldest job.</summary>
    private void StartWorker(long now)
    {
        Worker? worker = null;
        try
        {
            worker = new Worker(this);
            worker.Assign(_queue.Peek().Job, now);
            new Thread(worker.Run) { Name = _name, IsBackground = true }.UnsafeStart();
        }
        catch (Exception exception) when (exception is OutOfMemoryException or ThreadStartException or IOException)
        {
            // The process is at its limit of threads or open files. The job stays queued, and Grow tries again.
            worker?.Dispose();
            return;
        }

        _queue.Dequeue();
        _workers.Add(worker);

        // The first surplus thread starts the timer. Shrink sets it again for as long as there is a surplus.
        if (_workers.Count == KeptThreads + 1)
            SetShrinkTimer();
    }

    private sealed class Worker(SharedThreads pool) : IDisposable
    {
        private readonly Wakeup _wakeup = new();
        private volatile Action? _job;
        private volatile bool _isRetired;
        private volatile Thread? _thread;

        /// <summary>When this worker got its job, or became idle. Used under the pool's lock.</summary>
        public long Since { get; private set; }

        public bool IsWaiting => _thread?.ThreadState.HasFlag(ThreadState.WaitSleepJoin) == true;

        public void Assign(Action? job, long now)
        {
            _job = job;
            Since = now;
        }

        public void Wake() => _wakeup.Signal();

        public void Retire()
        {
            _isRetired = true;
            Wake();
        }

        public void Run()
        {
            _thread = Thread.CurrentThread;
            Func<bool> hasWork = () => _job is not null || _isRetired;
            while (!_isRetired)
            {
                if (!TryRunJob())
                    _wakeup.Wait(hasWork, Timeout.Infinite);
            }

            Dispose();
        }

        public void Dispose() => _wakeup.Dispose();

        // A method of its own, so that the stack of an idle thread does not keep a stopped node alive.
        private bool TryRunJob()
        {
            if (_job is not { } job)
                return false;

            job();
            pool.OnJobDone(this);
            return true;
        }
    }
}
