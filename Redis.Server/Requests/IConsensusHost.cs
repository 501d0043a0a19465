using Raft.Storage;

namespace Redis.Server;

/// <summary>
/// The state and callbacks that <see cref="Consensus"/>, the server's interface to Raft, needs from the node that hosts
/// it.
/// </summary>
internal interface IConsensusHost
{
    /// <inheritdoc cref="GroupUpgrade.AppliedVersion"/>
    int AppliedGroupVersion { get; }

    /// <inheritdoc cref="RaftReplica.Disk"/>
    DiskBudget Disk { get; }

    /// <summary>
    /// Whether all members understand proposal ids (<see cref="ProposalIdPayload"/>), by which a node recognizes the
    /// entries that it has proposed. Thread-safe.
    /// </summary>
    bool SupportsProposalIds { get; }

    /// <summary>
    /// Whether this node forwards its clients' writes when it does not lead (raft.follower-proxy). Thread-safe.
    /// </summary>
    bool ForwardsRequests { get; }

    /// <summary>Whether this node's data exceeds maxmemory. Thread-safe.</summary>
    bool IsOutOfMemory { get; }

    /// <summary>The OOM reply.</summary>
    byte[] MemoryRefusal { get; }

    /// <inheritdoc cref="IReplicaHost.TickInterval"/>
    TimeSpan TickInterval { get; }

    /// <inheritdoc cref="IReplicaHost.OnLogFailed"/>
    void OnLogFailed(Exception exception);

    /// <summary>Ends the process after a fatal error.</summary>
    void Fail(Exception exception);
}
