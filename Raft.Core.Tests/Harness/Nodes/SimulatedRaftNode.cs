using Microsoft.Extensions.Logging;
using Raft.Storage;

namespace Raft.Core.Tests.Harness;

/// <summary>A machine whose program runs one <see cref="RaftNode{TResult}"/>.</summary>
/// <remarks>
/// A test may read the node's properties directly. Its methods start work, so they must be called within the process:
/// through <see cref="Begin"/> or <see cref="Call{T}"/>. A state machine that is slow calls
/// <see cref="Platform.Sleep(TimeSpan)"/>.
/// </remarks>
internal class SimulatedRaftNode<TResult>(SimulatedWorld world, int id) : SimulatedMachine(world, id)
{
    private bool _hasFailed;
    private RecoveryStage? _stage;

    public string Address => $"{Host}:{Port}";

    /// <summary>Gets <see cref="SimulatedMachine.Id"/>. Called at each start.</summary>
    public Func<int, IStateMachine<TResult>> CreateStateMachine { get; set; } = null!;

    /// <summary>Changes the options at each start.</summary>
    public Func<RaftNodeOptions, RaftNodeOptions> ConfigureNode { get; set; } = static same => same;

    /// <summary>That of the latest start. Its id in the cluster depends on the order of the joins.</summary>
    public RaftNode<TResult> Node { get; private set; } = null!;

    /// <summary>That of the latest start.</summary>
    public IStateMachine<TResult> StateMachine { get; private set; } = null!;

    /// <summary>What its nodes have logged.</summary>
    public List<string> Messages { get; } = [];

    /// <summary>Whether the node may fail, also while it opens. Its process then continues.</summary>
    public bool MayFail { get; set; }

    /// <summary>The size of its log's files; null for the simulator's usual size.</summary>
    public int? SegmentBytes { get; set; }

    /// <summary>Called after each event in which the node has entered another stage.</summary>
    public Action<RecoveryStage>? EnteredStage { get; set; }

    public bool IsLeader => IsUp && Node.IsLeader;

    /// <summary>Whether it knows a leader, and every machine is a member in its intended role.</summary>
    public bool SeesAllMembers => IsUp && Node is { Member: { IsBootstrapping: false, State.Leader: not 0 } }
        && Node.Members.Count(member => member.HasIntendedRole()) == World.Machines.Count();

    public override ReplicaFiles? OpenFiles => Node.Member.Replica.Files;

    /// <summary>Calls the node now, from a thread of its program. No time passes.</summary>
    public T Begin<T>(Func<RaftNode<TResult>, T> call)
    {
        T result = default!;
        Run(() => result = call(Node));
        return result;
    }

    /// <summary>Calls the node, and lets time pass until it has answered.</summary>
    public T Call<T>(Func<RaftNode<TResult>, Task<T>> call) => World.Await(Begin(call));

    /// <inheritdoc cref="Call{T}"/>
    public void Call(Func<RaftNode<TResult>, Task> call) => World.Await(Begin(call));

    /// <inheritdoc cref="Call{T}"/>
    public TResult Propose(params byte[] entry) => Call(node => node.ProposeAsync(entry));

    /// <inheritdoc cref="Call{T}"/>
    public T Read<T>(Func<T> read) => Call(node => node.ReadAsync(read));

    /// <summary>Runs code now, on a thread of its program. No time passes.</summary>
    public void Run(Action work) => World.Scheduler.Invoke(() =>
    {
        if (!IsUp || IsPaused)
            throw new InvalidOperationException($"n{Id} does not run.");

        Process!.RunNow(work, "pool");
    });

    /// <summary>Disposes of the node and ends the process. Time passes until the callers have their answers.</summary>
    public void Stop()
    {
        Call(node => node.DisposeAsync().AsTask());
        World.RunFor(World.Settings.ThreadLatency * 10);
        Crash();
    }

    /// <summary>Ends the process, and gives the machine a new disk with a cluster that begins with a backup.</summary>
    public void Restore(Stream backup)
    {
        Crash();
        Disk = new FaultyDisk();
        CallOffline(options => RaftNode.RestoreAsync(options, backup));
    }

    /// <summary>Ends the process, and makes a call for a stopped node. Time passes until it has succeeded.</summary>
    public TTask CallOffline<TTask>(Func<RaftNodeOptions, TTask> call)
        where TTask : Task
    {
        TTask task = BeginOffline(call);
        World.Await(task);
        return task;
    }

    /// <summary>Ends the process, and begins a call for a stopped node.</summary>
    public TTask BeginOffline<TTask>(Func<RaftNodeOptions, TTask> call)
        where TTask : Task
    {
        Crash();
        SimulatedProcess tool = new(World, this) { IsServer = false };
        TTask task = null!;
        World.Scheduler.Invoke(() => tool.Run(() => task = call(OptionsIn(tool)), ""));
        return task;
    }

    public override RaftLogOptions Configure(RaftLogOptions options) =>
        options with { SegmentBytes = SegmentBytes ?? options.SegmentBytes };

    public override void AfterEvent()
    {
        base.AfterEvent();
        if (EnteredStage is not null && RecoveryStages.Of(Node.Member.Replica) is var stage && stage != _stage)
        {
            _stage = stage;
            EnteredStage(stage);
        }

        if (!_hasFailed && Node.Completion.Exception?.InnerException is { } failure)
        {
            _hasFailed = true;
            OnFailed(failure);
        }
    }

    protected virtual void OnFailed(Exception failure)
    {
        if (!MayFail)
            throw new SimulationException("node stops", $"n{Id}: {failure.Message}", failure);
    }

    /// <summary>Opens the node as the generic host does, so that a failure reaches its callers.</summary>
    protected override void Launch(SimulatedProcess process) => process.Run(() =>
    {
        RaftNodeOptions options = OptionsIn(process);
        options.Validate();
        _stage = null;
        (_hasFailed, StateMachine) = (false, CreateStateMachine(Id));
        RaftNode<TResult> node = Node = new RaftNode<TResult>(options, StateMachine);
        try
        {
            node.Open();
        }
        catch (Exception exception) when (process.IsAlive)
        {
            node.Member.Fail(exception);
        }
    }, "main");

    protected override void CleanUp(SimulatedProcess process, CrashKind kind) => process.CleanUp(() =>
    {
        Node.Member.Events.Close();
        Node.DetachObservers();
    });

    private RaftNodeOptions OptionsIn(SimulatedProcess process) => ConfigureNode(new RaftNodeOptions
    {
        Directory = "/data",
        Disk = process.Disk,
        Address = Address,
        Members = [.. World.Machines.Select(machine => $"{machine.Host}:{Port}")],
        LoggerFactory = new Logger(this, process),
        Raft = new RaftOptions
        {
            ElectionTimeout = World.Settings.ElectionTimeout,
            HeartbeatInterval = World.Settings.ElectionTimeout / 5,
        },
    });

    private sealed class Logger(SimulatedRaftNode<TResult> machine, SimulatedProcess process) : ILoggerFactory, ILogger
    {
        public ILogger CreateLogger(string categoryName) => this;

        public void AddProvider(ILoggerProvider provider) => throw new NotSupportedException();

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => process.IsAlive && logLevel >= LogLevel.Information;

        public void Log<TState>(
            LogLevel logLevel, EventId eventId, TState state, Exception? exception,
            Func<TState, Exception?, string> formatter)
        {
            if (!IsEnabled(logLevel))
                return;

            machine.Messages.Add(formatter(state, exception));
            machine.World.Trace($"n{machine.Id} {machine.Messages[^1]} {exception?.Message}");
        }

        public void Dispose()
        {
            // It holds nothing.
        }
    }
}
