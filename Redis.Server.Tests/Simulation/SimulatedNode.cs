using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Core.Tests.Harness;
using Raft.Storage;
using Raft.Storage.Holds;
using Redis.Server.Engine.Scripting;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Memory;
using Redis.Server.Frontend.Requests;
using Redis.Server.Modules.Sharding;
using Redis.Server.Replica;
using Timeout = System.Threading.Timeout;

namespace Redis.Server.Tests.Simulation;

/// <summary>One machine: its disk, its wall clock, and the server process that runs on it.</summary>
internal sealed class SimulatedNode(SimulatedCluster cluster, int id) : IDisposable
{
    public const int Port = 6379;

    private const string InstallThread = "snapshot install", WriterThread = "snapshot";

    // The option dir must name a directory that exists. No file is ever written there.
    private static readonly string EmptyDirectory =
        Directory.CreateDirectory(Path.Combine(AppContext.BaseDirectory, "simulated-data")).FullName;

    private static readonly string SnapshotPath = Path.Combine(EmptyDirectory, "dump.rdb");

    private SimulatedProcess? _process;
    private Node? _server;
    private ServerOptions? _options;
    private Completion _stopRequested = null!;
    private bool _isSyncing;
    private bool _isApplyStalled;

    public int Id => id;

    /// <summary>Its IP address. Change it only while the node is down.</summary>
    public string Host { get; set; } = $"10.0.0.{id}";

    public string Name { get; set; } = SimulatedNameServers.NameOf(id);

    /// <summary>Its raft.addr.</summary>
    public string Address => $"{(cluster.Settings.UsesNames ? Name : Host)}:{Port}";

    public FaultyDisk Disk { get; private set; } = new();

    /// <summary>The content of raft.applying. It is never synced, so only a killed process leaves it.</summary>
    public byte[] MarkFile { get; private set; } = new byte[ApplyMark.Length];

    /// <summary>Whether the process has ended in a request of raft.fail-keys, and was not started since.</summary>
    public bool HasDiedInEntry { get; private set; }

    /// <summary>Whether its apply loop hangs in a request of raft.fail-keys.</summary>
    public bool HangsInEntry => IsUp && Server.Host.ApplyLoop.Faults is { IsHanging: true };

    public StuckEntry? Held => IsUp ? Server.Host.Status.Held : null;

    /// <summary>A start that is refused because of this damage is no failure. The damage is then undone.</summary>
    public DiskDamage Damage => field ??= new DiskDamage(this);

    /// <summary>Added to the command line at the next start.</summary>
    public string Options { get; set; } = "";

    /// <summary>Like <see cref="Options"/>, for arguments that are empty or contain blanks.</summary>
    public string[] Arguments { get; set; } = [];

    /// <summary>A real configuration file for the next start; null for none.</summary>
    public string? ConfigFile { get; set; }

    /// <summary>What backup-to stands for, from the next start.</summary>
    public SimulatedStore Store { get => field ?? cluster.Store; set; }

    /// <summary>The memory that it announces from the next start. It does not limit the process.</summary>
    public long Memory { get; set; } = cluster.Settings.Memory;

    /// <summary>A container's limit, from which the next start derives defaults; 0 for none.</summary>
    public long HeapLimit { get; set; }

    /// <summary>The smaller heap that earlier releases would have in its place, if any.</summary>
    public long? EarlierMemory { get; set; }

    /// <summary>How far the wall clock is ahead.</summary>
    public TimeSpan ClockSkew { get; set; }

    /// <summary>Added to the time that each sync of the log takes.</summary>
    public TimeSpan SyncDelay { get; set; }

    /// <summary>The bytes per second at which the log is synced; 0 for no limit.</summary>
    public int DiskRate { get; set; }

    /// <summary>The longest read of its disk outside the log's background work.</summary>
    public int LongestForegroundRead { get; set; }

    /// <summary>Names of background threads that do not return from their next wait.</summary>
    public HashSet<string> HeldThreads { get; } = [];

    /// <summary>Whether the node may stop because of its disk. Any other stop fails the simulation.</summary>
    public bool MayFailOnDisk { get; set; }

    /// <summary>The warnings and errors in its log.</summary>
    public List<string> Warnings { get; } = [];

    /// <summary>Whether it has learned that it was removed from the cluster, and has ended for good.</summary>
    public bool IsRemoved { get; private set; }

    /// <summary>Its id in the cluster, which is <see cref="Id"/> only for the nodes that have formed it.</summary>
    public int MemberId => Server.Host.Self.NodeId;

    /// <summary>Whether the process has been asked to stop, or has been removed, and still runs.</summary>
    public bool IsStopping { get => field && IsUp; private set; }

    /// <summary>Whether a step has set the maxmemory of the running process to one byte.</summary>
    public bool HasNoMemory { get => field && IsUp; set; }

    /// <summary>Its raft.log-max-file-size.</summary>
    public long LogLimit => _options!.Raft.LogMaxFileSize;

    public Timeline Past { get; } = new(cluster);

    public bool IsPaused => _process is { IsPaused: true };

    /// <summary>When a script last made it BUSY.</summary>
    public TimeSpan? BusyAt { get; private set; }

    public bool IsUp => _process is { IsAlive: true };

    /// <summary>Whether one of its threads is suspended in the middle of its work.</summary>
    public bool HasBlockedThread => _process is { BlockedThreads: > 0 };

    /// <summary>The running server, to look at.</summary>
    public Node Server => _server ?? throw new InvalidOperationException($"Node {id} was never started.");

    public bool IsLeader => IsUp && Server.Host.Consensus.State.Role == RaftRole.Leader;

    public bool KnowsLeader => IsUp && Server.Host.Consensus.State.Leader != 0;

    /// <summary>Whether it runs, belongs to a cluster and has loaded its data.</summary>
    public bool IsLoaded => IsUp && Server.Host.Status.State == NodeState.Up;

    /// <summary>Whether it runs, and neither belongs to a cluster nor joins one.</summary>
    public bool IsUninitialized => IsUp && Server.Host.Status.State == NodeState.Uninitialized;

    public long Term => Server.Host.Consensus.State.Term;

    public long AppliedIndex => Server.Host.ApplyLoop.AppliedIndex;

    public long LastIndex => Server.Host.Consensus.Read(static (server, _) => server.Cursors.Last, 0L);

    public int Voters => !IsUp ? 0 : Server.Host.Consensus.Read(
        static (server, _) => server.Configuration.Members.Count(member => member.IsVoter), 0);

    /// <summary>The digest of its data.</summary>
    public Digest Digest => Digest.Of(Server.Context.Databases);

    /// <summary>Whether it is loading a snapshot that the leader has sent.</summary>
    public bool IsInstallingSnapshot => IsUp && Server.Host.Status.IsInstalling;

    /// <summary>Starts the process, unless it runs. It then loads its data as time passes.</summary>
    public void Start() => cluster.Scheduler.Invoke(() =>
    {
        if (_process is not null || IsRemoved)
            return;

        cluster.Trace($"n{id} starts");
        SimulatedProcess process = _process = new SimulatedProcess(cluster, this);
        (_isSyncing, _isApplyStalled) = (false, false);
        IsStopping = HasDiedInEntry = HasNoMemory = false;
        process.Run(() =>
        {
            _stopRequested = new Completion();
            _options = CommandLine.Parse(ModuleList.All, CommandLineOf(), TextReader.Null);
            HeapBudget.Apply(_options, HeapLimit);
            _options.Raft.QueueBytes = cluster.Settings.QueueBytes;
            _options.Sharding.LargeValueBytes = cluster.Settings.LargeValueBytes;
            (_options.ProcessMemory, _options.EarlierProcessMemory) = (Memory, EarlierMemory);
            _options.Raft.RecentChangeBits = cluster.Settings.RecentChangeBits ?? _options.Raft.RecentChangeBits;
            Store.Attach(_options);
            _server = new Node(_options, new NodeLogger(cluster, process), sink: null);
            _server.Host.Upgrade.Limit = cluster.VersionLimit;
            _server.Host.ApplyLoop.ScriptAnswers.Overdue += what =>
            {
                Past.Note(Condition.ScriptOverdue);
                Past.Note(Condition.Expired, what == OutageEvent.Expiry);
            };
            ScriptMonitor scripts = Scripts.Of(_server.Context).Monitor;
            scripts.Host = new ObservedScriptHost(scripts.Host!, NoteBusy);
            _ = RunAsync(_server, process);
        }, "main");
    });

    /// <summary>Ends the process: by default as kill -9 does, otherwise by a power cut.</summary>
    public void Crash(CrashKind kind = CrashKind.Killed) => cluster.Scheduler.Invoke(() =>
    {
        if (_process is not { } process)
            return;

        cluster.Trace($"n{id} crashes: {kind}");
        Node server = Server;
        _process = null;
        process.Kill();
        Disk.Crash(kind, cluster.Random);
        MarkFile = kind == CrashKind.Killed ? MarkFile : new byte[ApplyMark.Length];
        cluster.Network.OnProcessEnded(process, hasPower: kind == CrashKind.Killed);
        process.CleanUp(() => server.DisposeAsync().AsTask().Wait());
        // Once its threads have unwound.
        cluster.Scheduler.After(TimeSpan.Zero, null, Scripts.Of(server.Context).Dispose);
    });

    /// <summary>Asks the process to stop, as SIGTERM does. It ends as time passes.</summary>
    public void Stop() => Post(() => _stopRequested.TrySetResult());

    public void Dispose() => Crash();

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
    public void Pause(bool isPaused = true) => _process?.IsPaused = isPaused;

    /// <summary>Whether the background thread of this name exists. Between events it always waits.</summary>
    public bool HasThread(string name) => IsUp && _process!.WaitingThreads.Contains(name);

    /// <summary>Opens a client connection.</summary>
    public SimulatedClient Connect() => new(cluster, this);

    /// <summary>Sends one command on a new connection, and lets time pass until it is answered.</summary>
    public string Call(string line)
    {
        using SimulatedClient client = Connect();
        return client.Call(line);
    }

    /// <summary>Changes an option of the running process as CONFIG SET does, without a connection.</summary>
    public void Configure(string name, string value) =>
        Post(() => _options!.Table.Set([(name, value)], mayChangeProtected: true));

    /// <summary>Runs code inside the process, as one of its threads.</summary>
    public void Post(Action work)
    {
        if (_process is { } process)
            cluster.Scheduler.After(TimeSpan.Zero, process, work);
    }

    /// <summary>
    /// Blocks the apply loop as a slow command would, or ends that. Raft continues, nothing is answered.
    /// </summary>
    public void StallApply(bool isStalled = true)
    {
        _isApplyStalled = isStalled;
        if (isStalled && _process is { } process)
        {
            Post(() => Server.Host.ApplyLoop.Post(
                () => process.Block(() => !_isApplyStalled, Timeout.InfiniteTimeSpan)));
        }
    }

    /// <summary>Lets committed entries wait, or ends that. The node still answers what needs no entry.</summary>
    public void WithholdEntries(bool isWithheld = true) =>
        Configure("raft.log-disable-apply", isWithheld ? "yes" : "no");

    /// <summary>Holds the loading of a leader's snapshot after the old data was dropped, or lets it continue.</summary>
    public void StallSnapshotLoading(bool isStalled = true)
    {
        if (isStalled)
            HeldThreads.Add(InstallThread);
        else
            HeldThreads.Remove(InstallThread);
    }

    /// <summary>Holds the writing of its own snapshots after their start, or lets it continue.</summary>
    public void StallSnapshotWriting(bool isStalled = true) =>
        _ = isStalled ? HeldThreads.Add(WriterThread) : HeldThreads.Remove(WriterThread);

    /// <summary>Takes a snapshot and drops the log before it. Time passes until that is done.</summary>
    public void Compact() => WaitForSnapshot(() => Server.Host.Snapshots.TakeAsync(keepsTail: false, waits: true));

    /// <summary>Applies its whole log alone and takes a snapshot, as <c>recover</c> does. Time passes.</summary>
    public void RecoverAlone() => WaitForSnapshot(Server.Host.RecoverAloneAsync);

    /// <summary>
    /// Lets other files take all but so many bytes. Below 1 MB a leader refuses data, below 256 kB every entry, and
    /// below 128 kB the log fails.
    /// </summary>
    public void FillDisk(long freeBytes) => Disk.Capacity = Disk.Paths.Sum(path => Disk[path].Length) + freeBytes;

    /// <summary>The content of its snapshot file.</summary>
    public byte[] ReadSnapshot() => Disk[SnapshotPath].Content();

    /// <summary>Ends the process, and gives the machine a new disk: empty, or with only a snapshot file.</summary>
    public void ReplaceDisk(byte[]? snapshot = null)
    {
        Crash();
        Disk = new FaultyDisk();
        if (snapshot is null)
            return;

        using IDiskFile file = Disk.Open(SnapshotPath, DiskOpen.Create);
        file.Write(snapshot, 0);
        file.Sync();
        Disk.SyncDirectory(EmptyDirectory);
    }

    /// <summary>Gives the machine a copy of another one's disk.</summary>
    public void CopyDisk(SimulatedNode original) => Disk = original.Disk.Clone();

    public void FreeDisk() => Disk.Capacity = long.MaxValue;

    /// <summary>The disk has lost its power in the middle of an event.</summary>
    public void OnPowerCut()
    {
        _process!.Kill();
        cluster.Scheduler.After(TimeSpan.Zero, null, () => Crash(CrashKind.Torn));
    }

    /// <summary>Does what the log's thread would do next.</summary>
    public void AfterEvent()
    {
        if (!_isSyncing && Server.Host.Startup.Files?.Log?.Syncer is { } syncer && syncer.TakeRequest())
        {
            _isSyncing = true;
            SimulatedProcess? process = _process;
            cluster.Scheduler.After(cluster.RandomTime(cluster.Settings.SyncLatency) + SyncDelay, _process, () =>
            {
                syncer.SyncOnce();
                _isSyncing &= _process != process; // the node may have restarted during a slow sync
            }, SimulatedProcess.LogThread);
        }

        if (Scripts.Of(Server.Context).Monitor.BusyError is not null)
            NoteBusy();

        cluster.OnStepped(this);
    }

    /// <summary>A thread that resumes from a wait can answer BUSY outside an event, so it is noted here.</summary>
    private void NoteBusy()
    {
        BusyAt = cluster.Now;
        Past.Note(Condition.Busy);
    }

    private static bool IsInjected(Exception exception) =>
        exception.GetBaseException().TargetSite?.DeclaringType == typeof(InjectedFaults);

    private void WaitForSnapshot(Func<Task<string?>> take)
    {
        Task<string?>? taken = null;
        Post(() => taken = take());
        cluster.RunUntil(() => taken is { IsCompleted: true });
        if (taken!.Result is { } failure)
            throw new SimulationException("snapshot", failure);
    }

    private string[] CommandLineOf()
    {
        long election = (long)cluster.Settings.ElectionTimeout.TotalMilliseconds;
        IEnumerable<string> founders = cluster.Settings.Formation switch
        {
            Formation.SeedList => cluster.Nodes.Take(cluster.Settings.Nodes).Select(node => node.Address),
            Formation.SeedName => [$"{SimulatedNameServers.AllNodes}:{Port}/{cluster.Settings.Nodes}"],
            _ => [],
        };
        string line = $"--bind {Host} --protected-mode no --raft.addr {Address} "
            + $"--raft.id {(id <= cluster.Settings.Nodes ? id : 0)} "
            + (founders.Any() ? $"--raft.bootstrap {string.Join(',', founders)} " : "")
            + $"--raft.election-timeout {election} "
            + $"--raft.request-timeout {election / 5} --raft.periodic-interval {election / 10} "
            + $"{cluster.Settings.Options} {cluster.Options} {Options}";
        return
            [ConfigFile ?? "", "--dir", EmptyDirectory, .. line.Split(' ', StringSplitOptions.RemoveEmptyEntries),
                .. Arguments];
    }

    /// <summary>What the process around a node does: it exits when the node ends.</summary>
    private async Task RunAsync(Node server, SimulatedProcess process)
    {
        bool startsDamaged = Damage.IsPresent;
        try
        {
            await server.StartAsync().ConfigureAwait(false);
            await (await Task.WhenAny(server.Ended, _stopRequested.Task).ConfigureAwait(false)).ConfigureAwait(false);
            if (!process.IsAlive)
                return;

            IsStopping = true;
            await server.StopAsync().ConfigureAwait(false);
            IsRemoved = process.IsAlive && server.Host.Ended.IsCompletedSuccessfully;
        }
        catch (StorageException exception) when (startsDamaged && !server.Host.Replica.IsStarted)
        {
            cluster.Trace($"n{id} does not start: {exception.Message}");
            if (process.IsAlive)
                Damage.Undo();
        }
        catch (RestartException)
        {
            cluster.Scheduler.After(TimeSpan.Zero, null, () =>
            {
                if (_process == process)
                    Restart();
            });
            return;
        }
        catch (Exception exception) when (IsInjected(exception))
        {
            HasDiedInEntry |= process.IsAlive;
        }
        catch (Exception exception)
        {
            if (process.IsAlive && !(MayFailOnDisk && exception is (StorageException or IOException)))
                cluster.Scheduler.Fail(new SimulationException("node stops", $"n{id}: {exception.Message}", exception));
        }

        if (process.IsAlive)
        {
            process.Kill();
            cluster.Scheduler.After(TimeSpan.Zero, null, () => Crash());
        }
    }

    /// <summary>A node may become BUSY, serve clients and finish the script within one event.</summary>
    private sealed class ObservedScriptHost(IScriptHost host, Action onBusy) : IScriptHost
    {
        public long BusyThreshold => host.BusyThreshold;

        public long Milliseconds => host.Milliseconds;

        public bool IsLeader => host.IsLeader;

        public ScriptVerdict WaitForVerdict(long entry, int number) => host.WaitForVerdict(entry, number);

        public byte[]? WaitForLeaderReply(long entry, int number, byte[] localReply) =>
            host.WaitForLeaderReply(entry, number, localReply);

        public IReadOnlyList<byte[]> GetCommandArguments() => host.GetCommandArguments();

        public void ServeOtherClients(bool isFirst)
        {
            onBusy();
            host.ServeOtherClients(isFirst);
        }
    }

    /// <summary>Keeps warnings, and fails the simulation at an exception that the server logs as a bug.</summary>
    private sealed class NodeLogger(SimulatedCluster cluster, SimulatedProcess process) : ILoggerFactory, ILogger
    {
        public ILogger CreateLogger(string categoryName) => this;

        public void AddProvider(ILoggerProvider provider) => throw new NotSupportedException();

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => process.IsAlive
            && logLevel >= (cluster.Settings.Trace is null ? LogLevel.Warning : LogLevel.Information);

        public void Log<TState>(
            LogLevel logLevel, EventId eventId, TState state, Exception? exception,
            Func<TState, Exception?, string> formatter)
        {
            if (!IsEnabled(logLevel))
                return;

            string line = formatter(state, exception);
            cluster.Trace($"n{process.Node.Id} {line}");
            if (logLevel >= LogLevel.Warning)
                process.Node.Warnings.Add(line);

            if (logLevel >= LogLevel.Error && exception is not (null or IOException or StorageException)
                && !IsInjected(exception))
            {
                cluster.Scheduler.Fail(new SimulationException(
                    "exception", $"n{process.Node.Id}: {line}: {exception.Message}", exception));
            }
        }

        public void Dispose()
        {
            // It holds nothing.
        }
    }
}
