namespace Raft.Core;

/// <summary>
/// Linearizable reads on a follower (thesis, section 6.4). The follower requests a read index from the leader and
/// releases the reads once the state machine has been given the entry at that index. A request covers the reads that
/// arrived before it was first sent. Later reads share the next one, which waits for the reply unless the link is
/// pipelined.
/// </summary>
/// <remarks>
/// A voter's request also confirms the leader's term, so the leader may count it toward the majority that the read
/// needs.
/// </remarks>
internal sealed class FollowerReads(RaftState state)
{
    // Batches of reads that have their read index: the batch's highest read id, the index that it waits for, and the
    // request that was answered.
    private readonly RingBuffer<(long ReadId, long Index, long RequestId)> _confirmed = new();

    // The unanswered requests, oldest first: each one's id, and the highest read id that it covers.
    private readonly RingBuffer<(long Id, long ReadId)> _requests = new();

    /// <summary>
    /// Id of the latest request. It starts at a random value, so that a reply to a request from before a restart is not
    /// mistaken for a current one.
    /// </summary>
    private long _lastRequestId = state.Random.NextInt64(long.MaxValue / 2);

    // Read ids ascend. The next three fields hold the highest id that was registered, the highest id that a sent
    // request covers, and the highest id that has a read index.
    private long _lastRegisteredRead;
    private long _lastSentRead;
    private long _lastConfirmedRead;
    private TimeSpan _sentAt;
    // Set when this follower learns that its disk was wiped, so that it has lost entries that it had acknowledged. The
    // next tick then fails the reads.
    private bool _mustFail;

    public bool IsRequestPending => _lastSentRead > _lastConfirmedRead;

    /// <summary>
    /// How many requests are worth sending to the leader per round trip (see <see cref="Pipelining"/>). Below 2, a new
    /// request waits for the reply to the previous one.
    /// </summary>
    public int Depth { get; set; }

    /// <summary>The id of the next request. It is positive, and differs between the runs of a server.</summary>
    public long NextRequestId => _lastRequestId + 1;

    /// <summary>
    /// Whether this server is a voter under the id of another disk (StoreId), according to the configuration at the
    /// last entry that the state machine was given (Delivered).
    /// </summary>
    private bool IsWiped => state.Configurations.At(state.Delivered).Find(state.NodeId) is { IsVoter: true } voter
        && voter.StoreId != state.StoreId;

    private bool HasPending => _lastRegisteredRead > _lastConfirmedRead || _confirmed.Count > 0;

    // Reads have their read index, but still wait for its entries an election timeout after the last request was sent.
    private bool AreEntriesOverdue => _confirmed.Count > 0 && state.Now - _sentAt >= state.Options.ElectionTimeout;

    // An idle leader is silent for long periods, so a follower that suspects a failure probes it: it repeats the latest
    // request, even if no read waits. A leader that is alive then resumes its normal heartbeats.
    private bool IsReplyOverdue =>
        (IsRequestPending || state.IsProbingLeader) && state.Now - _sentAt >= state.Options.HeartbeatInterval;

    public void Register(long readId) => _lastRegisteredRead = readId;

    /// <summary>
    /// Requests a read index for the waiting reads, unless they must wait for a reply. An idle leader sends fewer
    /// heartbeats, so followers give it a longer timeout (the idle timeout). A read cancels the longer timeout.
    /// </summary>
    public void RequestReadIndex()
    {
        if (_lastRegisteredRead <= _lastSentRead)
            return;

        long readsInFlight = _lastSentRead - _lastConfirmedRead;
        long waitingReads = _lastRegisteredRead - _lastSentRead;
        if (!IsRequestPending || Pipelining.Allows(Depth, _requests.Count, readsInFlight, waitingReads))
        {
            _lastSentRead = _lastRegisteredRead;
            _lastRequestId++;
            _requests.Add((_lastRequestId, _lastSentRead));
            state.ProbeIdleLeader(); // a read must not wait out the idle timeout of a dead leader
            Send();
        }
    }

    public void Periodic()
    {
        // Fail the reads here rather than in Receive. Otherwise an application that retries at once would busy-loop.
        if (_mustFail && Fail())
            state.Callbacks.ReadsFailed();

        if (AreEntriesOverdue)
            Send(); // if the leader withholds them because this server is wiped, its reply says so

        if (IsReplyOverdue)
            Send();
    }

    /// <summary>
    /// A refusal is ignored, so Periodic resends the request. Despite its name, the reply's ReadId is a request id.
    /// </summary>
    public void Receive(int from, in ReadIndexReply reply)
    {
        long requestId = reply.ReadId; // the reply names a request, and not a read
        bool isAwaited = _requests.Count > 0 && requestId >= _requests[0].Id && requestId <= _lastRequestId;

        bool isReportedWiped = reply.Index == ReadIndexReply.Wiped && from == state.Leader;

        // The latest request counts even if it was answered before, because Periodic repeats it to get this report.
        if (isReportedWiped && (isAwaited || requestId == _lastRequestId))
            _mustFail = true;

        if (isAwaited && CarriesValidIndex(from, reply))
            ConfirmThrough(requestId, reply.Index);

        // A reply that is no longer awaited may still lower the index of reads that wait for their entries.
        if (requestId <= _lastRequestId && CarriesValidIndex(from, reply))
            LowerIndexes(requestId, reply.Index);
    }

    private void ConfirmThrough(long requestId, long readIndex)
    {
        // The reply also serves earlier requests, whose own replies may be lost. It never serves a later one.
        while (_requests.Count > 0 && _requests[0].Id <= requestId)
            _lastConfirmedRead = _requests.Take().ReadId;

        _confirmed.Add((_lastConfirmedRead, readIndex, requestId));
        RequestReadIndex();
    }

    private bool CarriesValidIndex(int from, in ReadIndexReply reply) =>
        from == state.Leader && reply.Term == state.Term && reply.Index >= 0;

    /// <summary>Releases the reads whose read index has been passed to the state machine.</summary>
    public void Release()
    {
        while (_confirmed.Count > 0 && _confirmed[0].Index <= state.Delivered)
        {
            // The leader may have counted this server's request as a voter's confirmation, without knowing that the
            // voter's disk was wiped. Before the wipe, the voter may have helped to elect a later leader.
            if (IsWiped)
            {
                _mustFail = true;
                return;
            }

            state.Callbacks.ReadReady(_confirmed.Take().ReadId);
        }
    }

    /// <summary>Drops all pending reads, because the leader changed or will send no entries.</summary>
    /// <returns>Whether there were any.</returns>
    public bool Fail()
    {
        bool any = HasPending;
        _mustFail = false;
        _confirmed.Clear();
        _requests.Clear();
        Depth = 0;
        _lastSentRead = _lastConfirmedRead = _lastRegisteredRead;
        return any;
    }

    /// <summary>
    /// Handles a second reply with a lower read index. The first index may cover entries that the leader had not yet
    /// committed (see FollowerCommit). The leader replies again if it finds that the reads need not wait for them.
    /// </summary>
    private void LowerIndexes(long requestId, long index)
    {
        for (int i = 0; i < _confirmed.Count && _confirmed[i].RequestId <= requestId; i++)
            _confirmed[i].Index = Math.Min(_confirmed[i].Index, index);
    }

    /// <summary>Sends or repeats the latest request, whose reply serves the earlier ones too.</summary>
    private void Send()
    {
        _sentAt = state.Now;
        state.Callbacks.Send(state.Leader, new ReadIndexRequest(state.Term, _lastRequestId));
    }
}
