using Raft.Core;
using Raft.Storage;

namespace Redis.Server;

/// <summary>
/// Whether writes enter the log that clients of another node than the leader have asked for: what they watch must be as
/// it was, and there has to be room.
/// </summary>
internal sealed class ForwardingRules(WatchCheck watchCheck, WriteAdmission writeAdmission)
    : IProposalAdmission<Proposer>
{
    public bool TryGetCondition(in Proposer waiter, bool wasSent, out IProposalCondition? condition)
    {
        condition = waiter.UncarriedWatches is not { } watches ? null
            : watchCheck.ConditionOf(watches) ?? (wasSent ? WatchCondition.Unmet : null);
        return condition is not null || waiter.UncarriedWatches is null;
    }

    public IProposalCondition ReadCondition(ReadOnlyMemory<byte> bytes, out int length) =>
        WatchCondition.Read(bytes.Span, out length);

    public ProposalRefusal Admit(RaftServer server, RaftLog log, IProposalCondition? condition, ReadOnlySpan<byte> payload) =>
        condition is WatchCondition watched && !watchCheck.IsClean(watched, server, log) ? ProposalRefusal.Aborted
            : writeAdmission.Check(payload);

    public ProposalRefusal Admit(RaftServer server, RaftLog log, in Proposer waiter) =>
        waiter.UncarriedWatches is { } watches && !watchCheck.IsClean(watches, server, log)
            ? ProposalRefusal.Aborted : ProposalRefusal.None;
}
