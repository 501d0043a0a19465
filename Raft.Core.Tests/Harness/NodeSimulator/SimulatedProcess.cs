using Microsoft.Extensions.Logging;
using Raft.Storage;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// One process with its disk: a <see cref="RaftNode{TResult}"/> without its threads, sockets and clock.
/// </summary>
internal sealed class SimulatedProcess : IDisposable
{
    private const string Folder = "/data";
    private const int SmallLog = 64 * 1024;

    private readonly NodeWorld _world;
    private readonly FaultyDisk _disk = new();
    private readonly Queue<Action> _deferred = new();
    private readonly List<IThreadPoolWorkItem> _pool = [];
    private readonly List<(string Checkpoint, long[] Values)> _database = [];
    private readonly ILogger _logger;
    private NodeMember _member = null!;
    private ReplicaFiles? _files;
    private StateMachineLoop<long> _loop = null!;
    private SimulatedWatches _watches = null!;
    private bool _isSyncing;
    private bool _isWorking;
    private bool _isPaused;
    private SnapshotId _checkedSnapshot;
    private int _restores;
    private int _tickSettings;

    public SimulatedProcess(NodeWorld world, int id)
    {
        _world = world;
        Id = id;
        _logger = new WorldLogger(world, id);
        Clients = new SimulatedCallers(world, this);
        Machine = new ListMachine(id, world.Ledger);
        using ReplicaFiles files = new(Folder, "log", "snapshot", _disk);
        files.SaveIdentity("simulated", id, isFounding: false);
        StoreId = files.Identity.StoreId;
    }

    public int Id { get; }

    public long StoreId { get; }

    /// <summary>Counts the starts, so that events of an earlier incarnation can be ignored.</summary>
    public int Incarnation { get; private set; }

    public bool IsUp { get; private set; }

    public int TickCount { get; private set; }

    public SimulatedCallers Clients { get; }

    public RequestQueue Requests { get; private set; } = null!;

    public StateMachineSnapshots<long> Snapshots => _loop.Snapshots;

    public IListMachine Machine { get; private set; }

    public SimulatedLinks? Links { get; private set; }

    /// <summary>Whether the process is up and not paused.</summary>
    public bool Answers => IsUp && !_isPaused;

    public bool Leads => IsUp && _member.State.Role == RaftRole.Leader;

    /// <inheritdoc cref="NodeMember.CanFinishCalls"/>
    public bool CanFinishCalls => _member.CanFinishCalls;

    /// <summary>The index of the last applied entry.</summary>
    public long Applied => _loop.AppliedIndex;

    /// <summary>
    /// Whether this incarnation has installed a leader's snapshot, which may cover pending proposals.
    /// </summary>
    public bool HasLoadedSnapshot => _member.Replica.Snapshots.ReceivedCount > 0;

    public void Start()
    {
        if (IsUp)
            return;

        Incarnation++;
        IsUp = true;
        (_isSyncing, _isWorking) = (false, false);
        Links = new SimulatedLinks(_world, this);
        Machine = _world.Settings.IsDurable ? new DurableListMachine(Id, _world.Ledger, _database)
            : _world.Settings.IsTyped ? new TypedListMachine(Id, _world.Ledger) : new ListMachine(Id, _world.Ledger);
        TimeSpan election = TimeSpan.FromMilliseconds(_world.Settings.ElectionTimeout);
        RaftNodeOptions options = new()
        {
            Directory = Folder,
            Address = $"n{Id}:1",
            Timeout = TimeSpan.FromMilliseconds(_world.Settings.Timeout),
            SnapshotInterval = _world.Settings.SnapshotInterval,
            ScrubInterval = TimeSpan.FromSeconds(1),
            Raft = new RaftOptions
            {
                ElectionTimeout = election,
                HeartbeatInterval = election / 5,
                IdleHeartbeatInterval = _world.Settings.IdleHeartbeats * election,
                MaxEntryBytes = _world.Settings.HasLargeWrites ? NodeWorldSettings.LargeWrite + 1000 : 5000,
                MaxUncommittedBytes = _world.Settings.MaxUncommitted,
                MaxAppendBytes = 1500,
                MaxSnapshotChunkBytes = 700,
                KeptEntries = 20,
                KeptBytes = 2000,
            },
            TimeProvider = new WorldTime(_world, this, _world.Settings.TimerDelay),
            Random = new Random((_world.Settings.Seed * 1000) + (Id * 100) + Incarnation),
            HasThreads = false,
            Schedule = RunOnPool,
            Disk = _disk,
            ConfigureLog = log => log with
            {
                HasThread = false,
                Schedule = RunInBackground,
                MaxFillRate = 0,
                SegmentBytes = _world.Settings.Seed % 2 == 0 ? SmallLog : RaftLogOptions.MinSegmentBytes,
                MaxCacheBytes = 3000,
                LargeEntryBytes = 3500,
            },
        };
        Watchers<long> watchers = new();
        _loop = new StateMachineLoop<long>(Machine, watchers, options, _logger);
        _member = new NodeMember(
            options, (_, _) => Links, _loop, _loop.Snapshots, _logger, poolsPayloads: !Machine.KeepsPayloads);
        _member.Entries = Machine as IVersionedEntries;
        _member.Replica.Driver.Forwarding.OnCovered = _loop.OnCovered;
        Requests = new RequestQueue(_member, options with { TimeProvider = new WorldTime(_world, this, 0) },
            tryReadLocally: static _ => false, SimulatedCallers.Describe);
        _watches = new SimulatedWatches(this, _world.Ledger, _member.Events, watchers);
        Guard(() =>
        {
            _files = new ReplicaFiles(Folder, "log", "snapshot", _disk);
            _member.Replica.Open(_files);
            _loop.Open(_files);
            _member.Start();
            _restores = Machine.Restores;
            _watches.FollowEntries();
            ReportSyncsLate(_files.Log!);
            Found();
        });
        _member.Replica.Steps.WakeClock = () => TickAfter(0);
        TickAfter(1);
    }

    /// <summary>
    /// Runs an action in this process. It is deferred while the process is paused, and dropped if it has ended.
    /// </summary>
    public void Do(Action<NodeMember> action)
    {
        int incarnation = Incarnation;
        if (_isPaused)
        {
            _deferred.Enqueue(() =>
            {
                if (incarnation == Incarnation)
                    Do(action);
            });
        }
        else if (IsUp)
        {
            Guard(() => action(_member));
            CheckPositions();
            Settle();
        }
    }

    /// <summary>Crashes the process.</summary>
    public void Crash(CrashKind kind)
    {
        if (!IsUp)
            return;

        _logger.LogInformation("ends: {Kind}", kind);
        IsUp = false;
        Resume();
        Links!.End();
        Requests.Dispose();
        _pool.FindAll(work => work is Request).ForEach(answered => answered.Execute());
        _pool.Clear();
        Clients.Died();
        _loop.Dispose();
        _watches.End(_restores);
        _disk.Crash(kind, _world.Random);
        if (kind != CrashKind.Killed && _database.Count > 0)
        {
            int kept = _world.Random.Next(2) == 0 ? _database.Count : _world.Random.Next(_database.Count);
            _database.RemoveRange(kept, _database.Count - kept);
        }

        foreach (SimulatedProcess other in _world.Nodes.Where(other => other != this))
        {
            // Peers get no notification when a machine loses power.
            int notices = _world.Random.Next(kind == CrashKind.Killed ? 20 : 4 * _world.Settings.ElectionTimeout);
            _world.After(notices, () => other.Links?.Break(Id));
        }

        _world.After(_world.Random.Next(10, 1500), Start);
    }

    /// <summary>Cuts the power at the given disk change, counted from now, in the middle of a step.</summary>
    public void CutPowerAt(int change) => _disk.CutAt = _disk.Steps + change;

    /// <summary>Fails the given disk change, counted from now.</summary>
    public void FailDiskAt(int change) => _disk.FailAt = _disk.Steps + change;

    /// <summary>Flips a bit at an offset in every file that is long enough.</summary>
    public void FlipBits(int offset)
    {
        foreach (FaultyFile file in _disk.Paths.Select(path => _disk[path]).Where(file => file.Length > offset))
            file.Corrupt(offset, mask: 1);
    }

    /// <summary>Suspends the process.</summary>
    public void Pause(int milliseconds)
    {
        if (!IsUp || _isPaused)
            return;

        _isPaused = true;
        _world.After(milliseconds, Resume);
    }

    public void Heal()
    {
        (_disk.CutAt, _disk.FailAt) = (0, 0);
        Resume();
        Start();
    }

    /// <summary>Shuts down cleanly.</summary>
    public void Dispose()
    {
        _member.Dispose();
        _member.Replica.Dispose();
        if (IsUp)
            _watches.End(_restores);
    }

    private void Resume()
    {
        if (!_isPaused)
            return;

        _isPaused = false;
        while (_deferred.TryDequeue(out Action? action))
            action();
    }

    /// <summary>Simulates the log's thread waiting for the consensus lock while more entries are appended.</summary>
    private void ReportSyncsLate(RaftLog log)
    {
        Action report = log.Synced!;
        log.Synced = () => Later(_world.Random.Next(2), () =>
        {
            report();
            return true;
        });
    }

    private void CheckPositions()
    {
        if (!IsUp)
            return;

        if (_member.Replica.Steps.Server is { } running)
            _watches.CheckView(running);

        if (!HasLoadedSnapshot)
            _watches.FollowEntries();

        if (_files!.Snapshots.Id != _checkedSnapshot)
        {
            _checkedSnapshot = _files.Snapshots.Id;
            using Stream file = _files.Snapshots.OpenRead();
            StateCopies.Check(_world, $"the snapshot of n{Id}", file);
        }

        long saved = _checkedSnapshot.Last.Index;
        Rule.Holds(_loop.AppliedIndex >= saved, $"n{Id} takes its state to be older than its snapshot");
        Rule.Holds(
            _member.Inspect(static server => server.Cursors.Synced, 0) <= Math.Max(saved, _files.Log!.Durable.Index),
            $"n{Id} counts entries that are not on its disk");
    }

    private void Found() => _member.Step(server =>
    {
        if (_files!.Log!.Last.Index == 0 && server.Configuration.Members.Count == 0)
        {
            server.BootstrapTogether([.. Enumerable.Range(1, _world.Settings.Nodes)
                .Select(id => new Member(id, true, $"n{id}:1", _world[id].StoreId))]);
        }
    });

    /// <summary>Runs an action that may fail only through an injected disk fault.</summary>
    private void Guard(Action action)
    {
        try
        {
            action();
        }
        catch (PowerCutException)
        {
            CutOff();
            return;
        }
        catch (StorageException exception)
        {
            _logger.LogInformation("cannot start: {Reason}", exception.Message);
            Crash(CrashKind.Killed);
            return;
        }

        if (!_member.Ended.IsCompleted || !IsUp)
            return;

        Exception? cause = _member.Ended.Exception?.GetBaseException();
        if (cause is PowerCutException)
        {
            CutOff();
            return;
        }

        Rule.Holds(cause is IOException or StorageException, $"n{Id} stops without need: {_member.Ended.Exception}");
        Crash(CrashKind.Killed);
    }

    private void CutOff() => Crash(_world.Random.Next(4) switch
    {
        0 => CrashKind.Lost,
        1 => CrashKind.Kept,
        2 => CrashKind.NamesOnly,
        _ => CrashKind.Torn,
    });

    /// <summary>Runs the pending work of a real node's threads.</summary>
    private void Settle()
    {
        if (!IsUp)
            return;

        if (!_isWorking)
        {
            _isWorking = true;
            Later(_world.Random.Next(4), () =>
            {
                _isWorking = false;
                return _loop.RunPending();
            });
        }

        if (!_isSyncing && _files!.Log!.Syncer.TakeRequest())
        {
            _isSyncing = true;
            int duration = _world.IsHealed || !_world.Chance(50) ? 2 : _world.Settings.SlowSync;
            Later(_world.Random.Next(duration + 1), () =>
            {
                _isSyncing = false;
                return _files!.Log!.Syncer.SyncOnce();
            });
        }
    }

    /// <summary>Submits and completes calls, in no particular order.</summary>
    private void RunOnPool(IThreadPoolWorkItem work)
    {
        _pool.Add(work);
        Later(_world.IsHealed ? 0 : _world.Random.Next(_world.Chance(20) ? _world.Settings.SlowSync : 2), () =>
        {
            _pool.Remove(work);
            work.Execute();
            return true;
        });
    }

    /// <summary>Simulates a thread pool that is sometimes starved.</summary>
    private void RunInBackground(Action work) =>
        Later(_world.Random.Next(_world.IsHealed || _world.Random.Next(4) > 0 ? 5 : 2000), () =>
        {
            work();
            return true;
        });

    private void Later(int delay, Func<bool> work)
    {
        int incarnation = Incarnation;
        _world.After(delay, () =>
        {
            if (incarnation == Incarnation)
                Do(_ => work());
        });
    }

    private void Tick()
    {
        if (!IsUp)
            return;

        TickCount++;
        Do(member =>
        {
            member.Replica.Tick();
            TickAfter(Math.Max(1, (long)member.Replica.UntilTick.TotalMilliseconds));
        });
    }

    private void TickAfter(long delay)
    {
        int setting = ++_tickSettings;
        _world.After(delay, () =>
        {
            if (setting == _tickSettings)
                Tick();
        });
    }

    private sealed class WorldTime(NodeWorld world, SimulatedProcess node, int timerDelay) : TimeProvider
    {
        public override long TimestampFrequency => TimeSpan.TicksPerSecond;

        public override long GetTimestamp() => (world.Now + 1000) * TimeSpan.TicksPerMillisecond;

        public override DateTimeOffset GetUtcNow() =>
            DateTimeOffset.UnixEpoch.AddMilliseconds(1_000_000 + world.Now + node.Id);

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            WorldTimer timer = new(node, timerDelay, () => callback(state));
            timer.Change(dueTime, period);
            return timer;
        }
    }

    /// <summary>A one-shot timer on simulated time.</summary>
    private sealed class WorldTimer(SimulatedProcess node, int delay, Action ring) : ITimer
    {
        private int _settings;

        public bool Change(TimeSpan dueTime, TimeSpan period)
        {
            int setting = ++_settings;
            if (dueTime == Timeout.InfiniteTimeSpan)
                return true;

            node.Later((int)dueTime.TotalMilliseconds + delay, () =>
            {
                if (setting == _settings)
                    ring();

                return true;
            });
            return true;
        }

        public void Dispose() => _settings++;

        public ValueTask DisposeAsync()
        {
            Dispose();
            return ValueTask.CompletedTask;
        }
    }
}
