using Raft.Core;

namespace Raft.Storage;

/// <summary>
/// On the leader: appends what other members propose, and tells them when it is committed, since they owe the answers.
/// Under the lock of consensus.
/// </summary>
internal sealed class ForwardedIntake<TWaiter>(
    PayloadPacker packer, IPeerLinks links, EntryNames names, IProposalRules<TWaiter> rules)
{
    private readonly TakenProposals _taken = new();
    private readonly Dictionary<int, long> _owed = [];
    private long _told;

    /// <summary>Takes a frame. True: something was appended and is to be sent.</summary>
    /// <param name="server">This node's.</param>
    /// <param name="log">Its log.</param>
    /// <param name="from">Who proposes.</param>
    /// <param name="reader">Behind the frame's header.</param>
    /// <param name="mayKeep">Whether the frame's bytes stay valid.</param>
    public bool Take(RaftServer server, RaftLog log, int from, ref ByteReader reader, bool mayKeep)
    {
        (ForwardingHead head, int count) = ForwardingCodec.ReadHead(ref reader);
        // Who leads no more says nothing: the sender will hear of the new leader, and then of the entry's fate.
        if (server.Role != RaftRole.Leader || head.Term != server.Term
            || _taken.Begin(head.Term, head.Run, head.Oldest, head.IsFirst) is not { } run)
        {
            return false;
        }

        bool isAny = false;
        for (int i = 0; i < count; i++)
        {
            ForwardedEntry entry = ForwardingCodec.ReadEntry(ref reader, rules);
            long number = names.NumberOf(entry.Payload.Span);
            if (!run.IsNew(number, out byte refused))
            {
                if (refused != 0)
                    Refuse(from, head.Run, number, (ProposalRefusal)refused);

                continue;
            }

            ProposalRefusal reason = Append(server, log, entry, mayKeep, out EntryId id);
            if (reason == ProposalRefusal.None)
            {
                run.Take(number);
                Owe(from, id);
                isAny = true;
                continue;
            }

            Refuse(from, head.Run, number, reason);
            if (reason == ProposalRefusal.PutOff)
            {
                run.IsOpen = false;
                break;
            }

            run.Refuse(number, (byte)reason);
        }

        return isAny;
    }

    /// <summary>Another member waits to hear that an entry is committed: the next heartbeat may be far off.</summary>
    public void Owe(int node, EntryId entry) => _owed[node] = entry.Index;

    /// <summary>After an input: says what is committed to those who wait for it.</summary>
    public void TellCommitted(RaftServer server)
    {
        if (_owed.Count == 0)
            return;

        long committed = server.Cursors.Committed;
        if (server.Role != RaftRole.Leader)
        {
            _owed.Clear();
        }
        else if (committed != _told)
        {
            _told = committed;
            foreach ((int node, long last) in _owed)
            {
                server.TellCommitted(node);
                if (last <= committed)
                    _owed.Remove(node);
            }
        }
    }

    /// <returns><see cref="ProposalRefusal.None"/>: it was appended.</returns>
    private ProposalRefusal Append(RaftServer server, RaftLog log, in ForwardedEntry entry, bool mayKeep, out EntryId id)
    {
        id = default;
        ProposalRefusal reason = rules.Judge(server, log, entry.Condition, names.Proper(entry.Payload.Span));
        if (reason != ProposalRefusal.None)
            return reason;

        return server.Propose(mayKeep ? entry.Payload : packer.Pack(entry.Payload.Span), out id) switch
        {
            ProposeResult.Accepted => ProposalRefusal.None,
            ProposeResult.TooLarge => ProposalRefusal.TooLarge,
            _ => ProposalRefusal.PutOff,
        };
    }

    private void Refuse(int to, long run, long number, ProposalRefusal reason)
    {
        if (links.LinkTo(to)?.Queue is { } queue)
            ForwardingCodec.WriteRefusal(queue, run, number, reason);
    }
}
