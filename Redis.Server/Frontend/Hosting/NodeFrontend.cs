using Microsoft.Extensions.Logging;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Commands;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Connections;
using Redis.Server.Frontend.Eviction;
using Redis.Server.Frontend.Info;
using Redis.Server.Frontend.Logging;
using Redis.Server.Frontend.Memory;
using Redis.Server.Frontend.Peers;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Hosting;

/// <summary>
/// Creates everything between a node's sockets and Raft: the services for clients, the local commands, the modules and
/// the listener.
/// </summary>
internal sealed class NodeFrontend : IDisposable
{
    private readonly ServerOptions _options;
    private readonly ILogger _logger;
    private readonly AccessComparison _access;
    private readonly AccessWarnings _accessWarnings;
    private readonly LoginVerifier _loginVerifier;
    private readonly TlsEndpoint _tls;
    private readonly NodeHealth _health;
    private readonly ClientMaintenance _maintenance;
    private readonly SlotIndexer _slotIndexer;
    private readonly InvalidationRelay _relay;
    private readonly TrackingLimit _trackingLimit;
    private readonly Evictor _keyEvictor;
    private readonly UsageExchange _keyUsage;
    private readonly TimeAboveLimit _aboveLimit;
    private readonly FreezeDetector _freezes;
    private readonly MetricRegistry _metrics;
    private readonly IModuleService[] _modules;

    public NodeFrontend(ModuleContext node, IEnumerable<ServerModule> modules, UserEntries userEntries,
        Action<bool> requestShutdown)
    {
        (ServerOptions options, CommandTable commands, CommandContext context, IGroupView group, IProposer proposer,
            IReadBarrier readBarrier, IRequestSubmitter submitter, ServerApplyLoop applyLoop,
            NodeStatus nodeStatus, NodeCapacity capacity, ClusterMembership membership, INodeControl control,
            NodeClient nodeClient, TlsEndpoint tls, UserDirectory users, ClientRegistry clients, CommandMeter meter,
            ModuleHooks hooks, ILoggerFactory loggers, _) = node;
        Databases databases = context.Databases;
        Scripts scripts = Scripts.Of(context);
        Channels channels = applyLoop.Observers.Channels;
        Invalidations invalidations = applyLoop.Observers.Invalidations;
        _options = options;
        _logger = loggers.CreateLogger<NodeFrontend>();
        _metrics = hooks.Metrics;
        if (nodeClient.LacksTls)
            _logger.LogWarning("This node cannot form a cluster with others: {Advice}", NodeClient.TlsAdvice);

        // Logins of clients and of other nodes
        _access = new AccessComparison(group, nodeStatus, nodeClient, users, options,
            loggers.CreateRaftLogger<AccessComparison>());
        _tls = tls;
        _health = node.Health;
        _accessWarnings = new AccessWarnings(node, _logger);
        _loginVerifier = new LoginVerifier(readBarrier, nodeStatus, clients);
        Authenticator logins = new(group, users, _loginVerifier, new NodeLogin(options.Raft, users), _access,
            new PeerRefusalLog(options, () => Platform.TickCount, _logger));
        PeerAuthenticator peerLogins = new(options, readBarrier, applyLoop, nodeStatus, users, logins, meter);
        PeerAcceptor peers = new(options, group, control, nodeStatus, membership, users, peerLogins, hooks, _logger);

        // Services for clients, and limits on memory
        ReportedRole role = new(options, context, channels, group, applyLoop, nodeStatus, clients, hooks);
        SubscriptionBarrier subscriptions = new(group, proposer, readBarrier, applyLoop, nodeStatus, context, channels,
            clients, options.Raft);
        GroupClients groupClients = new(group, applyLoop, nodeClient, clients, options.Raft);
        _relay = new InvalidationRelay(
            applyLoop, nodeClient, groupClients, group, readBarrier, clients, invalidations, options.Raft);
        _trackingLimit = new TrackingLimit(options, context, applyLoop, capacity.Heap);
        ClientEviction clientEviction = new(clients, options, _logger);
        capacity.Heap.Add(() => clientEviction.HasLargeBuffers, clientEviction.FreeMemory);
        TlsMemory? tlsMemory = ResidentLimit.OfProcess is { } resident
            ? new TlsMemory(resident, () => clients.EncryptedCount, clientEviction.CloseEncrypted, _logger) : null;
        _keyEvictor = new Evictor(
            context, group, proposer, applyLoop, clients.Pause, options.Data.Eviction, capacity, tlsMemory);
        _keyUsage = new UsageExchange(context, groupClients, applyLoop, nodeClient, options);
        _aboveLimit = new TimeAboveLimit(context.Budget);
        _slotIndexer = new SlotIndexer(databases, applyLoop, hooks);
        Drain = new ClientDrain(applyLoop, clients, hooks);
        _freezes = nodeStatus.Freezes;
        ClientEvents events =
            new(options, databases, channels, invalidations, group, applyLoop, users, clients, role, _freezes);
        _maintenance = new ClientMaintenance(clients, subscriptions, role,
            () => meter.Sampler.Sample(clients.Traffic, meter.Statistics.Processed, capacity.UsedMemory),
            clientEviction, () => tlsMemory?.Check(capacity.UsedMemory, _keyEvictor.EnforcedMaxMemory), events,
            options);
        events.Subscribe();

        // Modules. They set their hooks here, so hooks.Router and hooks.CommandFamilies are read only afterwards.
        _modules = [.. modules.Select(module => module.Attach(node)).OfType<IModuleService>()];
        applyLoop.Router = hooks.Router;
        foreach (IModuleService module in _modules)
            group.StateChanged += change => module.OnLeaderChanged(change);

        // INFO and the local commands
        MemoryInfo memoryInfo = new(options, databases, scripts, group, capacity, clients, meter);
        ReplicationInfo replicationInfo = new(options, context, group, applyLoop, nodeStatus, hooks, role);
        StatisticsInfo statistics =
            new(databases, scripts, channels, invalidations, users, clients, meter, hooks, _aboveLimit);
        RaftInfoSection raftInfo = new(options, databases, group, control, applyLoop,
            nodeStatus, _health.Warnings, meter, hooks, context.State.Changes);
        ServerInfo info = new(options, databases, invalidations, group, applyLoop, control.Snapshots,
            nodeStatus, control, clients, meter, hooks, role, memoryInfo, statistics, replicationInfo, raftInfo);
        ClientCommands clientCommands =
            new(group, proposer, applyLoop, users, clients, hooks, groupClients, _relay, _keyUsage);
        NodeClock clock = new(context, group);
        applyLoop.Observers.NodeClock = clock.Next;
        HealthCommand healthCommand = new(membership, options.Raft, clients);
        ConfigCommands config = new(options, context, group, control, users, clients, meter, nodeStatus, _aboveLimit,
            new UserSnapshots(users, applyLoop, control));
        LocalHandlers handlers = new(context.Table,
        [
            clientCommands, healthCommand, config, .. hooks.CommandFamilies,
            new ConnectionCommands(options, context, scripts, group, applyLoop, users, logins, hooks, role,
                subscriptions),
            new TrackingCommands(options, invalidations, clients, hooks, groupClients, _relay),
            new SubscribeCommands(context, group, subscriptions),
            new MonitorCommands(meter),
            new PubSubCommands(context, channels, group),
            new ServerCommands(scripts, group, control, role, info, replicationInfo, clock, requestShutdown),
            new SaveCommands(group, control.Snapshots),
            new SlowLogCommands(meter),
            new LatencyCommands(options, commands, meter),
            new HotKeysCommands(meter, hooks),
            new MemoryCommands(databases, scripts, memoryInfo),
            new AclCommands(commands, users),
            new AclLogCommand(users),
            new AclFileCommands(options, users, _logger),
            new CommandCommands(commands, context),
            new ClusterCommands(options, databases, group, applyLoop, nodeStatus, hooks, role, _slotIndexer),
            new RaftCommands(options, group, control, nodeStatus, membership),
            new BootstrapCommand(membership, nodeStatus),
            new CompareCommand(group, control),
            new HeldCommand(group, nodeStatus, control.Holds, applyLoop),
            new MemberCommands(options, group, membership, nodeClient, hooks, Drain, clientCommands),
            new NodeShutdownCommand(group, membership, control),
            new AccessCommand(_access, users, options, control),
            new RaftConfigCommand(config),
            new WaitCommands(group, applyLoop, hooks),
        ]);

        // Let scripts call commands that describe this node, such as INFO.
        scripts.NodeLocalHandlers = command => handlers.Find(command)?.InScript is { } answer ? answer.Invoke : null;

        PipelineContext connections = new(
            new(options, commands, handlers, context, applyLoop, users, clients, meter, hooks, group, _logger),
            readBarrier, submitter, control, nodeStatus, capacity, userEntries, logins, peers, subscriptions);
        Listener = new Listener(options, control, nodeStatus, hooks, _logger,
            new ClientAcceptor(connections, tls, tlsMemory, healthCommand.Reply));
    }

    /// <summary>The commands that the client's node handles itself.</summary>
    public static IEnumerable<Command> LocalRows =>
    [
        .. ConnectionCommands.Rows, .. ClientCommands.Rows, .. SubscribeCommands.Rows, .. MonitorCommands.Rows,
        .. PubSubCommands.Rows, .. ServerCommands.Rows, .. SaveCommands.Rows, .. ConfigCommands.Rows,
        .. SlowLogCommands.Rows, .. LatencyCommands.Rows, .. HotKeysCommands.Rows,
        .. MemoryCommands.Rows, .. AclCommands.Rows, .. CommandCommands.Rows, .. ClusterCommands.Rows,
        .. RaftCommands.Rows, .. BootstrapCommand.Rows, .. HealthCommand.Rows, .. CompareCommand.Rows,
        .. MemberCommands.Rows, .. NodeShutdownCommand.Rows, .. AccessCommand.Rows, .. HeldCommand.Rows,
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
        _accessWarnings.OnTick();
        _tls.Start();
        _health.Start();
        _maintenance.Start();
        Array.ForEach(_modules, module => module.Start());
    }

    /// <summary>Called at each tick of the Raft clock.</summary>
    public void OnTick()
    {
        _freezes.OnTick(_options.Data.OnceRetention);
        _slotIndexer.Tick();
        _loginVerifier.OnTick();
        _accessWarnings.OnTick();
        _relay.OnTick();
        _trackingLimit.OnTick();
        _keyEvictor.OnTick();
        _keyUsage.OnTick();
        _aboveLimit.OnTick();
        Array.ForEach(_modules, module => module.Tick());
    }

    public void Dispose()
    {
        Array.ForEach(_modules, module => module.Dispose());
        _metrics.Dispose();
        _access.Dispose();
        _tls.Dispose();
        _health.Dispose();
        _maintenance.Dispose();
    }
}
