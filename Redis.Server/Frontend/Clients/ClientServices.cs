using Microsoft.Extensions.Logging;
using Raft.Storage;
using Redis.Server.Engine.Scripting;

namespace Redis.Server.Frontend;

/// <summary>
/// The services that all connections, modules and node-local commands (those that bypass the log) of a node share.
/// </summary>
internal sealed class ClientServices
{
    // Transactions may queue this much even if maxmemory is smaller.
    private const long MinQueueLimit = 16 << 20;

    public required ServerOptions Options { get; init; }

    /// <summary>The commands, with rename-command applied.</summary>
    public required CommandTable Commands { get; init; }

    public required IServerHost Host { get; init; }

    public required Databases Databases { get; init; }

    /// <summary>
    /// The shard groups and their hash slots; null while this Raft group is the only one and owns all slots.
    /// Thread-safe.
    /// </summary>
    public ITopology? Topology => Host.Router?.Topology;

    /// <summary>
    /// The mode that HELLO and INFO report. An unsharded Raft group reports "standalone", because it accepts requests
    /// whose keys are in different hash slots. All nodes must report the same mode, because StackExchange.Redis avoids
    /// a node whose mode differs.
    /// </summary>
    public string Mode => Topology is null ? "standalone" : "cluster";

    /// <summary>After a restart, delays replies about hash slot ownership until this node has caught up.</summary>
    public SlotQueryBarrier SlotQueryBarrier =>
        field ??= new SlotQueryBarrier(Host.ApplyLoop, Host.Consensus, () => Host.Router is { IsEnabled: true });

    public SlotIndexer SlotIndexer => field ??= new SlotIndexer(this);

    /// <summary>Decides whether this node reports itself to a client as a master or as a replica.</summary>
    public ReportedRole Role => field ??= new ReportedRole(this);

    /// <summary>The keys that clients cache (CLIENT TRACKING).</summary>
    public required Invalidations Invalidations { get; init; }

    public ClientPause ClientPause { get; } = new();

    /// <summary>Finishes the requests in flight before this node stops or is removed.</summary>
    public ClientDrain Drain => field ??= new ClientDrain(Clients, ClientPause, Host);

    public required Channels Channels { get; init; }

    /// <summary>Delays changes of subscriptions until the log counts them.</summary>
    public SubscriptionBarrier SubscriptionBarrier =>
        field ??= new SubscriptionBarrier(Host, Context, Channels, Options.Raft);

    public required Scripts Scripts { get; init; }

    /// <summary>Replication to and from external Redis servers; null in a build without that feature.</summary>
    public IExternalReplication? ExternalReplication { get; set; }

    public ConnectionHooks Hooks { get; } = new();

    /// <summary>
    /// The replicated state. Apply thread only, except for methods and properties that are documented as thread-safe.
    /// </summary>
    public required CommandContext Context { get; init; }

    /// <summary>The fields that modules add to INFO.</summary>
    public InfoRows InfoRows { get; } = new();

    public MetricRegistry Metrics { get; } = new();

    /// <summary>
    /// The handlers of RAFT.NODE subcommands that modules register. A module sends such a subcommand, which takes no
    /// arguments, to reach its counterpart on another node.
    /// </summary>
    public Dictionary<string, LocalHandler> NodeSubcommands { get; } = new(StringComparer.OrdinalIgnoreCase);

    public required ILoggerFactory Loggers { get; init; }

    public required ILogger Logger { get; init; }

    /// <summary>Stops the process (SHUTDOWN). If the argument is true, leadership is not transferred first.</summary>
    public required Action<bool> RequestShutdown { get; init; }

    /// <summary>Compares this node's authentication settings with those of its peers.</summary>
    public required AccessComparison Access { get; init; }

    public required ClusterMembership Membership { get; init; }

    /// <summary>The objects that modules and other features attach to this node, one per type.</summary>
    public AttachedParts<ClientServices> Parts => field ??= new AttachedParts<ClientServices>(this);

    /// <summary>Counts and times the executed commands.</summary>
    public CommandMeter Meter => Host.Meter;

    public SecretArguments Secrets => field ??= new SecretArguments(Options.Table);

    public required TlsEndpoint Tls { get; init; }

    public required UserDirectory Users { get; init; }

    public ProtectedMode ProtectedMode => field ??= new ProtectedMode(Options, Users);

    /// <summary>Authenticates the other nodes of the cluster.</summary>
    public NodeLogin NodeLogin => field ??= new NodeLogin(Options.Raft, Users);

    /// <summary>Converts ACL SETUSER and DELUSER to log entries.</summary>
    public required UserEntries UserEntries { get; init; }

    /// <summary>Whether changes to users are replicated.</summary>
    public bool ReplicatesUsers => !Users.UsesFile && Host.Admission.State != NodeState.Uninitialized;

    /// <summary>
    /// Whether the cluster has other nodes. Also true while this node is still loading its log and does not yet know
    /// the membership, so that it does not refuse connections from peers.
    /// </summary>
    public bool HasPeers =>
        Host.Mesh.Links.Count > 0 || (Host.Admission.State == NodeState.Loading && !Host.Consensus.IsStarted);

    /// <summary>Authenticates a new or reset connection if, as far as this node knows, no password is needed.</summary>
    public void Admit(ClientSession session)
    {
        session.IsAuthenticated = Users.AllowsAnonymous;

        // Record the time of this login by the leader's clock. This node may lag behind the leader. If it later learns
        // that a password was already required at that time, it logs the connection out.
        session.AdmittedAt = session.IsAuthenticated && ReplicatesUsers ? Host.ReadTime() : 0;
    }

    public AclLog AclLog => field ??= new AclLog(() => Options.Security.AclLogMaxLength);

    public CrossProtocolScripting CrossProtocol => field ??= new CrossProtocolScripting(Logger);

    public PeerRefusalLog PeerRefusalLog => field ??= new PeerRefusalLog(Options, () => Platform.TickCount, Logger);

    public required ClientRegistry Clients { get; init; }

    public ReplyLatencySampler ReplyLatency { get; } = new();

    public long StartedAt { get; } = Platform.UnixMilliseconds;

    /// <summary>Parses node-local commands. Apply thread only.</summary>
    public RequestParser LocalParser { get; } = new() { MaxBulkLength = int.MaxValue };

    /// <summary>The memory that maxmemory limits: keys, values, their tables, scripts and functions.</summary>
    public long UsedMemory => Host.UsedMemory;

    /// <summary>Whether the used memory exceeds maxmemory.</summary>
    public bool IsOutOfMemory => Host.IsOutOfMemory;

    /// <summary>
    /// Whether MULTI must refuse to queue a command for lack of memory. A command that can add data is refused if the
    /// data and the queued commands of all clients together exceed maxmemory. Any other command is refused only if the
    /// queued commands alone exceed it.
    /// </summary>
    /// <param name="command">The command.</param>
    /// <param name="mayBeRetry">
    /// Whether the transaction may be a retry of one that has already run. Such a retry would add no data, so the
    /// memory used by data is not checked until the log entry is applied.
    /// </param>
    public bool ExceedsQueueMemory(Command command, bool mayBeRetry) => Options.Data.MaxMemory is > 0 and long limit
        && (command.Has(CommandFlags.DenyOom) && !mayBeRetry
            ? UsedMemory + Clients.QueuedBytes > limit
            : Clients.QueuedBytes > Math.Max(limit, MinQueueLimit));

    /// <summary>The limits for a script that starts now.</summary>
    public ScriptLimits ScriptLimits =>
        new(Options.Data.ScriptMaxInstructions, Options.Data.ScriptMaxMemory, IsOutOfMemory);
}
