using Raft.Core;
using Raft.Storage;

namespace Redis.Server;

/// <summary>
/// Whether writes enter the log that clients of another node than the leader have asked for: what they watch must be as
/// it was, and there has to be room.
/// </summary>
internal sealed class ForwardingRules(WatchCheck watchCheck, WriteAdmission writeAdmission)
    : IProposalRules<Proposer>
{
    public bool TryDescribe(in Proposer waiter, bool wasSent, out IFrameField? condition)
    {
        condition = waiter.UncarriedWatches is not { } watches ? null
            : watchCheck.ConditionOf(watches) ?? (wasSent ? WatchCondition.Unmet : null);
        return condition is not null || waiter.UncarriedWatches is null;
    }

    public IFrameField ReadCondition(ref ByteReader reader) => WatchCondition.Read(ref reader);

    public ProposalRefusal Judge(RaftServer server, RaftLog log, IFrameField? condition, ReadOnlySpan<byte> payload) =>
        condition is WatchCondition watched && !watchCheck.IsClean(watched, server, log) ? ProposalRefusal.Aborted
            : writeAdmission.Check(payload);

    public ProposalRefusal Judge(RaftServer server, RaftLog log, in Proposer waiter) =>
        waiter.UncarriedWatches is { } watches && !watchCheck.IsClean(watches, server, log)
            ? ProposalRefusal.Aborted : ProposalRefusal.None;
}
