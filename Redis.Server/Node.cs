using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Raft.Core;
using Redis.Server.Replica;
using Redis.Server.Runtime;

namespace Redis.Server;

/// <summary>
/// A node: a Redis engine, a Raft node that feeds it from a log, and a frontend that listens for clients. This class
/// creates them, and starts and stops them in order.
/// </summary>
internal sealed class Node : INode
{
    /// <summary>The levels of redis.log: debug, verbose, notice, warning.</summary>
    private static readonly LogLevel[] ScriptLogLevels = [LogLevel.Trace, LogLevel.Debug, LogLevel.Information,
        LogLevel.Warning];

    private readonly ServerOptions _options;
    private readonly RaftHost _host;
    private readonly NodeFrontend _frontend;
    private readonly CleanStop _cleanStop;
    private readonly ClientRegistry _clients;
    private readonly Completion _shutdownRequested = new();
    private long _ticks;

    // Whether the requested shutdown stops the node without first transferring its leadership.
    private volatile bool _skipsTransfer;
    private volatile bool _skipsSave;

    public Node(ServerOptions options, ILoggerFactory loggers, LogSink? sink)
    {
        _options = options;

        State engine = State.New(options);
        Context = engine.Context;
        ILogger scriptLog = loggers.CreateLogger<Scripts>();
        Scripts.Of(Context).Log = (level, text) => scriptLog.Log(ScriptLogLevels[level], "{Text}", text);
        ILogger loadLog = loggers.CreateLogger<DataReplacement>();
        DataReplacement.Of(Context).Repaired = warning => loadLog.LogWarning("{Warning}", warning);

        TlsEndpoint tls = new(options, loggers.CreateLogger<TlsEndpoint>());
        TransportDialer dial = (address, cancellation) =>
            tls.DialAsync(address, options.Raft.ConnectionTimeout, options.PeersUseTls, cancellation);
        _host = new RaftHost(options, Context, engine.Users, dial, loggers);

        // As in Redis, each log line shows the node's role: M for master, S for replica.
        _host.Group.StateChanged += change => sink?.Role = change.Role == RaftRole.Leader ? 'M' : 'S';

        ClientPause pause = new(new PauseDoubt(_host.Group, options.Raft));
        _clients = new ClientRegistry(_host.Membership.Instance, _host.Group, pause);
        Parts = new(options, RenamedCommands.BuildTable(engine.Table, options.Security.RenamedCommands),
            Context, _host.Group, Proposer: _host.Consensus, ReadBarrier: _host.Consensus, Submitter: _host.Consensus,
            _host.ApplyLoop, _host.Status, _host.Capacity, _host.Membership, _host, _host.NodeClient, tls, engine.Users,
            _clients, _host.Meter, _host.Hooks, loggers, new SnapshotCheck(CreateEmptyState, IsInNode: true));
        Parts.Health.RegisterMeasurement(
            Conditions.UpgradeDeferred, () => new Reading(_host.Upgrade.IsDeferred ? 1 : 0));
        _frontend = new NodeFrontend(Parts, ModuleList.All, engine.UserEntries, RequestShutdown);
        _host.Ticked += _frontend.OnTick;
        _host.Ticked += () => Volatile.Write(ref _ticks, _ticks + 1);
        _cleanStop = new CleanStop(_host, _frontend.Listener, _frontend.Drain, Scripts.Of(Context).Monitor,
            options.Raft, loggers.CreateLogger<Node>());
        ConfiguredUsers.FollowRequirePass(engine.Users, options);
    }

    /// <summary>All commands that clients can call: replicated, node-local, and those of the modules.</summary>
    public static IEnumerable<Command> Commands =>
    [
        .. ReplicatedCommands.Rows, .. LocalFamilies.Rows, .. ModuleList.All.SelectMany(module => module.Commands),
    ];

    public RaftHost Host => _host;

    /// <summary>The services that the frontend and the modules use.</summary>
    public ModuleContext Parts { get; }

    /// <summary>The replicated state.</summary>
    public CommandContext Context { get; }

    public LocalObservers Observers => _host.ApplyLoop.Observers;

    /// <summary>Completes when a shutdown is requested or the Raft host has ended.</summary>
    public Task Ended => EndedAsync();

    public Task Loaded => _host.Startup.Loaded;

    /// <summary>The ticks of Raft's clock so far.</summary>
    public long Ticks => Volatile.Read(ref _ticks);

    public TimeSpan DiskWait => _host.Replica.Steps.DiskWait;

    public bool MustFinishStop => _cleanStop.MustFinish;

    /// <summary>Validates the options without touching the data directory.</summary>
    /// <exception cref="ConfigurationException">A node would not start with them, or form no cluster.</exception>
    public static void Check(ServerOptions options)
    {
        ConfigurationErrors errors = new();
        CommandTable table = new(Commands);
        CommandTable shared = ProxyCommands.RemoveFrom(table);
        errors.Try(() => ConfiguredUsers.Load(new UserDirectory(shared, options.Security), options));
        errors.Try(() => RenamedCommands.BuildTable(table, options.Security.RenamedCommands));
        errors.Try(() => CheckTls(options));
        if (options is { Port: 0, Tls.Port: 0, UnixSocket: "" })
        {
            errors.Add(new ConfigurationException("the configuration", 0, "port 0",
                "there is no way in: set port, tls-port or unixsocket"));
        }

        errors.ThrowIfAny();
    }

    public async Task StartAsync()
    {
        _host.Open();
        _frontend.LimitClients();
        if (_host.Startup.WouldFormAlone)
        {
            await StartAloneAsync().ConfigureAwait(false);
            return;
        }

        _host.Membership.Prepare();
        await WaitUntilLoadedAsync().ConfigureAwait(false);
        _frontend.Listener.Open();
        _host.Membership.Start();
        _frontend.Start(); // modules open their own ports
        _frontend.Listener.StartAccepting();
    }

    public async Task StopAsync()
    {
        TimeSpan limit = _skipsTransfer ? TimeSpan.Zero : _options.ShutdownTimeout;
        await _cleanStop.RunAsync(limit, saves: !_skipsSave).ConfigureAwait(false);
    }

    public void Disconnect()
    {
        _frontend.Listener.Dispose();
        foreach (ClientConnection client in _clients.InAnyOrder)
            client.End(ConnectionState.Killed);
    }

    public ValueTask DisposeAsync()
    {
        _frontend.Listener.Dispose();
        _host.Membership.Dispose();
        _frontend.Dispose();
        _host.Dispose();
        return ValueTask.CompletedTask;
    }

    public static CommandContext CreateEmptyState() => State.New(new ServerOptions(ModuleList.All)).Context;

    /// <summary>Creates a node that has no connections to peers or clients, for offline tools.</summary>
    public static (RaftHost Host, CommandContext State) CreateIsolated(ServerOptions options, ILoggerFactory loggers)
    {
        State state = State.New(options);

        // When a script calls a node-local command such as INFO, the reply is recorded in the log, and a replay uses
        // the recorded reply. The error below is used only if the log has no such record.
        Scripts.Of(state.Context).NodeLocalHandlers = static command => command is LocalCommand { RunsInScripts: true }
            ? static (_, reply) => reply.Error("ERR the node is being recovered") : null;
        TransportDialer refuseToDial = (_, _) => throw new IOException("this node is isolated");
        RaftHost host = new(options, state.Context, state.Users, refuseToDial, loggers, isOffline: true);
        return (host, state.Context);
    }

    private static void CheckTls(ServerOptions options)
    {
        // A starting node only warns of a certificate that peers would reject, but no cluster of several can form.
        using TlsEndpoint tls = new(options, NullLogger.Instance);
        int founders = options.Raft.BootstrapName?.Count ?? options.Raft.Bootstrap.Count; // 0 if formed by commands
        bool expectsPeers = !options.Raft.FormsAlone && founders != 1;
        if (expectsPeers && tls.PeerFault is { } fault)
            throw new ConfigurationException("the configuration", 0, "tls-*", $"No cluster can form: {fault}");
    }

    /// <summary>Forms a cluster of this node alone, unless its files or a caller show that it has had one.</summary>
    private async Task StartAloneAsync()
    {
        FoundingGate gate = new(_host.Membership);
        _host.Status.Founding = gate;
        try
        {
            _frontend.Listener.Open();
            _frontend.Start();
            _frontend.Listener.StartAccepting();
            string? obstacle = _host.Startup.FindFormerMember();
            if (obstacle is null
                && await _host.Membership.ListenForFormerMembersAsync().ConfigureAwait(false) is { } caller)
            {
                obstacle = $"The node at {caller} takes this one for a member of its cluster, so this one forms none "
                    + "of its own. Send it RAFT.CLUSTER JOIN, or RAFT.CLUSTER INIT if that cluster is unrelated";
            }

            if (obstacle is null)
            {
                _host.Startup.FormAlone();
                _host.Membership.Prepare();
            }
            else
            {
                _host.Startup.RefuseToForm(obstacle);
            }

            _host.Membership.Start();
            await WaitUntilLoadedAsync().ConfigureAwait(false);
        }
        finally
        {
            _host.Status.Founding = null;
            gate.End();
        }
    }

    /// <summary>
    /// Applications send requests as soon as they can connect, because a Redis with little data is ready by then. So a
    /// node in its place gets time to become ready first.
    /// </summary>
    private Task WaitUntilLoadedAsync() => _options.Raft.FormsAlone
        ? Task.WhenAny(Loaded, _host.Ended, Platform.Delay(_options.Raft.ForwardingTimeout)) : Task.CompletedTask;

    private void RequestShutdown(bool skipsTransfer, bool skipsSave)
    {
        _skipsSave = skipsSave;
        _skipsTransfer = skipsTransfer;
        _cleanStop.AbandonsBusyScript = true; // the BUSY error offers SHUTDOWN NOSAVE as the way out
        _shutdownRequested.TrySetResult();
    }

    private async Task EndedAsync()
    {
        Task first = await Task.WhenAny(_shutdownRequested.Task, _host.Ended).ConfigureAwait(false);
        await first.ConfigureAwait(false); // rethrows the host's failure
    }

    /// <summary>The parts of a node that need no connections.</summary>
    internal sealed record State(CommandTable Table, UserDirectory Users, UserEntries UserEntries,
        CommandContext Context)
    {
        public static State New(ServerOptions options)
        {
            CommandTable table = new(Commands);
            UserDirectory users = new(ProxyCommands.RemoveFrom(table), options.Security);
            ConfiguredUsers.Load(users, options);
            UserEntries userEntries = new(users);
            // Log entries can also contain internal commands, which clients cannot call.
            CommandTable logCommands =
                new([.. users.Table.Commands, .. userEntries.Rows, .. RefusalCommand.Rows, .. FenceCommands.Rows,
                    LastIdCommand.Row, UnblockEntry.CreateRow(ClientCommands.Unblock)]);
            CommandContext context = EngineState.Create(logCommands, users.Replicated, AddHostState);
            return new State(table, users, userEntries, context);
        }

        /// <summary>Registers the entry kinds and snapshot parts of the host and the modules.</summary>
        private static void AddHostState(CommandContext context)
        {
            context.Version = GroupVersion.Oldest;
            context.State.SnapshotParts.Add(DataReplacement.Of(context));
            context.State.EntryKinds[EntryPayload.Skip] = new EntryKind(static _ => { }); // Raft.Storage handles it
            GroupOptionState groupOptions = GroupOptionState.Of(context);
            context.State.SnapshotParts.Add(groupOptions);
            context.State.EntryKinds[EntryPayload.GroupOptions] = new EntryKind(groupOptions.ApplyLegacy);
            context.State.EntryKinds[EntryPayload.OptionChanges] = new EntryKind(groupOptions.Apply);
            foreach (ServerModule module in ModuleList.All)
                module.AddState(context);

            context.State.SnapshotParts.Add(ClusterOrigins.Of(context));
            context.State.SnapshotParts.Add(PopReplies.Of(context));
            context.State.SnapshotParts.Add(new AppliedProposalsPart(AppliedProposalsPart.Of(context)));
        }
    }
}
