using Raft.Storage;
using Raft.Storage.Holds;

namespace Raft.Core.Tests.Harness.Machines;

/// <summary>One machine: its disk, its wall clock, and the process that runs on it.</summary>
internal abstract class SimulatedMachine(SimulatedWorld world, int id)
{
    public const int Port = 6379;

    private bool _isSyncing;
    private (TimeSpan Since, TimeSpan Stopped, TimeSpan Period) _quota;

    public int Id => id;

    /// <summary>Its IP address. Change it only while the node is down.</summary>
    public string Host { get; set; } = $"10.0.0.{id}";

    public string Name { get; set; } = SimulatedNameServers.NameOf(id);

    public FaultyDisk Disk { get; protected set; } = new();

    /// <summary>The content of raft.applying. It is never synced, so only a killed process leaves it.</summary>
    public byte[] MarkFile { get; protected set; } = new byte[ApplyMark.Length];

    /// <summary>How far the wall clock is ahead.</summary>
    public TimeSpan ClockSkew { get; set; }

    /// <inheritdoc cref="ISimulatedPlatform.Heap"/>
    public Func<(long Limit, long Live)>? Heap { get; set; }

    /// <summary>How late each sync of the log begins. The node cannot measure that.</summary>
    public TimeSpan SyncDelay { get; set; }

    /// <summary>
    /// How long each sync of the log's records, and of the term and vote, takes. With
    /// <see cref="Timeout.InfiniteTimeSpan"/> it hangs. A new value also applies to the sync in progress.
    /// </summary>
    /// <remarks>Other files are synced under locks, where a simulated thread cannot wait.</remarks>
    public TimeSpan SyncTime { get; set; }

    /// <summary>How long each event occupies the processor. Other events queue meanwhile.</summary>
    public TimeSpan EventCost { get; set; }

    public bool HasSlowProcessor => EventCost > TimeSpan.Zero || _quota.Period > TimeSpan.Zero;

    /// <summary>The bytes per second at which the log is synced; 0 for no limit.</summary>
    public int DiskRate { get; set; }

    /// <summary>The longest read of its disk outside the log's background work.</summary>
    public int LongestForegroundRead { get; set; }

    /// <summary>Names of background threads that do not return from their next wait.</summary>
    public HashSet<string> HeldThreads { get; } = [];

    /// <summary>Whether it has learned that it was removed from the cluster, and has ended for good.</summary>
    public bool IsRemoved { get; protected set; }

    /// <summary>Whether the process has been asked to stop, or has been removed, and still runs.</summary>
    public bool IsStopping { get => field && IsUp; protected set; }

    public bool IsPaused => Process is { IsPaused: true };

    public bool IsUp => Process is { IsAlive: true };

    /// <summary>Whether one of its threads is suspended in the middle of its work.</summary>
    public bool HasBlockedThread => Process is { BlockedThreads: > 0 };

    /// <summary>Null from a crash until the next start.</summary>
    public SimulatedProcess? Process { get; private set; }

    /// <summary>The files of the running node, once it has opened them.</summary>
    public abstract ReplicaFiles? OpenFiles { get; }

    protected SimulatedWorld World => world;

    /// <summary>The open log of the running process, if any.</summary>
    protected RaftLog? Log => OpenFiles?.Log;

    /// <summary>Starts the process, unless it runs. It then loads its data as time passes.</summary>
    public void Start() => world.Scheduler.Invoke(() =>
    {
        if (Process is not null || IsRemoved)
            return;

        world.Trace($"n{id} starts");
        Process = new SimulatedProcess(world, this);
        _isSyncing = IsStopping = false;
        Launch(Process);
    });

    /// <summary>Ends the process: by default as kill -9 does, otherwise by a power cut.</summary>
    public void Crash(CrashKind kind = CrashKind.Killed) => world.Scheduler.Invoke(() =>
    {
        if (Process is not { } process)
            return;

        world.Trace($"n{id} crashes: {kind}");
        Process = null;
        process.Kill();
        Disk.Crash(kind, world.Random);
        MarkFile = kind == CrashKind.Killed ? MarkFile : new byte[ApplyMark.Length];
        world.Network.OnProcessEnded(process, hasPower: kind == CrashKind.Killed);
        CleanUp(process, kind);
    });

    /// <summary>The machine and its disk are lost for good.</summary>
    public void Destroy()
    {
        Crash(CrashKind.Lost);
        IsRemoved = true;
    }

    public void Restart(CrashKind kind = CrashKind.Killed)
    {
        Crash(kind);
        Start();
    }

    /// <summary>Stops the process as SIGSTOP does, or lets it continue.</summary>
    public void Pause(bool isPaused = true) => Process?.IsPaused = isPaused;

    /// <summary>Stops the process and lets it run in turns, as a processor quota does.</summary>
    public void LimitProcessor(TimeSpan stopped, TimeSpan running) => _quota = (world.Now, stopped, stopped + running);

    /// <summary>Ends <see cref="LimitProcessor"/> and <see cref="EventCost"/>. Queued events stay late.</summary>
    public void FreeProcessor() => (_quota, EventCost) = (default, TimeSpan.Zero);

    /// <summary>The first moment from the given one at which the quota lets the process run.</summary>
    public TimeSpan NextRunningTime(TimeSpan from) => _quota.Period == TimeSpan.Zero ? from
        : from + new TimeSpan(Math.Max(0, _quota.Stopped.Ticks - ((from - _quota.Since).Ticks % _quota.Period.Ticks)));

    /// <summary>Whether the background thread of this name exists. Between events it always waits.</summary>
    public bool HasThread(string name) => IsUp && Process!.WaitingThreads.Contains(name);

    /// <summary>Runs code inside the process, as one of its threads.</summary>
    public void Post(Action work)
    {
        if (Process is { } process)
            world.Scheduler.After(TimeSpan.Zero, process, work);
    }

    /// <summary>
    /// Lets other files take all but so many bytes. Below 1 MB a leader refuses data, below 256 kB every entry, and
    /// below 128 kB the log fails.
    /// </summary>
    public void FillDisk(long freeBytes) => Disk.Capacity = Disk.Paths.Sum(path => Disk[path].Length) + freeBytes;

    public void FreeDisk() => Disk.Capacity = long.MaxValue;

    /// <summary>Gives the machine a copy of another one's disk.</summary>
    public void CopyDisk(SimulatedMachine original) => Disk = original.Disk.Clone();

    /// <summary>The disk has lost its power in the middle of an event.</summary>
    public void OnPowerCut()
    {
        Process!.Kill();
        world.Scheduler.After(TimeSpan.Zero, null, () => Crash(DrawPowerCut()));
    }

    /// <summary>Whether this thread mostly waits, and never in the middle of a change to the node's state.</summary>
    public virtual bool WaitsBetweenChanges(string thread) => false;

    /// <summary>How long a thread that was woken waits for the processor. The log's maintenance may starve.</summary>
    public virtual TimeSpan WakeUpLatency(string thread) => world.RandomTime(
        thread == SimulatedProcess.MaintenanceThread && world.Random.Next(4) == 0
            ? world.Settings.ElectionTimeout : world.Settings.ThreadLatency);

    /// <summary>Adjusts the settings of the log further.</summary>
    public virtual RaftLogOptions Configure(RaftLogOptions options) => options;

    /// <summary>Does what the log's thread would do next.</summary>
    public virtual void AfterEvent()
    {
        if (_isSyncing || Log?.Syncer is not { } syncer || !syncer.TakeRequest())
            return;

        _isSyncing = true;
        SimulatedProcess? process = Process;
        world.Scheduler.After(world.RandomTime(world.Settings.SyncLatency) + SyncDelay, process, () =>
        {
            syncer.SyncOnce();
            _isSyncing &= Process != process; // the node may have restarted during a slow sync
        }, SimulatedProcess.LogThread);
    }

    /// <summary>What a power cut in the middle of an event leaves of the unsynced changes.</summary>
    protected virtual CrashKind DrawPowerCut() => CrashKind.Torn;

    /// <summary>Runs the program in a new process.</summary>
    protected abstract void Launch(SimulatedProcess process);

    /// <summary>Releases what a killed process has left.</summary>
    protected abstract void CleanUp(SimulatedProcess process, CrashKind kind);
}
