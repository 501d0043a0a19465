using Microsoft.Extensions.Logging;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Commands;
using Redis.Server.Frontend.Info;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Hosting;

/// <summary>Creates the classes that implement the commands which a client's node handles itself.</summary>
internal sealed class LocalFamilies(ModuleContext node, LoginServices logins, ClientServices services, ILogger logger)
{
    public static IEnumerable<Command> Rows =>
    [
        .. ConnectionCommands.Rows, .. ClientCommands.Rows, .. SubscribeCommands.Rows, .. MonitorCommands.Rows,
        .. PubSubCommands.Rows, .. ServerCommands.Rows, .. SaveCommands.Rows, .. ConfigCommands.Rows,
        .. SlowLogCommands.Rows, .. LatencyCommands.Rows, .. HotKeysCommands.Rows,
        .. MemoryCommands.Rows, .. AclCommands.Rows, .. CommandCommands.Rows, .. ClusterCommands.Rows,
        .. RaftCommands.Rows, .. BootstrapCommand.Rows, .. HealthCommand.Rows, .. CompareCommand.Rows,
        .. MemberCommands.Rows, .. NodeShutdownCommand.Rows, .. AccessCommand.Rows, .. HeldCommand.Rows,
        .. RaftConfigCommand.Rows, .. RefusedCommands.Rows, .. ProxyCommands.Rows,
        .. TransactionControl.Rows, .. WaitCommands.Rows,
    ];

    public HealthCommand Health { get; } = new(node.Membership);

    private Databases Databases => node.Engine.Databases;

    private Scripts Scripts => Scripts.Of(node.Engine);

    private LocalObservers Observers => node.ApplyLoop.Observers;

    /// <summary>Binds the rows to their classes, including those that the modules have added.</summary>
    public LocalHandlers CreateHandlers(Action<bool, bool> requestShutdown)
    {
        ClientCommands clients = new(node.Group, node.Proposer, node.ApplyLoop, node.Users, node.Clients, node.Hooks,
            services.GroupClients, services.Relay, services.KeyUsage, services.Pause);
        ConfigCommands config = new(node.Options, node.Engine, node.Group, node.Control, node.Users, node.Clients,
            node.Meter, node.Status, services.AboveLimit);
        return new LocalHandlers([.. node.Engine.Table.Commands, .. ProxyCommands.Rows],
        [
            clients, config, Health, .. node.Hooks.CommandFamilies, .. ForConnections(),
            .. WithInfo(requestShutdown), .. ForOperators(), .. ForCluster(clients, config),
        ]);
    }

    private object[] ForConnections() =>
    [
        new ConnectionCommands(node.Options, node.Engine, Scripts, node.Group, node.ApplyLoop, node.Users,
            logins.Authenticator, node.Hooks, services.Role, services.Subscriptions),
        new TrackingCommands(
            node.Options, Observers.Invalidations, node.Clients, node.Hooks, services.GroupClients, services.Relay),
        new SubscribeCommands(node.Engine, node.Group, services.Subscriptions, node.Hooks),
        new PubSubCommands(node.Engine, Observers.Channels, node.Group),
        new CommandCommands(node.Commands, node.Engine),
        new WaitCommands(node.Group, node.ApplyLoop, node.Hooks),
    ];

    private object[] WithInfo(Action<bool, bool> requestShutdown)
    {
        MemoryInfo memory = new(node.Options, Databases, Scripts, node.Group, node.Capacity, node.Clients, node.Meter,
            Observers.Channels.Ring);
        ReplicationInfo replication =
            new(node.Engine, node.Group, node.ApplyLoop, node.Status, node.Hooks, services.Role);
        StatisticsInfo statistics = new(Databases, Scripts, Observers.Channels, Observers.Invalidations, node.Users,
            node.Clients, node.Meter, node.Hooks, services.AboveLimit);
        RaftInfoSection raft = new(node.Options, Databases, node.Group, node.Control, node.ApplyLoop, node.Status,
            node.Health.Warnings, node.Meter, node.Hooks, node.Engine.State.Changes);
        ServerInfo info = new(node.Options, Databases, Observers.Invalidations, node.Group, node.ApplyLoop,
            node.Control.Snapshots, node.Status, node.Control, node.Clients, node.Meter, node.Hooks, services.Role,
            memory, statistics, replication, raft);
        NodeClock clock = new(node.Engine, node.Group);
        Observers.NodeClock = clock.Next;
        ServerCommands server =
            new(Scripts, node.Group, node.Control, services.Role, info, replication, clock, requestShutdown);
        return [server, new MemoryCommands(Databases, Scripts, memory)];
    }

    private object[] ForOperators() =>
    [
        new MonitorCommands(node.Meter),
        new SaveCommands(node.Group, node.Control.Snapshots),
        new SlowLogCommands(node.Meter),
        new LatencyCommands(node.Options, node.Commands, node.Meter),
        new HotKeysCommands(node.Meter, node.Hooks),
        new AclCommands(node.Commands, node.Users),
        new AclLogCommand(node.Users),
        new AclFileCommands(node.Options, node.Users, logger),
    ];

    private object[] ForCluster(ClientCommands clients, ConfigCommands config) =>
    [
        new ClusterCommands(node.Options, Databases, node.Group, node.ApplyLoop, node.Status, node.Hooks, services.Role,
            services.SlotIndexer),
        new RaftCommands(node.Options, node.Group, node.Control, node.Status, node.Membership),
        new BootstrapCommand(node.Membership, node.Status),
        new CompareCommand(node.Group, node.Control),
        new ProxyCommands(node.Membership, node.Group, node.ApplyLoop, node.Hooks, node.Clients, node.Engine,
            new MessageReplays(node.ApplyLoop, node.Options)),
        new HeldCommand(node.Group, node.Status, node.Control.Holds, node.ApplyLoop),
        new MemberCommands(
            node.Options, node.Group, node.Membership, node.NodeClient, node.Hooks, services.Drain, clients),
        new NodeShutdownCommand(node.Group, node.Membership, node.Control),
        new AccessCommand(logins.Comparison, node.Users, node.Options, node.Control),
        new RaftConfigCommand(config),
    ];
}
