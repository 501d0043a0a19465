using Microsoft.Extensions.Logging;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Connections;
using Redis.Server.Frontend.Peers;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Hosting;

/// <summary>
/// Creates everything between a node's sockets and Raft: the services for clients, the local commands, the modules and
/// the listener.
/// </summary>
internal sealed class NodeFrontend : IDisposable
{
    private readonly ModuleContext _node;
    private readonly ILogger _logger;
    private readonly LoginServices _logins;
    private readonly ClientServices _services;
    private readonly IModuleService[] _modules;

    public NodeFrontend(ModuleContext node, IEnumerable<ServerModule> modules, UserEntries userEntries,
        Action<bool, bool> requestShutdown)
    {
        _node = node;
        _logger = node.Loggers.CreateLogger<NodeFrontend>();
        if (node.NodeClient.LacksTls)
            _logger.LogWarning("This node cannot form a cluster with others: {Advice}", NodeClient.TlsAdvice);

        _logins = new LoginServices(node, _logger);
        _services = new ClientServices(node, _logger);

        // The modules set their hooks here, so Hooks.Router and Hooks.CommandFamilies are read only afterwards.
        _modules = [.. modules.Select(module => module.Attach(node)).OfType<IModuleService>()];
        node.ApplyLoop.Router = node.Hooks.Router;
        foreach (IModuleService module in _modules)
            node.Group.StateChanged += change => module.OnLeaderChanged(change);

        // Scripts, too, can call commands that describe this node, such as INFO.
        LocalFamilies families = new(node, _logins, _services, _logger);
        LocalHandlers handlers = families.CreateHandlers(requestShutdown);
        Scripts.Of(node.Engine).NodeLocalHandlers =
            command => handlers.Find(command)?.InScript is { } answer ? answer.Invoke : null;

        ConnectionContext connections = new(node.Options, node.Commands, handlers, node.Engine, node.ApplyLoop,
            node.Users, node.Clients, node.Meter, node.Hooks, node.Group, _logger);
        PipelineContext pipelines = new(node.Options, node.Commands, handlers,
            new EngineFacts(node.Engine, node.ApplyLoop), node.Users, node.Clients, node.Meter, node.Hooks, node.Group,
            _logger, node.ReadBarrier, node.Submitter, node.Control, node.Status, node.Capacity, userEntries,
            _logins.Authenticator, _logins.Peers, _services.Subscriptions);
        Listener = new Listener(node.Options, node.Control, node.Status, node.Hooks, _logger,
            new ClientAcceptor(connections, pipelines, node.Tls, _services.TlsMemory, families.Health.Reply));
    }

    public Listener Listener { get; }

    public ClientDrain Drain => _services.Drain;

    /// <summary>Caps maxclients by the limit of open files.</summary>
    public void LimitClients() =>
        _ = new MaxClientsLimit(_node.Options, OpenFiles.RaiseLimit(), OpenFiles.Count, _logger);

    /// <summary>Starts the background work, once the node listens.</summary>
    public void Start()
    {
        _logins.Comparison.Start();
        _logins.Warnings.OnTick();
        _node.Tls.Start();
        _node.Health.Start();
        _services.Maintenance.Start();
        Array.ForEach(_modules, module => module.Start());
    }

    /// <summary>Called at each tick of the Raft clock.</summary>
    public void OnTick()
    {
        _node.Status.Freezes.OnTick(_node.Options.Data.OnceRetention);
        _services.SlotIndexer.Tick();
        _logins.Authenticator.Verifier.OnTick();
        _logins.Warnings.OnTick();
        _services.Relay.OnTick();
        _services.Pause.OnTick();
        _services.TrackingLimit.OnTick();
        _services.KeyEvictor.OnTick();
        _services.KeyUsage.OnTick();
        _services.AboveLimit.OnTick();
        Array.ForEach(_modules, module => module.Tick());
    }

    public void Dispose()
    {
        Array.ForEach(_modules, module => module.Dispose());
        _node.Hooks.Metrics.Dispose();
        _logins.Comparison.Dispose();
        _node.Tls.Dispose();
        _node.Health.Dispose();
        _services.Maintenance.Dispose();
    }
}
