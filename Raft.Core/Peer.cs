namespace Raft.Core;

/// <summary>How a leader sends to a peer.</summary>
public enum PeerState
{
    /// <summary>Looks for the place where the logs agree, one message at a time.</summary>
    Probe,

    /// <summary>Sends ahead of the acknowledgements, as far as the window allows.</summary>
    Replicate,

    /// <summary>Sends a snapshot: the entries it needs are compacted.</summary>
    Snapshot,
}

/// <summary>What the leader knows of one member.</summary>
/// <param name="member">Who it is.</param>
/// <param name="next">The entry to begin with.</param>
/// <param name="now">The time.</param>
/// <param name="acknowledged">What is remembered of an earlier term.</param>
internal sealed class Peer(Member member, long next, TimeSpan now, EntryId acknowledged)
{
    private readonly Ring<long> _inFlight = new();
    private bool _heard = true; // a new leader gives everyone a chance
    private long _quietRound;

    public int Id { get; } = member.Id;

    public bool IsVoter { get; private set; } = member.IsVoter;

    /// <summary>Where its vote counts.</summary>
    public MemberVote Vote { get; private set; } = member.Vote;

    /// <summary>It gets no data (<see cref="MemberRole.Witness"/>).</summary>
    public bool IsWitness { get; } = member.Role == MemberRole.Witness;

    /// <summary>It has no vote yet, and is to get one.</summary>
    public bool IsToVote { get; private set; } = IsToBeVoter(member);

    /// <summary>The disk whose acknowledgements count; 0 until a non-voter's first answer tells.</summary>
    public long StoreId { get; private set; } = member.StoreId;

    /// <summary>
    /// A voter answered from another disk than the one that was promoted: it has forgotten what it acknowledged.
    /// </summary>
    public bool IsWiped { get; private set; }

    public PeerState State { get; private set; } = PeerState.Probe;

    /// <summary>The peer's disk is known to hold the leader's log up to here.</summary>
    public long Match { get; private set; }

    /// <summary>The last entry that the disk that counts is known to have held, whatever it says since.</summary>
    public EntryId Acknowledged { get; private set; } = acknowledged;

    /// <summary>The latest round that it had heard of when it confirmed <see cref="Match"/>.</summary>
    public long MatchRound { get; private set; }

    /// <summary>It came back without a part of what it had acknowledged, and has not got all of that again.</summary>
    public bool HasForgotten { get; private set; }

    /// <summary>The entry to send next.</summary>
    public long Next { get; private set; } = next;

    /// <summary>A witness is to get the positions up to here at once, and later ones with the next heartbeat.</summary>
    public long DueThrough { get; set; }

    /// <summary>A probe with entries was sent and not answered; heartbeats repeat it without.</summary>
    public bool IsProbeSent { get; set; }

    /// <summary>When something was last sent.</summary>
    public TimeSpan Sent { get; set; } = now;

    /// <summary>When it was last heard; counts from the end of the tick in which it was.</summary>
    public TimeSpan Contact { get; private set; } = now;

    /// <summary>
    /// It agreed to hear less of an idle leader, and has answered whatever it was sent: its silence is none.
    /// </summary>
    public bool IsQuiet { get; private set; }

    /// <summary>The connection to it closed, and nothing was heard since.</summary>
    public bool IsDisconnected { get; private set; }

    public long AnsweredRound { get; private set; }

    /// <summary>What it was last told to be committed; 0 when that may be lost.</summary>
    public long ToldCommitted { get; set; }

    /// <summary>It is to be told what is committed as soon as it is known what it has.</summary>
    public bool AwaitsCommitted { get; set; }

    /// <summary>The last index that its reads were given: they wait until it knows that this is committed.</summary>
    public long ReadIndex { get; set; }

    /// <summary>Messages with entries that were not acknowledged.</summary>
    public int InFlight => _inFlight.Count;

    /// <summary>How much may be on its way to it.</summary>
    public LinkPace Pace { get; } = new();

    /// <summary>The snapshot on its way, in state Snapshot only.</summary>
    public SnapshotProgress? Snapshot { get; private set; }

    /// <summary>
    /// A non-voter is caught up when it reaches this index soon enough (thesis, section 4.2.1); a voter is in step with
    /// its leader as long as it does.
    /// </summary>
    public long CatchUpTarget { get; private set; } = next - 1;

    public TimeSpan CatchUpBegan { get; private set; } = now;

    public void Change(Member changed)
    {
        IsVoter = changed.IsVoter;
        Vote = changed.Vote;
        IsToVote = IsToBeVoter(changed);
        if (changed.StoreId != 0)
            StoreId = changed.StoreId;
    }

    /// <summary>
    /// Whether an answer comes from the disk that counts. A voter's disk is in the configuration. A non-voter's is
    /// learnt; when it changes, nothing that the old one acknowledged is worth anything.
    /// </summary>
    public bool Recognises(long storeId)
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

    public void Hear(long round)
    {
        _heard = true;
        IsDisconnected = false;
        AnsweredRound = Math.Max(AnsweredRound, round);
    }

    public void Disconnect()
    {
        IsDisconnected = true;
        ToldCommitted = 0;
        EndQuiet();
    }

    /// <summary>
    /// It is asked to agree to a longer silence. Whether by a new message, whose answer has to name a round of its own,
    /// or by one that repeats what it has not answered.
    /// </summary>
    public bool IsQuietNews => _quietRound == 0 || IsQuiet;

    /// <summary>It is quiet, and its last answer has been noted by a tick.</summary>
    public bool IsSettled => IsQuiet && !_heard;

    public void AskForQuiet(long round) => (_quietRound, IsQuiet) = (round, false);

    /// <summary>It hears of the leader in the usual time from here on.</summary>
    public void EndQuiet() => (_quietRound, IsQuiet) = (0, false);

    public void AgreeToQuiet(long round) => IsQuiet |= _quietRound > 0 && round >= _quietRound;

    /// <summary>Whether it was heard within a time, be it in this tick.</summary>
    public bool Answers(TimeSpan now, TimeSpan within) => _heard || now - Contact < within;

    /// <param name="time">The time.</param>
    /// <param name="quietFor">How long it may be silent without being missed, if it agreed to be quiet.</param>
    public void Tick(TimeSpan time, TimeSpan quietFor)
    {
        if (_heard)
            (_heard, Contact) = (false, time);
        else if (IsQuiet && Sent + quietFor > Contact)
            Contact = time < Sent + quietFor ? time : Sent + quietFor;
    }

    /// <summary>Its disk holds the log up to an index.</summary>
    /// <param name="match">The index.</param>
    /// <param name="last">The entry there; none when that is compacted and its term not known any more.</param>
    /// <param name="round">The latest round that it had heard of when it said so.</param>
    public void Acknowledge(long match, EntryId last, long round)
    {
        if (match >= Match)
            MatchRound = Math.Max(MatchRound, round);

        Match = Math.Max(Match, match);
        Acknowledged = last > Acknowledged ? last : Acknowledged;
        HasForgotten &= Match < Acknowledged.Index;
        Next = Math.Max(Next, Match + 1);
        while (_inFlight.Count > 0 && _inFlight[0] <= Match)
            _inFlight.Take();
    }

    public void SentThrough(long last)
    {
        Check.That(State == PeerState.Replicate && last >= Next, "entries in flight follow each other");
        _inFlight.Add(last);
        Next = last + 1;
    }

    public void BecomeProbe(long next)
    {
        Enter(PeerState.Probe);
        Next = Math.Max(next, Match + 1);
        IsProbeSent = false;
    }

    /// <summary>It says that it does not hold what it had acknowledged: everything has to be found out anew.</summary>
    public void Forget(long next)
    {
        Match = 0;
        HasForgotten = true;
        BecomeProbe(next);
    }

    public void BecomeReplicate() => Enter(PeerState.Replicate);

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

    private static bool IsToBeVoter(Member member) => member is { IsVoter: false, Role: not MemberRole.Learner };

    private void Enter(PeerState state)
    {
        EndQuiet();
        State = state;
        Snapshot = null;
        _inFlight.Clear();
        Pace.Forget();
    }
}
