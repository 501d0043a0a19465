using Raft.Core;

namespace Raft.Storage;

/// <summary>
/// Proposals through a leader in a cluster where some member does not know names in entries yet (0.2.0 and before): the
/// leader says which entry it has made of each. When it is lost nobody can tell what became of them. Under the lock of
/// consensus.
/// </summary>
internal sealed class PlainProposals(IPeerLinks links)
{
    private readonly PendingProposals<Request> _taken = new();
    private readonly Dictionary<long, (int Leader, Request Request)> _passedOn = [];
    private EntryId _newest;
    private long _committed;

    // Starts at random, so that a late answer to an earlier run of this node matches no proposal of this run.
    private long _numbers = Random.Shared.NextInt64(long.MaxValue / 2);

    /// <summary>Passes a proposal on to the leader.</summary>
    public ProposeResult PassOn(int leader, byte[] payload, Request request)
    {
        if (links.LinkTo(leader)?.Queue is not { } queue)
            return ProposeResult.NotLeader;

        request.TryBegin();
        _passedOn.Add(++_numbers, (leader, request));
        NodeCodec.WriteProposal(queue, _numbers, payload);
        return ProposeResult.Accepted;
    }

    /// <summary>
    /// On the leader: says whether it takes a proposal. Before the entry is sent, so that the follower knows whose it is
    /// when it applies it.
    /// </summary>
    public void Answer(int to, long number, ProposeResult result, EntryId id)
    {
        if (links.LinkTo(to)?.Queue is { } queue)
            NodeCodec.WriteTaken(queue, number, result, id);
    }

    /// <summary>The leader has answered whether it takes a proposal.</summary>
    public void Taken(long number, ProposeResult result, EntryId id)
    {
        if (!_passedOn.Remove(number, out (int Leader, Request Request) waiting))
            return;

        if (result != ProposeResult.Accepted)
        {
            waiting.Request.Refuse(result);
        }
        else if (id <= _newest || id.Index <= _committed)
        {
            waiting.Request.Lose(); // it comes late, from a leader that is none any more
        }
        else
        {
            _newest = id;
            _taken.Add(id, waiting.Request);
        }
    }

    /// <summary>A connection to a node ended, perhaps with its answers.</summary>
    public void Lose(int leader)
    {
        foreach ((long number, (int to, Request request)) in _passedOn)
        {
            if (to == leader)
            {
                _passedOn.Remove(number);
                request.Lose();
            }
        }
    }

    /// <summary>Nodes were removed, and do not answer any more.</summary>
    public void LoseRemoved(ClusterConfiguration members)
    {
        foreach (int leader in _passedOn.Values.Select(one => one.Leader).Where(members.HasRemoved).ToArray())
            Lose(leader);
    }

    /// <summary>
    /// An entry is committed: tells those whose entries cannot be any more, and gives who waits for this one.
    /// </summary>
    public Request? Committed(EntryId id)
    {
        _committed = id.Index;
        Request? waiter = null;
        while (_taken.TryResolve(id, out Request request, out ProposalFate fate))
        {
            if (fate == ProposalFate.Committed)
                waiter = request;
            else if (fate == ProposalFate.Overwritten)
                request.Refuse(ProposeResult.NotLeader);
            else
                request.Lose();
        }

        return waiter;
    }

    /// <summary>The node ends.</summary>
    public void GiveUp()
    {
        while (_taken.TryAbandon(out Request request))
            request.Lose();

        foreach ((_, Request request) in _passedOn.Values)
        {
            request.Lose();
        }

        _passedOn.Clear();
    }
}
