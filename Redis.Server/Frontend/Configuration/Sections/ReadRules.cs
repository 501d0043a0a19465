namespace Redis.Server.Frontend.Configuration;

/// <summary>raft.quorum-reads: how a leader confirms its leadership before it serves a read.</summary>
internal enum QuorumReads
{
    /// <summary>The leader confirms with a majority (ReadIndex). Concurrent reads share one heartbeat round.</summary>
    Yes,

    /// <summary>The leader does not confirm. A read may be stale if a new leader has been elected.</summary>
    No,

    /// <summary>
    /// The leader relies on recent acknowledgements from a majority. This assumes bounded clock drift.
    /// </summary>
    Lease,
}

/// <summary>raft.follower-reads: how a follower serves reads after READONLY.</summary>
internal enum FollowerReads
{
    /// <summary>The follower requests the leader's commit index and waits until it has applied that index.</summary>
    Linearizable,

    /// <summary>The follower reads its local state, however stale.</summary>
    Stale,
}
