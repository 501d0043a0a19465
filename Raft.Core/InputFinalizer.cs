namespace Raft.Core;

/// <summary>
/// Runs at the end of most inputs to the Raft server. It advances the commit index, passes entries to the state
/// machine, and answers reads. The order of these steps is a guarantee of <see cref="IRaftCallbacks"/>, and is defined
/// only here.
/// </summary>
internal sealed class InputFinalizer(
    RaftState state,
    LeaderReplication replication,
    AppendSender sender,
    CommitIndexSender commitIndex,
    Membership membership,
    LeadershipTransfer transfer,
    LeaderReads leaderReads,
    FollowerReads followerReads,
    StateMachineFeed feed)
{
    // What HandleLeaderChange saw last.
    private Leadership? _leadership;
    private (long Term, int Leader) _followed = (state.Term, state.Leader);

    public void FinishInput()
    {
        HandleLeaderChange();
        if (state.Role == RaftRole.Leader)
        {
            Lead(state.Leadership!);
            HandleLeaderChange(); // Lead may have stepped down
        }

        feed.DeliverCommitted();
        state.NotifyStateChange();
    }

    /// <summary>Begins a heartbeat round, which confirms this server's leadership for the waiting reads.</summary>
    public void BeginRound()
    {
        // Latest + 1 is the number that the next call gives to the new round.
        leaderReads.JoinRound(state.Leadership!.Rounds.Latest + 1);
        replication.BeginRound();
    }

    /// <summary>
    /// Sends the successor its missing entries, followed by TimeoutNow. This server then steps down (thesis, section
    /// 3.10).
    /// </summary>
    public void StepDownFor(Peer successor, string reason)
    {
        sender.SendRemainingEntries(successor);
        transfer.SendTimeoutNow(successor);
        state.BecomeFollower(state.Term, leader: 0, reason);
    }

    private void Lead(Leadership leadership)
    {
        replication.AdvanceCommit();
        // Witnesses get entries at once only if the commit needs their acknowledgement.
        sender.SendToWitnesses();
        // When a majority has confirmed a heartbeat round, begin the next round for the reads that arrived meanwhile.
        while (leadership.ConfirmRounds() && leaderReads.NeedsRound)
            BeginRound();

        leaderReads.AnswerFollowers();
        commitIndex.SendToWaitingPeers();

        // A follower that forms a majority with the leader may commit an entry as soon as both have synced it. If it
        // waits for news of the leader's sync, send that in a heartbeat now.
        foreach (Peer peer in leadership.Peers)
        {
            if (FollowerCommit.IsDue(state, peer))
                sender.SendHeartbeat(peer);
        }

        if (membership.IsLeaderRemoved)
        {
            StepDown(membership.IsMember ? "its vote was taken" : "removed from the cluster");
            return;
        }

        // Each of the next two calls may append a configuration entry: the first ends a joint configuration, and the
        // second promotes a member that has caught up.
        if (!transfer.IsInProgress && membership.FinishReplacement())
            replication.SendToAll();

        if (!transfer.IsInProgress && membership.PromoteCaughtUp())
            replication.SendToAll();

        transfer.Advance();
    }

    private void StepDown(string reason)
    {
        if (transfer.MostUpToDate() is { } successor)
            StepDownFor(successor, reason);
        else
            state.BecomeFollower(state.Term, leader: 0, reason);
    }

    /// <summary>
    /// Handles a change of leader: fails the reads that depended on the old one, and starts replication if this server
    /// was elected.
    /// </summary>
    private void HandleLeaderChange()
    {
        bool lostReads = false;
        if (!ReferenceEquals(_leadership, state.Leadership))
        {
            lostReads = leaderReads.Fail();
            transfer.Clear();
            _leadership = state.Leadership;
            if (_leadership is not null)
                replication.Begin();
        }

        if (_followed != (state.Term, state.Leader))
        {
            _followed = (state.Term, state.Leader);
            lostReads |= followerReads.Fail();
        }

        if (lostReads)
            state.Callbacks.ReadsFailed();
    }
}
