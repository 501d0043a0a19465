using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>The identity, authentication and settings of a client connection.</summary>
internal sealed class ClientSession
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

    /// <summary>The credentials with which the client authenticated.</summary>
    public required ClientLogin Login { get; set; }

    /// <summary>The user whose permissions apply.</summary>
    public AclUser User => Login.User;

    /// <summary>
    /// Non-null if the client authenticated as a cluster node, with this node's raft.cluster-user and password. Such a
    /// client may also send peer commands.
    /// </summary>
    public AclUser? PeerUser { get; set; }

    /// <summary>AUTH succeeded, or no password was needed when the client connected.</summary>
    public bool IsAuthenticated { get; set; }

    /// <summary>
    /// The time, by the leader's clock, at which the client was admitted without a password; 0 if it was not. If the
    /// cluster already required a password by then and this node had not yet applied that change, the client is
    /// rejected later (<see cref="ReplicatedUsers.LocksOut"/>).
    /// </summary>
    public long AdmittedAt { get; set; }

    /// <summary>
    /// The password rules of the client's last ACL SETUSER, mapped from their hashed form, which goes into the log, to
    /// the text that the client sent. An error reply uses this to quote the original rule.
    /// </summary>
    public Dictionary<string, string> OriginalAclRules { get; set; } = [];

    public bool IsExemptFromEviction { get; set; }

    /// <summary>The role last reported to the client; null if the client never asked. Apply thread only.</summary>
    public (RoleQuery Query, bool IsMaster)? ReportedRole { get; set; }

    /// <summary>Whether the client has learned the nodes' roles from CLUSTER NODES, SLOTS or SHARDS.</summary>
    public bool KnowsTopology { get; set; }

    /// <summary>Whether the client is StackExchange.Redis, by its library name or by its handshake.</summary>
    public bool IsStackExchange =>
        _hasStackExchangeHandshake || LibraryName.StartsWith("SE.Redis", StringComparison.Ordinal);

    /// <summary>The module's port that the client connected to; null for the node's own ports.</summary>
    public IModulePort? ModulePort { get; init; }

    /// <summary>What modules keep for this connection. Apply thread only.</summary>
    public AttachedParts<ClientSession> Parts => field ??= new AttachedParts<ClientSession>(this);

    /// <summary>Whether the client connected over the Unix socket.</summary>
    public bool IsOnUnixSocket { get; init; }

    /// <summary>
    /// Called for each INFO, to recognize StackExchange.Redis even if it sends no library name or a custom one. That
    /// library sets a connection name, and then sends INFO replication and INFO server.
    /// </summary>
    public void OnInfo(HashSet<string> sections)
    {
        bool isSingle = sections.Count == 1 && Name.Length > 0;
        _hasStackExchangeHandshake |= _lastInfoWasReplication && isSingle && sections.Contains("server");
        _lastInfoWasReplication = isSingle && sections.Contains("replication");
    }
}
