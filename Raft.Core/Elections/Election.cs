namespace Raft.Core;

/// <summary>
/// Leader election, for both candidates and voters (Raft paper, sections 5.2 and 5.4.1). Two rules keep a partitioned
/// or removed server from disrupting the cluster: an election is preceded by a pre-vote (thesis, section 9.6), and a
/// voter grants no votes while it is in contact with a leader (leader stickiness; thesis, section 4.2.3).
/// </summary>
/// <remarks>
/// The main transitions are these:
/// <code>
/// follower         the election deadline passes      pre-candidate (PreVote)
/// follower         the leader sends TimeoutNow       candidate (Campaign)
/// pre-candidate    a majority grants the pre-vote    candidate (Campaign)
/// candidate        a majority grants the vote        leader (Win)
/// candidate        the election deadline passes      pre-candidate; late votes can still elect it
/// </code>
/// An idle leader may announce a longer heartbeat interval (quiescence), and its followers then extend their election
/// timeout. Any sign that the leader has failed cancels that extension (ProbeIdleLeader).
/// </remarks>
internal sealed class Election
{
    /// <summary>
    /// An election that is lost, or looks like a split vote, is retried within this fraction of the election timeout.
    /// The fraction doubles with each further failure, so that candidates that keep splitting the vote drift apart.
    /// </summary>
    private const double FirstRetryFraction = 0.2;

    /// <summary>
    /// When the connection to the leader closes, followers start a pre-vote at a random time within this fraction of
    /// the election timeout.
    /// </summary>
    private const double SuspicionFraction = 0.03;

    /// <summary>A campaign waits for one more election timeout per campaign that timed out, up to this many.</summary>
    private const int MaxExtraTimeouts = 3;

    private readonly RaftState _state;

    // The replies to the current pre-vote or election.
    private readonly VoteTally _current = new();

    // The votes granted in the last election. Late ones can still win it after this server has gone back to pre-votes.
    private readonly VoteTally _lastElection = new();

    // Until this time after startup, this server neither votes nor campaigns (see the constructor).
    private readonly TimeSpan _refuseUntil;

    private double _retryFraction = FirstRetryFraction;
    private bool _isSplitVoteRetryScheduled;

    public Election(RaftState state, TimeSpan leaseBeforeRestart)
    {
        _state = state;
        bool isSoleVoter = state.IsVoter && state.Configuration.Members.Count(member => member.IsVoter) == 1;

        // With lease reads, a leader may hold a lease that this server granted before it restarted. This server
        // therefore neither votes nor campaigns until that lease has expired. Even a sole voter waits if it ever had a
        // peer, because the lease may belong to a leader that has since removed itself from the cluster.
        bool hadPeers = state.Configuration.UsedIds.Count > 1;
        TimeSpan lease = state.Options.LeaseReads ? state.Options.ElectionTimeout : TimeSpan.Zero;
        if (leaseBeforeRestart > lease)
            lease = leaseBeforeRestart;
        _refuseUntil = isSoleVoter && !hadPeers ? TimeSpan.Zero : lease;
        state.ElectionDeadline = isSoleVoter ? _refuseUntil : state.RandomElectionTimeout();
    }

    /// <summary>Whether a lease that this server granted before a restart may still be valid.</summary>
    public bool IsBoundByEarlierRun => _state.Now < _refuseUntil;

    /// <summary>Whether this server refuses votes, unless the request overrides stickiness.</summary>
    private bool IsSticky => _state.HasLeaderContact || IsBoundByEarlierRun;

    public void Periodic()
    {
        if (_state.Now < _state.ElectionDeadline)
            return;

        // A campaign that times out without any refusal may have met slow voters, so the next one waits longer.
        if (_state.Role == RaftRole.Candidate && !_current.HasAnyRefusal)
            _state.TimedOutCampaigns = Math.Min(_state.TimedOutCampaigns + 1, MaxExtraTimeouts);

        string reason = _state.Leader == 0 ? "no leader was heard" : "the leader fell silent";

        // MayCampaign is false for learners and witnesses, and for a voter that is unfit to lead, as while it needs a
        // snapshot. Such a server just forgets its leader.
        if (_state.MayCampaign && !IsBoundByEarlierRun)
        {
            PreVote(reason);
        }
        else
        {
            _state.BecomeFollower(_state.Term, leader: 0, reason);
            _state.RestartElectionTimer();
        }
    }

    /// <summary>
    /// Schedules an early pre-vote because the connection to the leader closed. With lease reads there is no early
    /// pre-vote, because the leader's lease may still be valid. The follower then only cancels the extended timeout
    /// that it had granted to an idle leader.
    /// </summary>
    public void SuspectLeader()
    {
        if (_state.Options.LeaseReads)
        {
            _state.ProbeIdleLeader();
        }
        else if (_state.Role == RaftRole.Follower)
        {
            _state.LeaderSuspected = true; // ends HasLeaderContact at once, so that this server grants votes
            _retryFraction = FirstRetryFraction;
            ScheduleCampaignWithin(SuspicionFraction);
        }
    }

    /// <summary>
    /// Starts a pre-vote unless leader stickiness forbids it. Stickiness forbids voting, so it also forbids
    /// campaigning: a candidate votes for itself.
    /// </summary>
    public void PreVoteUnlessSticky(string reason)
    {
        if (!IsSticky)
            PreVote(reason);
    }

    /// <summary>Starts a pre-vote, which changes no term and only tests whether an election could be won.</summary>
    public void PreVote(string reason)
    {
        // The suspicion must survive the change of role, so that a lost pre-vote is retried early.
        bool suspected = _state.LeaderSuspected;
        _state.BecomePreCandidate(reason);
        _state.LeaderSuspected = suspected;
        RequestVotes(
            new VoteRequest(_state.Term + 1, _state.NodeId, _state.Log.Last, IsPreVote: true, IsTransfer: false));
    }

    /// <summary>Starts an election. In a leadership transfer, voters grant votes despite a live leader.</summary>
    public void Campaign(bool isTransfer, string reason)
    {
        _state.BecomeCandidate(reason);
        _lastElection.Restart(candidate: _state.NodeId);
        RequestVotes(new VoteRequest(_state.Term, _state.NodeId, _state.Log.Last, IsPreVote: false, isTransfer));
    }

    /// <summary>
    /// Campaigns at once at the leader's request. A request from an earlier term is stale and ignored.
    /// </summary>
    public void Receive(int from, in TimeoutNow message)
    {
        if (message.Term == _state.Term && _state.Role == RaftRole.Follower && _state.Leader == from
            && _state.MayCampaign)
        {
            _state.ElectionMonitor.OnTransfer();
            Campaign(isTransfer: true, "leadership was handed over");
        }
    }

    /// <summary>
    /// Handles RequestVote. The candidate need not be a member of this server's configuration, because the candidate's
    /// configuration may be newer (thesis, section 4.2.2).
    /// </summary>
    public void Receive(int from, in VoteRequest request)
    {
        // A transfer overrides stickiness. IsTransfer is honoured only from a voter, so that a removed server cannot
        // use it to depose the leader.
        bool isVoter = _state.Configuration.Find(request.Candidate) is { IsVoter: true };
        bool isTransfer = request.IsTransfer && isVoter;
        if (isVoter)
            OnVoterLostLeader(request.Candidate);
        if (isTransfer)
            _state.ElectionMonitor.OnTransfer();

        // Stickiness also ends when the leader itself requests votes, because it has evidently stepped down.
        bool overridesStickiness = isTransfer || (request.Candidate == _state.Leader && !IsBoundByEarlierRun);
        bool mustRefuse = IsSticky && !overridesStickiness;
        // LostEntry is an entry that this server acknowledged but lost, by being restored from an old copy of its data.
        // The entry may be committed, so the candidate must have it.
        bool isUpToDate = request.LastEntry >= _state.Log.Last && request.LastEntry >= _state.LostEntry;
        if (request.IsPreVote)
            AnswerPreVote(from, request, mustRefuse, isUpToDate);
        else
            AnswerVote(from, request, mustRefuse, isUpToDate);
    }

    private void AnswerPreVote(int from, in VoteRequest request, bool mustRefuse, bool isUpToDate)
    {
        bool wouldGrant = request.Term > _state.Term && !mustRefuse && isUpToDate;
        long replyTerm = wouldGrant ? request.Term : _state.Term;
        _state.Callbacks.Send(from, new VoteReply(replyTerm, IsPreVote: true, wouldGrant, _state.StoreId));
        AdjustOwnCampaign(from, request, wouldGrant);
    }

    /// <summary>
    /// Advances, defers or repeats this server's own pre-vote after it has answered another's, so that the better
    /// candidate goes first.
    /// </summary>
    private void AdjustOwnCampaign(int from, in VoteRequest request, bool wouldGrant)
    {
        if (!wouldGrant && !IsSticky && _state.Role == RaftRole.Follower)
        {
            CampaignSoonIfMoreUpToDate(request);
        }
        else if (wouldGrant && _state.Role == RaftRole.PreCandidate)
        {
            BreakPreVoteTie(request);
        }
        else if (!IsSticky && HasRefused(from) && request.LastEntry < _state.Log.Last && _state.MayCampaign)
        {
            // The sender refused our pre-vote although its log is older, probably because it still heard the leader.
            // Its own request shows that it has now lost the leader too, so ask again.
            PreVote("a voter that refused has also lost the leader");
        }
    }

    private void AnswerVote(int from, in VoteRequest request, bool mustRefuse, bool isUpToDate)
    {
        bool granted = false;
        if (request.Term >= _state.Term && !mustRefuse)
        {
            bool isNewTerm = request.Term > _state.Term;
            granted = isUpToDate && (isNewTerm || _state.VotedFor == 0 || _state.VotedFor == request.Candidate);
            if (granted || isNewTerm)
            {
                // Persist the term and the vote atomically, before replying.
                _state.AdoptTerm(request.Term, granted ? request.Candidate : 0);
            }

            if (isNewTerm)
                _state.BecomeFollower(request.Term, leader: 0, "another server campaigns");

            if (granted)
                _state.RestartElectionTimer();
            else if (isNewTerm && request.IsTransfer)
                CampaignSoonIfMoreUpToDate(request); // other elections do this at their pre-vote
        }

        _state.Callbacks.Send(from, new VoteReply(_state.Term, IsPreVote: false, granted, _state.StoreId));
    }

    /// <summary>
    /// Called when a voter requests votes, which shows that it has lost contact with the leader. If this server leads,
    /// it resumes normal heartbeats to that voter. Otherwise it stops granting an idle leader the extended timeout.
    /// </summary>
    private void OnVoterLostLeader(int voter)
    {
        if (_state.Leadership is { } leadership)
            leadership.Find(voter)?.EndQuiescence();
        else
            _state.ProbeIdleLeader();
    }

    public void Receive(int from, in VoteReply reply)
    {
        // A different store id means that the voter's disk was wiped, so its vote does not count.
        if (_state.Configuration.Find(from) is not { IsVoter: true } voter || voter.StoreId != reply.StoreId)
            return;

        _state.ElectionMonitor.OnAnswer(from);
        if (!reply.Granted && reply.Term > _state.Term)
        {
            // The reply may belong to a campaign that has ended. If this server is by now a follower in contact with a
            // leader, it does not adopt the later term, because that leader may hold a lease.
            bool followsLiveLeader = _state.Role == RaftRole.Follower && _state.HasLeaderContact;
            if (!followsLiveLeader)
                _state.BecomeFollower(reply.Term, leader: 0, "a voter is in a later term");

            return;
        }

        if (reply is { IsPreVote: false, Granted: true } && reply.Term == _state.Term && _state.IsCampaignOpen)
            CountTowardsLateWin(from);

        CountReplyIfCurrent(from, reply);
    }

    /// <summary>
    /// Counts a vote even if its election has timed out, provided that no leader of the term is known (IsCampaignOpen).
    /// A voter must sync its vote first, so with slow disks every election could otherwise time out. A server that is
    /// still a candidate wins in CountReplyIfCurrent instead.
    /// </summary>
    private void CountTowardsLateWin(int from)
    {
        _lastElection.Record(from, isGranted: true);
        bool mayWinLate = _state.Role != RaftRole.Candidate && _state.MayCampaign;
        if (mayWinLate && _lastElection.OutcomeIn(_state.Configuration) == VoteOutcome.Won)
            Win("elected by a majority, after the timeout");
    }

    private void CountReplyIfCurrent(int from, in VoteReply reply)
    {
        // A granted pre-vote carries the term that was asked for, and any other reply the voter's own term.
        bool answersPreVote = _state.Role == RaftRole.PreCandidate && reply.IsPreVote
            && (!reply.Granted || reply.Term == _state.Term + 1);
        bool answersVote = _state.Role == RaftRole.Candidate && !reply.IsPreVote && reply.Term == _state.Term;
        if (answersPreVote || answersVote)
        {
            _current.Record(from, reply.Granted);
            ActOnReplies();
        }
        else if (_state.Role == RaftRole.Candidate && !reply.IsPreVote && !reply.Granted)
        {
            // A voter that sticks to its leader rejects with that leader's term, which is lower than ours. Such a reply
            // could also be from an earlier election, so it must not replace one that was already counted.
            bool isFirstReply = _current.TryAddRefusal(from);
            if (isFirstReply)
                ActOnReplies();
        }
    }

    private bool HasRefused(int voter) => _state.Role == RaftRole.PreCandidate && _current.HasRefused(voter);

    private void RequestVotes(in VoteRequest request)
    {
        _state.RestartElectionTimer();
        if (!request.IsPreVote)
            _state.ElectionDeadline += _state.TimedOutCampaigns * _state.Options.ElectionTimeout;

        _isSplitVoteRetryScheduled = false;
        _current.Restart(candidate: _state.NodeId);
        foreach (Member member in _state.Configuration.Members)
        {
            if (member.IsVoter && member.Id != _state.NodeId)
                _state.Callbacks.Send(member.Id, request);
        }

        ActOnReplies();
    }

    private void ActOnReplies()
    {
        switch (_current.OutcomeIn(_state.Configuration))
        {
            case VoteOutcome.Won when _state.Role == RaftRole.PreCandidate:
                Campaign(isTransfer: false, "a majority would vote for this server");
                break;
            case VoteOutcome.Won:
                Win("elected by a majority");
                break;
            case VoteOutcome.Lost when _state.Role == RaftRole.Candidate || _state.LeaderSuspected:
                // A lost pre-vote is retried early only if the connection to the leader has closed, which the other
                // voters may not have noticed yet. Otherwise it waits for the normal timeout.
                RetryWithBackoff();
                break;
            case VoteOutcome.Open when _state.Role == RaftRole.Candidate && !_isSplitVoteRetryScheduled
                && _current.HasAnyRefusal:
                // A voter has refused, and the outcome is still open. The vote is probably split, and only the failed
                // leader could break the tie. Retry early instead of waiting for its reply.
                _isSplitVoteRetryScheduled = true;
                RetryWithBackoff();
                break;
            default:
                break;
        }
    }

    private void RetryWithBackoff()
    {
        ScheduleCampaignWithin(_retryFraction);
        _retryFraction = Math.Min(1, 2 * _retryFraction);
    }

    private void Win(string reason)
    {
        _retryFraction = FirstRetryFraction;
        _state.BecomeLeader(reason);
    }

    /// <summary>
    /// Campaigns early if the candidate's log is less up to date than this server's, because that candidate may be
    /// unable to win. The candidate is first given enough time to finish its election.
    /// </summary>
    private void CampaignSoonIfMoreUpToDate(in VoteRequest request)
    {
        if (request.LastEntry >= _state.Log.Last)
            return;

        // Only ever move the deadline earlier.
        TimeSpan before = _state.ElectionDeadline;
        ScheduleCampaignAfterOther();
        if (before < _state.ElectionDeadline)
            _state.ElectionDeadline = before;
    }

    /// <summary>
    /// Breaks the tie between two simultaneous pre-candidates: the one with the more up-to-date log continues, or with
    /// equal logs the one with the lower id. Otherwise each would vote for itself, and without the failed leader's vote
    /// neither would win.
    /// </summary>
    private void BreakPreVoteTie(in VoteRequest request)
    {
        // This server has granted the other's pre-vote, so its own log is at best equal.
        bool winsTie = _state.Log.Last >= request.LastEntry && _state.NodeId < request.Candidate;
        if (winsTie)
            return;

        bool suspected = _state.LeaderSuspected;
        _state.BecomeFollower(_state.Term, leader: 0, "another server asks, too");
        _state.LeaderSuspected = suspected;
        ScheduleCampaignAfterOther();
    }

    private void ScheduleCampaignAfterOther()
    {
        ScheduleCampaignWithin(FirstRetryFraction / 2);
        _state.ElectionDeadline += _state.Options.ElectionTimeout * (FirstRetryFraction / 2);
    }

    /// <summary>
    /// Schedules a campaign at a random time within a fraction of the election timeout, plus a delay if this server has
    /// a low election priority. The campaign never starts before <see cref="_refuseUntil"/>.
    /// </summary>
    private void ScheduleCampaignWithin(double fraction)
    {
        TimeSpan wait = _state.RandomUpTo(_state.Options.ElectionTimeout * fraction)
            + (_state.PriorityDelay * fraction);
        TimeSpan retry = _state.Now + wait;
        _state.ElectionDeadline = retry > _refuseUntil ? retry : _refuseUntil;
    }
}
