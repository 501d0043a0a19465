using NUnit.Framework;

namespace Raft.Core.Tests.Core;

/// <summary>What a leader announces, and what a follower commits because of it.</summary>
public sealed class AnnouncementTests
{
    private const long Run = 7;

    private static readonly AppendRequest Announcement =
        new(2, 2, new EntryId(1, 1), 1, 0, new[] { LoneServer.Entry(2, 2) }) { Announced = 2 };

    [Test]
    public void AFollower_CommitsAfterItsOwnSync()
    {
        LoneServer follower = new(2, 0);
        follower.Server.Receive(2, Announcement);
        Assert.That(follower.Server.Cursors.Committed, Is.EqualTo(1));

        follower.Sync();

        Assert.That(follower.Server.Cursors.Committed, Is.EqualTo(2));
    }

    /// <summary>The heartbeat that travels beside a large append has the announcement, but not the entries.</summary>
    [Test]
    public void AFollower_DoesNotCommitEntriesThatMayDifferFromTheLeaders()
    {
        LoneServer follower = new(2, 0, 1);

        follower.Server.Receive(2, Announcement with { Entries = default });

        Assert.That(follower.Server.Cursors.Committed, Is.EqualTo(1));
    }

    [Test]
    public void AnAnnouncement_EndsWithItsTerm()
    {
        LoneServer follower = new(2, 0);
        follower.Server.Receive(2, Announcement with { Entries = default });

        follower.Append(3, new EntryId(1, 1), 1, LoneServer.Entry(3, 2));

        Assert.That(follower.Server.Cursors.Committed, Is.EqualTo(1));
    }

    [Test]
    public void AFollowerWithAnotherDiskThanTheVoters_DoesNotCommit()
    {
        LoneServer host = new(2, 0);
        RaftServer wiped = new(1, new RaftOptions(), host, host, new Random(1), new RaftRestart(99, 2, 0, null));

        wiped.Receive(2, Announcement);
        wiped.LogSynced(host.Last);

        Assert.That(wiped.Cursors.Committed, Is.EqualTo(1));
    }

    [TestCase(false, 0)]
    [TestCase(true, 1)]
    public void ALeadersSync_CostsAMessageOnlyForAFollowerThatWaits(bool isForwarded, int messages)
    {
        LoneServer leader = SyncProposal(isForwarded);

        Assert.That(leader.Take<AppendRequest>().Select(m => m.Announced), Is.EqualTo(Enumerable.Repeat(3L, messages)));
    }

    [Test]
    public void AFollowerThatReads_GetsTheAnnouncementWithItsReadIndex()
    {
        LoneServer leader = SyncProposal(isForwarded: true);
        leader.Sent.Clear();

        leader.Server.Receive(3, new ReadIndexRequest(2, 1));

        Assert.That(leader.Sent.OfType<ReadIndexReply>().Single().Index, Is.EqualTo(3));
        Assert.That(leader.Take<AppendRequest>().Select(request => request.Announced), Is.EqualTo([3, 3]));
    }

    [TestCase(2, Run, true, TestName = "The follower with the announcement lacks the entry")]
    [TestCase(3, Run, false, TestName = "Another follower lacks the entry")]
    [TestCase(2, Run + 1, false, TestName = "The follower has restarted since the announcement")]
    [TestCase(2, 0, false, TestName = "The follower has an earlier release")]
    public void ARead_WaitsOnlyForWhatAFollowerMayHaveCommitted(int from, long run, bool isReleased)
    {
        LoneServer leader = SyncProposal(isForwarded: true);
        leader.Server.RequestRead(1);
        leader.Server.Replicate();
        long round = leader.Take<AppendRequest>()[^1].Round;
        leader.Server.Receive(from, new AppendReply(2, true, 2, default, round, from) { RunId = run });

        Assert.That(leader.ReadsReady, Is.EqualTo(isReleased ? 1 : 0));
    }

    [Test]
    public void AFollowersRead_GetsALowerIndex_OnceNoFollowerIsAhead()
    {
        LoneServer leader = SyncProposal(isForwarded: true);
        leader.Server.Receive(2, new ReadIndexRequest(2, 1));
        long round = leader.Take<AppendRequest>()[^1].Round;
        leader.Server.Receive(2, new AppendReply(2, true, 2, default, round - 1, 2) { RunId = Run });
        Assert.That(leader.Take<ReadIndexReply>(), Is.Empty, "the acknowledgement may be older than the read");

        leader.Server.Receive(2, new AppendReply(2, true, 2, default, round, 2) { RunId = Run });
        Assert.That(leader.Take<ReadIndexReply>(), Is.EqualTo([new ReadIndexReply(2, 1, 2)]));
    }

    [Test]
    public void ALeaseThatBeginsAfterAnAnnouncement_CoversIt()
    {
        LoneServer leader = SyncProposal(isForwarded: true);
        leader.Server.Options = leader.Server.Options with { LeaseReads = true };
        long round = leader.Server.BeginRound();
        leader.Server.Receive(3, new AppendReply(2, true, 2, default, round, 3) { Lease = TimeSpan.MaxValue });

        leader.Server.RequestRead(1);
        Assert.That(leader.ReadsReady, Is.Zero);

        leader.Server.Receive(2, new AppendReply(2, true, 3, default, 0, 2));
        Assert.That(leader.ReadsReady, Is.EqualTo(1));
    }

    /// <summary>Returns a leader that has sent and synced entry 3, with the messages that the sync caused.</summary>
    private static LoneServer SyncProposal(bool isForwarded)
    {
        LoneServer leader = new(1, 0);
        leader.BecomeLeader();
        leader.Sync();
        for (int id = 2; id <= 3; id++)
            leader.Server.Receive(id, new AppendReply(2, true, 2, default, 0, id) { RunId = Run });

        leader.Server.Propose(default, out _);
        if (isForwarded)
            leader.Server.AnnounceSync(2);

        leader.Server.Replicate();
        leader.Sent.Clear();
        leader.Sync();
        return leader;
    }
}
