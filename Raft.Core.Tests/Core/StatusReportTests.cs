using NUnit.Framework;

namespace Raft.Core.Tests.Core;

/// <summary>The status that a server reports about itself and its peers.</summary>
public sealed class StatusReportTests
{
    private static readonly TimeSpan Moment = TimeSpan.FromMilliseconds(100);

    [Test]
    public void FollowerReportsItsLeaderAndTheTimeSinceLastContact()
    {
        LoneServer follower = new(2, 0);
        Assert.That(follower.Server.Status().LeaderSilence, Is.EqualTo(TimeSpan.Zero), "there is none");
        follower.Append(2, new EntryId(1, 1), 1, LoneServer.Entry(2, 2));
        Assert.That(follower.Server.Status().LeaderSilence, Is.EqualTo(TimeSpan.Zero), "it was heard just now");
        follower.Server.Periodic(Moment);
        follower.Server.Periodic(Moment);
        RaftStatus status = follower.Server.Status();
        Assert.That((status.NodeId, status.Role, status.Term, status.VotedFor, status.Leader),
            Is.EqualTo((1, RaftRole.Follower, 2L, 0, 2)));
        Assert.That(status.LeaderSilence, Is.EqualTo(Moment), "from the end of the tick in which it was heard");
        Assert.That((status.Cursors, status.LastEntry, status.LogBase),
            Is.EqualTo((new LogCursors(2, 2, 1, 0), new EntryId(2, 2), EntryId.None)));
        Assert.That((status.Snapshot, status.IsConfigurationCommitted, status.IsTransferring, status.Peers.Count),
            Is.EqualTo(((SnapshotId?)null, true, false, 0)));
    }

    [Test]
    public void ServerWithoutALeaderReportsNoTimeSinceLastContact()
    {
        LoneServer server = new(2, 0);
        server.Append(2, new EntryId(1, 1), 0);
        server.Server.Periodic(Moment);
        server.PassElectionTimeout();
        Assert.That((server.Server.Role, server.Server.Status().LeaderSilence),
            Is.EqualTo((RaftRole.PreCandidate, TimeSpan.Zero)));
        server.Server.Receive(3, new VoteReply(5, IsPreVote: true, Granted: false, 3));
        Assert.That((server.Server.Role, server.Server.Status().LeaderSilence),
            Is.EqualTo((RaftRole.Follower, TimeSpan.Zero)), "it knows no leader");
        server.BecomeLeader();
        server.Server.Periodic(Moment);
        Assert.That((server.Server.Role, server.Server.Status().LeaderSilence),
            Is.EqualTo((RaftRole.Leader, TimeSpan.Zero)));
    }

    [Test]
    public void UpToDatePeerHasNoLagAfterFullCompaction()
    {
        LoneServer leader = Leader();
        leader.Server.Options = leader.Server.Options with { KeptEntries = 0 };
        leader.Server.SnapshotTaken(new SnapshotId(leader.Last, 1000, 1));
        Assert.That(leader.Base, Is.EqualTo(leader.Last));
        Assert.That(leader.Server.Status().Peers.Select(peer => peer.LagTime),
            Is.EqualTo(new TimeSpan?[] { TimeSpan.Zero, null }));
    }

    [Test]
    public void LeaderReportsPeerLag()
    {
        LoneServer leader = Leader();
        leader.Server.Time = 1500;
        leader.Server.Propose(new byte[1], out _);
        leader.Server.Replicate();
        leader.Server.Periodic(Moment);
        PeerStatus[] peers = [.. leader.Server.Status().Peers];
        Assert.That(peers[0], Is.EqualTo(new PeerStatus(
            2, true, "", PeerState.Replicate, Match: 2, Next: 4, InFlight: 1, LagEntries: 1,
            LagTime: TimeSpan.FromMilliseconds(500), Silence: TimeSpan.Zero, null, null, IsWiped: false)));
        Assert.That((peers[1].State, peers[1].Match, peers[1].LagEntries, peers[1].LagTime),
            Is.EqualTo((PeerState.Probe, 0L, 3L, (TimeSpan?)null)));

        leader.Server.Receive(2, new AppendReply(leader.Server.Term, true, 3, default, 0, 2));
        leader.Server.Periodic(Moment);
        leader.Server.Periodic(Moment);
        peers = [.. leader.Server.Status().Peers];
        Assert.That((peers[0].LagEntries, peers[0].LagTime, peers[0].InFlight, peers[0].Silence),
            Is.EqualTo((0L, (TimeSpan?)TimeSpan.Zero, 0, Moment)));
        Assert.That(peers[1].Silence, Is.EqualTo(2 * Moment), "not heard since the tick in which this one was elected");
    }

    [Test]
    public void EarlierReplyDoesNotCountForANewRound()
    {
        LoneServer leader = Leader();
        long round = leader.Server.BeginRound();
        leader.Server.Receive(2, new AppendReply(leader.Server.Term, true, 2, default, round - 1, 2));
        Assert.That(leader.Server.Status().Peers[0].AnsweredRound, Is.LessThan(round), "it was on its way already");
        leader.Server.Receive(2, new AppendReply(leader.Server.Term, true, 2, default, round, 2));
        Assert.That(leader.Server.Status().Peers[0].AnsweredRound, Is.EqualTo(round));
        Assert.That(new LoneServer(2, 0).Server.BeginRound(), Is.Zero, "who does not lead asks nobody");
    }

    [Test]
    public void LeaderReportsSnapshotTransfersAndWipedDisks()
    {
        LoneServer leader = Leader();
        leader.Server.Options = leader.Server.Options with { KeptEntries = 0 };
        SnapshotId snapshot = new(leader.Last, 1000, 1);
        leader.Server.SnapshotTaken(snapshot);
        leader.Server.Receive(3, new AppendReply(leader.Server.Term, false, 1, EntryId.None, 0, 3));
        leader.Server.Receive(3, new SnapshotReply(leader.Server.Term, snapshot, 300, false, 0, 3));
        leader.Server.Receive(2, new AppendReply(leader.Server.Term, true, 2, default, 0, StoreId: 99));
        RaftStatus status = leader.Server.Status();
        Assert.That((status.Snapshot, status.LogBase), Is.EqualTo(((SnapshotId?)snapshot, snapshot.Last)));
        Assert.That((status.Peers[1].State, status.Peers[1].SnapshotReceived, status.Peers[1].SnapshotSize),
            Is.EqualTo((PeerState.Snapshot, (long?)300, (long?)1000)));
        Assert.That((status.Peers[0].IsWiped, status.Peers[1].IsWiped), Is.EqualTo((true, false)));
        Assert.That(status.Warnings.Single(), Does.StartWith("Node 2 has another StoreId"));
    }

    [Test]
    public void ServerWarnsOfItsOwnChangedStoreId([Values(1, 99)] int storeId)
    {
        LoneServer host = new(2, 0);
        RaftServer restarted = new(1, new(), host, host, new Random(1), new RaftRestart(storeId, 2, 0, null));
        Assert.That(restarted.Status().Warnings,
            Has.Exactly(storeId == 1 ? 0 : 1).StartsWith("Node 1 has another StoreId"));
    }

    [Test]
    public void ServerWarnsWhileItsLogIsNotSynced()
    {
        LoneServer follower = new(2, 0);
        follower.PassElectionTimeout();
        LogEntry[] entries = [LoneServer.Entry(2, 2), LoneServer.Entry(2, 3)];
        follower.Server.Receive(2, new AppendRequest(2, 2, new EntryId(1, 1), 0, 0, entries));
        follower.Server.Periodic(Moment);
        Assert.That(follower.Server.Status().Warnings, Is.Empty, "the idle time does not count");

        follower.PassElectionTimeout();
        follower.Server.LogSynced(new EntryId(1, 1));
        Assert.That(follower.Server.Status().Warnings.Single(), Does.Contain("StartSync"));

        follower.Server.LogSynced(entries[0].Id);
        Assert.That(follower.Server.Status().Warnings, Is.Empty, "any progress ends the warning");
    }

    [Test]
    public void LeaderWarnsWhileItsSnapshotCannotBeRead([Values] bool isReplaced)
    {
        LoneServer leader = Leader();
        leader.LacksSnapshot = true;
        SnapshotId snapshot = new(leader.Last, 1000, 1);
        SnapshotReply ready = new(leader.Server.Term, snapshot, 0, false, 0, 3);
        leader.Server.SnapshotTaken(snapshot);
        leader.Server.SendSnapshot(3);
        leader.Server.Receive(3, ready);
        Assert.That(leader.Server.Status().Warnings.Single(), Does.Contain("Adopt"));

        leader.LacksSnapshot = false;
        if (isReplaced)
            leader.Server.SnapshotTaken(snapshot with { Checksum = 2 });
        else
            leader.Server.Receive(3, ready);

        Assert.That(leader.Server.Status().Warnings, Is.Empty);
    }

    [Test]
    public void PendingChangesAreReported()
    {
        LoneServer leader = Leader();
        leader.Server.AddMember(4, "there", out _);
        Assert.That(leader.Server.Status().IsConfigurationCommitted, Is.False);
        Assert.That(leader.Server.Status().Peers[2].Address, Is.EqualTo("there"));
        leader.Server.TransferLeadership(2);
        Assert.That(leader.Server.Status().IsTransferring, Is.True);
        leader.Server.Receive(3, new AppendReply(leader.Server.Term + 1, false, 1, EntryId.None, 0, 3));
        Assert.That(leader.Server.Status().IsTransferring, Is.False, "it does not lead any more");
    }

    /// <summary>
    /// Creates a leader whose first entry (time 1000) is committed with node 2. Node 3 has not replied.
    /// </summary>
    private static LoneServer Leader()
    {
        LoneServer leader = new(2, 0);
        leader.Server.Time = 1000;
        leader.BecomeLeader();
        leader.Sync();
        leader.Server.Receive(2, new AppendReply(leader.Server.Term, true, leader.Last.Index, default, 0, 2));
        return leader;
    }
}
