using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Raft.Core;
using Raft.Storage;
using Redis.Server.Engine.Scripting;

namespace Redis.Server;

/// <summary>
/// The composition root of a node: creates the engine's state, the Raft host, the listener and the modules, and starts
/// and stops them in order.
/// </summary>
internal sealed class Node : INode
{
    /// <summary>The levels of redis.log: debug, verbose, notice, warning.</summary>
    private static readonly LogLevel[] ScriptLogLevels = [LogLevel.Trace, LogLevel.Debug, LogLevel.Information,
        LogLevel.Warning];

    private readonly ServerOptions _options;
    private readonly ILogger _logger;
    private readonly RaftHost _host;
    private readonly AccessComparison _access;
    private readonly CertificateExpiryMonitor _certificates;
    private readonly Listener _listener;
    private readonly CleanStop _cleanStop;
    private readonly ClientMaintenance _clientMaintenance;
    // As of the previous Raft state change: whether this node was the leader, and whether it knew of any leader.
    private bool _wasLeader;
    private bool _knewLeader;

    // Whether the requested shutdown stops the node without first transferring its leadership.
    private volatile bool _skipsTransfer;
    private readonly MetricRegistry _metrics;
    private readonly IModuleService[] _modules;
    private readonly Completion _ended = new();

    public Node(ServerOptions options, ILoggerFactory loggers, LogSink? sink)
    {
        _options = options;
        State state = State.New(options);
        UserDirectory users = state.Users;
        CommandContext context = Context = state.Context;
        options.Table.OnApply(
            option => option.Name == "requirepass", _ => ConfiguredUsers.Reconfigure(users, options.Security));
        ILogger scriptLog = loggers.CreateLogger<Scripts>();
        Scripts.Of(context).Log = (level, text) => scriptLog.Log(ScriptLogLevels[level], "{Text}", text);
        TlsEndpoint tls = new(options, loggers.CreateLogger<TlsEndpoint>());
        TransportDialer dial = (address, cancellation) =>
            tls.DialAsync(address, options.Raft.ConnectionTimeout, options.PeersUseTls, cancellation);
        _host = new RaftHost(options, context, users, dial, loggers);
        // As in Redis, each log line shows the node's role: M for master, S for replica.
        _host.Consensus.StateChanged += change => sink?.Role = change.Role == RaftRole.Leader ? 'M' : 'S';
        _logger = loggers.CreateLogger<Node>();
        if (users is { UsesFile: true, AllowsAnonymous: true } && options.Security.RequirePass.Length > 0)
        {
            _logger.LogWarning(
                "requirepass has no effect beside aclfile {File}, where the default user has no password",
                options.Security.AclFile);
        }

        _access = new AccessComparison(_host.Consensus, _host.Admission, _host.Self, _host.NodeClient, users,
            options, loggers.CreateRaftLogger<AccessComparison>());
        _certificates = new CertificateExpiryMonitor(() => tls.CertificateExpiries,
            loggers.CreateLogger<CertificateExpiryMonitor>());
        CommandTable commands = RenamedCommands.BuildTable(state.Table, options.Security.RenamedCommands);
        ClientServices services = new()
        {
            Options = options,
            Commands = commands,
            Tls = tls,
            Users = users,
            UserEntries = state.UserEntries,
            Host = _host,
            Databases = context.Databases,
            Channels = Observers.Channels,
            Clients = new ClientRegistry(_host.Membership.Instance),
            Scripts = Scripts.Of(context),
            Invalidations = Observers.Invalidations,
            Access = _access,
            Membership = _host.Membership,
            Context = context,
            Loggers = loggers,
            Logger = loggers.CreateLogger<ClientServices>(),
            RequestShutdown = RequestShutdown,
        };
        // Let scripts call commands that describe this node, such as INFO.
        Scripts.Of(context).NodeLocalHandlers = command => (command as LocalCommand)?.InScript is { } answer
            ? (args, reply) => answer(services, args, reply) : null;
        users.Deleted += user => _host.ApplyLoop.Post(() => DisconnectClientsOf(user, services));
        users.Changed += (user, _) => _host.ApplyLoop.Post(() => DisconnectSubscribersOf(user, services));
        _listener = new Listener(services);
        _cleanStop =
            new CleanStop(_host, _listener, services.Drain, Scripts.Of(context).Monitor, options.Raft, _logger);
        _host.Ticked += services.SlotIndexer.Tick;
        _host.Ticked += InvalidationRelay.Of(services).OnTick;
        if (options.Raft.FormsAlone)
            _host.Ticked += _host.Startup.WarnIfNotAlone;
        _clientMaintenance = new ClientMaintenance(
            services.Clients, services.SubscriptionBarrier, services.Role, services.Sampler.Sample, options,
            services.Logger);
        Observers.Invalidations.FindClient = id => services.Clients.Find(id)?.ApplySide;
        Observers.Invalidations.EnforceLimit(options.TrackingTableMaxKeys);
        options.Table.Changed += _ =>
            _host.ApplyLoop.Post(() => Observers.Invalidations.EnforceLimit(options.TrackingTableMaxKeys));
        NotifyAsConfigured(context, options);
        _host.Consensus.StateChanged += change => OnLeaderChanged(services, change);
        _metrics = services.Metrics;
        _modules = [.. options.Modules.Select(module => module.Attach(services)).OfType<IModuleService>()];
        foreach (IModuleService module in _modules)
        {
            _host.Ticked += module.Tick;
            _host.Consensus.StateChanged += change => module.OnLeaderChanged(change);
        }
    }

    /// <summary>All commands that clients can call: replicated, node-local, and those of the modules.</summary>
    public static IEnumerable<Command> Commands =>
        [.. ReplicatedCommands.Rows, .. LocalRows, .. ModuleList.All.SelectMany(module => module.Commands)];

    public RaftHost Host => _host;

    /// <summary>The replicated state.</summary>
    public CommandContext Context { get; }

    public LocalObservers Observers => _host.ApplyLoop.Observers;

    /// <summary>Completes when a shutdown is requested or the Raft host has ended.</summary>
    public Task Ended => EndedAsync();

    public Task Loaded => _host.Startup.Loaded;

    /// <summary>The commands that the client's node handles itself.</summary>
    private static IEnumerable<Command> LocalRows =>
    [
        .. ConnectionCommands.Rows, .. ClientCommands.Rows, .. SubscribeCommands.Rows, .. MonitorCommands.Rows,
        .. PubSubCommands.Rows, .. ServerCommands.Rows, .. SaveCommands.Rows, .. ConfigCommands.Rows,
        .. SlowLogCommands.Rows, .. LatencyCommands.Rows, .. HotKeysCommands.Rows,
        .. MemoryCommands.Rows, .. AclCommands.Rows, .. CommandCommands.Rows, .. ClusterCommands.Rows,
        .. RaftCommands.Rows, .. BootstrapCommand.Rows, .. HealthCommand.Rows, .. CompareCommand.Rows,
        .. MemberCommands.Rows, .. NodeShutdownCommand.Rows, .. AccessCommand.Rows,
        .. RaftConfigCommand.Rows, .. RefusedCommands.Rows,
        .. TransactionControl.Rows, .. WaitCommands.Rows,
    ];

    /// <summary>
    /// Called when an ACL user has changed. Disconnects the user's clients that are subscribed to a channel that is no
    /// longer permitted, because the ACL is not checked for each message. A lagging node may also have admitted a
    /// subscriber or monitor without a password although the cluster already required one. Such a client is
    /// disconnected too.
    /// </summary>
    private static void DisconnectSubscribersOf(AclUser user, ClientServices services)
    {
        foreach (ClientConnection client in services.Clients.All.Where(
            client => client.Session.User == user && client.ApplySide.ReceivesPushes))
        {
            bool hasForbiddenChannel = Enum.GetValues<SubscriptionKind>().Any(kind =>
                client.ApplySide.Subscriptions.NamesOf(kind)
                    .Any(name => !user.Rights.AllowsChannel(name, isPattern: kind == SubscriptionKind.Pattern)));
            if (hasForbiddenChannel || services.Users.Replicated.LocksOut(client.Session.AdmittedAt))
                client.Kill();
        }
    }

    /// <summary>
    /// Disconnects the clients of a deleted user. Each client first gets its pending reply, because one of them may be
    /// waiting for the reply to its own ACL DELUSER.
    /// </summary>
    private static void DisconnectClientsOf(AclUser user, ClientServices services)
    {
        foreach (ClientConnection client in services.Clients.All.Where(client => client.Session.User == user))
            client.OnUserDeleted();
    }

    /// <summary>Validates the options without touching the data directory.</summary>
    /// <exception cref="ConfigurationException">A node would not start with them.</exception>
    public static void Check(ServerOptions options)
    {
        ConfigurationErrors errors = new();
        CommandTable table = new(Commands);
        errors.Try(() => ConfiguredUsers.Load(new UserDirectory(table, options.Security), options));
        errors.Try(() => RenamedCommands.BuildTable(table, options.Security.RenamedCommands));
        errors.Try(() => _ = new TlsEndpoint(options, NullLogger.Instance));
        if (options is { Port: 0, Tls.Port: 0, UnixSocket: "" })
        {
            errors.Add(new ConfigurationException("the configuration", 0, "port 0",
                "there is no way in: set port, tls-port or unixsocket"));
        }

        errors.ThrowIfAny();
    }

    /// <summary>Creates a node that has no connections to peers or clients, for offline tools.</summary>
    public static (RaftHost Host, CommandContext State) CreateIsolated(ServerOptions options, ILoggerFactory loggers)
    {
        State state = State.New(options);

        // When a script calls a node-local command such as INFO, the reply is recorded in the log, and a replay uses
        // the recorded reply. The error below is used only if the log has no such record.
        Scripts.Of(state.Context).NodeLocalHandlers = static command => command is LocalCommand { InScript: not null }
            ? static (_, reply) => reply.Error("ERR the node is being recovered") : null;
        return (new RaftHost(options, state.Context, state.Users,
            (_, _) => throw new IOException("this node is isolated"), loggers), state.Context);
    }

    public async Task StartAsync()
    {
        _host.Open(_options.Raft.FormsAlone);
        _host.Membership.Prepare();
        // Creating this object caps maxclients by the limit of open files.
        _ = new MaxClientsLimit(_options, OpenFiles.RaiseLimit(), OpenFiles.Count, _logger);
        if (_options.Raft.FormsAlone)
        {
            // Applications start as soon as the port opens, when a Redis is ready unless it has much data to load.
            await Task.WhenAny(Loaded, _host.Ended, Platform.Delay(_options.Raft.ProxyResponseTimeout))
                .ConfigureAwait(false);
        }

        _listener.Start();
        _host.Membership.Start();
        _access.Start();
        _certificates.Start();
        _clientMaintenance.Start();
        Array.ForEach(_modules, module => module.Start());
    }

    public async Task StopAsync()
    {
        TimeSpan limit = _skipsTransfer ? TimeSpan.Zero : _options.ShutdownTimeout;
        await _cleanStop.RunAsync(limit).ConfigureAwait(false);
    }

    public ValueTask DisposeAsync()
    {
        _listener.Dispose();
        _host.Membership.Dispose();
        Array.ForEach(_modules, module => module.Dispose());
        _metrics.Dispose();
        _access.Dispose();
        _certificates.Dispose();
        _clientMaintenance.Dispose();
        _host.Dispose();
        return ValueTask.CompletedTask;
    }

    private void RequestShutdown(bool isHurried)
    {
        _skipsTransfer = isHurried;
        _ended.TrySetResult();
    }

    /// <summary>
    /// Keeps keyspace notifications in line with notify-keyspace-events. Their observer is registered only while the
    /// option is set, so that they cost nothing otherwise.
    /// </summary>
    private void NotifyAsConfigured(CommandContext context, ServerOptions options)
    {
        KeyspaceNotifications notifications = new(Observers.Channels, () => options.Data.NotifyKeyspaceEvents);
        options.Table.Changed += _ => Apply();
        Apply();

        void Apply()
        {
            bool wanted = (options.Data.NotifyKeyspaceEvents & KeyspaceEventClasses.Channels) != 0;
            if (wanted && Observers.Channels.Notifications is null)
                context.Databases.AddObserver(notifications);
            else if (!wanted && Observers.Channels.Notifications is not null)
                context.Databases.RemoveObserver(notifications);

            Observers.Channels.Notifications = wanted ? notifications : null;
        }
    }

    /// <summary>
    /// When this node gains or loses leadership, disconnects the clients to which it has reported its old role (master
    /// or replica). When it loses track of the leader, it may miss writes, so it invalidates all client-side caches.
    /// This method runs under the consensus lock, so both actions are queued before any entry of the next leader.
    /// </summary>
    private void OnLeaderChanged(ClientServices services, in RaftChange change)
    {
        bool leads = change.Role == RaftRole.Leader;
        if (leads != _wasLeader)
            _host.ApplyLoop.Add(Work.Run(services.Role.DisconnectMisinformed));

        if (_knewLeader && change.Leader == 0)
            _host.ApplyLoop.Add(Work.Run(services.Invalidations.InvalidateAll));

        (_wasLeader, _knewLeader) = (leads, change.Leader != 0);
    }

    private async Task EndedAsync() =>
        await (await Task.WhenAny(_ended.Task, _host.Ended).ConfigureAwait(false)).ConfigureAwait(false);

    /// <summary>The parts of a node that need no connections.</summary>
    internal sealed record State(CommandTable Table, UserDirectory Users, UserEntries UserEntries,
        CommandContext Context)
    {
        public static State New(ServerOptions options)
        {
            CommandTable table = new(Commands);
            UserDirectory users = new(table, options.Security);
            ConfiguredUsers.Load(users, options);
            UserEntries userEntries = new(users);
            // Log entries can also contain internal commands, which clients cannot call.
            CommandTable logCommands =
                new([.. table.Commands, .. userEntries.Rows, .. RefusalCommand.Rows, UnblockEntry.Row]);
            CommandContext context = EngineState.Create(logCommands, users.Replicated, created =>
            {
                created.Version = GroupVersion.Oldest;
                created.State.SnapshotParts.Add(DataReplacement.Of(created));
                created.State.SnapshotParts.Add(GroupOptionState.Of(created));
                created.State.EntryKinds[EntryPayload.GroupOptions] = new EntryKind(GroupOptionState.Of(created).Apply);
                foreach (ServerModule module in options.Modules)
                    module.AddState(created);

                created.State.SnapshotParts.Add(new AppliedProposalsPart(AppliedProposalsPart.Of(created)));
            });
            return new State(table, users, userEntries, context);
        }
    }
}
