namespace Raft.Core;

/// <summary>
/// Linearizable reads without log entries (ReadIndex; thesis, section 6.4). A deposed leader must not serve stale data,
/// so a read waits for two things. First, a majority must answer a heartbeat round that began after the read arrived.
/// Second, the state machine must be given every entry that was committed before the read arrived.
/// </summary>
/// <remarks>
/// A follower may commit entries before the leader does, if the leader has announced that it has synced them (see
/// FollowerCommit). Suppose that the commit index is 5, and 7 was announced. A follower's client may have seen 7, so a
/// new read gets the read index 7. If replies to a later round show that no follower was beyond 5, the index is lowered
/// to 5, and the read need not wait for 6 and 7.
/// </remarks>
internal sealed class LeaderReads(RaftState state)
{
    private const long NoRoundYet = long.MaxValue;
    private const long RetryLater = -1; // in place of a read index

    // Pending reads, oldest first: those of this server, and those for which followers have requested a read index.
    private readonly RingBuffer<Batch> _local = new();
    private readonly RingBuffer<Batch> _remote = new();

    // Followers' reads that were answered already, but get a second answer if their read index is lowered.
    private readonly RingBuffer<Batch> _provisional = new();

    /// <summary>
    /// Whether to begin a round now: some reads have no round yet, and the rounds in flight allow another.
    /// </summary>
    public bool NeedsRound => (LacksRound(_local) || LacksRound(_remote) || LacksRound(_provisional))
        && state.Leadership is { Rounds.MayBegin: true };

    public void Register(long readId)
    {
        Leadership leadership = state.Leadership!;
        Batch batch = CreateBatch(state.NodeId, readId);
        // A sole voter, or a leader with a lease, needs no new heartbeat round. Reads are released in order, so this
        // shortcut is not taken while an earlier read still waits for a round.
        if ((leadership.IsSoleVoter || ValidateLease(leadership)) && !LacksRound(_local))
            batch = batch with { Round = leadership.Rounds.Confirmed };

        if (_local.Count > 0)
        {
            ref Batch last = ref _local[_local.Count - 1];
            // Merge the two batches if they differ only in their read id.
            if (last == batch with { ReadId = last.ReadId })
            {
                last = batch;
                return;
            }
        }

        _local.Add(batch);
    }

    public void Receive(int from, in ReadIndexRequest request)
    {
        // Refuse unless this server leads in the request's term and knows the sender.
        if (state.Leadership is not { } leadership || request.Term != state.Term
            || leadership.Find(from) is not { } peer)
        {
            state.Callbacks.Send(from, new ReadIndexReply(state.Term, request.ReadId, RetryLater));
            return;
        }

        if (peer.IsWiped) // the follower's disk was replaced, so it has lost entries that it acknowledged
        {
            state.Callbacks.Send(from, new ReadIndexReply(state.Term, request.ReadId, ReadIndexReply.Wiped));
            return;
        }

        peer.EndQuiescence(); // return to the normal heartbeat interval
        Batch batch = CreateBatch(from, request.ReadId);
        if (leadership.IsMajorityWith(peer) && IsVoterAt(batch.Index, peer))
        {
            // The follower sent this request in the current term after its reads arrived, and the follower and this
            // leader together are a majority. So no later leader can have committed anything before those reads, and no
            // heartbeat round is needed.
            Reply(batch);
            if (leadership.Announced > state.Committed)
                _provisional.Add(batch);
        }
        else
        {
            _remote.Add(batch);
        }
    }

    /// <summary>Assigns the waiting reads to the round that is about to begin.</summary>
    public void JoinRound(long round)
    {
        Join(_local, round);
        Join(_remote, round);
        Join(_provisional, round);
    }

    public void AnswerFollowers()
    {
        while (_remote.Count > 0 && _remote[0].Round <= state.Leadership!.Rounds.Confirmed)
            Reply(_remote.Take());

        SendLoweredIndexes();
    }

    /// <summary>
    /// Sends a second reply for each provisional batch whose read index can be lowered. A batch whose original index
    /// has been committed meanwhile needs none, and is dropped.
    /// </summary>
    private void SendLoweredIndexes()
    {
        while (_provisional.Count > 0 && CurrentIndexOf(_provisional[0]) <= state.Committed)
        {
            Batch batch = _provisional.Take();
            bool wasLowered = batch.Index > state.Committed;
            if (wasLowered)
            {
                state.Callbacks.Send(batch.NodeId, new ReadIndexReply(state.Term, batch.ReadId, state.Committed));
                state.Leadership!.Find(batch.NodeId)?.AwaitsCommitIndex = true; // send it before the next heartbeat
            }
        }
    }

    /// <summary>
    /// Releases the local reads that are confirmed and whose read index the state machine has reached.
    /// </summary>
    public void Release()
    {
        while (_local.Count > 0 && _local[0].Round <= state.Leadership!.Rounds.Confirmed
            && CurrentIndexOf(_local[0]) <= state.Delivered)
        {
            state.Callbacks.ReadReady(_local.Take().ReadId);
        }
    }

    /// <summary>
    /// Releases the reads that were requested before the entry at <paramref name="index"/> was proposed. A majority has
    /// stored that entry, so that majority still accepted this leader after the reads arrived. That confirms the reads
    /// just as a heartbeat round would.
    /// </summary>
    public void ReleaseBefore(long index)
    {
        while (_local.Count > 0 && _local[0].LastProposed < index)
        {
            Check.That(_local[0].Index <= state.Delivered, "a read is released only at or after its read index");
            state.Callbacks.ReadReady(_local.Take().ReadId);
        }
    }

    /// <summary>Drops all pending reads when leadership ends.</summary>
    /// <returns>Whether any of them were local.</returns>
    public bool Fail()
    {
        bool any = _local.Count > 0;
        _local.Clear();
        _remote.Clear();
        _provisional.Clear();
        return any;
    }

    /// <summary>The batch's read index, lowered to the commit index if no follower can have been ahead.</summary>
    private long CurrentIndexOf(in Batch batch) =>
        batch.Index > state.Committed && FollowerCommit.IsCommitIndexCurrent(state, batch.FirstRoundAfter)
            ? state.Committed : batch.Index;

    /// <summary>
    /// Whether the configuration at an index lists the peer as a voter, with the id of its disk (StoreId). A voter
    /// whose disk was wiped must not count towards a majority, but a read request carries no StoreId. The follower
    /// therefore compares its own id with that configuration before it serves the reads.
    /// </summary>
    private bool IsVoterAt(long index, Peer peer) =>
        state.Configurations.At(index).Find(peer.Id) is { IsVoter: true } voter && voter.StoreId == peer.StoreId;

    private void Reply(in Batch batch)
    {
        state.Leadership!.Find(batch.NodeId)?.ReadIndex = batch.Index;
        state.Callbacks.Send(batch.NodeId, new ReadIndexReply(state.Term, batch.ReadId, batch.Index));
    }

    /// <summary>Whether any batch has no round yet. Such batches are always the newest.</summary>
    private static bool LacksRound(RingBuffer<Batch> batches) =>
        batches.Count > 0 && batches[batches.Count - 1].Round == NoRoundYet;

    private static void Join(RingBuffer<Batch> batches, long round)
    {
        for (int i = batches.Count - 1; i >= 0 && batches[i].Round == NoRoundYet; i--)
            batches[i] = batches[i] with { Round = round };
    }

    /// <summary>
    /// Records that reads have arrived, and creates their batch. Its read index is at least the first entry of this
    /// term, because a new leader's commit index may be stale until that entry is committed.
    /// </summary>
    private Batch CreateBatch(int nodeId, long readId)
    {
        Leadership leadership = state.Leadership!;
        leadership.LastUsed = state.Now;
        leadership.Rounds.CountRead();
        long index = Math.Max(state.Committed, leadership.FirstIndex);
        // A follower may already have committed the announced entries, and answered its clients.
        return new Batch(
            nodeId,
            readId,
            Index: Math.Max(index, leadership.Announced),
            LastProposed: state.Log.Last.Index,
            Round: NoRoundYet,
            FirstRoundAfter: leadership.Rounds.Latest + 1);
    }

    /// <summary>
    /// Whether the lease is valid (thesis, section 6.4.1). After a majority has answered a round, those voters grant no
    /// vote for their own election timeouts, counted from the start of the round. No other leader can be elected during
    /// that time, unless this leader starts a leadership transfer.
    /// </summary>
    private bool ValidateLease(Leadership leadership)
    {
        if (!state.Options.LeaseReads || leadership.LeaseRevoked || leadership.Rounds.ConfirmedBegan is not { } began)
            return false;

        leadership.DropStaleLeases();
        return state.Now - began < leadership.QuorumLease(state.Options.ElectionTimeout) - state.Options.LeaseMargin;
    }

    /// <summary>Reads that share a read index and a round.</summary>
    /// <param name="NodeId">The server that requested them.</param>
    /// <param name="ReadId">The requester's id of the newest read in the batch.</param>
    /// <param name="Index">The read index at their arrival, before any lowering.</param>
    /// <param name="LastProposed">The last entry of the log when they were requested.</param>
    /// <param name="Round">The round that confirms them; NoRoundYet until one is assigned.</param>
    /// <param name="FirstRoundAfter">The first round after their arrival, whose replies can lower the index.</param>
    private readonly record struct Batch(
        int NodeId, long ReadId, long Index, long LastProposed, long Round, long FirstRoundAfter);
}
