using NUnit.Framework;

namespace Raft.Core.Tests.Core;

/// <summary>When a server campaigns or waits, and which state it keeps meanwhile.</summary>
public sealed class ElectionTests
{
    private static readonly TimeSpan Instant = TimeSpan.FromMilliseconds(1);

    [Test]
    public void CandidateThatIsRefusedDoesNotRestartTheVotersTimer()
    {
        LoneServer voter = new(2, 0, 2);
        TimeSpan due = voter.Server.UntilCampaign;
        voter.Server.Receive(3, new VoteRequest(3, 3, new EntryId(1, 1), IsPreVote: false, IsTransfer: false));
        VoteReply reply = voter.TakeReply<VoteReply>();
        Assert.That((reply.Term, reply.Granted), Is.EqualTo((3L, false)), "its log is older");
        Assert.That(voter.Server.UntilCampaign, Is.EqualTo(due), "only this voter can win");
    }

    [Test]
    public void GrantingAVoteRestartsTheTimer()
    {
        LoneServer voter = new(2, 0);
        voter.Server.Periodic(voter.Server.UntilCampaign - Instant);
        voter.Server.Receive(3, new VoteRequest(3, 3, new EntryId(1, 1), IsPreVote: false, IsTransfer: false));
        Assert.That(voter.TakeReply<VoteReply>().Granted, Is.True);
        Assert.That(voter.Server.UntilCampaign, Is.GreaterThanOrEqualTo(voter.Server.Options.ElectionTimeout));
    }

    [Test]
    public void LateRefusalDoesNotMakeAFollowerForgetItsLeader()
    {
        LoneServer server = new(2, 0);
        VoteReply refusal = new(5, IsPreVote: true, Granted: false, 3);
        server.PassElectionTimeout();
        server.Append(2, new EntryId(1, 1), 0);
        server.Server.Receive(3, refusal);
        Assert.That((server.Server.Term, server.Server.Leader), Is.EqualTo((2L, 2)), "it hears its leader again");
        server.Server.Periodic(Instant);
        server.Server.Receive(3, refusal);
        Assert.That((server.Server.Term, server.Server.Leader), Is.EqualTo((2L, 2)));

        server.PassElectionTimeout();
        Assert.That(server.Server.Role, Is.EqualTo(RaftRole.PreCandidate));
        server.Server.Receive(3, refusal);
        Assert.That((server.Server.Role, server.Server.Term), Is.EqualTo((RaftRole.Follower, 5L)),
            "it asked, and has no leader");
    }

    [Test]
    public void AVoteThatArrivesAfterTheTimeout_StillElects([Values(1, 10)] int timeouts)
    {
        LoneServer server = new(2, 0);
        server.BecomeCandidate();
        for (int i = 0; i < timeouts; i++)
            server.PassElectionTimeout();

        Assert.That(server.Server.Role, Is.EqualTo(RaftRole.PreCandidate));
        server.Server.Receive(3, new VoteReply(3, IsPreVote: false, Granted: true, 3));
        Assert.That((server.Server.Role, server.Server.Term), Is.EqualTo((RaftRole.Leader, 3L)));
    }

    [TestCase("a later term")]
    [TestCase("another leader")]
    [TestCase("its own leadership")]
    [TestCase("a restart")]
    public void ALateVote_ElectsNobodyAfter(string change)
    {
        LoneServer server = new(2, 0);
        server.BecomeCandidate();
        if (change == "a later term")
            server.BecomeCandidate();
        else if (change == "another leader")
            server.Append(3, new EntryId(1, 1), 0);
        else if (change == "its own leadership")
            server.Server.Receive(2, new VoteReply(3, IsPreVote: false, Granted: true, 2));
        else
            server = new LoneServer(server.PersistedTerm, server.PersistedVote);

        for (int i = 0; i < 3; i++)
            server.PassElectionTimeout();

        server.Server.Receive(3, new VoteReply(3, IsPreVote: false, Granted: true, 3));
        Assert.That(server.Server.Role, Is.EqualTo(RaftRole.PreCandidate));
    }

    [Test]
    public void ALateVote_ElectsNoServerWhileItsDiskIsStalled()
    {
        LoneServer server = new(2, 0);
        server.BecomeCandidate();
        server.PassElectionTimeout();
        server.Server.DiskStalled("a sync hangs");
        server.Server.Receive(3, new VoteReply(3, IsPreVote: false, Granted: true, 3));
        Assert.That(server.Server.Role, Is.Not.EqualTo(RaftRole.Leader));

        server.Sync();
        server.Server.Receive(2, new VoteReply(3, IsPreVote: false, Granted: true, 2));
        Assert.That(server.Server.Role, Is.EqualTo(RaftRole.Leader));
    }

    [Test]
    public void TheVotesOfAnEarlierCampaign_DoNotAddToALateOne()
    {
        LoneServer server = new(2, 0);
        byte[] fourVoters = server.Server.Configuration.With(new Member(4, IsVoter: true, "", 4)).Encode();
        server.Append(2, server.Last, 2, new LogEntry(new EntryId(2, 2), EntryType.Configuration, 0, fourVoters));
        server.Server.Periodic(Instant);
        Campaign();
        server.Server.Receive(2, new VoteReply(3, IsPreVote: false, Granted: true, 2));
        Campaign();
        server.Server.Periodic(server.Server.UntilCampaign);

        server.Server.Receive(3, new VoteReply(4, IsPreVote: false, Granted: true, 3));
        Assert.That(server.Server.Role, Is.EqualTo(RaftRole.PreCandidate));
        server.Server.Receive(4, new VoteReply(4, IsPreVote: false, Granted: true, 4));
        Assert.That(server.Server.Role, Is.EqualTo(RaftRole.Leader));

        void Campaign()
        {
            server.BecomeCandidate();
            server.Server.Receive(3, new VoteReply(server.Server.Term + 1, IsPreVote: true, Granted: true, 3));
        }
    }

    [Test]
    public void ACampaignThatWasRefused_DoesNotLengthenTheNext()
    {
        LoneServer server = new(2, 0);
        server.BecomeCandidate();
        server.Server.Receive(3, new VoteReply(3, IsPreVote: false, Granted: false, 3));
        server.BecomeCandidate();

        Assert.That(server.Server.Term, Is.EqualTo(4));
        Assert.That(server.Server.UntilCampaign, Is.LessThan(2 * server.Server.Options.ElectionTimeout));
    }

    [Test]
    public void ACandidate_WaitsLongerAfterEachCampaignThatTimedOut_UntilItKnowsALeader()
    {
        LoneServer server = new(2, 0);
        List<int> waits = [.. Enumerable.Range(0, 5).Select(_ => Campaign())];
        server.Append(server.Server.Term, new EntryId(1, 1), 0);
        server.Server.Periodic(Instant);
        waits.Add(Campaign());

        Assert.That(string.Join(' ', waits), Is.EqualTo("1 2 3 4 4 1"));

        int Campaign()
        {
            server.Server.Periodic(server.Server.UntilCampaign);
            server.Server.Receive(2, new VoteReply(server.Server.Term + 1, IsPreVote: true, Granted: true, 2));
            return (int)(server.Server.UntilCampaign / server.Server.Options.ElectionTimeout);
        }
    }

    [Test]
    public void RejectedAppendCountsAsLeaderContact()
    {
        LoneServer server = new(2, 0);
        server.Server.Periodic(server.Server.UntilCampaign - Instant);
        server.Append(2, new EntryId(2, 9), 0);
        Assert.That(server.Take<AppendReply>()[0].Success, Is.False, "it lacks entries");
        server.Server.Periodic(Instant);
        Assert.That(server.Server.UntilCampaign, Is.GreaterThanOrEqualTo(server.Server.Options.ElectionTimeout));
    }

    [Test]
    public void RestartedServerRetriesOnlyAfterTheLeaseHasExpired()
    {
        ClusterConfiguration members = ClusterConfiguration.Empty;
        for (int id = 1; id <= 3; id++)
            members = members.With(new Member(id, IsVoter: true, "", id));

        MemoryLog log = new();
        log.Append(new LogEntry(new EntryId(1, 1), EntryType.Configuration, 0, members.Encode()));
        RaftOptions options = new() { LeaseReads = true };
        RaftServer server = new(1, options, log, new LoneServer(1, 0), new Random(1),
            new RaftRestart(StoreId: 1, Term: 2, VotedFor: 0, Snapshot: null));
        server.Receive(2, new AppendRequest(2, 2, new EntryId(1, 1), 0, 0, default));
        server.Receive(2, new TimeoutNow(2, 2));
        server.Receive(2, new VoteReply(3, IsPreVote: false, Granted: false, 2));
        server.Receive(3, new VoteReply(3, IsPreVote: false, Granted: false, 3));
        Assert.That((server.Role, server.Term), Is.EqualTo((RaftRole.Candidate, 3L)),
            "the leader handed over, and the election is lost");
        Assert.That(server.UntilCampaign, Is.GreaterThanOrEqualTo(options.ElectionTimeout),
            "before the restart it may have promised another leader not to campaign");
    }

    /// <summary>
    /// On a busy machine a tick may come late. That must not count as time without replies from followers.
    /// </summary>
    [Test]
    public void NewLeaderLeadsForAnElectionTimeoutAtLeast()
    {
        LoneServer leader = new(2, 0);
        leader.BecomeLeader();
        leader.Server.Periodic(2 * leader.Server.Options.ElectionTimeout);
        Assert.That(leader.Server.Role, Is.EqualTo(RaftRole.Leader), "elected a moment ago");
        leader.Server.Periodic(leader.Server.Options.ElectionTimeout - Instant);
        Assert.That(leader.Server.Role, Is.EqualTo(RaftRole.Leader));
        leader.Server.Periodic(Instant);
        Assert.That(leader.Server.Role, Is.EqualTo(RaftRole.Follower), "nobody was heard");
    }

    [TestCase(0, 50, 0)]
    [TestCase(5000, 0, 2)]
    public void IdleHeartbeatsAreSwitchedOff_TheLeaderStaysAndResumesTheUsualOnes(int quiet, int due, int heartbeats)
    {
        LoneServer leader = new(1, 0);
        leader.Server.Options = new RaftOptions { IdleHeartbeatInterval = TimeSpan.FromSeconds(10) };
        leader.BecomeLeader();
        leader.Sync();
        for (int tick = 0; tick < 6; tick++)
        {
            leader.Server.Periodic(leader.Server.Options.HeartbeatInterval);
            AppendRequest last = leader.Take<AppendRequest>()[^1];
            for (int id = 2; id <= 3; id++)
                leader.Server.Receive(id, new AppendReply(2, true, 2, default, last.Round, id) { IsQuiet = true });
        }

        leader.Server.Periodic(Instant);
        leader.Server.Periodic(quiet * Instant);
        Assert.That(leader.Server.UntilDue, Is.EqualTo((9999 - quiet) * Instant));

        leader.Server.Options = new RaftOptions();
        Assert.That(leader.Server.UntilDue, Is.EqualTo(due * Instant));
        leader.Server.Periodic(Instant);
        Assert.That((leader.Server.Role, leader.Sent.Count), Is.EqualTo((RaftRole.Leader, heartbeats)));
    }

    [Test]
    public void DisconnectOfAnotherNodeDoesNotAffectTheLeader()
    {
        LoneServer server = new(2, 0);
        server.Append(2, new EntryId(1, 1), 0);
        server.Server.Periodic(Instant);
        TimeSpan due = server.Server.UntilCampaign;
        server.Sent.Clear();
        server.Server.PeerDisconnected(3);
        server.Server.Receive(3, new VoteRequest(3, 3, new EntryId(1, 1), IsPreVote: true, IsTransfer: false));
        Assert.That(server.TakeReply<VoteReply>().Granted, Is.False);
        Assert.That(server.Server.UntilCampaign, Is.EqualTo(due));
    }

    /// <summary>A leader that requests votes must have stepped down.</summary>
    [Test]
    public void LeaderStickinessEndsWhenTheLeaderRequestsVotes()
    {
        LoneServer server = new(2, 0);
        server.Append(2, new EntryId(1, 1), 0);
        server.Sent.Clear();
        server.Server.Receive(2, new VoteRequest(3, 2, new EntryId(1, 1), IsPreVote: true, IsTransfer: false));
        Assert.That(server.TakeReply<VoteReply>().Granted, Is.True);
        server.Server.Receive(3, new VoteRequest(3, 3, new EntryId(1, 1), IsPreVote: true, IsTransfer: false));
        Assert.That(server.TakeReply<VoteReply>().Granted, Is.False, "for all that another knows it leads");
    }

    [Test]
    public void LeaderIgnoresARequestToCampaign()
    {
        LoneServer server = new(2, 0);
        server.BecomeLeader();
        server.Sent.Clear();
        server.Server.Campaign();
        Assert.That((server.Server.Role, server.Server.Term, server.Sent.Count), Is.EqualTo((RaftRole.Leader, 3L, 0)));
    }

    [Test]
    public void ServerThatCannotCampaignForgetsAnUnresponsiveLeader()
    {
        LoneServer server = new(2, 0);
        server.Append(2, new EntryId(1, 1), 0);
        server.Server.Periodic(Instant);
        server.Server.DiskStalled("slow");
        server.Server.Periodic((2 * server.Server.Options.ElectionTimeout) - Instant);
        Assert.That((server.Server.Role, server.Server.Leader), Is.EqualTo((RaftRole.Follower, 0)));
        Assert.That(server.Server.RequestRead(1), Is.False, "nobody would answer");
    }

    [TestCase(2, 2, false, RaftRole.Follower)]
    [TestCase(2, 1, false, RaftRole.PreCandidate)]
    [TestCase(3, 2, false, RaftRole.PreCandidate)]
    [TestCase(2, 2, true, RaftRole.PreCandidate)]
    public void OnlyALongMessageOfTheLiveLeaderDefersTheElection(int from, long term, bool isClosed, RaftRole role)
    {
        LoneServer server = new(2, 0);
        server.Append(2, new EntryId(1, 1), 0);
        server.Sent.Clear();
        if (isClosed)
            server.Server.PeerDisconnected(2);

        for (int tick = 0; tick < 10; tick++)
        {
            server.Server.Periodic(server.Server.Options.ElectionTimeout / 2);
            server.Server.Receiving(from, term);
            server.Server.Receiving(from, term);
        }

        Assert.That(server.Server.Role, Is.EqualTo(role));
        Assert.That(server.Take<AppendReply>(), Has.Count.EqualTo(role == RaftRole.Follower ? 10 : 0), "one a tick");
    }

    [Test]
    public void AFollowersLongMessageKeepsTheLeader_ButConfirmsNoRead()
    {
        LoneServer server = new(2, 0);
        server.BecomeLeader();
        server.Sync();
        server.Server.Receive(2, new AppendReply(server.Server.Term, true, server.Last.Index, default, 0, 2));
        server.Server.RequestRead(1);
        server.Server.Replicate();

        for (int tick = 0; tick < 10; tick++)
        {
            server.Server.Receiving(2, server.Server.Term);
            server.Server.Periodic(server.Server.Options.ElectionTimeout / 2);
        }

        Assert.That((server.Server.Role, server.ReadsReady), Is.EqualTo((RaftRole.Leader, 0L)));
    }

    [Test]
    public void PreVoteLeavesTermAndVoteAsTheyWere()
    {
        LoneServer server = new(2, 3);
        server.PassElectionTimeout();
        Assert.That(server.Server.Role, Is.EqualTo(RaftRole.PreCandidate));
        Assert.That((server.PersistedTerm, server.PersistedVote, server.Server.VotedFor), Is.EqualTo((2L, 3, 3)));
    }
}
