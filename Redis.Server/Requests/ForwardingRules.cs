using Raft.Core;
using Raft.Storage;

namespace Redis.Server;

/// <summary>
/// Subjects forwarded and queued writes to the same checks as the writes of the leader's own clients:
/// <see cref="WriteAdmission"/>, and <see cref="LegacyWatchCheck"/> for a transaction whose log entry does not include
/// its watched keys.
/// </summary>
internal sealed class ForwardingRules(LegacyWatchCheck watchCheck, WriteAdmission writeAdmission)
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

    public ProposalRefusal Admit(
        RaftServer server, RaftLog log, IProposalCondition? condition, ReadOnlySpan<byte> payload) =>
        condition is WatchCondition watched && !watchCheck.AreUnchanged(watched, server, log) ? ProposalRefusal.Aborted
            : writeAdmission.Check(payload);

    public ProposalRefusal Admit(RaftServer server, RaftLog log, in Proposer waiter) =>
        waiter.UncarriedWatches is { } watches && !watchCheck.AreUnchanged(watches, server, log)
            ? ProposalRefusal.Aborted : ProposalRefusal.None;
}
