namespace Redis.Server.Frontend;

/// <summary>raft.follower-role: the role that a follower reports while it serves reads and writes.</summary>
internal enum FollowerRole
{
    /// <summary>Master in HELLO and INFO replication, replica in ROLE and the full INFO.</summary>
    Auto,

    /// <summary>Master in all replies.</summary>
    Master,

    /// <summary>Replica in all replies.</summary>
    Replica,
}
