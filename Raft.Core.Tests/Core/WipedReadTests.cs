using NUnit.Framework;

namespace Raft.Core.Tests.Core;

/// <summary>A follower's request confirms the leader for its reads only if it comes from the voter's disk.</summary>
public sealed class WipedReadTests
{
    [TestCase(1, 1)]
    [TestCase(99, 0)]
    public void AFollower_ReleasesAReadOnlyWithTheVotersDisk(long storeId, long released)
    {
        LoneServer host = new(2, 0);
        RaftServer server = new(1, new RaftOptions(), host, host, new Random(1), new RaftRestart(storeId, 2, 0, null));
        server.Receive(2, new AppendRequest(2, 2, new EntryId(1, 1), 2, 0, new[] { LoneServer.Entry(2, 2) }));
        server.RequestRead(1);
        server.Replicate();

        server.Receive(2, new ReadIndexReply(2, host.Take<ReadIndexRequest>().Single().ReadId, 2));

        Assert.That(host.ReadsReady, Is.EqualTo(released));

        // A read that was not released has failed, instead of asking again.
        server.Periodic(server.Options.ElectionTimeout);
        Assert.That(host.Take<ReadIndexRequest>(), Is.Empty);
    }

    [TestCase(2, false)]
    [TestCase(3, true)]
    public void ALeader_NeedsARoundOnlyForAVoterWhosePromotionIsNotCommitted(int reader, bool needsRound)
    {
        LoneServer leader = new(1, 0);
        leader.BecomeLeader();
        leader.Sync();
        for (int id = 2; id <= 3; id++)
            leader.Server.Receive(id, new AppendReply(2, true, 2, default, 0, id));

        leader.Server.DemoteMember(3, out EntryId demotion);
        leader.Sync();
        leader.Server.Receive(2, new AppendReply(2, true, demotion.Index, default, 0, 2));
        leader.Server.AllowPromotion(3);
        Assert.That(leader.Server.Configuration.Find(3)!.IsVoter, Is.True);

        leader.Server.Receive(reader, new ReadIndexRequest(2, 7));

        Assert.That(leader.Take<ReadIndexReply>(), Has.Count.EqualTo(needsRound ? 0 : 1));
        leader.Server.Receive(2, new AppendReply(2, true, demotion.Index, default, 1, 2));
        Assert.That(leader.Take<ReadIndexReply>(), Has.Count.EqualTo(needsRound ? 1 : 0));
    }
}
