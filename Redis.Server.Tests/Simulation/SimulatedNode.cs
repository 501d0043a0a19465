using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage;
using Raft.Storage.Holds;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Scripting;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Loading;
using Redis.Server.Frontend.Memory;
using Redis.Server.Frontend.Requests;
using Redis.Server.Modules.Backups;
using Redis.Server.Modules.Sharding;
using Redis.Server.Replica;
using Timeout = System.Threading.Timeout;

namespace Redis.Server.Tests.Simulation;

/// <summary>A machine that runs the server.</summary>
internal sealed class SimulatedNode(SimulatedCluster cluster, int id) : SimulatedMachine(cluster, id), IDisposable
{
    private const string InstallThread = "snapshot install", WriterThread = "snapshot";

    // The option dir must name a directory that exists. No file is ever written there.
    private static readonly string EmptyDirectory =
        Directory.CreateDirectory(Path.Combine(AppContext.BaseDirectory, "simulated-data")).FullName;

    private static readonly string SnapshotPath = Path.Combine(EmptyDirectory, "dump.rdb");

    private static readonly KeyNotFoundException InjectedBug = new();

    private Node? _server;
    private ServerOptions? _options;
    private Completion _stopRequested = null!;
    private bool _isApplyStalled;
    private long _snapshotsOfEarlierProcesses;

    /// <summary>Its raft.addr.</summary>
    public string Address => $"{(Cluster.Settings.UsesNames ? Name : Host)}:{Port}";

    /// <summary>Whether the process has ended in a request of raft.fail-keys, and was not started since.</summary>
    public bool HasDiedInEntry { get; private set; }

    /// <summary>Whether its apply loop hangs in a request of raft.fail-keys.</summary>
    public bool HangsInEntry => IsUp && Server.Host.ApplyLoop.Faults is { IsHanging: true };

    public StuckEntry? Held => IsUp ? Server.Host.Status.Held : null;

    /// <summary>A start that is refused because of this damage is no failure. The damage is then undone.</summary>
    public DiskDamage Damage => field ??= new DiskDamage(this);

    /// <summary>Likewise for a file that is missing, shortened or exchanged.</summary>
    public FileLoss FileLoss => field ??= new FileLoss(this);

    /// <summary>Added to the command line at the next start.</summary>
    public string Options { get; set; } = "";

    /// <summary>Like <see cref="Options"/>, for arguments that are empty or contain blanks.</summary>
    public string[] Arguments { get; set; } = [];

    /// <summary>A real configuration file for the next start; null for none.</summary>
    public string? ConfigFile { get; set; }

    /// <summary>What backup-to stands for, from the next start.</summary>
    public SimulatedStore Store { get => field ?? Cluster.Store; set; }

    /// <summary>The memory that it announces from the next start. It does not limit the process.</summary>
    public long Memory { get; set; } = cluster.Settings.Memory;

    /// <summary>A container's limit, from which the next start derives defaults; 0 for none.</summary>
    public long HeapLimit { get; set; }

    /// <summary>Whether the node may stop because of its disk. Any other stop fails the simulation.</summary>
    public bool MayFailOnDisk { get; set; }

    /// <summary>The fault of its files or disk that has ended the last process, if any.</summary>
    public StorageException? StorageFailure { get; private set; }

    /// <summary>The warnings and errors in its log.</summary>
    public List<string> Warnings { get; } = [];

    /// <summary>The same lines, with their times.</summary>
    public List<(string Line, TimeSpan At)> TimedWarnings { get; } = [];

    /// <summary>Its id in the cluster, which is <see cref="Id"/> only for the nodes that have formed it.</summary>
    public int MemberId => Server.Host.Self.NodeId;

    /// <summary>Whether a step has set the maxmemory of the running process to one byte.</summary>
    public bool HasNoMemory { get => field && IsUp; set; }

    /// <summary>Its raft.log-max-file-size.</summary>
    public long LogLimit => _options!.Raft.BaseLogLimit;

    public Timeline Past { get; } = new(cluster);

    /// <summary>When a script last made it BUSY.</summary>
    public TimeSpan? BusyAt { get; private set; }

    /// <summary>The running server, to look at.</summary>
    public Node Server => _server ?? throw new InvalidOperationException($"Node {Id} was never started.");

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

    /// <summary>Whether its state is exactly that of <see cref="AppliedIndex"/>.</summary>
    public bool HasComparableState => IsLoaded && !Server.Host.Ended.IsCompleted
        && !Exemptions.NoDigestWithinEntry(this) && Server.Context.Databases.Now == Server.Host.ApplyLoop.ClusterTime;

    /// <summary>Whether it is loading a snapshot that the leader has sent.</summary>
    public bool IsInstallingSnapshot => IsUp && Server.Host.Status.IsInstalling;

    /// <summary>Counts across restarts, because a client can read a reply after its sender has ended.</summary>
    public long ReceivedSnapshots => _snapshotsOfEarlierProcesses + (_server?.Host.Snapshots.ReceivedCount ?? 0);

    public override ReplicaFiles? OpenFiles => Server.Host.Startup.Files;

    private SimulatedCluster Cluster => (SimulatedCluster)World;

    private int VersionLimit => Cluster.VersionLimit < GroupVersion.Newest ? Cluster.VersionLimit : 0;

    protected override void Launch(SimulatedProcess process)
    {
        _isApplyStalled = HasDiedInEntry = HasNoMemory = false;
        StorageFailure = null;
        process.Run(() =>
        {
            _stopRequested = new Completion();
            _options = CommandLine.Parse(ModuleList.All, CommandLineOf(), TextReader.Null);
            HeapBudget.Apply(_options, new NodeHeap(HeapLimit, IsLimited: HeapLimit > 0));
            _options.Raft.QueueBytes = Cluster.Settings.QueueBytes;
            _options.Raft.HasSmallestHistory = Cluster.Settings.HasSmallestHistory;
            _options.Sharding.LargeValueBytes = Cluster.Settings.LargeValueBytes;
            _options.Heap = _options.Heap with { Bytes = Memory };
            _options.Raft.RecentChangeBits = Cluster.Settings.RecentChangeBits ?? _options.Raft.RecentChangeBits;
            Store.Attach(_options);
            long receivedSnapshots = ReceivedSnapshots;
            _server = new Node(_options, new NodeLogger(Cluster, this, process), sink: null);
            _snapshotsOfEarlierProcesses = receivedSnapshots;
            _server.Host.ApplyLoop.ScriptAnswers.Overdue += what =>
            {
                Past.Note(Condition.ScriptOverdue);
                Past.Note(Condition.Expired, what == OutageEvent.Expiry);
            };
            ScriptMonitor scripts = Scripts.Of(_server.Context).Monitor;
            scripts.Host = new ObservedScriptHost(scripts.Host!, NoteBusy);
            _ = RunAsync(_server, process);
        }, "main");
    }

    protected override void CleanUp(SimulatedProcess process, CrashKind kind)
    {
        Node server = Server;
        process.CleanUp(() => server.DisposeAsync().AsTask().Wait());
        FileLoss.OnProcessEnded();
        // Once its threads have unwound.
        Cluster.Scheduler.After(TimeSpan.Zero, null, Scripts.Of(server.Context).Dispose);
    }

    /// <summary>Asks the process to stop, as SIGTERM does. It ends as time passes.</summary>
    public void Stop() => Post(() => _stopRequested.TrySetResult());

    /// <summary>Restarts a node that must refuse its files. Time passes until it has ended.</summary>
    public StorageException RestartRefused()
    {
        MayFailOnDisk = true;
        Restart();
        Cluster.RunUntil(() => Process is null);
        return StorageFailure!;
    }

    public void Dispose() => Crash();

    /// <summary>Gives the running node the options of its next start, as an edit of its file would.</summary>
    public void EditOptions()
    {
        if (IsUp)
            _options!.Configured = CommandLine.Parse(ModuleList.All, CommandLineOf(), TextReader.Null).Configured;
    }

    /// <summary>Sets the cluster's limit at once, also while the node is paused.</summary>
    public void ApplyVersionLimit() => _options!.Table.Find("raft.max-group-version")!.Set([$"{VersionLimit}"]);

    /// <summary>Reports a command's bug as the engine does. Any other internal error fails the simulation.</summary>
    public void InjectInternalError(string command) =>
        Post(() => Server.Host.ApplyLoop.Post(() => Server.Context.Observers.OnInternalError(InjectedBug, command)));

    /// <summary>Opens a client connection.</summary>
    public SimulatedClient Connect() => new(Cluster, this);

    /// <summary>Sends one command on a new connection, and lets time pass until it is answered.</summary>
    public string Call(string line)
    {
        using SimulatedClient client = Connect();
        return client.Call(line);
    }

    /// <summary>Changes an option of the running process as CONFIG SET does, without a connection.</summary>
    public void Configure(string name, string value) =>
        Post(() => _options!.Table.Set([(name, value)], mayChangeProtected: true));

    /// <summary>
    /// Blocks the apply loop as a slow command would, or ends that. Raft continues, nothing is answered.
    /// </summary>
    public void StallApply(bool isStalled = true)
    {
        _isApplyStalled = isStalled;
        if (isStalled && Process is { } process)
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
    public void Compact()
    {
        Task<string?>? taken = null;
        Post(() => taken = Server.Host.Snapshots.TakeAsync(keepsTail: false, waits: true));
        Cluster.RunUntil(() => taken is { IsCompleted: true });
        if (taken!.Result is { } failure)
            throw new SimulationException("snapshot", failure);
    }

    /// <summary>Ends the process, and runs <c>recover</c> with the node's options and these. Time passes.</summary>
    public (int ExitCode, string Text) Recover(params string[] options) =>
        SimulatedRecovery.Run(Cluster, this, [.. OptionsOf(), .. options]);

    /// <summary>Writes the files of its data directory, without subdirectories, into a real directory.</summary>
    public void CopyFilesTo(string directory)
    {
        foreach (string name in Disk.List(EmptyDirectory))
            File.WriteAllBytes(Path.Combine(directory, name), Disk[Path.Combine(EmptyDirectory, name)].Content());

        File.WriteAllBytes(Path.Combine(directory, ApplyMark.FileName), MarkFile);
    }

    /// <summary>Ends the process, and gives the machine a new disk with the files of a real directory.</summary>
    public void ReplaceFilesWith(string directory)
    {
        ReplaceDisk();
        foreach (string path in Directory.GetFiles(directory).Order(StringComparer.Ordinal))
        {
            if (Path.GetFileName(path) == ApplyMark.FileName)
                MarkFile = File.ReadAllBytes(path);
            else
                Disk.Put(Path.Combine(EmptyDirectory, Path.GetFileName(path)), File.ReadAllBytes(path));
        }
    }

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

    public override bool WaitsBetweenChanges(string thread) => thread is LogArchiver.ThreadName
        or ScheduledBackups.ThreadName or GroupCalls.ThreadName or IncomingCopy.ThreadName;

    public override void AfterEvent()
    {
        base.AfterEvent();
        FileLoss.AfterEvent();
        if (Scripts.Of(Server.Context).Monitor.BusyError is not null)
            NoteBusy();

        Cluster.OnStepped(this);
    }

    /// <summary>A thread that resumes from a wait can answer BUSY outside an event, so it is noted here.</summary>
    private void NoteBusy()
    {
        BusyAt = Cluster.Now;
        Past.Note(Condition.Busy);
    }

    private static bool IsInjected(Exception exception) =>
        exception.GetBaseException().TargetSite?.DeclaringType == typeof(InjectedFaults)
        || exception.InnerException == InjectedBug;

    private string[] CommandLineOf() => [ConfigFile ?? "", "--dir", EmptyDirectory, .. OptionsOf()];

    private string[] OptionsOf()
    {
        long election = (long)Cluster.Settings.ElectionTimeout.TotalMilliseconds;
        int count = Cluster.Founders;
        IEnumerable<string> founders = Cluster.Settings.Formation switch
        {
            Formation.SeedList => Cluster.Nodes.Take(count).Select(node => node.Address),
            Formation.SeedName => [$"{SimulatedNameServers.AllNodes}:{Port}/{count}"],
            _ => [],
        };
        string line = $"--bind {Host} --protected-mode no --raft.addr {Address} "
            + $"--raft.id {(Id <= Cluster.Settings.Nodes ? Id : 0)} "
            + (founders.Any() ? $"--raft.bootstrap {string.Join(',', founders)} " : "")
            + (VersionLimit > 0 ? $"--raft.max-group-version {VersionLimit} " : "")
            + $"--raft.election-timeout {election} "
            + $"--raft.request-timeout {election / 5} --raft.periodic-interval {election / 10} "
            + $"{Cluster.Settings.Options} {Cluster.Options} {Options}";
        string[] slots = Cluster.FoundsWithoutSlots ? ["--raft.slot-config", ""] : [];
        return [.. line.Split(' ', StringSplitOptions.RemoveEmptyEntries), .. slots, .. Arguments];
    }

    /// <summary>What the process around a node does: it exits when the node ends.</summary>
    private async Task RunAsync(Node server, SimulatedProcess process)
    {
        bool startsDamaged = Damage.IsPresent || FileLoss.IsPending;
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
            StorageFailure = exception;
            Cluster.Trace($"n{Id} does not start: {exception.Message}");
            if (process.IsAlive)
                Damage.Undo();
        }
        catch (RestartException)
        {
            Cluster.Scheduler.After(TimeSpan.Zero, null, () =>
            {
                if (Process == process)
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
            if (process.IsAlive)
                StorageFailure = exception as StorageException;

            if (process.IsAlive && !(MayFailOnDisk && exception is (StorageException or IOException)))
                Cluster.Scheduler.Fail(new SimulationException("node stops", $"n{Id}: {exception.Message}", exception));
        }

        if (process.IsAlive)
        {
            process.Kill();
            Cluster.Scheduler.After(TimeSpan.Zero, null, () => Crash());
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
    private sealed class NodeLogger(SimulatedCluster cluster, SimulatedNode node, SimulatedProcess process)
        : ILoggerFactory, ILogger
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
            cluster.Trace($"n{node.Id} {line}");
            if (logLevel >= LogLevel.Warning)
            {
                node.Warnings.Add(line);
                node.TimedWarnings.Add((line, cluster.Now));
            }

            if (logLevel >= LogLevel.Error && exception is not (null or IOException or StorageException)
                && !IsInjected(exception))
            {
                cluster.Scheduler.Fail(new SimulationException(
                    "exception", $"n{node.Id}: {line}: {exception.Message}", exception));
            }
        }

        public void Dispose()
        {
            // It holds nothing.
        }
    }
}
