using Microsoft.Extensions.Logging;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Commands;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Connections;
using Redis.Server.Frontend.Info;
using Redis.Server.Frontend.Logging;
using Redis.Server.Frontend.Peers;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Hosting;

/// <summary>
/// Creates everything between a node's sockets and its consensus: the services for clients, the local commands, the
/// modules and the listener. Each of them is created here, once, with the parts that it uses.
/// </summary>
internal sealed class NodeFrontend : IDisposable
{
    private readonly ServerOptions _options;
    private readonly ILogger _logger;
    private readonly AccessComparison _access;
    private readonly CertificateExpiryMonitor _certificates;
    private readonly ClientMaintenance _maintenance;
    private readonly SlotIndexer _slotIndexer;
    private readonly InvalidationRelay _relay;
    private readonly MetricRegistry _metrics;
    private readonly IModuleService[] _modules;

    public NodeFrontend(ModuleContext node, IEnumerable<ServerModule> modules, UserEntries userEntries,
        Action<bool> requestShutdown)
    {
        (ServerOptions options, CommandTable commands, CommandContext context, Consensus consensus,
            NodeStatus nodeStatus, NodeCapacity capacity, ClusterMembership membership, INodeControl control,
            NodeClient nodeClient, TlsEndpoint tls, UserDirectory users, ClientRegistry clients, CommandMeter meter,
            ModuleHooks hooks, ILoggerFactory loggers) = node;
        ServerApplyLoop applyLoop = consensus.ApplyLoop;
        (Databases databases, Scripts scripts) = (context.Databases, Scripts.Of(context));
        (Channels channels, Invalidations invalidations) =
            (applyLoop.Observers.Channels, applyLoop.Observers.Invalidations);
        (_options, _logger, _metrics) = (options, loggers.CreateLogger<NodeFrontend>(), hooks.Metrics);
        if (users is { UsesFile: true, AllowsAnonymous: true } && options.Security.RequirePass.Length > 0)
        {
            _logger.LogWarning(
                "requirepass has no effect beside aclfile {File}, where the default user has no password",
                options.Security.AclFile);
        }

        _access = new AccessComparison(consensus, nodeStatus, nodeClient, users, options,
            loggers.CreateRaftLogger<AccessComparison>());
        _certificates = new CertificateExpiryMonitor(() => tls.CertificateExpiries,
            loggers.CreateLogger<CertificateExpiryMonitor>());
        Authenticator logins = new(consensus, nodeStatus, users, new NodeLogin(options.Raft, users), _access,
            new PeerRefusalLog(options, () => Platform.TickCount, _logger));
        PeerAcceptor peers =
            new(options, consensus, applyLoop, nodeStatus, membership, users, logins, meter, hooks, _logger);

        ReportedRole role = new(options, context, channels, consensus, applyLoop, nodeStatus, clients, hooks);
        SubscriptionBarrier barrier = new(consensus, applyLoop, nodeStatus, context, channels, options.Raft);
        GroupClients group = new(consensus, applyLoop, nodeClient, clients, options.Raft);
        _relay = new InvalidationRelay(applyLoop, nodeClient, group, clients, invalidations, options.Raft);
        _slotIndexer = new SlotIndexer(databases, applyLoop, hooks);
        Drain = new ClientDrain(applyLoop, clients, hooks);
        _maintenance = new ClientMaintenance(clients, barrier, role,
            () => meter.Sampler.Sample(clients.Traffic, meter.Statistics.Processed, capacity.UsedMemory), options,
            _logger);
        ClientEvents events =
            new(options, databases, channels, invalidations, consensus, applyLoop, users, clients, role);
        events.Subscribe();

        _modules = [.. modules.Select(module => module.Attach(node)).OfType<IModuleService>()];
        foreach (IModuleService module in _modules)
            consensus.StateChanged += change => module.OnLeaderChanged(change);

        MemoryInfo memoryInfo = new(options, databases, scripts, consensus, capacity, clients, meter);
        ReplicationInfo replicationInfo = new(options, context, consensus, applyLoop, nodeStatus, hooks, role);
        StatisticsInfo statistics = new(databases, scripts, channels, invalidations, users, clients, meter, hooks);
        RaftInfoSection raftInfo = new(options, databases, consensus, applyLoop, consensus.Replica.Snapshots,
            nodeStatus, membership, meter, hooks);
        ServerInfo info = new(options, databases, invalidations, consensus, applyLoop, consensus.Replica.Snapshots,
            nodeStatus, control, clients, meter, hooks, role, memoryInfo, statistics, replicationInfo, raftInfo);
        ClientCommands clientCommands = new(consensus, applyLoop, users, clients, hooks, group, _relay);
        HealthCommand health = new(membership);
        LocalHandlers handlers = new(context.Table,
        [
            clientCommands, health, .. hooks.CommandFamilies,
            new ConnectionCommands(options, context, scripts, consensus, applyLoop, users, logins, hooks, role,
                barrier),
            new TrackingCommands(options, invalidations, clients, hooks, group, _relay),
            new SubscribeCommands(context, consensus, nodeStatus, users, barrier),
            new MonitorCommands(meter),
            new PubSubCommands(context, channels, consensus),
            new ServerCommands(scripts, consensus, role, info, replicationInfo, requestShutdown),
            new SaveCommands(consensus, consensus.Replica.Snapshots, nodeStatus),
            new ConfigCommands(options, databases, control, users, clients, meter),
            new SlowLogCommands(meter),
            new LatencyCommands(options, commands, meter),
            new HotKeysCommands(meter, hooks),
            new MemoryCommands(databases, scripts, memoryInfo),
            new AclCommands(commands, users),
            new AclLogCommand(users),
            new AclFileCommands(options, users, _logger),
            new CommandCommands(commands),
            new ClusterCommands(options, databases, consensus, applyLoop, nodeStatus, hooks, role, _slotIndexer),
            new RaftCommands(options, consensus, nodeStatus, membership),
            new BootstrapCommand(membership),
            new CompareCommand(consensus, nodeStatus),
            new MemberCommands(options, consensus, membership, nodeClient, hooks, Drain, clientCommands),
            new NodeShutdownCommand(consensus, nodeStatus, membership, control),
            new AccessCommand(_access),
            new RaftConfigCommand(options, users),
            new WaitCommands(consensus, applyLoop, hooks),
        ]);

        // Let scripts call commands that describe this node, such as INFO.
        scripts.NodeLocalHandlers = command => handlers.Find(command)?.InScript is { } answer ? answer.Invoke : null;

        ConnectionContext connections = new(options, commands, handlers, context, consensus, nodeStatus, capacity,
            users, userEntries, logins, peers, clients, meter, hooks, _logger);
        Listener = new Listener(options, consensus, hooks, _logger, new ClientAcceptor(connections, tls, health.Reply));
    }

    /// <summary>The commands that the client's node handles itself.</summary>
    public static IEnumerable<Command> LocalRows =>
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

    public Listener Listener { get; }

    public ClientDrain Drain { get; }

    /// <summary>Caps maxclients by the limit of open files.</summary>
    public void LimitClients() => _ = new MaxClientsLimit(_options, OpenFiles.RaiseLimit(), OpenFiles.Count, _logger);

    /// <summary>Starts the background work, once the node listens.</summary>
    public void Start()
    {
        _access.Start();
        _certificates.Start();
        _maintenance.Start();
        Array.ForEach(_modules, module => module.Start());
    }

    /// <summary>Called at each tick of the Raft clock.</summary>
    public void OnTick()
    {
        _slotIndexer.Tick();
        _relay.OnTick();
        Array.ForEach(_modules, module => module.Tick());
    }

    public void Dispose()
    {
        Array.ForEach(_modules, module => module.Dispose());
        _metrics.Dispose();
        _access.Dispose();
        _certificates.Dispose();
        _maintenance.Dispose();
    }
}
