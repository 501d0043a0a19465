namespace Raft.Core;

/// <summary>
/// The leader's side of AppendEntries: replicates the log, commits the entries that are durable on a majority, and
/// steps down when it loses contact with the majority (Raft paper, sections 5.3 and 5.4.2; thesis, section 6.2).
/// </summary>
/// <param name="state">The server's state.</param>
/// <param name="sender">Builds and paces the requests.</param>
/// <param name="snapshots">Serves the peers that need compacted entries.</param>
/// <param name="commitIndex">Sends the commit index to peers that need it before the next heartbeat.</param>
/// <param name="quiescence">Lengthens the heartbeat interval of an idle leader, for the peers that agree.</param>
internal sealed class LeaderReplication(
    RaftState state, AppendSender sender, SnapshotSender snapshots, CommitIndexSender commitIndex,
    LeaderQuiescence quiescence)
{
    // A host may be silent for this many election timeouts while it stores and loads a large snapshot.
    private const int MaxLoadingTimeouts = 60;

    private Leadership Leadership => state.Leadership!;

    private bool IsLeaseRenewalDue => state.Options.LeaseReads && !quiescence.IsIdle
        && state.Now - Leadership.Rounds.LastBroadcastBegan >= state.Options.HeartbeatInterval;

    /// <summary>
    /// Starts the term with a no-op entry. Committing it tells the leader which earlier entries are committed (Raft
    /// paper, section 8).
    /// </summary>
    public void Begin()
    {
        // Entries of earlier terms that are not applied yet count toward the backlog of the state machine.
        // Reading them could take longer than an election timeout.
        for (long index = state.Delivered + 1; index <= state.Log.Last.Index; index++)
            Leadership.AddInherited(index, state.Log.SizeOf(index));

        Leadership.FirstIndex = state.AppendOwn(EntryType.Noop, default).Index;
        SendToAll();
    }

    public void SendToAll()
    {
        foreach (Peer peer in Leadership.Peers)
            sender.SendTo(peer);
    }

    /// <summary>
    /// Begins a round that confirms this node's leadership: every voter is sent a message with the new round number.
    /// </summary>
    public void BeginRound()
    {
        Leadership.Rounds.Begin(state.Now);
        foreach (Peer peer in Leadership.Peers)
        {
            bool hasSent = sender.SendTo(peer);
            if (!hasSent && peer.IsVoter)
                sender.SendHeartbeat(peer);
        }
    }

    /// <summary>Sends the heartbeats that are due, and steps down if no majority has responded in time.</summary>
    public void Periodic(TimeSpan elapsed)
    {
        foreach (Peer peer in Leadership.Peers)
        {
            peer.Tick(state.Now, quiescence.HeartbeatIntervalOf(peer));
            peer.IsCatchingUp = peer.IsCatchingUp && MayStillCatchUp(peer);
            peer.Monitor.OnTick(state, peer, elapsed);
        }

        if (state.Now - Leadership.QuorumContact(state.Now) >= state.Options.ElectionTimeout)
        {
            state.BecomeFollower(state.Term, leader: 0, "no majority was heard within the election timeout");
            return;
        }

        Leadership.RecordLastIndex(state.Log.Last.Index, state.Now); // a log that has grown ends the idleness
        if (IsLeaseRenewalDue)
            BeginRound();

        foreach (Peer peer in Leadership.Peers)
        {
            if (peer.State == PeerState.Snapshot)
                snapshots.Periodic(peer);
            else if (state.Now - peer.LastSent >= quiescence.HeartbeatIntervalOf(peer))
                SendPeriodicHeartbeat(peer);
        }
    }

    public void Receive(int from, in AppendReply reply)
    {
        if (Leadership.Find(from) is not { } peer || !AcceptReply(peer, reply.Term, reply.Round, reply.StoreId))
            return;

        peer.RecordLease(reply);
        peer.Announcements.DetectRestart(reply);
        if (reply.Success)
            OnAcknowledged(peer, reply.Match, reply.Round);
        else
            OnRejected(peer, reply);

        if (reply.IsQuiet)
            peer.AcceptQuiescence(reply.Round);

        sender.SendTo(peer);
        if (peer.AwaitsCommitIndex)
            commitIndex.SendTo(peer);
    }

    public void Receive(int from, in SnapshotReply reply)
    {
        if (Leadership.Find(from) is { } peer && AcceptReply(peer, reply.Term, reply.Round, reply.StoreId))
        {
            snapshots.Receive(peer, reply);
            sender.SendTo(peer);
        }
    }

    /// <summary>
    /// Commits the highest entry that is durable on a majority, provided it is from the current term. An entry of an
    /// earlier term can be overwritten even though a majority stores it (Raft paper, section 5.4.2 and figure 8).
    /// </summary>
    public void AdvanceCommit()
    {
        long agreed = Leadership.QuorumMatch(state.Synced);
        if (agreed > state.Committed && state.Log.TermAt(agreed) == state.Term)
            state.Commit(agreed);
    }

    /// <summary>Handles a closed connection. Messages in flight are lost, so the peer is probed again.</summary>
    public void Disconnected(int id)
    {
        if (Leadership.Find(id) is not { } peer)
            return;

        peer.Disconnect();
        if (peer.State == PeerState.Replicate)
            peer.PauseUntilReply(next: peer.Match + 1);
    }

    /// <summary>Sends a member the latest snapshot even if it does not need one.</summary>
    /// <returns>False if there is no snapshot or no such member.</returns>
    public bool SendSnapshot(int id)
    {
        if (state.Snapshot is null || Leadership.Find(id) is not { } peer)
            return false;

        snapshots.Begin(peer);
        peer.Snapshot!.IsForced = true;
        return true;
    }

    private bool MayStillCatchUp(Peer peer) => peer.Match < state.Committed
        && peer.RespondedWithin(state.Now, MaxLoadingTimeouts * state.Options.ElectionTimeout);

    private void SendPeriodicHeartbeat(Peer peer)
    {
        bool hasSentEntries = peer.IsWitness && sender.SendTo(peer);
        if (!hasSentEntries)
            sender.SendHeartbeat(peer);
    }

    /// <summary>
    /// Validates a reply's term and store id (which identifies the member's data directory), and records the contact.
    /// Returns false if the reply must be ignored. A later term makes this leader step down.
    /// </summary>
    private bool AcceptReply(Peer peer, long term, long round, long storeId)
    {
        // Check the term first: a stale reply says nothing about the member's current disk.
        if (term < state.Term)
            return false;

        if (!peer.AcceptStoreId(storeId))
            return false;

        if (term > state.Term)
        {
            state.BecomeFollower(term, leader: 0, "a member is in a later term");
            return false;
        }

        peer.OnReply(round);
        peer.Window.OnReply(round, state.Now, state.Options.ElectionTimeout);
        return true;
    }

    private void OnAcknowledged(Peer peer, long match, long round)
    {
        Check.That(match <= state.Log.Last.Index, "the match index is within the leader's log");
        EntryId last = match >= state.Log.Base.Index ? new EntryId(state.Log.TermAt(match), match) : EntryId.None;
        peer.Acknowledge(match, last, round);

        bool isSnapshotUnnecessary = peer.Snapshot is { IsForced: false } && peer.Match >= state.Log.Base.Index;
        if (peer.State == PeerState.Probe || isSnapshotUnnecessary)
            peer.BecomeReplicate();
    }

    private void OnRejected(Peer peer, in AppendReply reply)
    {
        long previous = reply.Match; // in a rejection, the prevLogIndex that did not match
        long next = Math.Min(ConflictHint.NextToSend(state.Log, reply.Hint), previous);
        bool rejectsLatestRequest = previous == peer.Next - 1;
        if (previous <= peer.Match)
            OnAcknowledgedEntryRejected(peer, reply.Round, next, rejectsLatestRequest);
        else if (peer.State == PeerState.Replicate || (peer.State == PeerState.Probe && rejectsLatestRequest))
            peer.BecomeProbe(next);
    }

    /// <summary>
    /// Either the rejection is stale, or the follower has lost entries. Only a rejection from a later round than the
    /// acknowledgement (MatchRound) proves the loss, so this begins such a round if there has been none.
    /// </summary>
    private void OnAcknowledgedEntryRejected(Peer peer, long round, long next, bool rejectsLatestRequest)
    {
        if (round > peer.MatchRound)
            peer.ResetProgress(next);
        else if (rejectsLatestRequest && Leadership.Rounds.Latest <= peer.MatchRound)
            BeginRound();
    }
}
