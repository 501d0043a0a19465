namespace Raft.Core;

/// <summary>
/// Linearizable reads on a follower: the leader is asked for a read index, one question at a time, and the reads that
/// gather meanwhile share the next one (thesis, section 6.4).
/// </summary>
internal sealed class FollowerReads(RaftState state)
{
    private readonly Ring<(long ReadId, long Index)> _confirmed = new();

    /// <summary>
    /// Number of the latest question. Begins at random: an answer to a question from before a restart must not be taken
    /// for one to a new question.
    /// </summary>
    private long _question = state.Random.NextInt64(long.MaxValue / 2);

    private long _requested;
    private long _asked;
    private long _answered;
    private TimeSpan _askedAt;
    private bool _isInVain;

    /// <summary>A question waits for its answer.</summary>
    public bool IsAsking => _asked > _answered;

    private bool HasPending => _requested > _answered || _confirmed.Count > 0;

    public void Register(long readId) => _requested = readId;

    /// <summary>Asks the leader for the reads that wait, unless a question is open.</summary>
    public void Ask()
    {
        if (!IsAsking && _requested > _answered)
        {
            _asked = _requested;
            _question++;
            state.DoubtQuietLeader(); // who wants something of it finds out soon whether it lives
            Send();
        }
    }

    /// <summary>
    /// Time passed: the question or its answer may be lost. A leader that is in doubt is asked too: it speaks to all
    /// voters before it answers. So is one whose entries do not come: it may have found out since that it will send none.
    /// </summary>
    public void Periodic()
    {
        // Not with the answer: a host that asks again at once would do nothing else.
        if (_isInVain && Fail())
            state.Callbacks.ReadsFailed();

        if (_confirmed.Count > 0 && state.Now - _askedAt >= state.Options.ElectionTimeout)
            Send();

        if ((IsAsking || state.DoubtsLeader) && state.Now - _askedAt >= state.Options.HeartbeatInterval)
            Send();
    }

    public void Receive(int from, in ReadIndexReply reply)
    {
        _isInVain |= reply.Index == ReadIndexReply.Wiped && from == state.Leader && reply.ReadId == _question;
        if (IsAsking && from == state.Leader && reply.Term == state.Term && reply.ReadId == _question
            && reply.Index >= 0)
        {
            _answered = _asked;
            _confirmed.Add((_asked, reply.Index));
            Ask();
        }
    }

    public void Release()
    {
        while (_confirmed.Count > 0 && _confirmed[0].Index <= state.Handed)
            state.Callbacks.ReadReady(_confirmed.Take().ReadId);
    }

    /// <summary>The leader changed, or will send no entries. Whether reads were lost.</summary>
    public bool Fail()
    {
        bool any = HasPending;
        _isInVain = false;
        _confirmed.Clear();
        _asked = _answered = _requested;
        return any;
    }

    private void Send()
    {
        _askedAt = state.Now;
        state.Callbacks.Send(state.Leader, new ReadIndexRequest(state.Term, _question));
    }
}
