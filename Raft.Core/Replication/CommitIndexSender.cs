namespace Raft.Core;

/// <summary>
/// Sends the leader's commit index ahead of the next heartbeat to the followers whose reads or forwarded proposals wait
/// for it. If a follower cannot be sent it yet, AwaitsCommitIndex is set, and SendToWaitingPeers tries again.
/// </summary>
/// <remarks>A request can commit only entries that the peer has been sent.</remarks>
internal sealed class CommitIndexSender(RaftState state, AppendSender sender)
{
    private Leadership Leadership => state.Leadership!;

    public void SendTo(int id)
    {
        if (Leadership.Find(id) is { } peer)
            SendTo(peer);
    }

    public void SendToWaitingPeers()
    {
        foreach (Peer peer in Leadership.Peers)
        {
            bool wouldReleaseReads = peer.SentCommitIndex < peer.ReadIndex && peer.ReadIndex <= state.Committed;
            if (wouldReleaseReads || peer.AwaitsCommitIndex)
                SendTo(peer);
        }
    }

    public void SendTo(Peer peer)
    {
        if (peer.State != PeerState.Replicate)
        {
            peer.AwaitsCommitIndex = true; // the probe or the snapshot transfer must end first
            return;
        }

        peer.AwaitsCommitIndex = false;

        // Further entries normally wait for the peer to acknowledge earlier ones, which a slow disk delays.
        if (peer is { HasSlowDisk: true, IsWitness: false, IsWiped: false })
        {
            SendAheadOfSync(peer);
            peer.AwaitsCommitIndex = peer.Next <= state.Committed;
        }

        // Check the state again, because SendAheadOfSync may have begun a probe or a snapshot.
        if (peer.State == PeerState.Replicate && peer.SentCommitIndex < Math.Min(state.Committed, peer.Next - 1))
            sender.SendHeartbeat(peer);
    }

    /// <summary>
    /// Lets a peer with a slow disk apply committed entries promptly, by sending them beyond the limit on requests in
    /// flight. Only one such request is on the link at a time: it has a round number of its own, which the peer echoes
    /// on receipt, before its sync.
    /// </summary>
    private void SendAheadOfSync(Peer peer)
    {
        long unsynced = peer.BytesInFlight + (peer.EntriesInFlight * StateMachineFeed.EntryOverhead);
        bool canTakeCommitted = peer.Next <= state.Committed && unsynced < peer.MaxUnsyncedBytes;
        bool isLinkFree = peer.AnsweredRound >= peer.AheadOfSyncRound;
        if (!canTakeCommitted || !isLinkFree)
            return;

        // Rounds.Mark issues a new round number, and MayMark is false while too many rounds are unconfirmed.
        // If reading the entry would stall the leader, TryPrefetch returns false and begins to load it for a later try.
        if (Leadership.Rounds.MayMark && state.Log.TryPrefetch(peer.Next))
        {
            peer.AheadOfSyncRound = Leadership.Rounds.Mark(state.Now);
            sender.SendAppend(peer, withEntries: true);
        }
    }
}
