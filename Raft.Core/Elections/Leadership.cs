using System.Numerics;

namespace Raft.Core;

/// <summary>The leader's volatile state, created anew for each term that it leads (Raft paper, figure 2).</summary>
/// <remarks>
/// Every AppendEntries and InstallSnapshot request carries the current round number, which the reply echoes. A reply
/// with round N therefore proves that the peer followed this leader after round N began. The number advances in two
/// ways:
/// <code>
/// BeginRound    a "broadcast" round, which every voter is asked to answer; mainly for reads and leases
/// MarkRound     a "marked" round, which only numbers the next requests anew; mainly for flow control and quiescence
/// </code>
/// A round of either kind is "confirmed" once a majority has echoed its number or a later one. For example, with five
/// voters, if the leader is at round 9 and its peers have echoed 9, 7, 4 and 4, round 7 is confirmed.
/// </remarks>
internal sealed class Leadership
{
    private const int RememberedRounds = 256; // over twice as many as Pipelining allows in flight

    // Two rings, indexed by round: when each of the latest rounds began, and the value of Reads at that moment.
    private readonly TimeSpan[] _roundBegan = new TimeSpan[RememberedRounds];
    private readonly long[] _readsBeforeRound = new long[RememberedRounds];
    private readonly List<Peer> _peers = [];

    // The index of the last entry in each size class. Class N holds the payloads of 2^N to 2^(N+1)-1 bytes.
    // Admission uses it to keep small proposals from starving a large one.
    private readonly long[] _lastOfSizeClass = new long[32];

    // Scratch space for quorum computations, with one element per voter. Its length is thus the number of voters.
    private long[] _quorumValues = [];

    private long _lastBroadcastRound;
    private int _pipelineDepth; // how many rounds are worth sending per round trip to the majority that answered last
    private bool _isSelfVoter;
    private MemberVote _ownVoteKind;
    private bool _isJoint;
    private long _recordedLastIndex; // the end of the log at the last call of RecordLastIndex

    public Leadership(RaftState state)
    {
        LastUsed = state.Now;
        Reconfigure(state);
    }

    /// <summary>The other members.</summary>
    public List<Peer> Peers => _peers;

    /// <summary>Index of the term's no-op entry. The commit index may be stale until that entry is committed.</summary>
    public long FirstIndex { get; set; }

    /// <summary>The highest index that a follower was allowed to commit (<see cref="FollowerCommit"/>).</summary>
    public long Announced { get; set; }

    /// <summary>Payload bytes of the entries that have not yet been passed to the state machine.</summary>
    public long WaitingBytes { get; set; }

    /// <summary>The number of the latest round, broadcast or marked.</summary>
    public long Round { get; private set; }

    /// <summary>The latest round that a majority answered.</summary>
    public long ConfirmedRound { get; private set; }

    public TimeSpan LastBroadcastBegan { get; private set; }

    /// <summary>Time of the last read or write. A leader that stays unused may send fewer heartbeats.</summary>
    public TimeSpan LastUsed { get; set; }

    /// <summary>How many reads and followers' read requests have arrived in this term; used by MayBeginRound.</summary>
    public long Reads { get; set; }

    /// <summary>
    /// Whether waiting reads may begin a round. They may if a majority has answered the last round, or if the links to
    /// that majority allow another round in flight (pipelining).
    /// </summary>
    public bool MayBeginRound
    {
        get
        {
            if (_lastBroadcastRound <= ConfirmedRound)
                return true;

            long roundsInFlight = Round - ConfirmedRound;
            long waitingReads = ReadsSince(_lastBroadcastRound);
            long readsInFlight = ReadsSince(ConfirmedRound) - waitingReads;
            return Pipelining.Allows(_pipelineDepth, roundsInFlight, readsInFlight, waitingReads);
        }
    }

    /// <summary>
    /// Whether TimeoutNow was sent in this term. If so, another leader may be elected at any time, and no lease is
    /// valid for the rest of the term.
    /// </summary>
    public bool LeaseRevoked { get; set; }

    /// <summary>Whether any non-voter is to be promoted once it has caught up.</summary>
    public bool HasPendingVoters { get; private set; }

    /// <summary>Whether the configuration contains a witness, a member that votes but stores no data.</summary>
    public bool HasWitnesses { get; private set; }

    /// <summary>Members that an operator demoted. They are not promoted automatically.</summary>
    public HashSet<int> Demoted { get; } = [];

    /// <summary>Whether this server is the only voter, and so is a majority by itself.</summary>
    public bool IsSoleVoter => _isSelfVoter && _quorumValues.Length == 1;

    /// <summary>Whether this server and the given peer together are a majority.</summary>
    public bool IsMajorityWith(Peer peer) =>
        _isSelfVoter && peer.IsVoter && !_isJoint && Quorum.MajorityOf(_quorumValues.Length) <= 2;

    /// <summary>
    /// Returns the highest index sent to any voter. The leader need not sync further, because that could not advance
    /// the commit index yet. With witnesses, the result is <paramref name="last"/>, the end of the log, because a
    /// witness is sent an entry only after the leader has synced it.
    /// </summary>
    public long HighestSentToVoters(long last)
    {
        if (HasWitnesses)
            return last;

        long sent = 0;
        foreach (Peer peer in _peers)
        {
            // Next does not advance when a probe is sent, so assume that the probe carried the whole log.
            long through = peer is { State: PeerState.Probe, IsProbeSent: true } ? last : peer.Next - 1;
            if (peer.IsVoter && through > sent)
                sent = through;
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

    /// <summary>Counts an entry among those that wait to be passed to the state machine.</summary>
    public void AddWaiting(in LogEntry entry)
    {
        WaitingBytes += entry.Payload.Length;
        if (!entry.Payload.IsEmpty)
            _lastOfSizeClass[BitOperations.Log2((uint)entry.Payload.Length)] = entry.Index;
    }

    /// <summary>The index of the last entry that is in a payload's size class or a higher one; 0 if none is.</summary>
    public long LastOfSizeClassOrAbove(long payloadLength)
    {
        long last = 0;
        foreach (long index in _lastOfSizeClass.AsSpan(BitOperations.Log2((ulong)payloadLength)))
            last = Math.Max(last, index);

        return last;
    }

    /// <summary>Adopts a new configuration, keeping the progress of the members that remain.</summary>
    public void Reconfigure(RaftState state)
    {
        ClusterConfiguration configuration = state.Configuration;
        _peers.RemoveAll(peer => configuration.Find(peer.Id) is null);
        HasPendingVoters = false;
        HasWitnesses = false;
        int voters = 0;
        foreach (Member member in configuration.Members)
        {
            HasPendingVoters |= member is { IsVoter: false, Role: not MemberRole.Learner };
            HasWitnesses |= member.Role == MemberRole.Witness;
            if (member.IsVoter)
                voters++;
            if (member.Id == state.NodeId)
                continue;

            if (Find(member.Id) is { } known)
                known.Change(member);
            else
                Add(member, state);
        }

        // A leader that is being removed keeps leading but does not count itself (thesis, section 4.2.2).
        Member? self = configuration.Find(state.NodeId);
        _isSelfVoter = self is { IsVoter: true };
        _quorumValues = new long[voters];
        _ownVoteKind = self?.Vote ?? MemberVote.Always;
        _isJoint = configuration.IsJoint;
    }

    private void Add(Member member, RaftState state)
    {
        Peer peer =
            new(member, state.Log.Last.Index + 1, state.Now, state.AcknowledgedEntries.LastAcknowledgedBy(member));
        if (state.Disconnected.Contains(member.Id))
            peer.Disconnect();

        _peers.Add(peer);
    }

    /// <summary>Begins a round that all voters are about to be asked to confirm.</summary>
    public void BeginRound(TimeSpan now)
    {
        _lastBroadcastRound = MarkRound(now);
        LastBroadcastBegan = now;
    }

    /// <summary>Returns a new round number. A peer that echoes it has received a request sent after this.</summary>
    public long MarkRound(TimeSpan now)
    {
        Round++;
        _roundBegan[Round % RememberedRounds] = now;
        _readsBeforeRound[Round % RememberedRounds] = Reads;
        return Round;
    }

    /// <summary>Updates <see cref="LastUsed"/> if the log has grown since the last call.</summary>
    public void RecordLastIndex(long lastIndex, TimeSpan now)
    {
        if (lastIndex != _recordedLastIndex)
        {
            _recordedLastIndex = lastIndex;
            LastUsed = now;
        }
    }

    /// <summary>
    /// Whether nothing was read or written during the last <paramref name="time"/>. A last index that RecordLastIndex
    /// has not seen yet counts as a write at this moment.
    /// </summary>
    public bool IsUnused(long lastIndex, TimeSpan now, TimeSpan time) =>
        lastIndex == _recordedLastIndex && now - LastUsed >= time;

    /// <summary>Advances <see cref="ConfirmedRound"/> from the voters' replies.</summary>
    /// <returns>Whether it advanced.</returns>
    public bool ConfirmRounds()
    {
        long agreed = Round > ConfirmedRound ? QuorumValue(Round, static peer => peer.AnsweredRound) : ConfirmedRound;
        bool isNew = agreed > ConfirmedRound;
        ConfirmedRound = Math.Max(ConfirmedRound, agreed);
        if (isNew)
            _pipelineDepth = MaxDepthOfVotersThatAnswered(agreed);
        return isNew;
    }

    /// <summary>
    /// Whether <see cref="MarkRound"/> may be called for something that can wait, such as a latency measurement. Only
    /// the start times of the latest rounds are kept. Too many unconfirmed rounds would overwrite the start time of the
    /// confirmed round, which the lease depends on.
    /// </summary>
    public bool MayMarkRound => Round - ConfirmedRound < RememberedRounds / 2;

    /// <summary>
    /// The start time of the latest confirmed round, or null if it is no longer kept. The lease counts from here,
    /// because no voter can have received the round earlier.
    /// </summary>
    public TimeSpan? ConfirmedRoundBegan =>
        ConfirmedRound > 0 && Round - ConfirmedRound < RememberedRounds
            ? _roundBegan[ConfirmedRound % RememberedRounds] : null;

    /// <summary>
    /// Returns for how long after the confirmed round began a majority has promised to elect nobody else, but at most
    /// "own", the leader's election timeout. As a side effect, clears the peers' promises from earlier rounds, which
    /// can never count again.
    /// </summary>
    public TimeSpan LeaseDuration(TimeSpan own)
    {
        foreach (Peer peer in _peers)
        {
            if (peer.Lease.Round < ConfirmedRound)
                peer.Lease = default;
        }

        return new TimeSpan(Math.Min(own.Ticks, QuorumValue(own.Ticks, static peer => peer.Lease.Duration.Ticks)));
    }

    /// <summary>The highest index that is durable on a majority of the voters, which may include the leader.</summary>
    public long QuorumMatch(long ownSynced) => QuorumValue(ownSynced, static peer => peer.Match);

    /// <summary>The highest index that is durable on all connected members, non-voters included.</summary>
    public long MinMatch(long ownSynced)
    {
        long least = ownSynced;
        foreach (Peer peer in _peers)
        {
            if (!peer.IsDisconnected)
                least = Math.Min(least, peer.Match);
        }

        return least;
    }

    /// <summary>The latest time T such that a majority of the voters has responded at or after T.</summary>
    public TimeSpan QuorumContact(TimeSpan now) => new(QuorumValue(now.Ticks, static peer => peer.LastContact.Ticks));

    /// <summary>How many reads have arrived since a round began.</summary>
    private long ReadsSince(long round) => Reads - _readsBeforeRound[round % RememberedRounds];

    private int MaxDepthOfVotersThatAnswered(long round)
    {
        int depth = 0;
        foreach (Peer peer in _peers)
        {
            if (peer.IsVoter && peer.AnsweredRound >= round)
                depth = Math.Max(depth, peer.Depth);
        }

        return depth;
    }

    /// <summary>
    /// The highest value that a quorum has reached. A joint configuration needs both majorities (thesis, section 4.3).
    /// </summary>
    private long QuorumValue(long own, Func<Peer, long> reached)
    {
        long agreed = QuorumValueWithout(MemberVote.Outgoing, own, reached);
        return _isJoint ? Math.Min(agreed, QuorumValueWithout(MemberVote.Incoming, own, reached)) : agreed;
    }

    /// <summary>The same for one set of voters: the new set excludes Outgoing, and the old set Incoming.</summary>
    private long QuorumValueWithout(MemberVote excluded, long own, Func<Peer, long> reached)
    {
        int count = 0;
        if (_isSelfVoter && _ownVoteKind != excluded)
            _quorumValues[count++] = own;

        foreach (Peer peer in _peers)
        {
            if (peer.IsVoter && peer.Vote != excluded)
                _quorumValues[count++] = reached(peer);
        }

        Check.That(count == _quorumValues.Length || _isJoint, "every voter is counted once");
        return Quorum.Agreed(_quorumValues.AsSpan(0, count));
    }
}
