namespace Raft.Core;

/// <summary>
/// Linearizable reads on a follower (thesis, section 6.4). The follower requests a read index from the leader and
/// releases the reads once the state machine has been given that entry. One request is outstanding at a time, and reads
/// that arrive meanwhile share the next one.
/// </summary>
internal sealed class FollowerReads(RaftState state)
{
    private readonly Ring<(long ReadId, long Index)> _confirmed = new();

    /// <summary>
    /// Id of the latest request. It starts at a random value, so that a reply to a request from before a restart is not
    /// mistaken for a current one.
    /// </summary>
    private long _question = state.Random.NextInt64(long.MaxValue / 2);

    private long _requested;
    private long _asked;
    private long _answered;
    private TimeSpan _askedAt;
    private bool _isInVain;

    /// <summary>Whether a request is outstanding.</summary>
    public bool IsAsking => _asked > _answered;

    private bool HasPending => _requested > _answered || _confirmed.Count > 0;

    public void Register(long readId) => _requested = readId;

    /// <summary>Requests a read index for the waiting reads, unless a request is outstanding.</summary>
    public void Ask()
    {
        if (!IsAsking && _requested > _answered)
        {
            _asked = _requested;
            _question++;
            state.DoubtQuietLeader(); // a read must not wait out the idle timeout of a dead leader
            Send();
        }
    }

    /// <summary>
    /// Resends the request, since it or its reply may be lost. The request also probes an idle leader that is in doubt,
    /// which makes it contact the voters. It is repeated too while confirmed reads wait for entries, because the leader
    /// may since have found this server's disk wiped and will send none.
    /// </summary>
    public void Periodic()
    {
        // Fail the reads on a tick rather than on the reply, or a host that retries at once would busy-loop.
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

    /// <summary>Drops all pending reads, because the leader changed or will send no entries.</summary>
    /// <returns>Whether there were any.</returns>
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
