namespace Raft.Core;

/// <summary>
/// What only a leader knows; begins empty with every term it leads (Raft paper, figure 2, volatile state on leaders).
/// </summary>
internal sealed class Leadership
{
    private const int RememberedRounds = 64;

    private readonly TimeSpan[] _roundBegan = new TimeSpan[RememberedRounds];
    private readonly List<Peer> _peers = [];
    private long[] _reached = [];
    private long _askedRound;
    private bool _ownVote;
    private MemberVote _ownPart;
    private bool _isJoint;
    private long _notedEnd;

    public Leadership(RaftState state)
    {
        LastUsed = state.Now;
        Reconfigure(state);
    }

    /// <summary>The other members.</summary>
    public List<Peer> Peers => _peers;

    /// <summary>Index of the first entry of the term: until it is committed the leader does not know what is.</summary>
    public long FirstIndex { get; set; }

    /// <summary>Payload bytes from the first entry that was not yet handed to the state machine to the last.</summary>
    public long WaitingBytes { get; set; }

    /// <summary>Number of the latest confirmation round.</summary>
    public long Round { get; private set; }

    /// <summary>The latest round that a majority answered.</summary>
    public long ConfirmedRound { get; private set; }

    /// <summary>Whether all voters were asked to confirm a round and a majority has not yet.</summary>
    public bool IsRoundUnderWay => _askedRound > ConfirmedRound;

    /// <summary>
    /// A transfer asked another server to campaign in spite of this leader: for the rest of the term its voters may
    /// elect another one at any time.
    /// </summary>
    public bool LeaseRevoked { get; set; }

    /// <summary>There are members that get a vote when they have caught up.</summary>
    public bool HasNewcomers { get; private set; }

    /// <summary>There are members that get no data.</summary>
    public bool HasWitnesses { get; private set; }

    /// <summary>Members whose vote an operator took: not promoted, however well they keep up.</summary>
    public HashSet<int> HeldBack { get; } = [];

    /// <summary>This server is the only voter: it need not ask anyone.</summary>
    public bool IsSoleVoter => _ownVote && _reached.Length == 1;

    /// <summary>Whether this server and another one are a majority.</summary>
    public bool IsMajorityWith(Peer peer) =>
        _ownVote && peer.IsVoter && !_isJoint && Quorum.MajorityOf(_reached.Length) <= 2;

    /// <summary>
    /// The last entry that a voter was sent: syncing the own log further helps to commit nothing yet. Witnesses are
    /// sent only what is synced.
    /// </summary>
    public long SentToVoter(long last)
    {
        if (HasWitnesses)
            return last;

        long sent = 0;
        foreach (Peer peer in _peers)
        {
            long through = peer is { State: PeerState.Probe, IsProbeSent: true } ? last : peer.Next - 1;
            sent = peer.IsVoter && through > sent ? through : sent;
        }

        return sent;
    }

    public Peer? Find(int id)
    {
        foreach (Peer peer in _peers)
        {
            if (peer.Id == id)
                return peer;
        }

        return null;
    }

    /// <summary>The configuration changed: keeps what is known of members that stay.</summary>
    public void Reconfigure(RaftState state)
    {
        ClusterConfiguration configuration = state.Configuration;
        _peers.RemoveAll(peer => configuration.Find(peer.Id) is null);
        HasNewcomers = false;
        HasWitnesses = false;
        int voters = 0;
        foreach (Member member in configuration.Members)
        {
            HasNewcomers |= member is { IsVoter: false, Role: not MemberRole.Learner };
            HasWitnesses |= member.Role == MemberRole.Witness;
            voters += member.IsVoter ? 1 : 0;
            if (member.Id == state.NodeId)
                continue;

            if (Find(member.Id) is { } known)
                known.Change(member);
            else
                Add(member, state);
        }

        // A leader that its own configuration does not name leads on without counting itself (thesis, section 4.2.2).
        Member? self = configuration.Find(state.NodeId);
        _ownVote = self is { IsVoter: true };
        _reached = new long[voters];
        _ownPart = self?.Vote ?? MemberVote.Always;
        _isJoint = configuration.IsJoint;
    }

    private void Add(Member member, RaftState state)
    {
        Peer peer = new(member, state.Log.Last.Index + 1, state.Now, state.Memory.Of(member));
        if (state.Disconnected.Contains(member.Id))
            peer.Disconnect();

        _peers.Add(peer);
    }

    /// <summary>Begins a round that all voters are about to be asked to confirm.</summary>
    public void BeginRound(TimeSpan now)
    {
        _askedRound = MarkRound(now);
        LastAsked = now;
    }

    /// <summary>
    /// A new number for what is sent from here on. Nobody needs to confirm it: a peer that repeats it has received what
    /// it was sent before.
    /// </summary>
    public long MarkRound(TimeSpan now)
    {
        Round++;
        _roundBegan[Round % RememberedRounds] = now;
        return Round;
    }

    /// <summary>When something was last written or read.</summary>
    public TimeSpan LastUsed { get; set; }

    /// <summary>The log ends here: it is in use when that has changed.</summary>
    public void NoteEnd(long lastIndex, TimeSpan now)
    {
        if (lastIndex != _notedEnd)
            (_notedEnd, LastUsed) = (lastIndex, now);
    }

    /// <summary>Whether nothing was read or written for so long, up to now.</summary>
    public bool IsUnused(long lastIndex, TimeSpan now, TimeSpan time) =>
        lastIndex == _notedEnd && now - LastUsed >= time;

    /// <summary>Whether a round was confirmed that was not before.</summary>
    public bool ConfirmRounds()
    {
        long agreed = Round > ConfirmedRound ? Agreed(Round, static peer => peer.AnsweredRound) : ConfirmedRound;
        bool isNew = agreed > ConfirmedRound;
        ConfirmedRound = Math.Max(ConfirmedRound, agreed);
        return isNew;
    }

    /// <summary>When all voters were last asked to confirm a round.</summary>
    public TimeSpan LastAsked { get; private set; }

    /// <summary>
    /// Whether a number more can be spent: when so many are not confirmed that it is forgotten when they began, no
    /// lease holds.
    /// </summary>
    public bool MayMarkRound => Round - ConfirmedRound < RememberedRounds / 2;

    /// <summary>
    /// When the latest confirmed round began, which every voter that answered it heard no earlier; null when forgotten.
    /// </summary>
    public TimeSpan? ConfirmedRoundBegan =>
        ConfirmedRound > 0 && Round - ConfirmedRound < RememberedRounds
            ? _roundBegan[ConfirmedRound % RememberedRounds] : null;

    /// <summary>The highest index on the disks of a majority, the leader's own disk being one among them.</summary>
    public long AgreedMatch(long ownSynced) => Agreed(ownSynced, static peer => peer.Match);

    /// <summary>The highest index on the disks of all members that are not disconnected, non-voters included.</summary>
    public long LeastMatch(long ownSynced)
    {
        long least = ownSynced;
        foreach (Peer peer in _peers)
        {
            if (!peer.IsDisconnected)
                least = Math.Min(least, peer.Match);
        }

        return least;
    }

    /// <summary>Since when a majority has been heard.</summary>
    public TimeSpan AgreedContact(TimeSpan now) => new(Agreed(now.Ticks, static peer => peer.Contact.Ticks));

    /// <summary>While voters are being replaced a majority of both sides has to agree (thesis, section 4.3).</summary>
    private long Agreed(long own, Func<Peer, long> reached)
    {
        long agreed = AgreedWithout(MemberVote.Outgoing, own, reached);
        return _isJoint ? Math.Min(agreed, AgreedWithout(MemberVote.Incoming, own, reached)) : agreed;
    }

    private long AgreedWithout(MemberVote others, long own, Func<Peer, long> reached)
    {
        int count = 0;
        if (_ownVote && _ownPart != others)
            _reached[count++] = own;

        foreach (Peer peer in _peers)
        {
            if (peer.IsVoter && peer.Vote != others)
                _reached[count++] = reached(peer);
        }

        Check.That(count == _reached.Length || _isJoint, "every voter is counted once");
        return Quorum.Agreed(_reached.AsSpan(0, count));
    }
}
