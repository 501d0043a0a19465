namespace Redis.Server.Frontend.Configuration;

/// <summary>
/// raft.follower-role: the Redis role that a follower reports to clients. A follower accepts writes and forwards them
/// to the leader, but client libraries send no writes to a node that calls itself a replica.
/// </summary>
internal enum FollowerRole
{
    /// <summary>
    /// Reports master in the replies that libraries use to route commands: HELLO and "INFO replication". Reports
    /// replica in ROLE and the full INFO.
    /// </summary>
    Auto,

    /// <summary>Master in all replies.</summary>
    Master,

    /// <summary>Replica in all replies.</summary>
    Replica,
}
