using Raft.Core;

namespace Raft.Storage;

/// <summary>A part of a frame that knows its length.</summary>
internal interface IFrameField
{
    int Length { get; }

    ByteWriter Write(ByteWriter writer);
}

/// <summary>
/// What else decides whether a proposal enters the log, right before it does. Under the lock of consensus.
/// </summary>
/// <typeparam name="TWaiter">Who waits for an entry.</typeparam>
internal interface IProposalRules<TWaiter>
{
    /// <summary>What another leader has to know to decide about a proposal. False: it is off already.</summary>
    /// <param name="waiter">Whose.</param>
    /// <param name="wasSent">Whether a leader may have taken it. Only that one can say that it is off then.</param>
    /// <param name="condition">Null: it depends on nothing here.</param>
    bool TryDescribe(in TWaiter waiter, bool wasSent, out IFrameField? condition);

    /// <exception cref="FormatException">The frame is damaged.</exception>
    IFrameField ReadCondition(ref ByteReader reader);

    /// <summary>On the leader: the admission check for every forwarded, queued or re-proposed payload.</summary>
    /// <returns><see cref="ProposalRefusal.None"/>: it may enter the log.</returns>
    ProposalRefusal Judge(RaftServer server, RaftLog log, IFrameField? condition, ReadOnlySpan<byte> payload);

    /// <summary>On the leader: the further check for a queued proposal of its own whose payload was admitted.</summary>
    ProposalRefusal Judge(RaftServer server, RaftLog log, in TWaiter waiter);
}
