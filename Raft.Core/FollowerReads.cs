namespace Raft.Core;

/// <summary>
/// Linearizable reads on a follower (thesis, section 6.4). The follower requests a read index from the leader and
/// releases the reads once the state machine has been given that entry. One request is outstanding at a time, and reads
/// that arrive meanwhile share the next one.
/// </summary>
internal sealed class FollowerReads(RaftState state)
{
    private readonly RingBuffer<(long ReadId, long Index)> _confirmed = new();

    /// <summary>
    /// Id of the latest request. It starts at a random value, so that a reply to a request from before a restart is not
    /// mistaken for a current one.
    /// </summary>
    private long _requestId = state.Random.NextInt64(long.MaxValue / 2);

    private long _lastRegistered;
    private long _lastSent;
    private long _lastConfirmed;
    private TimeSpan _sentAt;
    private bool _mustFail;

    /// <summary>Whether a request is outstanding.</summary>
    public bool IsRequestPending => _lastSent > _lastConfirmed;

    private bool HasPending => _lastRegistered > _lastConfirmed || _confirmed.Count > 0;

    public void Register(long readId) => _lastRegistered = readId;

    /// <summary>Requests a read index for the waiting reads, unless a request is outstanding.</summary>
    public void RequestReadIndex()
    {
        if (!IsRequestPending && _lastRegistered > _lastConfirmed)
        {
            _lastSent = _lastRegistered;
            _requestId++;
            state.ProbeIdleLeader(); // a read must not wait out the idle timeout of a dead leader
            Send();
        }
    }

    /// <summary>
    /// Resends the read-index request in three cases. The request or its reply may have been lost. An idle leader is
    /// suspected to have failed, and the request makes it contact the voters. Or confirmed reads have waited for
    /// entries for an election timeout: the leader may have found this server's disk wiped, and then sends no entries
    /// but says so in its reply.
    /// </summary>
    public void Periodic()
    {
        // Fail the reads on a tick rather than on the reply, or a host that retries at once would busy-loop.
        if (_mustFail && Fail())
            state.Callbacks.ReadsFailed();

        if (_confirmed.Count > 0 && state.Now - _sentAt >= state.Options.ElectionTimeout)
            Send();

        if ((IsRequestPending || state.IsProbingLeader) && state.Now - _sentAt >= state.Options.HeartbeatInterval)
            Send();
    }

    public void Receive(int from, in ReadIndexReply reply)
    {
        _mustFail |= reply.Index == ReadIndexReply.Wiped && from == state.Leader && reply.ReadId == _requestId;
        if (IsRequestPending && from == state.Leader && reply.Term == state.Term && reply.ReadId == _requestId
            && reply.Index >= 0)
        {
            _lastConfirmed = _lastSent;
            _confirmed.Add((_lastSent, reply.Index));
            RequestReadIndex();
        }
    }

    public void Release()
    {
        while (_confirmed.Count > 0 && _confirmed[0].Index <= state.Delivered)
            state.Callbacks.ReadReady(_confirmed.Take().ReadId);
    }

    /// <summary>Drops all pending reads, because the leader changed or will send no entries.</summary>
    /// <returns>Whether there were any.</returns>
    public bool Fail()
    {
        bool any = HasPending;
        _mustFail = false;
        _confirmed.Clear();
        _lastSent = _lastConfirmed = _lastRegistered;
        return any;
    }

    private void Send()
    {
        _sentAt = state.Now;
        state.Callbacks.Send(state.Leader, new ReadIndexRequest(state.Term, _requestId));
    }
}
