using NUnit.Framework;

namespace Raft.Core.Tests.Core;

/// <summary>With several confirmations in flight, a read still needs one that was requested after it arrived.</summary>
public sealed class PipelinedReadTests
{
    // Requests 1 to 3 are in flight. The others were never sent, or sent before a restart.
    [TestCase(new[] { 1, 2, 3 }, new[] { 1, 2, 3 })]
    [TestCase(new[] { 1, 1, 1 }, new[] { 1, 1, 1 })]
    [TestCase(new[] { 2, 1, 2, 3 }, new[] { 2, 2, 2, 3 })]
    [TestCase(new[] { 0, 4, 3 }, new[] { 0, 0, 3 })]
    public void AReplyToAFollower_ConfirmsNoLaterRead(int[] replies, int[] released)
    {
        LoneServer follower = new(1, 0);
        follower.Append(1, new EntryId(1, 1), committed: 1);
        follower.Server.SetPipelineDepth(2, 8);
        Read(follower, 3);
        long first = follower.Take<ReadIndexRequest>()[0].ReadId;

        foreach ((int request, int expected) in replies.Zip(released))
        {
            follower.Server.Receive(2, new ReadIndexReply(1, first + request - 1, 1));
            Assert.That(follower.ReadsReady, Is.EqualTo(expected));
        }
    }

    [TestCase(2, 1, 1)]
    [TestCase(3, 1, 0)]
    [TestCase(2, 2, 0)]
    public void AReadIndex_CountsOnlyFromTheLeaderOfThisTerm(int from, long term, long released)
    {
        LoneServer follower = new(1, 0);
        follower.Append(1, new EntryId(1, 1), committed: 1);
        Read(follower, 1);
        follower.Server.Receive(from, new ReadIndexReply(term, follower.Take<ReadIndexRequest>()[0].ReadId, 1));
        Assert.That(follower.ReadsReady, Is.EqualTo(released));
    }

    [TestCase(2, 1)]
    [TestCase(3, 3)]
    public void ALeader_PipelinesRoundsOnlyIfItsMajorityIsFar(int answering, int rounds)
    {
        LoneServer leader = new(1, 0);
        leader.BecomeLeader();
        leader.Sync();
        leader.Server.SetPipelineDepth(3, 8);
        long before = leader.Server.BeginRound();
        Answer(before);
        Read(leader, 3);
        Assert.That(leader.Take<AppendRequest>()[^1].Round, Is.EqualTo(before + rounds));

        Answer(before + 1);
        Assert.That(leader.ReadsReady, Is.EqualTo(1));

        void Answer(long round) => leader.Server.Receive(
            answering, new AppendReply(leader.Server.Term, true, leader.Last.Index, default, round, answering));
    }

    /// <summary>The leader remembers when only so many rounds began, and its lease needs the confirmed one.</summary>
    [Test]
    public void ALeaderWithManyUnconfirmedRounds_BeginsNoneToMeasureALink(
        [Values(127, 128)] int rounds, [Values] bool sendsSnapshot)
    {
        LoneServer leader = new(1, 0);
        leader.Server.Options = new RaftOptions { MaxAppendEntries = 1, MaxAppendsInFlight = 1 };
        leader.BecomeLeader();
        leader.Sync();
        leader.Server.Receive(2, new AppendReply(2, true, 2, default, 0, 2));
        SnapshotId snapshot = new(leader.Last, 1, 1);
        leader.Server.SnapshotTaken(snapshot);
        for (int i = 0; i < rounds; i++)
            leader.Server.BeginRound();

        if (sendsSnapshot)
        {
            leader.Server.SendSnapshot(2);
            leader.Server.Receive(2, new SnapshotReply(2, snapshot, 0, false, 0, 2));
        }

        leader.Server.Propose(default, out _);
        leader.Server.Propose(default, out _);
        leader.Server.Replicate();
        Assert.That(leader.Server.BeginRound(), Is.EqualTo(129));
    }

    [Test]
    public void ASecondReplyWithALowerIndex_ReleasesNoLaterRead()
    {
        LoneServer follower = new(1, 0);
        follower.Append(1, new EntryId(1, 1), committed: 1);
        follower.Server.SetPipelineDepth(2, 8);
        Read(follower, 2);
        long first = follower.Take<ReadIndexRequest>()[0].ReadId;
        follower.Server.Receive(2, new ReadIndexReply(1, first, Index: 2));
        follower.Server.Receive(2, new ReadIndexReply(1, first + 1, Index: 3));

        follower.Server.Receive(2, new ReadIndexReply(1, first, Index: 1));

        Assert.That(follower.ReadsReady, Is.EqualTo(1));
    }

    private static void Read(LoneServer node, int count)
    {
        for (int id = 1; id <= count; id++)
        {
            node.Server.RequestRead(id);
            node.Server.Replicate();
        }
    }
}
