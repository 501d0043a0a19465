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

    /// <summary>Like <see cref="ProposeAsLeader"/>, but also on a full disk, and with the entry's id.</summary>
    ProposeResult Append(byte[] payload, Action<ProposalFate, EntryId> done);

    /// <summary>Proposes an entry through the leader; false if no leader is known.</summary>
    bool ProposeViaLeader(byte[] payload, Action<ProposalFate> done);

    /// <summary>Like <see cref="ProposeViaLeader"/>, but waits for an election, ahead of later writes.</summary>
    bool ProposeQueued(byte[] payload, Action<ProposalFate> done);
}

/// <summary>
/// Calls back on the apply thread: with true once everything committed by now is applied here, or with false if no
/// leader confirms the read index. Thread-safe.
/// </summary>
internal interface IReadBarrier
{
    /// <summary>Returns false, without calling back, if no leader is known.</summary>
    bool TryBegin(Action<bool> done);

    /// <summary>Like <see cref="TryBegin"/>, but waits for an election, up to raft.proxy-response-timeout.</summary>
    void BeginAcrossElections(Action<bool> done);
}
