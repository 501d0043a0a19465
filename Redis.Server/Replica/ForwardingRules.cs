using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Replica;

/// <summary>
/// Checks a write just before the leader appends it, if a follower forwarded the write or it waited in the leader's
/// queue. Such a write gets the same checks of disk space and memory as any other (<see cref="WriteAdmission"/>).
/// </summary>
internal sealed class ForwardingRules(NodeCapacity capacity, WriteBackpressure backpressure)
    : IProposalAdmission<RaftWaiter>
{
    /// <summary>
    /// Returns None to append the write, and Deferred to leave it queued while it must wait for the disk, eviction or a
    /// snapshot. Any other result refuses it. The server's writes carry no condition.
    /// </summary>
    public ProposalRefusal Admit(
        RaftServer server, RaftLog log, IProposalCondition? condition, ReadOnlySpan<byte> payload)
    {
        // Backpressure allows for the largest recent write, so that one huge write does not pause all other clients.
        backpressure.OnProposed(payload.Length);
        return capacity.Admission.TryReserve(server.Cursors.Last, payload, payload.Length, isQueued: true)
            ? capacity.Admission.Check(payload) : ProposalRefusal.Deferred;
    }
}
