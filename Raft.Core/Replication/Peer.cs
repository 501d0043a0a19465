namespace Raft.Core;

/// <summary>The leader's view of another member: its replication progress and liveness.</summary>
/// <remarks>Catch-up rounds are unrelated to the rounds of heartbeats.</remarks>
/// <param name="member">The member in the configuration.</param>
/// <param name="next">The initial next index.</param>
/// <param name="now">The current monotonic time.</param>
/// <param name="acknowledged">The last entry that the member acknowledged to this server in an earlier term.</param>
internal sealed class Peer(Member member, long next, TimeSpan now, EntryId acknowledged)
{
    // The last index and the payload bytes of each unacknowledged request, oldest first.
    private readonly RingBuffer<(long Last, long Bytes)> _inFlight = new();
    private bool _repliedThisTick = true; // a new peer counts as in contact for its first election timeout
    private long _quiescenceRound; // the round in which the peer was asked to quiesce; 0 if it was not asked

    public int Id { get; } = member.Id;

    public bool IsVoter { get; private set; } = member.IsVoter;

    /// <summary>Which quorums of a joint configuration the peer counts in.</summary>
    public MemberVote Vote { get; private set; } = member.Vote;

    public bool IsWitness { get; } = member.Role == MemberRole.Witness;

    /// <summary>Whether the peer is a non-voter that is to be promoted once it has caught up.</summary>
    public bool IsPendingVoter { get; private set; } = AwaitsPromotion(member);

    /// <summary>The store id that replies must carry to count. For a non-voter it is 0 until the first reply.</summary>
    public long StoreId { get; private set; } = member.StoreId;

    /// <summary>
    /// Whether this voter has lost its disk: it replied with a store id other than the one in the configuration.
    /// </summary>
    public bool IsWiped { get; private set; }

    /// <summary>
    /// Probe sends one request at a time, until an acknowledgement shows where the logs match. Replicate then streams
    /// entries, until a rejection or a closed connection leads back to Probe. Snapshot is for a peer that needs
    /// compacted entries, and is followed by Probe once the snapshot is installed.
    /// </summary>
    public PeerState State { get; private set; } = PeerState.Probe;

    /// <summary>The highest index known to be durable on the peer (matchIndex).</summary>
    public long Match { get; private set; }

    /// <summary>
    /// The last entry that the peer ever acknowledged under its current store id. Unlike <see cref="Match"/>, it is not
    /// reset when the peer loses entries.
    /// </summary>
    public EntryId Acknowledged { get; private set; } = acknowledged;

    /// <summary>
    /// The latest round in which the peer acknowledged <see cref="Match"/>. If the peer rejects already acknowledged
    /// entries in a later round, the rejection cannot be stale. It then proves that the peer has lost those entries.
    /// </summary>
    public long MatchRound { get; private set; }

    /// <summary>Whether the peer lost entries that it had acknowledged and has not yet received them again.</summary>
    public bool HasLostEntries { get; private set; }

    /// <summary>The index of the next entry to send (nextIndex).</summary>
    public long Next { get; private set; } = next;

    /// <summary>
    /// For a witness, the last index to send without delay. Later entries wait for the next heartbeat.
    /// </summary>
    public long DueThrough { get; set; }

    /// <summary>Whether a probe is outstanding. Heartbeats repeat it without entries.</summary>
    public bool IsProbeSent { get; set; }

    public TimeSpan LastSent { get; set; } = now;

    /// <summary>Time of the last reply, rounded up to the end of the tick in which it arrived.</summary>
    public TimeSpan LastContact { get; private set; } = now;

    /// <summary>
    /// Whether the peer accepted the idle heartbeat interval and has answered the last heartbeat. The peer's silence
    /// until the next heartbeat does not count as lost contact.
    /// </summary>
    public bool IsQuiescent { get; private set; }

    /// <summary>
    /// Whether a request to quiesce is unanswered. Every idle heartbeat asks anew, and the peer is not quiescent again
    /// until it has answered.
    /// </summary>
    public bool IsQuiescencePending => _quiescenceRound != 0 && !IsQuiescent;

    /// <summary>
    /// Whether the leader may sleep until this peer's next idle heartbeat: the peer is quiescent, and
    /// <see cref="Tick"/> has already recorded its last reply.
    /// </summary>
    public bool NeedsNoTimer => IsQuiescent && !_repliedThisTick;

    /// <summary>Whether the connection closed and the peer has not replied since.</summary>
    public bool IsDisconnected { get; private set; }

    /// <summary>The highest heartbeat round number that the peer has echoed in a reply.</summary>
    public long AnsweredRound { get; private set; }

    /// <summary>The commit index last sent to the peer; 0 if that message may have been lost.</summary>
    public long SentCommitIndex { get; set; }

    /// <summary>Whether the peer needs the commit index before the next heartbeat, and is still owed it.</summary>
    public bool AwaitsCommitIndex { get; set; }

    /// <summary>
    /// The last read index given to the peer. The peer's reads wait until the peer learns that this index is committed.
    /// </summary>
    public long ReadIndex { get; set; }

    /// <summary>Tracks the entries that the peer is allowed to commit before the leader does.</summary>
    public PeerAnnouncements Announcements { get; } = new();

    /// <summary>
    /// The latest round that the peer answered with an <see cref="AppendReply"/>, and for how long the peer then
    /// promised to vote for no other leader.
    /// </summary>
    public (long Round, TimeSpan Duration) Lease { get; set; }

    public int InFlight => _inFlight.Count;

    public long EntriesInFlight => Next - 1 - Match;

    /// <summary>The payload bytes of the unacknowledged requests.</summary>
    public long BytesInFlight { get; private set; }

    /// <summary>
    /// How many requests are worth sending to the peer per round trip (see <see cref="Pipelining"/>).
    /// </summary>
    public int Depth { get; set; }

    /// <summary>
    /// A peer with a slow disk may be sent committed entries beyond the usual limit on requests in flight, so that it
    /// can apply them. That stops at this many unacknowledged bytes; 0 disables it.
    /// </summary>
    public long MaxUnsyncedBytes { get; set; }

    public bool HasSlowDisk => MaxUnsyncedBytes > 0;

    /// <summary>The round of the last request sent ahead of the peer's syncs. The next waits for its echo.</summary>
    public long AheadOfSyncRound { get; set; }

    /// <summary>The limit on bytes in flight to the peer.</summary>
    public SendWindow Window { get; } = new();

    /// <summary>The snapshot transfer in progress; non-null only in the Snapshot state.</summary>
    public SnapshotProgress? Snapshot { get; private set; }

    /// <summary>
    /// Whether the peer has begun to receive a snapshot, and has not yet caught up with the entries after it.
    /// <see cref="Compaction"/> keeps those entries.
    /// </summary>
    public bool IsCatchingUp { get; set; }

    public PeerMonitor Monitor { get; } = new();

    /// <summary>
    /// The index that ends the current catch-up round (thesis, section 4.2.1). A non-voter that reaches it within an
    /// election timeout is promoted. For a voter, <see cref="WitnessReplication"/> uses it to detect lag.
    /// </summary>
    public long CatchUpTarget { get; private set; } = next - 1;

    public TimeSpan CatchUpBegan { get; private set; } = now;

    public void Change(Member changed)
    {
        IsVoter = changed.IsVoter;
        Vote = changed.Vote;
        IsPendingVoter = AwaitsPromotion(changed);
        if (changed.StoreId != 0)
            StoreId = changed.StoreId;
    }

    /// <summary>
    /// Checks the store id of a reply, and returns false if the reply must be ignored. A voter's id must match the
    /// configuration. A non-voter's id is learned from its replies; if that id changes, the peer's progress is reset.
    /// </summary>
    public bool AcceptStoreId(long storeId)
    {
        if (!IsVoter && StoreId != storeId)
        {
            if (StoreId != 0)
            {
                Match = 0;
                Acknowledged = EntryId.None;
                BecomeProbe(Next);
            }

            StoreId = storeId;
        }

        IsWiped = StoreId != storeId;
        return !IsWiped;
    }

    /// <summary>Records a sign that the peer follows this leader. Unlike a reply, it confirms no round.</summary>
    public void OnContact() => _repliedThisTick = true;

    public void OnReply(long round)
    {
        _repliedThisTick = true;
        IsDisconnected = false;
        AnsweredRound = Math.Max(AnsweredRound, round);
    }

    public void RecordLease(in AppendReply reply)
    {
        if (reply.Round >= Lease.Round)
            Lease = (reply.Round, reply.Lease);
    }

    public void Disconnect()
    {
        IsDisconnected = true;
        SentCommitIndex = 0;
        EndQuiescence();
    }

    public void RequestQuiescence(long round)
    {
        _quiescenceRound = round;
        IsQuiescent = false;
    }

    public void EndQuiescence()
    {
        _quiescenceRound = 0;
        IsQuiescent = false;
    }

    /// <summary>Records the peer's agreement to quiesce, unless the reply is from a round before the request.</summary>
    public void AcceptQuiescence(long round)
    {
        if (_quiescenceRound > 0 && round >= _quiescenceRound)
            IsQuiescent = true;
    }

    /// <summary>Whether the peer replied in the current tick or within the given time.</summary>
    public bool RespondedWithin(TimeSpan now, TimeSpan within) => _repliedThisTick || now - LastContact < within;

    public void Tick(TimeSpan time, TimeSpan idleInterval)
    {
        if (_repliedThisTick)
        {
            _repliedThisTick = false;
            LastContact = time;
        }
        else if (IsQuiescent && LastSent + idleInterval > LastContact)
        {
            // A quiescent peer counts as in contact up to now, but not beyond the time when its next heartbeat is due.
            LastContact = time < LastSent + idleInterval ? time : LastSent + idleInterval;
        }
    }

    /// <summary>Records that the peer's log is durable up to an index.</summary>
    /// <param name="match">The acknowledged index.</param>
    /// <param name="last">The id of that entry, or none if it is compacted and its term is unknown.</param>
    /// <param name="round">The round that the acknowledgement echoed.</param>
    public void Acknowledge(long match, EntryId last, long round)
    {
        if (match >= Match)
            MatchRound = Math.Max(MatchRound, round);

        Match = Math.Max(Match, match);
        if (last > Acknowledged)
            Acknowledged = last;
        if (Match >= Acknowledged.Index)
            HasLostEntries = false;

        Next = Math.Max(Next, Match + 1);
        while (_inFlight.Count > 0 && _inFlight[0].Last <= Match)
            BytesInFlight -= _inFlight.Take().Bytes;
    }

    public void RecordInFlight(long last, long bytes)
    {
        Check.That(State == PeerState.Replicate && last >= Next, "entries in flight are consecutive");
        _inFlight.Add((last, bytes));
        BytesInFlight += bytes;
        Next = last + 1;
    }

    public void BecomeProbe(long next)
    {
        Enter(PeerState.Probe);
        Next = Math.Max(next, Match + 1);
        IsProbeSent = false;
    }

    /// <summary>Resets the progress of a peer that has lost entries it had acknowledged, and probes it again.</summary>
    public void ResetProgress(long next)
    {
        Match = 0;
        HasLostEntries = true;
        BecomeProbe(next);
    }

    public void BecomeReplicate() => Enter(PeerState.Replicate);

    /// <summary>Forgets the requests in flight, so that entries are streamed again from an index.</summary>
    public void ReplicateFrom(long next)
    {
        BecomeProbe(next);
        BecomeReplicate();
    }

    /// <summary>Holds back all entries until the peer answers a heartbeat, as if a probe were outstanding.</summary>
    public void PauseUntilReply(long next)
    {
        BecomeProbe(next);
        IsProbeSent = true;
    }

    public void BecomeSnapshot(RaftSnapshot snapshot, TimeSpan time)
    {
        Enter(PeerState.Snapshot);
        Snapshot = new SnapshotProgress(snapshot, time);
    }

    public void BeginCatchUpRound(long target, TimeSpan time)
    {
        CatchUpTarget = target;
        CatchUpBegan = time;
    }

    private static bool AwaitsPromotion(Member member) => member is { IsVoter: false, Role: not MemberRole.Learner };

    private void Enter(PeerState state)
    {
        EndQuiescence();
        State = state;
        Snapshot = null;
        _inFlight.Clear();
        BytesInFlight = 0;
        Window.CancelMeasurement();
    }
}
