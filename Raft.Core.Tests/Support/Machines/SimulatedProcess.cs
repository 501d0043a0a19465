using Raft.Storage;
using Raft.Storage.Driver;
using Raft.Storage.Links;

namespace Raft.Core.Tests.Harness.Machines;

/// <summary>The operating system as one run of a node sees it, from its start to its end.</summary>
internal sealed class SimulatedProcess : TaskScheduler, ISimulatedPlatform
{
    /// <summary>The thread that receives from connections.</summary>
    public const string SocketThread = "sockets";

    /// <summary>The thread that writes and syncs the log.</summary>
    public const string LogThread = "log";

    /// <summary>The thread of the log's background work.</summary>
    public const string MaintenanceThread = "log maintenance";

    // Small, so that a few requests make the log rotate and let a snapshot free it.
    private const int SegmentBytes = 16 * 1024;

    private readonly SimulatedWorld _world;
    private readonly Scheduler _scheduler;
    private readonly List<(Action Work, string Thread)> _whilePaused = [];
    private readonly List<IDeferredWork> _deferred = [];
    private bool _isPaused;
    private bool _isCleaningUp;
    private TimeSpan? _busyUntil; // null until the first event, which starts the program at once

    public SimulatedProcess(SimulatedWorld world, SimulatedMachine machine)
    {
        (_world, _scheduler, Machine) = (world, world.Scheduler, machine);
        Time = new SimulatedTime(_scheduler, this);
        Disk = new ProcessDisk(this, machine.Disk);
        Synced = new SyncedState(machine.Disk);
        StartedAt = world.Now;
        Names = new NameCache(name => world.NameServers.LookUpAsync(this, name), Time);
    }

    public SimulatedMachine Machine { get; }

    public TimeSpan StartedAt { get; }

    public bool IsAlive { get; private set; } = true;

    public int BlockedThreads { get; private set; }

    /// <summary>The names of all threads that wait.</summary>
    public List<string> WaitingThreads { get; } = [];

    /// <summary>False for a tool or another program.</summary>
    public bool IsServer { get; init; } = true;

    /// <summary>Sees what the process is about to send, and may block.</summary>
    public Action<ReadOnlyMemory<byte>>? Sending { get; set; }

    public TimeProvider Time { get; }

    public Random Random => _world.Random;

    /// <summary>The machine's disk, unless the process is a tool that needs real files.</summary>
    public IDisk Disk { get; init; }

    public SyncedState Synced { get; }

    public TaskScheduler Pool => this;

    public NameCache Names { get; }

    public byte[]? MarkFile => IsAlive ? Machine.MarkFile : null;

    public (long Limit, long Live)? Heap => Machine.Heap?.Invoke();

    public int? LongAppendBytes => _world.Settings.LongAppendBytes;

    public int? LargeProposalBytes => _world.Settings.LargeProposalBytes;

    /// <summary>Whether it is stopped as by SIGSTOP. Its events run when that ends.</summary>
    public bool IsPaused
    {
        get => _isPaused;
        set
        {
            _isPaused = value;
            foreach ((Action work, string thread) in _whilePaused)
                _scheduler.After(TimeSpan.Zero, this, work, thread);

            _whilePaused.Clear();
        }
    }

    /// <summary>Runs an event in this process, as soon as its processor is free.</summary>
    public void Run(Action work, string thread)
    {
        TimeSpan now = _scheduler.Now;
        TimeSpan start = _busyUntil is { } busy ? Machine.NextRunningTime(busy > now ? busy : now) : now;
        _busyUntil = start + Machine.EventCost;
        if (start > now)
            _scheduler.After(start - now, null, () => RunNow(work, thread), thread);
        else
            RunNow(work, thread);
    }

    /// <summary>Runs an event in this process, however busy its processor is.</summary>
    public void RunNow(Action work, string thread)
    {
        if (!IsAlive)
            return;

        if (_isPaused)
        {
            _whilePaused.Add((work, thread));
            return;
        }

        Enter(work);
        if (IsAlive && IsServer)
            Machine.AfterEvent();
    }

    /// <summary>Reads a value that depends on this process's clock, from outside its events.</summary>
    public T Inspect<T>(Func<T> read)
    {
        T value = default!;
        Enter(() => value = read());
        return value;
    }

    /// <summary>From now on nothing that it does has an effect.</summary>
    public void Kill() => IsAlive = false;

    /// <summary>Lets the killed process release its memory. It waits for nothing.</summary>
    public void CleanUp(Action dispose)
    {
        _isCleaningUp = true;
        Enter(dispose);
        _isCleaningUp = false;
    }

    public RaftLogOptions Configure(RaftLogOptions options) => Machine.Configure(options with
    {
        HasThread = false,
        Schedule = work => Schedule(MaintenanceThread, work),
        MaxFillRate = 0,
        SegmentBytes = SegmentBytes,
        LargeEntryBytes = LongAppendBytes ?? options.LargeEntryBytes,
    });

    /// <summary>Lets the log's thread wait until a disk of limited bandwidth has taken so many bytes.</summary>
    public void WaitForDisk(long bytes)
    {
        // Shorter writes include the header of a new segment, which is synced under a lock.
        const int mostWithoutWait = 8 * 1024;
        if (Machine.DiskRate > 0 && bytes > mostWithoutWait && _scheduler.CurrentThread == LogThread)
            Block(() => Machine.DiskRate == 0 || Machine.IsStopping, TimeSpan.FromSeconds((double)bytes / Machine.DiskRate));
    }

    /// <summary>Lets the thread wait for <see cref="SimulatedMachine.SyncTime"/>. It must hold no lock.</summary>
    public void WaitForSync()
    {
        bool hasChanged = true;
        while (hasChanged && IsAlive && !Machine.IsStopping && Machine.SyncTime is { Ticks: not 0 } time)
            hasChanged = Block(() => Machine.SyncTime != time || Machine.IsStopping, time);
    }

    /// <summary>Called before a sync of a file that was last written at an offset.</summary>
    public void OnSyncing(long offset)
    {
        // The header of a new segment is synced under a lock.
        if (offset > 0 && _scheduler.CurrentThread == LogThread)
            WaitForSync();
    }

    public void OnReading(int bytes)
    {
        if (_scheduler.CurrentThread != MaintenanceThread)
            Machine.LongestForegroundRead = Math.Max(Machine.LongestForegroundRead, bytes);
    }

    public void Schedule(string thread, Action work)
    {
        if (thread == TermWriter.ThreadName)
            SaveTermLater(work);
        else
            _scheduler.After(Machine.WakeUpLatency(thread), this, work, thread);
    }

    public bool Block(Func<bool> condition, TimeSpan timeout)
    {
        string thread = _scheduler.CurrentThread;
        if (IsAlive && timeout != TimeSpan.Zero)
        {
            // Also a wait that is over at once may lose the processor. That lets other events see half-done work.
            bool isPreempted = _world.Random.Next(100) < _world.Settings.PreemptionPercent;
            bool hasTimedOut = false;
            if (isPreempted)
                _scheduler.After(WakeUpLatency() * 20, this, () => isPreempted = false);

            if (timeout != Timeout.InfiniteTimeSpan)
                _scheduler.After(timeout, this, () => hasTimedOut = true);

            bool MayContinue() => !IsAlive
                || (!isPreempted && !_isPaused && !Machine.HeldThreads.Contains(thread) && (hasTimedOut || condition()));
            if (!MayContinue())
            {
                int count = Machine.WaitsBetweenChanges(thread) ? 0 : 1;
                BlockedThreads += count;
                WaitingThreads.Add(thread);
                _scheduler.Block(MayContinue);
                WaitingThreads.Remove(thread);
                BlockedThreads -= count;
            }
        }

        return condition()
            || (IsAlive || _isCleaningUp ? false : throw new OperationCanceledException("The process has ended."));
    }

    public Task<T> Intercept<T>(Task<T> task)
    {
        if (task.IsCompleted)
            return task;

        TaskCompletionSource<T> inline = new();
        task.ContinueWith(inline.SetFromTask, CancellationToken.None, TaskContinuationOptions.HideScheduler, this);
        return inline.Task;
    }

    public Task Intercept(Task task)
    {
        if (task.IsCompleted)
            return task;

        TaskCompletionSource inline = new();
        task.ContinueWith(inline.SetFromTask, CancellationToken.None, TaskContinuationOptions.HideScheduler, this);
        return inline.Task;
    }

    public Task Delay(TimeSpan delay, CancellationToken cancellation)
    {
        TaskCompletionSource done = new();
        CancellationTokenRegistration registration =
            cancellation.Register(() => Schedule("pool", () => done.TrySetCanceled(cancellation)));
        if (delay != Timeout.InfiniteTimeSpan)
        {
            _scheduler.After(delay + WakeUpLatency(), this, () =>
            {
                registration.Dispose();
                done.TrySetResult();
            });
        }

        return done.Task;
    }

    public bool TryDefer(IDeferredWork work)
    {
        if (!_world.Settings.BatchesSockets || _scheduler.CurrentThread != SocketThread)
            return false;

        if (_deferred.Count == 0)
            Schedule("end of socket batch", RunDeferred);

        if (!_deferred.Contains(work))
            _deferred.Add(work);

        return true;
    }

    public IDisposable Listen(int port, Action<Transport> accept) => _world.Network.Listen(this, accept);

    public Task<Transport> ConnectAsync(string host, int port, TimeSpan timeout, CancellationToken cancellation) =>
        _world.Network.ConnectAsync(this, host, timeout, cancellation);

    protected override void QueueTask(Task task) => Schedule("pool", () => TryExecuteTask(task));

    protected override bool TryExecuteTaskInline(Task task, bool taskWasPreviouslyQueued) => false;

    protected override IEnumerable<Task> GetScheduledTasks() => [];

    private TimeSpan WakeUpLatency() => _world.RandomTime(_world.Settings.ThreadLatency);

    /// <summary>The two syncs of the term and vote hold a lock, so their time passes before the work begins.</summary>
    private void SaveTermLater(Action work) =>
        _scheduler.After(_world.RandomTime(_world.Settings.SyncLatency), this, () =>
        {
            WaitForSync();
            WaitForSync();
            work();
        }, TermWriter.ThreadName);

    private void Enter(Action work)
    {
        ISimulatedPlatform? outer = Platform.Simulation;
        Platform.Simulation = this;
        try
        {
            work();
        }
        catch (Exception exception) when (!IsAlive && exception is not SimulationException)
        {
            // The threads of a killed process unwind.
        }
        finally
        {
            Platform.Simulation = outer;
        }
    }

    private void RunDeferred()
    {
        IDeferredWork[] deferred = [.. _deferred];
        _deferred.Clear();
        foreach (IDeferredWork work in deferred)
            work.RunDeferred();
    }
}
