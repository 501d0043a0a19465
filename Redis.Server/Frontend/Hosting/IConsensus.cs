using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// The interface through which connections, node-local commands and modules use Raft on this node. Thread-safe. The
/// consensus lock serializes all access to the Raft server; the apply thread runs the state machine.
/// </summary>
internal interface IConsensus : IPeerReceiver
{
    /// <summary>Raised under the consensus lock when role, term or leader has changed.</summary>
    event Action<RaftChange>? StateChanged;

    /// <summary>Whether this node is a member of a cluster, or is joining one.</summary>
    bool IsStarted { get; }

    /// <summary>Role, term and leader.</summary>
    RaftChange State { get; }

    /// <summary>Whether this node leads, and has applied everything that earlier leaders committed.</summary>
    bool IsUpToDateLeader { get; }

    /// <summary>The leader's address; null if no leader is known.</summary>
    string? LeaderAddress { get; }

    /// <summary>Identifies this run of the node's process; 0 until Raft has started.</summary>
    long Session { get; }

    ReplicaCounters Counters { get; }

    /// <summary>The number of uncommitted entries whose outcome a caller on this node is waiting for.</summary>
    int PendingEntryCount { get; }

    /// <summary>The backpressure on clients while too many bytes wait to be committed.</summary>
    WriteBackpressure Backpressure { get; }

    /// <summary>
    /// Takes the requests that a connection has parsed since the last call. Goes through them in order: proposes the
    /// writes, requests a read index for the reads, and hands every request to the apply thread.
    /// </summary>
    void Submit(RequestStream stream);

    /// <summary>Proposes a new entry for a connection's oldest unanswered request. Apply thread only.</summary>
    void ProposeAgain(RequestStream stream, byte[] payload);

    /// <summary>Registers a connection that another member has opened to this node.</summary>
    void Connected(int from, string address);

    /// <summary>
    /// Runs an action that drives the Raft server, such as starting an election, under the consensus lock.
    /// </summary>
    void Step(Action<RaftServer> input);

    /// <summary>
    /// Inspects Raft under the consensus lock; returns <paramref name="otherwise"/> outside a cluster.
    /// </summary>
    T Read<T>(Func<RaftServer, RaftLog, T> read, T otherwise);

    /// <summary>
    /// Runs <paramref name="propose"/>, which appends an entry. <paramref name="done"/> later gets the entry's outcome
    /// on the apply thread.
    /// </summary>
    ProposeResult Propose(EntryProposal propose, Action<ProposalFate> done);

    /// <summary>
    /// Proposes an entry that the server itself generates, without forwarding it; false if this node does not lead or
    /// is overloaded.
    /// </summary>
    bool ProposeAsLeader(byte[] payload, Action<ProposalFate> done);

    /// <summary>Proposes an entry through the leader; false if no leader is known.</summary>
    bool ProposeViaLeader(byte[] payload, Action<ProposalFate> done);

    /// <summary>
    /// A read barrier: calls back on the apply thread with true once everything committed by now is applied here, or
    /// with false if no leader confirms the read index. Returns false, without calling back, if no leader is known.
    /// </summary>
    bool ReadBarrier(Action<bool> done);

    /// <summary>Like <see cref="ReadBarrier"/>, but waits for an election, up to raft.proxy-response-timeout.</summary>
    void ReadBarrierAcrossElections(Action<bool> done);

    /// <summary>Null on the leader; otherwise the error reply that redirects the client.</summary>
    byte[]? RefusalUnlessLeader();

    /// <summary>
    /// Counts the durable copies of an entry. IsLocal: whether this node has synced it. Others: how many other members
    /// are known to have it on disk.
    /// </summary>
    (bool IsLocal, int Others) CountCopies(long index);
}
