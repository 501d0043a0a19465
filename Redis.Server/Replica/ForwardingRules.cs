using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Replica;

/// <summary>
/// Checks a write just before the leader appends it, if a follower forwarded the write or it waited in the leader's
/// queue. Such a write gets the same checks of disk space and memory as any other (<see cref="NodeCapacity"/>).
/// </summary>
internal sealed class ForwardingRules(NodeCapacity capacity, WriteBackpressure backpressure)
    : IProposalAdmission<RaftWaiter>
{
    public ProposalRefusal Admit(
        RaftServer server, RaftLog log, IProposalCondition? condition, ReadOnlySpan<byte> payload)
    {
        backpressure.OnProposed(payload.Length);
        return capacity.Defers(server.Cursors.Last, payload, payload.Length, isQueued: true)
            ? ProposalRefusal.Deferred : capacity.Check(payload);
    }
}
