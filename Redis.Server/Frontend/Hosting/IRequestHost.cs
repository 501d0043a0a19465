namespace Redis.Server.Frontend;

/// <summary>What the code that answers requests on the apply thread needs of its node.</summary>
internal interface IRequestHost
{
    IConsensus Consensus { get; }

    /// <summary>Null without a module that shares hash slots with other groups.</summary>
    IShardRouter? Router { get; }

    /// <summary>Whether this node forwards its clients' writes when it does not lead (raft.follower-proxy).</summary>
    bool ForwardsRequests { get; }

    /// <summary>busy-reply-threshold, in milliseconds.</summary>
    long BusyThreshold { get; }

    /// <summary>The leader's wall clock as far as this node knows it, by which reads decide expiry.</summary>
    long ReadTime();

    /// <summary>Lifts the limit on committed entries that wait to be applied, or restores it.</summary>
    void LiftUnappliedLimit(bool isLifted);
}
