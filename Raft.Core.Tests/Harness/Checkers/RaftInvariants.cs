namespace Raft.Core.Tests.Harness;

/// <summary>
/// Checks the invariants of a single server after each input (a message, tick or other call). Some checks compare with
/// the values at the previous check. The simulator checks the invariants that span servers.
/// </summary>
internal sealed class RaftInvariants(RaftServer server)
{
    private readonly RaftState _state = server.State;

    // The values at the previous check. A peer's store id identifies its disk, and changes when the disk is wiped.
    private readonly Dictionary<int, (long StoreId, long Match)> _matches = [];
    private (long Term, int VotedFor) _vote = (server.Term, server.VotedFor);
    private (long Committed, long Delivered, long Applied) _progress;
    private Leadership? _leadership;

    /// <exception cref="RaftInvariantException">An invariant is violated.</exception>
    public void Verify()
    {
        VerifyVote();
        VerifyCursors();
        VerifyConfigurations();
        if (_state.Role == RaftRole.Leader)
        {
            VerifyLeadership(_state.Leadership!);
        }
        else
        {
            Check.That(_state.Leadership is null, "only a leader has leader state");
            Check.That(_state.Leader != _state.NodeId, "only a leader names itself as leader");
        }
    }

    private void VerifyVote()
    {
        Check.That(_state.Term >= _vote.Term, "the term never decreases");
        bool isSameTerm = _state.Term == _vote.Term;
        Check.That(!isSameTerm || _vote.VotedFor == 0 || _state.VotedFor == _vote.VotedFor,
            "a vote is not changed in its term");
        Check.That(
            _state.Role is not (RaftRole.Candidate or RaftRole.Leader) || _state.VotedFor == _state.NodeId,
            "a candidate or leader has voted for itself");
        Check.That(_state.Role is RaftRole.Follower or RaftRole.Leader || _state.Leader == 0,
            "a candidate knows no leader");
        _vote = (_state.Term, _state.VotedFor);
    }

    private void VerifyCursors()
    {
        // The log's Base is its last compacted entry. An entry is "delivered" once it is passed to the state machine.
        IRaftLog log = _state.Log;
        long snapshot = _state.Snapshot?.Id.Last.Index ?? 0;
        Check.That(log.Base.Index <= snapshot, "a snapshot covers all compacted entries");
        Check.That(snapshot <= _state.Committed, "a snapshot covers only committed entries");
        Check.That(_state.Applied <= _state.Delivered, "only delivered entries are applied");
        Check.That(_state.Delivered <= _state.Committed, "only committed entries are delivered");
        Check.That(_state.Committed <= log.Last.Index, "the commit index is within the log");
        Check.That(_state.Synced >= log.Base.Index && _state.Synced <= log.Last.Index,
            "the synced index is within the log");
        Check.That(log.Last.Term <= _state.Term, "no entry is from a future term");
        Check.That(log.TermAt(_state.Committed) <= log.Last.Term, "terms never decrease along the log");
        Check.That(_state.Committed >= _progress.Committed, "the commit index never decreases");
        Check.That(_state.Delivered >= _progress.Delivered, "no entry is delivered twice");
        Check.That(_state.Applied >= _progress.Applied, "nothing is applied twice");
        _progress = (_state.Committed, _state.Delivered, _state.Applied);
    }

    private void VerifyConfigurations()
    {
        ConfigurationHistory history = _state.Configurations;
        Check.That(history.LatestIndex <= _state.Log.Last.Index, "a configuration is in the log or in the snapshot");
        Check.That(history.BaseIndex <= _state.Committed, "the oldest configuration kept is committed");
        Check.That(
            _state.IsVoter ==
                (_state.Configuration.Find(_state.NodeId) is { IsVoter: true } self && self.StoreId == _state.StoreId),
            "the voter flag agrees with the current configuration");
        foreach (Member member in _state.Configuration.Members)
        {
            Check.That(_state.Configuration.UsedIds.Contains(member.Id), "every member's id is recorded as used");
            Check.That(!member.IsVoter || member.StoreId != 0, "every voter has a store id");
        }
    }

    private void VerifyLeadership(Leadership leadership)
    {
        Check.That(_state.Leader == _state.NodeId, "a leader names itself as leader");
        Check.That(_state.Installing is null, "a leader receives no snapshot");
        Check.That(
            leadership.FirstIndex <= _state.Log.Base.Index || _state.Log.TermAt(leadership.FirstIndex) == _state.Term,
            "a leader's term begins with an entry of its own");

        // A round of heartbeats is confirmed once a majority has answered it. Followers may commit "announced" entries
        // before the leader does. "Waiting" bytes are those of the entries that are not delivered yet.
        Check.That(leadership.Rounds.Confirmed <= leadership.Rounds.Latest, "no round is confirmed before it began");
        Check.That(leadership.Announced <= _state.Synced, "only durable entries are announced");
        Check.That(leadership.WaitingBytes >= 0, "the count of waiting bytes is not negative");
        if (!ReferenceEquals(_leadership, leadership))
        {
            _leadership = leadership;
            _matches.Clear();
        }

        foreach (Peer peer in leadership.Peers)
            VerifyPeer(peer);
    }

    private void VerifyPeer(Peer peer)
    {
        Check.That(_state.Configuration.Find(peer.Id) is { } member && member.IsVoter == peer.IsVoter,
            "the peers agree with the configuration");
        Check.That(peer.Match < peer.Next, "the next index is above the match index");
        Check.That(peer.Next <= _state.Log.Last.Index + 1, "the next index is at most one past the log");
        Check.That((peer.State == PeerState.Snapshot) == (peer.Snapshot is not null),
            "a snapshot transfer exists only in state Snapshot");
        Check.That(peer.State == PeerState.Replicate || peer.InFlight == 0,
            "messages are in flight in state Replicate only");

        // MaxAppendsInFlight may be exceeded in two cases: on a slow link, for which the host has set a pipeline depth,
        // and for a peer with a slow disk, which is sent committed entries before it has synced the earlier ones.
        bool isWithinPipeline = peer.Depth > 0 && peer.InFlight <= Pipelining.Headroom * Pipelining.MaxDepth;
        bool wasSentAheadOfSync = peer.AheadOfSyncRound > 0;
        Check.That(peer.InFlight <= _state.Options.MaxAppendsInFlight || isWithinPipeline || wasSentAheadOfSync,
            "no more messages are in flight than allowed");

        // The match index may fall if the peer's disk was wiped, or restored from an older copy (HasLostEntries).
        if (_matches.TryGetValue(peer.Id, out (long StoreId, long Match) before) && before.StoreId == peer.StoreId)
            Check.That(peer.Match >= before.Match || peer.HasLostEntries, "the match index never decreases");

        _matches[peer.Id] = (peer.StoreId, peer.Match);
    }
}
