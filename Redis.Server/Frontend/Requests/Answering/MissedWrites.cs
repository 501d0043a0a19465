using Raft.Storage;
using Redis.Server.Frontend.Cluster;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Answers the clients whose committed writes this node never applies, because it gets a snapshot instead of their
/// entries. It cannot compute their replies. Apply thread only.
/// </summary>
internal sealed class MissedWrites(ApplyLoop<Work> loop, PopReplies pops)
{
    // The pops whose entries were discarded, and which wait for the snapshot that brings their replies.
    private readonly List<MissedWrite> _waitingPops = [];

    /// <summary>Called when the loop drops an entry, or the rest of one, because a snapshot is on its way.</summary>
    /// <param name="work">The entry, which may hold several pipelined writes.</param>
    /// <param name="queue">The unanswered requests of its client.</param>
    /// <param name="firstUnapplied">The position in the entry of the first write to drop.</param>
    public void OnEntryDiscarded(in Work work, RequestQueue queue, int firstUnapplied)
    {
        int count = work.CountRequests();
        for (int ordinal = firstUnapplied; ordinal < count; ordinal++)
        {
            long number = work.Number + ordinal;
            if (queue.Find(number) is not { } write)
                continue;

            // GiveUp only records what the client gets if no reply turns up. The write may still wait for one.
            write.GiveUp(OutageEvent.Snapshot);

            // The write's Policy says whether it is a pop. The snapshot brings the replies to pops, except to those
            // with a RAFT.ONCE token, whose clients get the reply by retrying.
            bool mayStillGetReply = !write.HasToken;
            if (OutageRules.Waits(OutageEvent.Snapshot, write.Policy, mayStillGetReply))
                _waitingPops.Add(new MissedWrite(queue, number, work.Proposal, work.Entry.Id.Position, ordinal));
            else
                queue.ResolveLostWrite(number);
        }
    }

    public void OnSnapshotInstalled()
    {
        _waitingPops.ForEach(Answer);
        _waitingPops.Clear();
    }

    /// <summary>
    /// Answers a write that this node never ran, because its entry is in the snapshot that has just been loaded. A pop
    /// gets its reply if the snapshot has kept it. For any other write, the reply is lost.
    /// </summary>
    public void Answer(MissedWrite write)
    {
        RequestQueue queue = write.Queue;
        ClientRequest request = write.Queue[write.Number];
        byte[] reply = request.ReplyHoldsRemovedData ? pops.Find(write) : [];

        // FailWrite sends the reply unless it is empty. GiveUp records the fallback: an error, or a closed connection.
        request.GiveUp(OutageEvent.Snapshot);
        loop.Enqueue(Work.FailWrite(queue, write.Number, reply));

        // This node did not run the script or transaction, so it has not tracked the keys that were read. Closing the
        // connection makes the client drop its cache. A transaction has no Command.
        if (reply.Length > 0 && queue.Tracking is { } tracking && request.Command is null or ScriptCommand)
            loop.Enqueue(tracking.Client.CloseAfterPending);
    }
}
