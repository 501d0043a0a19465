namespace Raft.Core.Tests.Harness;

/// <summary>
/// Linearizable reads (thesis, section 6.4): an answer includes everything that was committed before the read began.
/// The log is one total order, so this is all of linearizability.
/// </summary>
/// <remarks>
/// A stale answer needs a deposed leader at the right moment. So the cause is checked too, for every read: the node
/// must have evidence that a majority followed the leader after the read began, or a lease.
/// </remarks>
internal sealed class ReadRules(SimulatedCluster cluster, CommitLedger ledger)
{
    // A follower's request for a read index covers the reads that had begun when it was first sent.
    private readonly Dictionary<(int Node, long Id), (long Reads, long Committed)> _requests = [];
    private long _begun;

    /// <summary>The highest index that any client knows to be in effect.</summary>
    public long Acknowledged { get; private set; }

    public long Answered { get; private set; }

    /// <summary>How many reads began at a leader that lacked an acknowledged entry of a later term.</summary>
    public long Stale { get; private set; }

    private bool HasLeases => cluster.Settings.LeaseReads != 0;

    public void Acknowledge(long index) => Acknowledged = Math.Max(Acknowledged, index);

    public PendingRead Begin(SimulatedNode node, long readId)
    {
        _begun++;
        Count(node);
        if (node.Server is { Role: RaftRole.Leader, Term: long term })
        {
            Stale += ledger.At(Acknowledged).Term > term ? 1 : 0;
            if (HasLease(node, node.History.Reads.In(term)))
                node.History.Reads.Confirmed = _begun;
        }

        return new PendingRead(readId, _begun, ledger.Last, cluster.Now, node.Log.Last);
    }

    public void Sending(Envelope envelope)
    {
        envelope.ReadsBefore = _begun;
        NodeHistory history = cluster.Find(envelope.From)!.History;
        switch (envelope)
        {
            case AppendRequestEnvelope { Message: var append } when HasLeases:
                history.Reads.In(append.Term).SendRound(append.Round, history.Contacts.Now);
                break;
            case SnapshotRequestEnvelope { Message: var snapshot } when HasLeases:
                history.Reads.In(snapshot.Term).SendRound(snapshot.Round, history.Contacts.Now);
                break;
            case TimeoutNowEnvelope:
                history.Reads.In(cluster.Find(envelope.From)!.Server!.Term).HasHandedOver = true;
                break;
            case ReadIndexRequestEnvelope { Message.ReadId: long id }:
                _requests.TryAdd((envelope.From, id), (_begun, ledger.Last));
                break;
            case ReadIndexReplyEnvelope { Message: { Index: >= 0 } reply }:
                Granting(cluster.Find(envelope.From)!, envelope.To, reply);
                break;
            default:
                break;
        }
    }

    public void Receiving(SimulatedNode node, Envelope envelope)
    {
        if (envelope is ReadIndexReplyEnvelope { Message: { Index: >= 0, ReadId: long id } })
            node.History.Reads.Confirmed = Math.Max(node.History.Reads.Confirmed, _requests[(node.Id, id)].Reads);

        (long term, long store, long round) = envelope switch
        {
            AppendReplyEnvelope { Message: var reply } => (reply.Term, reply.StoreId, reply.Round),
            SnapshotReplyEnvelope { Message: var reply } => (reply.Term, reply.StoreId, reply.Round),
            ReadIndexRequestEnvelope { Message: var request } => (request.Term, ReadEvidence.AnyStore, -1),
            _ => (-1, 0, 0),
        };
        if (term == node.Server!.Term
            && node.History.Reads.In(term).Hear(envelope.From, store, envelope.ReadsBefore, HasLeases ? round : null))
        {
            Count(node);
        }
    }

    /// <summary>Updates a leader's evidence. Within a step, the members before and after it may both decide.</summary>
    public void Count(SimulatedNode node)
    {
        if (node.Server is not { Role: RaftRole.Leader, Term: long term })
            return;

        NodeHistory history = node.History;
        history.Reads.In(term).Count(history.Configuration, node.Id, _begun, history.Contacts.Now);
        if (history.ConfigurationMoved)
            history.Reads.Count(history.SettledConfiguration, node.Id, _begun, history.Contacts.Now);
    }

    /// <summary>Checks a read index that a leader sends to a follower.</summary>
    public void Granting(SimulatedNode leader, int follower, in ReadIndexReply reply)
    {
        (long reads, long committed) = _requests[(follower, reply.ReadId)];
        Rule.Holds(IsConfirmed(leader, reads),
            $"n{leader.Id} gives n{follower} a read index, and has heard from no majority since the reads began");
        Rule.Holds(reply.Index >= committed,
            $"n{leader.Id} gives n{follower} the read index {reply.Index}; {committed} was committed before it asked");
    }

    public void Releasing(SimulatedNode node, PendingRead read)
    {
        RaftServer server = node.Server!;
        Rule.Holds(IsConfirmed(node, read.Number),
            $"n{node.Id} releases a read without a lease, or messages that a majority sent after the read began");

        // A server that is still leader must release a read before entries proposed after it.
        Rule.Holds(
            server.Role != RaftRole.Leader || read.LastEntry.Term != server.Term
                || node.Machine.Handed <= read.LastEntry.Index,
            $"n{node.Id} releases a read that began at {read.LastEntry} after applying index {node.Machine.Handed}");
    }

    public void Answering(SimulatedNode node, PendingRead read, long applied)
    {
        Rule.Holds(applied >= read.Required,
            $"n{node.Id} answers a read with the state of {applied}; {read.Required} was committed before it began");
        Acknowledge(applied);
        Answered++;
    }

    private bool IsConfirmed(SimulatedNode node, long read)
    {
        if (node.History.Reads.Confirmed < read)
            Count(node);

        return node.History.Reads.Confirmed >= read;
    }

    /// <summary>A lease counts from the sending of a round, not from its replies (thesis, section 6.4.1).</summary>
    private bool HasLease(SimulatedNode node, ReadEvidence evidence) =>
        HasLeases && evidence is { HasHandedOver: false, LeaseBegan: >= 0 }
        && TimeSpan.FromMicroseconds(node.History.Contacts.Now - evidence.LeaseBegan)
            < cluster.Options.ElectionTimeout - cluster.Options.LeaseMargin;
}
