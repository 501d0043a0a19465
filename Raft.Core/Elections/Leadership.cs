using System.Numerics;

namespace Raft.Core;

/// <summary>The leader's volatile state, created anew for each term that it leads (Raft paper, figure 2).</summary>
internal sealed class Leadership
{
    private readonly List<Peer> _peers = [];

    // The index of the last entry in each size class. Class N holds the payloads of 2^N to 2^(N+1)-1 bytes.
    // Admission uses it to keep small proposals from starving a large one.
    private readonly long[] _lastOfSizeClass = new long[32];

    // Scratch space for quorum computations, with one element per voter. Its length is thus the number of voters.
    private long[] _quorumValues = [];

    // The waiting bytes of earlier terms, which the log only estimates, and of this term.
    private long _inheritedBytes;
    private long _ownBytes;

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
    public long WaitingBytes => _inheritedBytes + _ownBytes;

    /// <summary>Numbers the requests, so that a majority's replies can confirm this leadership for reads.</summary>
    public HeartbeatRounds Rounds { get; } = new();

    /// <summary>Time of the last read or write. A leader that stays unused may send fewer heartbeats.</summary>
    public TimeSpan LastUsed { get; set; }

    /// <summary>
    /// Whether TimeoutNow was sent in this term. If so, another leader may be elected at any time, and no lease is
    /// valid for the rest of the term.
    /// </summary>
    public bool LeaseRevoked { get; set; }

    public bool HasPendingVoters { get; private set; }

    public bool HasWitnesses { get; private set; }

    /// <summary>Members that an operator demoted. They are not promoted automatically.</summary>
    public HashSet<int> Demoted { get; } = [];

    /// <summary>Whether this server is the only voter, and so is a majority by itself.</summary>
    public bool IsSoleVoter => _isSelfVoter && _quorumValues.Length == 1;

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

    public void AddWaiting(in LogEntry entry)
    {
        _ownBytes += entry.Payload.Length;
        RecordSizeClass(entry.Index, entry.Payload.Length);
    }

    /// <summary>Counts an undelivered entry of an earlier term, by <see cref="IRaftLog.SizeOf"/>.</summary>
    public void AddInherited(long index, long size)
    {
        _inheritedBytes += size;
        RecordSizeClass(index, size);
    }

    public void RemoveWaiting(in LogEntry entry)
    {
        if (entry.Index > FirstIndex)
            _ownBytes -= entry.Payload.Length;
        else if (entry.Index < FirstIndex)
            _inheritedBytes = Math.Max(0, _inheritedBytes - entry.Payload.Length);
        else
            _inheritedBytes = 0; // the rest was overestimated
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

    /// <summary>Confirms the latest round that a majority has answered. Returns whether that round is new.</summary>
    public bool ConfirmRounds()
    {
        if (Rounds.Latest <= Rounds.Confirmed)
            return false;

        long agreed = QuorumValue(Rounds.Latest, static peer => peer.AnsweredRound);
        if (agreed <= Rounds.Confirmed)
            return false;

        Rounds.Confirm(agreed, MaxDepthOfVotersThatAnswered(agreed));
        return true;
    }

    /// <summary>Clears the peers' promises from before the confirmed round, which can never count again.</summary>
    public void DropStaleLeases()
    {
        foreach (Peer peer in _peers)
        {
            if (peer.Lease.Round < Rounds.Confirmed)
                peer.Lease = default;
        }
    }

    /// <summary>For how long a majority has promised to elect nobody else; at most this server's timeout.</summary>
    public TimeSpan QuorumLease(TimeSpan ownTimeout) =>
        new(Math.Min(ownTimeout.Ticks, QuorumValue(ownTimeout.Ticks, static peer => peer.Lease.Duration.Ticks)));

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

    private void RecordSizeClass(long index, long size)
    {
        if (size > 0)
            _lastOfSizeClass[BitOperations.Log2(uint.CreateSaturating(size))] = index;
    }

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
