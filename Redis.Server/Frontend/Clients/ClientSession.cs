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

    /// <summary>The credentials with which it authenticated.</summary>
    public required ClientLogin Login { get; set; }

    /// <summary>The user whose permissions apply.</summary>
    public AclUser User => Login.User;

    /// <summary>
    /// Set if it authenticated with this node's raft.cluster-user and password, which also allows peer commands.
    /// </summary>
    public AclUser? Node { get; set; }

    /// <summary>AUTH succeeded, or no password was needed when the client connected.</summary>
    public bool IsAuthenticated { get; set; }

    /// <summary>
    /// When it was admitted without a password, by the leader's clock (<see cref="ReplicatedUsers.LocksOut"/>);
    /// otherwise 0.
    /// </summary>
    public long AdmittedAt { get; set; }

    /// <summary>
    /// Maps the hashed password rules of its last ACL SETUSER back to what it typed, for error replies.
    /// </summary>
    public Dictionary<string, string> HiddenRules { get; set; } = [];

    public bool IsExemptFromEviction { get; set; }

    /// <summary>The role last reported to it; null if it never asked. Apply thread only.</summary>
    public (RoleQuery Query, bool IsMaster)? ReportedRole { get; set; }

    /// <summary>Whether it has learned the nodes' roles from CLUSTER NODES, SLOTS or SHARDS.</summary>
    public bool KnowsTopology { get; set; }

    /// <summary>Whether the client is StackExchange.Redis, by its library name or by its handshake.</summary>
    public bool IsStackExchange =>
        _hasStackExchangeHandshake || LibraryName.StartsWith("SE.Redis", StringComparison.Ordinal);

    /// <summary>The module's port that the client connected to; null for the node's own ports.</summary>
    public IModulePort? ModulePort { get; init; }

    /// <summary>What modules keep for this connection. Apply thread only.</summary>
    public AttachedParts<ClientSession> Parts => field ??= new AttachedParts<ClientSession>(this);

    /// <summary>Whether it connected over the Unix socket.</summary>
    public bool IsOnUnixSocket { get; init; }

    /// <summary>
    /// Recognizes StackExchange.Redis where it sends no library name, or a custom one: it names its connection, and
    /// then sends INFO replication and INFO server.
    /// </summary>
    public void OnInfo(HashSet<string> sections)
    {
        bool isSingle = sections.Count == 1 && Name.Length > 0;
        _hasStackExchangeHandshake |= _lastInfoWasReplication && isSingle && sections.Contains("server");
        _lastInfoWasReplication = isSingle && sections.Contains("replication");
    }
}
