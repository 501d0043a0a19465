using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Replica;

/// <summary>
/// Checks a write just before the leader appends it, if a follower forwarded the write or it waited in the leader's
/// queue. Such a write gets the same checks of disk space and memory as any other (<see cref="WriteAdmission"/>).
/// </summary>
internal sealed class ForwardingRules(GroupView group, NodeCapacity capacity, WriteBackpressure backpressure)
    : IProposalAdmission<RaftWaiter>
{
    /// <summary>
    /// Returns None to append the write, and Deferred to leave it queued while it must wait for the group version, the
    /// disk, eviction or a snapshot. Any other result refuses it. The Raft library lets a proposal carry a precondition
    /// for the leader to check. This server uses none, so <paramref name="condition"/> is ignored.
    /// </summary>
    public ProposalRefusal Admit(
        RaftServer server, RaftLog log, IProposalCondition? condition, ReadOnlySpan<byte> payload)
    {
        if (!group.IsVersionRaised)
            return ProposalRefusal.Deferred;

        // This only records the size of the largest recent write, so repeating it for a retry is harmless.
        backpressure.OnProposed(payload.Length);

        // TryReserve may count the write's size as used memory until it is applied. If Check then refuses the write,
        // that reservation lapses with the next one, or once the index that the write would have had is applied.
        return capacity.Admission.TryReserve(server.Cursors.Last, payload, payload.Length, isQueued: true)
            ? capacity.Admission.Check(payload) : ProposalRefusal.Deferred;
    }
}
