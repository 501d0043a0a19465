namespace Redis.Server.Frontend;

/// <summary>The services of the node that are needed to answer requests on the apply thread.</summary>
internal interface IRequestHost
{
    IConsensus Consensus { get; }

    /// <summary>Routes requests to other shard groups; null if the server has no sharding module.</summary>
    IShardRouter? Router { get; }

    /// <summary>Whether this node forwards its clients' writes when it does not lead (raft.follower-proxy).</summary>
    bool ForwardsRequests { get; }

    /// <summary>busy-reply-threshold, in milliseconds.</summary>
    long BusyThreshold { get; }

    /// <summary>
    /// This node's estimate of the leader's wall clock. Reads use it to decide whether a key has expired.
    /// </summary>
    long ReadTime();

    /// <summary>
    /// Raft hands the apply thread only a limited amount of committed entries at a time. True removes that limit, for
    /// when the apply thread has to find an entry far ahead in its queue. False restores it.
    /// </summary>
    void LiftUnappliedLimit(bool isLifted);
}
