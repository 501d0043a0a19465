using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Serves a connection after SYNC or PSYNC has made it a replication stream. Completes when the connection ends.
/// </summary>
internal delegate Task ReplicaHandler(Transport transport);

/// <summary>The hooks through which modules extend a node. All hooks must be set before the node starts.</summary>
internal sealed class ModuleHooks
{
    /// <summary>Ports that the node listens on in addition to its own.</summary>
    public List<IModulePort> Ports { get; } = [];

    /// <summary>
    /// Returns an error reply that refuses an authorized request, or null. It runs on a network thread, and may be
    /// skipped for ordinary reads and writes of keys (<see cref="Command.IsPlain"/>).
    /// </summary>
    public Func<ClientConnection, Command, CommandArgs, byte[]?>? CheckRequest { get; set; }

    /// <summary>Called on the apply thread after a MOVED reply was queued for a client.</summary>
    public Action<ClientConnection>? Moved { get; set; }

    /// <summary>The objects that handle the modules' commands (<see cref="LocalCommand{T}"/>).</summary>
    public List<object> CommandFamilies { get; } = [];

    /// <summary>Routes requests to other shard groups; null if the server has no sharding module.</summary>
    public IShardRouter? Router { get; set; }

    /// <summary>
    /// The shard groups and their hash slots; null while this Raft group is the only one and owns all slots.
    /// Thread-safe.
    /// </summary>
    public ITopology? Topology => Router?.Topology;

    /// <summary>
    /// The mode that HELLO and INFO report. An unsharded Raft group reports "standalone", because it accepts requests
    /// whose keys are in different hash slots. All nodes must report the same mode, because StackExchange.Redis avoids
    /// a node whose mode differs.
    /// </summary>
    public string Mode => Topology is null ? "standalone" : "cluster";

    /// <summary>Replication to and from external Redis servers; null in a build without that feature.</summary>
    public IExternalReplication? ExternalReplication { get; set; }

    /// <summary>The fields that modules add to INFO.</summary>
    public InfoRows InfoRows { get; } = new();

    public MetricRegistry Metrics { get; } = new();

    /// <summary>
    /// The handlers of RAFT.NODE subcommands that modules register. A module sends such a subcommand, which takes no
    /// arguments, to reach its counterpart on another node.
    /// </summary>
    public Dictionary<string, LocalHandler> NodeSubcommands { get; } = new(StringComparer.OrdinalIgnoreCase);
}
