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

    /// <summary>Lifts the limit on committed entries that wait to be applied, or restores it.</summary>
    void LiftUnappliedLimit(bool isLifted);
}
