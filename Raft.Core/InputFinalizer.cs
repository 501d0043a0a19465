namespace Raft.Core;

/// <summary>
/// Runs at the end of every input: advances the commit index, passes entries to the state machine, and answers reads,
/// in the order that <see cref="IRaftCallbacks"/> guarantees. The dependencies between these steps are all here.
/// </summary>
internal sealed class InputFinalizer(
    RaftState state,
    LeaderReplication replication,
    Membership membership,
    LeadershipTransfer transfer,
    LeaderReads leaderReads,
    FollowerReads followerReads,
    StateMachineFeed feed)
{
    private Leadership? _leadership;
    private (long Term, int Leader) _followed = (state.Term, state.Leader);

    public void FinishInput()
    {
        HandleLeaderChange();
        if (state.Role == RaftRole.Leader)
        {
            Lead(state.Leadership!);
            HandleLeaderChange();
        }

        feed.DeliverCommitted();
        state.NotifyStateChange();
    }

    /// <summary>Begins a heartbeat round, which confirms this server's leadership for the waiting reads.</summary>
    public void BeginRound()
    {
        leaderReads.JoinRound(state.Leadership!.Round + 1);
        replication.BeginRound();
    }

    /// <summary>
    /// Steps down after sending a successor its missing entries and TimeoutNow (thesis, section 3.10).
    /// </summary>
    public void StepDownFor(Peer successor, string reason)
    {
        replication.SendRemainingEntries(successor);
        transfer.SendTimeoutNow(successor);
        state.BecomeFollower(state.Term, 0, reason);
    }

    private void Lead(Leadership leadership)
    {
        replication.AdvanceCommit();
        replication.SendToWitnesses();
        while (leadership.ConfirmRounds() && leaderReads.NeedsRound)
            BeginRound();

        leaderReads.AnswerFollowers();
        replication.SendCommitIndexToReaders();
        if (membership.IsLeaderRemoved)
        {
            StepDown(membership.IsMember ? "its vote was taken" : "removed from the cluster");
            return;
        }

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
            state.BecomeFollower(state.Term, 0, reason);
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
