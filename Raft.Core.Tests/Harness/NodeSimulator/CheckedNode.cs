using Raft.Storage;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Harness;

/// <summary>A machine of a <see cref="NodeWorld"/>. It is checked after each event, and restarts by itself.</summary>
internal sealed class CheckedNode : SimulatedRaftNode<long>
{
    private const int SmallLog = 64 * 1024;

    private readonly NodeWorld _world;
    private readonly List<(string Checkpoint, long[] Values)> _database = [];
    private SimulatedWatches? _watches;
    private SnapshotId _checkedSnapshot;
    private int _memberId;
    private bool _isUpgraded;

    public CheckedNode(NodeWorld world, int id)
        : base(world, id)
    {
        _world = world;
        Clients = new SimulatedCallers(world, this);
        DamagedStart = new DamagedStart(world, this);
        ConfigureNode = WithTinyLimits;
        CreateStateMachine = _ => Settings.IsDurable ? new DurableListMachine(id, world.Ledger, _database)
            : Settings.IsTyped ? new TypedListMachine(id, world.Ledger) : new ListMachine(id, world.Ledger);
    }

    /// <summary>Counts the crashes, so that each run proposes values of its own.</summary>
    public int Incarnation { get; private set; }

    public int TickCount { get; private set; }

    public SimulatedCallers Clients { get; }

    public DamagedStart DamagedStart { get; }

    public IListMachine Machine => (IListMachine)StateMachine;

    /// <summary>Whether the node has failed or begun to stop, or its process has ended.</summary>
    public bool HasEnded => !IsUp || IsStopping || Node.Completion.IsCompleted;

    /// <summary>Whether its program can call the node.</summary>
    public bool Answers => !HasEnded && !IsPaused;

    /// <summary>The index of the last applied entry.</summary>
    public long Applied => Replica.Loop.AppliedIndex;

    /// <summary>Whether this run has installed a leader's snapshot, which may cover pending proposals.</summary>
    public bool HasLoadedSnapshot => Replica.Snapshots.ReceivedCount > 0;

    private NodeWorldSettings Settings => _world.Settings;

    private RaftReplica Replica => Node.Member.Replica;

    /// <summary>Flips a bit at an offset in every file that is long enough.</summary>
    public void FlipBits(int offset)
    {
        foreach (FaultyFile file in Disk.Paths.Select(path => Disk[path]).Where(file => file.DurableLength > offset))
            file.Corrupt(offset, mask: 1);
    }

    /// <summary>Disposes of the node, whose process then ends as time passes.</summary>
    public void BeginStop() => Run(() => _ = StopAsync(Process!));

    public void PauseFor(int milliseconds)
    {
        SimulatedProcess process = Process!;
        process.IsPaused = true;
        _world.After(milliseconds, () => process.IsPaused = false);
    }

    public void Heal()
    {
        (Disk.CutAt, Disk.FailAt, SyncTime) = (0, 0, TimeSpan.Zero);
        Pause(false);
        Start();
    }

    /// <summary>While faults last, the thread pool and the log's maintenance are sometimes starved.</summary>
    public override TimeSpan WakeUpLatency(string thread)
    {
        TickCount += thread == SharedThreads.Clocks.Name ? 1 : 0;
        return _world.RandomTime(_world.IsHealed ? Settings.ThreadLatency
            : thread == SimulatedProcess.MaintenanceThread && _world.Chance(250) ? TimeSpan.FromSeconds(2)
            : thread == "pool" && _world.Chance(10) ? Settings.SlowSync : Settings.ThreadLatency);
    }

    public override RaftLogOptions Configure(RaftLogOptions options) => options with
    {
        SegmentBytes = Settings.Seed % 2 == 0 ? SmallLog : RaftLogOptions.MinSegmentBytes,
        MaxCacheBytes = 3000,
        LargeEntryBytes = 3500,
    };

    public override void AfterEvent()
    {
        SyncDelay = !_world.IsHealed && _world.Chance(50) ? _world.RandomTime(Settings.SlowSync) : TimeSpan.Zero;
        base.AfterEvent();
        Clients.CollectResults();
        UpgradeIfRefused();
        if (HasEnded || !Replica.IsStarted)
            return;

        if (_watches is null)
        {
            _watches = new SimulatedWatches(this, _world.Ledger);
            ReportSyncsLate(Log!, Process!);
            DamagedStart.OnStarted(Replica.Files!);
        }

        _watches.Follow();
        CheckPositions(Replica.Files!);
    }

    protected override void OnFailed(Exception failure)
    {
        Rule.Holds(failure.GetBaseException() is IOException or StorageException,
            $"n{Id} stops without need: {failure}");
        ExitSoon(Process!);
    }

    protected override CrashKind DrawPowerCut() =>
        _world.Random.GetItems([CrashKind.Lost, CrashKind.Kept, CrashKind.NamesOnly, CrashKind.Torn], 1)[0];

    protected override void CleanUp(SimulatedProcess process, CrashKind kind)
    {
        base.CleanUp(process, kind);
        DamagedStart.OnProcessEnded();
        Incarnation++;
        Clients.Died();
        Interlocked.Exchange(ref _watches, null)?.End();
        if (kind != CrashKind.Killed && _database.Count > 0)
        {
            int kept = _world.Random.Next(2) == 0 ? _database.Count : _world.Random.Next(_database.Count);
            _database.RemoveRange(kept, _database.Count - kept);
        }

        _world.After(_world.Random.Next(10, 1500), Start);
    }

    /// <summary>Simulates the log's thread waiting for the consensus lock while more entries are appended.</summary>
    private static void ReportSyncsLate(RaftLog log, SimulatedProcess process)
    {
        Action report = log.Synced!;
        log.Synced = () => process.Schedule(SimulatedProcess.LogThread, report);
    }

    private RaftNodeOptions WithTinyLimits(RaftNodeOptions options) => options with
    {
        Members = DamagedStart.IsPending ? [] : options.Members, // or it would join again under another id
        Timeout = Settings.Timeout,
        SnapshotInterval = Settings.SnapshotInterval,
        ScrubInterval = TimeSpan.FromSeconds(1),
        AllowDowngrade = Id == Settings.Nodes && !_isUpgraded && Settings.AllowsDowngrade,
        TimeProvider = new LateTimers(options.TimeProvider, Settings.TimerDelay),
        Raft = options.Raft with
        {
            IdleHeartbeatInterval = Settings.IdleHeartbeats * Settings.ElectionTimeout,
            MaxEntryBytes = Settings.HasLargeWrites ? NodeWorldSettings.LargeWrite + 1000 : 5000,
            MaxUncommittedBytes = Settings.MaxUncommitted,
            MaxAppendBytes = 1500,
            MaxSnapshotChunkBytes = 700,
            KeptEntries = 20,
            KeptBytes = 2000,
        },
    };

    /// <summary>
    /// A leader that replaces the founder does not wait for the other initial members, and so may require its protocol
    /// before a node of an earlier release has joined. The operator then starts the new release there.
    /// </summary>
    private void UpgradeIfRefused()
    {
        if (_isUpgraded || !Settings.FormsUnderFaults || Replica.IsStarted || Messages is not [.., string message])
            return;

        _isUpgraded = message.Contains("the joining node is refused: it speaks protocol", StringComparison.Ordinal);
        if (_isUpgraded)
            ExitSoon(Process!);
    }

    private async Task StopAsync(SimulatedProcess process)
    {
        IsStopping = true;
        await Node.DisposeAsync().AsTask().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        ExitSoon(process);
    }

    /// <summary>The process lives a little longer than its node, so that some callers get their answers.</summary>
    private void ExitSoon(SimulatedProcess process) => _world.After(_world.Random.Next(30), () =>
    {
        if (Process == process)
            Crash();
    });

    private void CheckPositions(ReplicaFiles files)
    {
        // A node with damaged files joins again under another id, which would hide the damage.
        _memberId = _memberId == 0 ? Node.NodeId : _memberId;
        Rule.Holds(Node.NodeId == _memberId, $"n{Id} has given up its files");
        if (files.Snapshots.Id != _checkedSnapshot)
        {
            _checkedSnapshot = files.Snapshots.Id;
            CheckSnapshot(files);
        }

        long saved = _checkedSnapshot.Last.Index;
        Rule.Holds(Applied >= saved, $"n{Id} takes its state to be older than its snapshot");
        Rule.Holds(Replica.Steps.Server!.Cursors.Synced <= Math.Max(saved, files.Log!.Durable.Index),
            $"n{Id} counts entries that are not on its disk");
    }

    private void CheckSnapshot(ReplicaFiles files)
    {
        // A node that has lost its snapshot may start, but only if its log still has every entry.
        if (!files.Snapshots.Exists)
        {
            Rule.Holds(files.Log!.Base.Index == 0, $"n{Id} runs without the snapshot that its log follows");
            return;
        }

        using Stream file = files.Snapshots.OpenRead();
        StateCopies.Check(_world, $"the snapshot of n{Id}", file);
    }

    /// <summary>Delays the timers of a node's options, which do not include its ticks.</summary>
    private sealed class LateTimers(TimeProvider time, TimeSpan delay) : TimeProvider
    {
        public override long TimestampFrequency => time.TimestampFrequency;

        public override long GetTimestamp() => time.GetTimestamp();

        public override DateTimeOffset GetUtcNow() => time.GetUtcNow();

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
            ((SimulatedTime)time).CreateTimer(() => callback(state), dueTime, period, delay);
    }
}
