namespace Redis.Server.Frontend.Cluster;

/// <summary>All that can keep a node from serving a request now. Several may hold at once.</summary>
[Flags]
internal enum NodeCondition
{
    None = 0,

    /// <summary>It applies no entries, because it is outside a cluster or is held.</summary>
    Detached = 1,

    /// <summary>It loads its data from disk, or a snapshot from the leader.</summary>
    Loading = 2,

    /// <summary>It has yet to apply the log that it had at startup, which takes a leader.</summary>
    Replaying = 4,

    /// <summary>A long script occupies the apply loop, which answers BUSY and runs no posted action.</summary>
    Busy = 8,

    NoLeader = 16,

    /// <summary>It holds new requests back, because it expects a leader or catches up (ElectionPause).</summary>
    Paused = 32,

    /// <summary>It has been unable to commit for raft.proxy-response-timeout. Plain reads and writes fail.</summary>
    Overdue = 64,

    /// <summary>The outage has lasted twice as long. Clients are disconnected, so that they try another node.</summary>
    Expired = 128,

    /// <summary>As a follower, it forwards no writes to the leader.</summary>
    NotForwarding = 256,

    /// <summary>It has just resumed after a long freeze, and runs no request with a token (FreezeDetector).</summary>
    Waking = 512,

    NotUp = Detached | Loading,
    CannotCommit = NoLeader | Overdue,
}
