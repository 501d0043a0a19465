using NUnit.Framework;

namespace Raft.Core.Tests.Core;

/// <summary>When a leader sends proposed entries, and how much of its own log is worth syncing.</summary>
public sealed class AppendBatchingTests
{
    [Test]
    public void SecondInFlightMessageNeedsTwiceAsManyEntries()
    {
        LoneServer leader = ReplicatingLeader();
        Propose(leader, 2);
        Assert.That(Sent(leader), Is.EqualTo(new[] { 2 }), "nothing was under way");
        Propose(leader, 3);
        Assert.That(Sent(leader), Is.Empty, "three entries are less than twice the two under way");
        Propose(leader, 1);
        Assert.That(Sent(leader), Is.EqualTo(new[] { 4 }), "twice as many as are under way");
        Propose(leader, 9);
        Assert.That(Sent(leader), Is.Empty, "the window has room for two messages");
    }

    [Test]
    public void AnAcknowledgementSendsPendingEntries()
    {
        LoneServer leader = ReplicatingLeader();
        Propose(leader, 3);
        Propose(leader, 1);
        leader.Sent.Clear();
        Acknowledge(leader, leader.Last.Index - 1);
        Assert.That(Sent(leader), Is.EqualTo(new[] { 1 }));
    }

    [Test]
    public void AnAcknowledgementCausesNoRetransmission()
    {
        LoneServer leader = ReplicatingLeader();
        Propose(leader, 2);
        Propose(leader, 4);
        leader.Sent.Clear();
        Acknowledge(leader, leader.Last.Index - 4);
        Assert.That(Sent(leader), Is.Empty, "the second message is still under way");
    }

    [Test]
    public void UnacknowledgedEntriesStayInFlight()
    {
        LoneServer leader = ReplicatingLeader();
        long held = leader.Last.Index;
        Propose(leader, 1);
        Propose(leader, 1);
        leader.Sent.Clear();
        Acknowledge(leader, held);
        Assert.That(Sent(leader), Is.Empty, "a late answer says nothing of the entry under way");
        Assert.That(leader.Server.Status().Peers[0].InFlight, Is.EqualTo(1));
    }

    [Test]
    public void APipelinedLink_GetsEverLargerBatchesUpToALimit()
    {
        LoneServer leader = PipeliningLeader(depth: 3);
        for (int i = 0; i < 100; i++)
            Propose(leader, 1);

        Assert.That(Sent(leader), Is.EqualTo(new[] { 1, 1, 1, 1, 1, 1, 2, 2, 3 }));
    }

    [TestCase(1, 1)]
    [TestCase(2, 5)]
    [TestCase(3, 10)]
    public void APipelinedLink_CarriesNoMoreBytesThanFullMessagesWould(int maxInFlight, int messages)
    {
        LoneServer leader = PipeliningLeader(depth: 32);
        leader.Server.Options = new RaftOptions { MaxAppendsInFlight = maxInFlight, MaxAppendBytes = 40 };
        for (int i = 0; i < 20; i++)
            Propose(leader, 1);

        Assert.That(Sent(leader).Count(), Is.EqualTo(messages));
    }

    [Test]
    public void LeaderSyncsOnlyEntriesSentToAVoter()
    {
        LoneServer leader = ReplicatingLeader();
        long begun = leader.Last.Index;
        Assert.That(leader.Server.SyncTarget, Is.EqualTo(begun));
        Propose(leader, 2);
        Propose(leader, 1);
        Assert.That(leader.Server.SyncTarget, Is.EqualTo(begun + 2), "the third entry waits to be sent");
        Acknowledge(leader, begun + 2);
        Assert.That(leader.Server.SyncTarget, Is.EqualTo(begun + 3));
    }

    [Test]
    public void LeaderSyncsEverythingWhileAVoterIsProbed()
    {
        LoneServer leader = ReplicatingLeader();
        leader.Server.PeerDisconnected(3);
        Propose(leader, 2);
        Propose(leader, 1);
        Assert.That(leader.Server.SyncTarget, Is.EqualTo(leader.Last.Index), "its answer may acknowledge anything");
    }

    [Test]
    public void AFollowerSyncsItsWholeLog()
    {
        LoneServer follower = new(1, 0);
        follower.Server.Receive(2,
            new AppendRequest(1, 2, new EntryId(1, 1), 0, 0, new[] { LoneServer.Entry(1, 2), LoneServer.Entry(1, 3) }));
        Assert.That(follower.Server.SyncTarget, Is.EqualTo(3));
    }

    /// <summary>
    /// A witness is sent only entries that are durable on the leader, and the other voters may be down.
    /// </summary>
    [Test]
    public void LeaderWithAWitnessSyncsUnsentEntries()
    {
        LoneServer leader = new(2, 0);
        ClusterConfiguration members = leader.Server.Configuration;
        members = members.With(members.Find(3)! with { Role = MemberRole.Witness });
        leader.Append(2, new EntryId(1, 1), 0,
            new LogEntry(new EntryId(2, 2), EntryType.Configuration, 0, members.Encode()));
        leader.Server.Periodic(TimeSpan.Zero);
        leader.BecomeLeader();
        leader.Server.Receive(2, new AppendReply(3, Success: true, 3, EntryId.None, 1, 2));
        leader.Server.Receive(3, new AppendReply(3, Success: true, 2, EntryId.None, 1, 3));
        for (int i = 0; i < 2; i++)
        {
            leader.Server.Propose(default, out _);
            leader.Server.Replicate();
        }

        Assert.That((leader.Last.Index, leader.Server.SyncTarget), Is.EqualTo((5L, 5L)));
    }

    [TestCase(0, 1)]
    [TestCase(200, 3)]
    [TestCase(1000, 5)]
    public void AFollowerThatDoesNotSync_GetsCommittedEntriesUpToTheLimit(int limit, int entries)
    {
        LoneServer leader = ReplicatingLeader();
        leader.Server.SetMaxUnsyncedBytes(2, limit);
        long synced = leader.Last.Index;
        leader.Server.Options = new RaftOptions { MaxAppendsInFlight = 1 };
        for (int i = 0; i < 5; i++)
        {
            CommitWithoutNode2(leader);
            long round = leader.Sent.OfType<AppendRequest>().Last().Round;
            leader.Server.Receive(2, new AppendReply(leader.Server.Term, true, synced, default, round, 2));
        }

        Assert.That(NextOfNode2(leader), Is.EqualTo(synced + entries + 1));
    }

    [Test]
    public void EntriesAheadOfASync_WaitUntilTheEarlierOnesHaveArrived()
    {
        LoneServer leader = ReplicatingLeader();
        leader.Server.SetMaxUnsyncedBytes(2, 1000);
        long synced = leader.Last.Index;
        leader.Server.Options = new RaftOptions { MaxAppendsInFlight = 1 };
        for (int i = 0; i < 5; i++)
            CommitWithoutNode2(leader);

        Assert.That(NextOfNode2(leader), Is.EqualTo(synced + 3));

        long round = leader.Sent.OfType<AppendRequest>().Last().Round;
        leader.Server.Receive(2, new AppendReply(leader.Server.Term, true, synced, default, round, 2));
        Assert.That(NextOfNode2(leader), Is.EqualTo(synced + 6));
    }

    [Test]
    public void EntriesAheadOfASync_AreNotSentToAWipedFollower()
    {
        LoneServer leader = ReplicatingLeader();
        leader.Server.SetMaxUnsyncedBytes(2, 1000);
        long next = NextOfNode2(leader);
        leader.Server.Receive(2, new AppendReply(leader.Server.Term, false, 0, default, 0, StoreId: 99));
        CommitWithoutNode2(leader);

        Assert.That(NextOfNode2(leader), Is.EqualTo(next));
    }

    [Test]
    public void EntriesAheadOfASync_AreNotSentToAWitness()
    {
        LoneServer leader = new(1, 0);
        ClusterConfiguration members = leader.Server.Configuration;
        members = members.With(members.Find(2)! with { Role = MemberRole.Witness });
        leader.Append(1, leader.Last, 2, new LogEntry(new EntryId(1, 2), EntryType.Configuration, 0, members.Encode()));
        leader.PassElectionTimeout();
        leader.BecomeLeader();
        leader.Sync();
        Acknowledge(leader, leader.Last.Index, node: 3);
        Acknowledge(leader, leader.Last.Index);
        leader.Server.SetMaxUnsyncedBytes(2, 1000);
        long next = NextOfNode2(leader);
        CommitWithoutNode2(leader);

        Assert.That(NextOfNode2(leader), Is.EqualTo(next));
    }

    [Test]
    public void EntriesAheadOfASync_WaitWhileManyRoundsAreUnconfirmed()
    {
        LoneServer leader = ReplicatingLeader();
        leader.Server.SetMaxUnsyncedBytes(2, 1000);
        leader.Server.Options = new RaftOptions { MaxAppendsInFlight = 1 };
        CommitWithoutNode2(leader);
        long next = NextOfNode2(leader);
        for (int i = 0; i < 200; i++)
            leader.Server.BeginRound();

        CommitWithoutNode2(leader);
        Assert.That(NextOfNode2(leader), Is.EqualTo(next));
    }

    [Test]
    public void EntriesAheadOfASync_GiveWayToASnapshotIfTheyAreCompacted()
    {
        LoneServer leader = ReplicatingLeader();
        leader.Server.Options = new RaftOptions { MaxAppendsInFlight = 1 };
        for (int i = 0; i < 2; i++)
        {
            Propose(leader, 1);
            leader.Sync();
            Acknowledge(leader, leader.Last.Index, node: 3);
        }

        leader.Server.EntriesApplied(leader.Last.Index);
        leader.Server.SnapshotTaken(new SnapshotId(leader.Last, Size: 10, Checksum: 0));
        leader.Server.CompactLog(leader.Last.Index);
        leader.Server.SetMaxUnsyncedBytes(2, 1000);
        leader.Sent.Clear();
        leader.Server.TellCommitted(2);

        Assert.That(leader.Take<SnapshotRequest>(), Has.Count.EqualTo(1));
    }

    private static void CommitWithoutNode2(LoneServer leader)
    {
        Propose(leader, 1);
        leader.Sync();
        Acknowledge(leader, leader.Last.Index, node: 3);
        leader.Server.TellCommitted(2);
    }

    private static long NextOfNode2(LoneServer leader) => leader.Server.Status().Peers.Single(p => p.Id == 2).Next;

    /// <summary>Creates a leader whose followers 2 and 3 are up to date and are being replicated to.</summary>
    private static LoneServer ReplicatingLeader()
    {
        LoneServer leader = new(1, 0);
        leader.BecomeLeader();
        leader.Sync();
        Acknowledge(leader, leader.Last.Index);
        Acknowledge(leader, leader.Last.Index, node: 3);
        leader.Sent.Clear();
        return leader;
    }

    private static LoneServer PipeliningLeader(int depth)
    {
        LoneServer leader = ReplicatingLeader();
        leader.Server.SetPipelineDepth(2, depth);
        leader.Server.SetPipelineDepth(3, depth);
        return leader;
    }

    private static void Propose(LoneServer leader, int count)
    {
        for (int i = 0; i < count; i++)
            Assert.That(leader.Server.Propose(new byte[8], out _), Is.EqualTo(ProposeResult.Accepted));

        leader.Server.Replicate();
    }

    private static void Acknowledge(LoneServer leader, long match, int node = 2) =>
        leader.Server.Receive(node, new AppendReply(leader.Server.Term, true, match, default, 0, node));

    /// <summary>The number of entries in each message sent to node 2.</summary>
    private static IEnumerable<int> Sent(LoneServer leader) =>
        leader.Take<AppendRequest>().Where((_, i) => i % 2 == 0).Select(request => request.Entries.Length);
}
