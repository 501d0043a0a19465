using Raft.Core;

namespace Redis.Server.Frontend.Cluster;

/// <summary>
/// Proposes entries that the server itself generates. If a proposal is accepted, its callback later gets the outcome on
/// the apply thread. Thread-safe.
/// </summary>
internal interface IProposer
{
    /// <summary>Identifies this run of the node's process in the ids of its proposals; 0 before Raft starts.</summary>
    long Session { get; }

    /// <summary>Proposes an entry without forwarding it; false if this node does not lead or is overloaded.</summary>
    bool ProposeAsLeader(byte[] payload, Action<ProposalFate> done);

    /// <summary>
    /// Like <see cref="ProposeAsLeader"/>, but skips the check for free disk space. The result gives the reason for a
    /// refusal, and the callback also gets the entry's term and index.
    /// </summary>
    ProposeResult Append(byte[] payload, Action<ProposalFate, EntryId> done);

    /// <summary>
    /// Proposes an entry on any node: a follower forwards it. Returns false if no leader is known. Forwarding needs
    /// proposal ids, so until all members support them, only the leader can propose.
    /// </summary>
    bool ProposeViaLeader(byte[] payload, Action<ProposalFate> done);

    /// <summary>
    /// Like <see cref="ProposeViaLeader"/>, but if no leader is known, the proposal is queued until one is elected. It
    /// stays ahead of this node's later writes. Without proposal ids, it acts like ProposeAsLeader.
    /// </summary>
    bool ProposeQueued(byte[] payload, Action<ProposalFate> done);
}

/// <summary>
/// Lets server code wait until this node's state is current, as for a linearizable read. The callback runs on the apply
/// thread. It gets true once everything committed before the call is applied here, or false if no leader confirms the
/// read index. Thread-safe.
/// </summary>
internal interface IReadBarrier
{
    /// <summary>Returns false, without calling back, if no leader is known.</summary>
    bool TryBegin(Action<bool> done);

    /// <summary>Like <see cref="TryBegin"/>, but waits for an election, up to raft.proxy-response-timeout.</summary>
    /// <returns>False, without calling back, if Raft is not running.</returns>
    bool BeginAcrossElections(Action<bool> done);
}
