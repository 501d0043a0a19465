using Microsoft.Extensions.Logging;
using Raft.Core;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Loading;
using Redis.Server.Frontend.Peers;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Hosting;

/// <summary>
/// A feature that the server can be built without. A module holds no state itself, because one process may run several
/// nodes. Instead, each node calls <see cref="AddOptions"/>, <see cref="AddState"/> and <see cref="Attach"/>, in that
/// order, and the module attaches its objects to that node.
/// </summary>
internal abstract class ServerModule : IOptionSource
{
    /// <summary>The commands that the module adds to the command table.</summary>
    public virtual IEnumerable<Command> Commands => [];

    /// <summary>Adds the module's options to the option table.</summary>
    public virtual void AddOptions(ServerOptions options)
    {
    }

    /// <summary>Whether the module starts other programs, which need memory in the node's container.</summary>
    public virtual bool RunsPrograms(ServerOptions options) => false;

    /// <summary>Adjusts defaults that depend on the module's options, once the command line has been read.</summary>
    public virtual void OnOptionsLoaded(ServerOptions options)
    {
    }

    /// <summary>
    /// Registers the module's replicated state, such as its kinds of log entries and its parts of a snapshot. Tools
    /// that read a data directory call this too, so it must not start anything.
    /// </summary>
    public virtual void AddState(CommandContext context)
    {
    }

    /// <summary>
    /// Reads the shard groups and their slots from the replicated state; null if there are none. For tools that replay
    /// a log.
    /// </summary>
    public virtual ITopology? TopologyOf(CommandContext context) => null;

    /// <summary>
    /// Commits the module's first entries of a new cluster, once that cluster's very first entry is committed. Tools
    /// bootstrap clusters too, so it must not depend on <see cref="Attach"/>.
    /// </summary>
    public virtual Task OnBootstrappedAsync(NewCluster cluster) => Task.CompletedTask;

    /// <summary>Adds INFO fields and connection hooks to a node that has not started yet.</summary>
    /// <returns>The module's background work on this node; null if it has none.</returns>
    public virtual IModuleService? Attach(ModuleContext node) => null;

    /// <summary>
    /// Creates an importer that reads a new cluster's initial data from an additional file format, such as the
    /// append-only file. Returns null if the module has no importer.
    /// </summary>
    public virtual IInitialData? CreateInitialData(ServerOptions options, CommandContext context, ILogger logger) =>
        null;
}

/// <summary>A cluster that is being bootstrapped. If IsRecovered, it continues the state of a lost one.</summary>
internal sealed record NewCluster(
    ServerOptions Options, CommandContext Engine, IProposer Proposer, NodeIdentity Self, bool IsRecovered);

/// <summary>The life cycle of a module on one node. It is disposed before the node's Raft member.</summary>
internal interface IModuleService : IDisposable
{
    /// <summary>Called once the data directory is open and the node listens.</summary>
    void Start()
    {
    }

    /// <summary>
    /// Called at each tick of the Raft clock. It must not block, because the calling thread also sends the heartbeats.
    /// </summary>
    void Tick()
    {
    }

    /// <summary>
    /// Called when the leader changes, before any entry of the new leader is applied. The lock that guards the Raft
    /// server is held.
    /// </summary>
    void OnLeaderChanged(in RaftChange change)
    {
    }
}

/// <summary>The parts of a node that a module may use. It extends the node through the hooks.</summary>
internal sealed record ModuleContext(
    ServerOptions Options, CommandTable Commands, CommandContext Engine, IGroupView Group, IProposer Proposer,
    IReadBarrier ReadBarrier, IRequestSubmitter Submitter, ServerApplyLoop ApplyLoop, NodeStatus Status,
    NodeCapacity Capacity, ClusterMembership Membership, INodeControl Control, NodeClient NodeClient, TlsEndpoint Tls,
    UserDirectory Users, ClientRegistry Clients, CommandMeter Meter, ModuleHooks Hooks, ILoggerFactory Loggers,
    SnapshotCheck SnapshotCheck)
{
    public NodeHealth Health => field ??= new NodeHealth(this);
}
