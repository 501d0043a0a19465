using Raft.Core;

namespace Raft.Storage.LowLevel;

/// <summary>The stage that a node has reached in becoming a member of a cluster.</summary>
internal enum MembershipPhase
{
    /// <summary>The node belongs to no cluster and is not looking for one.</summary>
    None,

    /// <summary>The node is looking for a cluster, joining one, or bootstrapping one.</summary>
    Joining,

    /// <summary>The node is loading its state from disk or from a leader's snapshot.</summary>
    Loading,

    /// <summary>The node is a running member.</summary>
    Member,
}

/// <summary>
/// What a <see cref="ClusterMembership"/> needs from the program that hosts it. Implementations must be thread-safe.
/// </summary>
internal interface IMembershipHost
{
    /// <summary>The node's phase. <see cref="ClusterMembership"/> sets it only before the node is a member.</summary>
    MembershipPhase Phase { get; set; }

    /// <summary>The address at which other nodes reach this one.</summary>
    /// <exception cref="IOException">The address cannot be determined.</exception>
    string Address { get; }

    /// <summary>Makes this node the first member of a new cluster.</summary>
    /// <param name="clusterId">The id of the cluster; null for a random one.</param>
    /// <returns>The id of the cluster.</returns>
    Task<string> BootstrapAsync(string? clusterId);

    /// <summary>Stores the identity that a leader has assigned to this node, and starts Raft.</summary>
    void EnterCluster(string clusterId, int nodeId);

    /// <summary>Appends an entry on the leader. If it is accepted, <paramref name="done"/> gets its outcome.</summary>
    ProposeResult Propose(EntryProposal propose, Action<ProposalFate> done);

    /// <summary>
    /// Calls back with true once this node has applied everything committed so far, or with false if the wait fails.
    /// </summary>
    /// <returns>False, without a callback, if no leader is known.</returns>
    bool CatchUp(Action<bool> done);

    /// <summary>
    /// Lets the program veto a change of voters on the leader. Returns the reason, or null to allow it.
    /// </summary>
    /// <param name="voters">
    /// The members that would vote after the change. Their properties, such as <c>IsVoter</c>, still have the values
    /// from before it. A node that is joining has the id 0.
    /// </param>
    Task<string?> CheckVotersAsync(IReadOnlyList<Member> voters) => Task.FromResult<string?>(null);

    /// <summary>Stops the node, because a background task has failed.</summary>
    void Fail(Exception exception);
}
