using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Replica;

/// <summary>
/// Checks a write just before the leader appends it, if a follower forwarded the write or it waited in the leader's
/// queue. Such a write gets the same checks as any other: disk space and memory (<see cref="NodeCapacity"/>), and
/// WATCH. Normally a transaction's log entry includes its watched keys. While the group has members of an old release,
/// the entry omits these keys ("uncarried watches"), and the leader checks them instead
/// (<see cref="LegacyWatchCheck"/>).
/// </summary>
internal sealed class ForwardingRules(
    LegacyWatchCheck watchCheck, NodeCapacity capacity, WriteBackpressure backpressure)
    : IProposalAdmission<RaftWaiter>
{
    /// <summary>
    /// On a follower: builds the WATCH condition that is sent to the leader with a transaction. Returns false to abort
    /// the transaction, because a watched key has already changed.
    /// </summary>
    public bool TryGetCondition(in RaftWaiter waiter, bool wasSent, out IProposalCondition? condition)
    {
        // ConditionOf returns null if a watched key has changed. The transaction is then aborted, unless it was sent
        // before and so may already be in the leader's log. In that case it is resent with a condition that always
        // fails.
        condition = waiter.UncarriedWatches is not { } watches ? null
            : watchCheck.ConditionOf(watches) ?? (wasSent ? WatchCondition.Unmet : null);
        return condition is not null || waiter.UncarriedWatches is null;
    }

    public IProposalCondition ReadCondition(ReadOnlyMemory<byte> bytes, out int length) =>
        WatchCondition.Read(bytes.Span, out length);

    /// <summary>On the leader: checks the condition that a follower sent, if any, then disk space and memory.</summary>
    public ProposalRefusal Admit(
        RaftServer server, RaftLog log, IProposalCondition? condition, ReadOnlySpan<byte> payload)
    {
        backpressure.OnProposed(payload.Length);
        return condition is WatchCondition watched && !watchCheck.AreUnchanged(watched, server, log)
            ? ProposalRefusal.Aborted
            : capacity.Check(payload);
    }

    /// <summary>On the leader: checks the watched keys of a queued transaction from one of its own clients.</summary>
    public ProposalRefusal Admit(RaftServer server, RaftLog log, in RaftWaiter waiter) =>
        waiter.UncarriedWatches is { } watches && !watchCheck.AreUnchanged(watches, server, log)
            ? ProposalRefusal.Aborted : ProposalRefusal.None;
}
