using Raft.Core;
using Raft.Storage.Links;

namespace Raft.Storage.Driver;

/// <summary>
/// On the leader: appends the proposals that followers forward, and sends those followers the commit index at once,
/// because their clients are waiting. Used under the consensus lock.
/// </summary>
/// <remarks>
/// Followers resend proposals after a lost connection, so duplicates are skipped. If the original was refused, the
/// refusal is sent again.
/// </remarks>
internal sealed class ForwardedProposalHandler<TWaiter>(
    PayloadPacker packer, IPeerLinks links, ProposalHeader payloadHeader, IProposalAdmission<TWaiter> admission)
{
    private readonly ProposalDeduplicator _deduplicator = new();

    // For each follower, the index of the last entry whose commit it waits for.
    private readonly Dictionary<int, long> _awaited = [];
    private long _sentCommitted;

    /// <summary>Handles a frame of proposals. True if entries were appended, which have to be replicated.</summary>
    /// <param name="server">This node's server.</param>
    /// <param name="log">Its log.</param>
    /// <param name="from">The sender.</param>
    /// <param name="reader">Positioned at the frame's <see cref="ForwardingFrameInfo"/>.</param>
    /// <param name="mayKeep">Whether the frame's bytes stay valid after the call. If not, payloads are copied.</param>
    public bool Receive(RaftServer server, RaftLog log, int from, ref ByteReader reader, bool mayKeep)
    {
        (ForwardingFrameInfo frame, int count) = ForwardingCodec.ReadFrameInfo(ref reader);
        server.Receiving(from, frame.Term); // the follower's replies may be queued behind many such frames

        // A deposed leader drops the frame; the sender retries with the next leader.
        if (server.Role != RaftRole.Leader || frame.Term != server.Term)
            return false;

        ProposerSession? session =
            _deduplicator.Begin(frame.Term, frame.Session, frame.OldestUnresolved, frame.StartsAtOldest);
        if (session is null)
            return false;

        bool hasAppended = false;
        for (int i = 0; i < count; i++)
        {
            ForwardedEntry entry = ForwardingCodec.ReadEntry(ref reader, admission);
            long number = payloadHeader.SequenceOf(entry.Payload.Span);
            if (!session.IsNew(number, out byte earlierRefusal))
            {
                // This proposal is a duplicate. If earlierRefusal is 0, the original was appended.
                if (earlierRefusal != 0)
                    Refuse(from, frame.Session, number, (ProposalRefusal)earlierRefusal);

                continue;
            }

            ProposalRefusal reason = Append(server, log, entry, mayKeep, out EntryId id);
            if (reason == ProposalRefusal.None)
            {
                session.RecordAppended(number);
                AwaitCommit(from, id);
                hasAppended = true;
                continue;
            }

            Refuse(from, frame.Session, number, reason);
            if (reason == ProposalRefusal.Deferred)
            {
                // The sender will retry this proposal. To keep the order, drop its later proposals until then.
                session.AcceptsProposals = false;
                break;
            }

            session.Refuse(number, (byte)reason);
        }

        return hasAppended;
    }

    /// <summary>
    /// Records that a follower waits for an entry to commit, so that it is sent the commit index at once instead of
    /// with the next heartbeat.
    /// </summary>
    public void AwaitCommit(int node, EntryId entry) => _awaited[node] = entry.Index;

    /// <summary>
    /// Sends a new commit index to the followers that wait for it. Called each time the Raft server has processed a
    /// message, a timer tick or another event.
    /// </summary>
    public void SendCommitIndex(RaftServer server)
    {
        if (_awaited.Count == 0)
            return;

        long committed = server.Cursors.Committed;
        if (server.Role != RaftRole.Leader)
        {
            _awaited.Clear();
        }
        else if (committed != _sentCommitted)
        {
            _sentCommitted = committed;
            foreach ((int node, long last) in _awaited)
            {
                server.TellCommitted(node);
                if (last <= committed)
                    _awaited.Remove(node);
            }
        }
    }

    /// <returns><see cref="ProposalRefusal.None"/> if it was appended.</returns>
    private ProposalRefusal Append(
        RaftServer server, RaftLog log, in ForwardedEntry entry, bool mayKeep, out EntryId id)
    {
        id = default;
        ProposalRefusal reason = admission.Admit(
            server, log, entry.Condition, payloadHeader.Unwrap(entry.Payload.Span));
        if (reason != ProposalRefusal.None)
            return reason;

        admission.Prepare(payloadHeader.UnwrapForChange(entry.Payload));
        return server.Propose(mayKeep ? entry.Payload : packer.Pack(entry.Payload.Span), out id) switch
        {
            ProposeResult.Accepted => ProposalRefusal.None,
            ProposeResult.TooLarge => ProposalRefusal.TooLarge,
            _ => ProposalRefusal.Deferred,
        };
    }

    private void Refuse(int to, long session, long number, ProposalRefusal reason)
    {
        if (links.LinkTo(to)?.Queue is { } queue)
            ForwardingCodec.WriteRefusal(queue, session, number, reason);
    }
}
