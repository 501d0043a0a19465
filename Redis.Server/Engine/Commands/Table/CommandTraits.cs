namespace Redis.Server.Engine.Commands;

/// <summary>Command properties that this server needs in addition to Redis's <see cref="CommandFlags"/>.</summary>
[Flags]
internal enum CommandTraits
{
    None = 0,

    /// <summary>The command is cheap enough to run on a network thread (<see cref="Command.IsQuick"/>).</summary>
    MayRunInline = 1 << 0,

    /// <summary>
    /// The command checks its caller's permissions while it runs, because it runs other commands or reads keys that its
    /// arguments do not name.
    /// </summary>
    NeedsCallerRights = 1 << 1,

    /// <summary>The command watches keys (WATCH).</summary>
    Watches = 1 << 2,

    /// <summary>
    /// The command ends a transaction, and its arguments may name keys on which the transaction is conditional (EXEC).
    /// </summary>
    EndsTransaction = 1 << 3,

    /// <summary>The first argument selects the database for subsequent commands (SELECT).</summary>
    SelectsDatabase = 1 << 4,

    /// <summary>The command empties the script cache, which decides whether an EVAL needs a log entry.</summary>
    FlushesScripts = 1 << 5,

    /// <summary>The command is about all keys or scripts, but reaches only those of one shard group.</summary>
    CoversOneGroup = 1 << 6,

    /// <summary>The command changes part of a string and preserves its TTL.</summary>
    ModifiesStringInPlace = 1 << 7,

    /// <summary>
    /// The command is how Redis's replication stream expresses a change of a key's TTL (PEXPIREAT, PERSIST).
    /// </summary>
    ReplicatesExpiry = 1 << 8,

    /// <summary>The first argument is a channel, which the ACL must allow.</summary>
    TakesChannel = 1 << 9,

    /// <summary>All arguments are channels, which the ACL must allow.</summary>
    TakesChannels = 1 << 10,

    /// <summary>The channel arguments are patterns.</summary>
    TakesChannelPatterns = 1 << 11,

    /// <summary>
    /// Followers accept the command even if they do not forward other writes (raft.follower-proxy), because client
    /// libraries publish on the node where they subscribe.
    /// </summary>
    AcceptedByFollowers = 1 << 12,

    /// <summary>The first argument is the source of a script that may write.</summary>
    TakesScriptSource = 1 << 13,

    /// <summary>The first argument is the SHA-1 of a script that may write.</summary>
    TakesScriptDigest = 1 << 14,

    /// <summary>The command may give a user a password (ACL SETUSER).</summary>
    SetsUser = 1 << 15,

    /// <summary>
    /// The handler itself notifies <see cref="ReservedKeys"/> of the key that it overwrites. That key may be in another
    /// database (COPY), or may take over the source's elements that are reserved for blocked clients (RENAME).
    /// </summary>
    ReportsTarget = 1 << 16,

    /// <summary>Every user who has logged in may run the command, so ACL rules do not describe it.</summary>
    NeedsNoPermission = 1 << 17,

    /// <summary>
    /// The command may add data although Redis allows it above maxmemory. It is refused at the hard limit.
    /// </summary>
    MayGrow = 1 << 19,

    /// <summary>
    /// The reply differs between nodes (OBJECT IDLETIME) or releases (MEMORY USAGE). A script that stored its own
    /// node's reply would make the replicas diverge, so scripts get the leader's reply instead.
    /// </summary>
    NodeLocalReply = 1 << 20,
}
