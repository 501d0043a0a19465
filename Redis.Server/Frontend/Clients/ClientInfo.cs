using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Clients;

/// <summary>Why a client asks for a node's role.</summary>
internal enum RoleQuery
{
    /// <summary>HELLO and INFO replication: client libraries decide from them whether to send writes here.</summary>
    Routing,

    /// <summary>
    /// ROLE and the full INFO. Sentinel clients use them to verify the master or replica that they were sent to, and
    /// monitoring tools use them to count masters.
    /// </summary>
    Topology,
}

/// <summary>The identity, authentication and settings of a client connection.</summary>
internal sealed class ClientInfo
{
    private bool _lastInfoWasReplication;
    private bool _hasStackExchangeHandshake;

    /// <summary>CLIENT ID: unique and increasing.</summary>
    public required long Id { get; init; }

    /// <summary>The client's host:port, or the Unix socket's path followed by :0.</summary>
    public required string Address { get; init; }

    /// <summary>The server's host:port on this connection.</summary>
    public required string LocalAddress { get; init; }

    public long CreatedAt { get; } = Platform.TickCount;

    public long AgeSeconds => (Platform.TickCount - CreatedAt) / 1000;

    public long LastActiveAt { get; set; } = Platform.TickCount;

    public string Name { get; set; } = "";

    public string LibraryName { get; set; } = "";

    public string LibraryVersion { get; set; } = "";

    public string LastCommand { get; set; } = "NULL";

    public required ConnectionLogins Logins { get; init; }

    /// <summary>The user whose permissions apply.</summary>
    public AclUser User => Logins.Current.User;

    /// <inheritdoc cref="ConnectionLogins.PeerUser"/>
    public AclUser? PeerUser => Logins.PeerUser;

    /// <summary>
    /// The password rules of the client's last ACL SETUSER. Passwords are hashed before they enter the log, so this
    /// maps each hashed rule to the text that the client sent. An error reply can then quote the original rule.
    /// </summary>
    public Dictionary<string, string> OriginalAclRules { get; set; } = [];

    public bool IsExemptFromEviction { get; set; }

    /// <summary>
    /// The role (master or replica) last reported to the client, and the kind of query that asked for it; null if the
    /// client never asked. The client is disconnected when that answer becomes wrong. Apply thread only.
    /// </summary>
    public (RoleQuery Query, bool IsMaster)? ReportedRole { get; set; }

    /// <summary>Whether the client has learned the nodes' roles from CLUSTER NODES, SLOTS or SHARDS.</summary>
    public bool KnowsTopology { get; set; }

    /// <summary>Whether its last login was refused because this node did not know its users yet. Thread-safe.</summary>
    public bool HasEarlyLogin { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

    /// <summary>Null unless the client is a Redis Sentinel. Set on the network thread.</summary>
    public SentinelClient? Sentinel { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

    /// <summary>Whether the client is StackExchange.Redis, by its library name or by its handshake.</summary>
    public bool IsStackExchange =>
        _hasStackExchangeHandshake || LibraryName.StartsWith("SE.Redis", StringComparison.Ordinal);

    /// <summary>
    /// The extra port of a module, such as Sentinel's, to which the client connected; null for the regular ports.
    /// </summary>
    public IModulePort? ModulePort { get; init; }

    /// <summary>The state that modules attach to this connection. Apply thread only.</summary>
    public AttachedParts<ClientInfo> Parts => field ??= new AttachedParts<ClientInfo>(this);

    /// <summary>Whether the client connected over the Unix socket.</summary>
    public bool IsOnUnixSocket { get; init; }

    /// <summary>
    /// Returns the denial, or default if the command is allowed. A client that has logged in as a cluster node also has
    /// a <c>PeerUser</c>. Its command is denied only if both users lack the permission. Thread-safe.
    /// </summary>
    public AclDenial CheckRights(Command command, CommandArgs args)
    {
        AclDenial denial = User.Rights.Check(command, args);
        if (!denial.IsDenied)
            return default;
        bool isAllowedAsPeer = PeerUser is { } peer && !peer.Rights.Check(command, args).IsDenied;
        return isAllowedAsPeer ? default : denial;
    }

    /// <summary>
    /// Called for each INFO, to recognize StackExchange.Redis even if it sends no library name or a custom one. That
    /// library sets a connection name, and then sends INFO replication and INFO server.
    /// </summary>
    public void OnInfo(HashSet<string> sections)
    {
        bool mayBeHandshake = sections.Count == 1 && Name.Length > 0;
        _hasStackExchangeHandshake |= _lastInfoWasReplication && mayBeHandshake && sections.Contains("server");
        _lastInfoWasReplication = mayBeHandshake && sections.Contains("replication");
    }
}
