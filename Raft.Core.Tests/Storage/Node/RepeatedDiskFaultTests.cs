using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Links;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>A slow disk is handled the second time as it was the first.</summary>
internal sealed class RepeatedDiskFaultTests
{
    /// <summary>The simulator checks each message against the disk.</summary>
    [Test]
    public void AVote_WaitsForASecondSave_IfItsTermIsBeingSavedWithoutIt()
    {
        using SimulatedNodes<byte[]> cluster = Start();
        long term = cluster[1].Node.Member.State.Term;
        cluster.Network.Partition(1);
        cluster[3].SyncTime = TimeSpan.FromMilliseconds(50);
        LoneDriver.Wire wire = new();
        PeerCodec.Write(wire, new VoteRequest(term + 1, 1, EntryId.None, false, IsTransfer: true));

        cluster[3].Run(() => cluster[3].Node.Member.Replica.Steps.Receive(1, wire.Frames[0], new PeerFrameContext()));
        cluster[2].Run(() => cluster[2].Node.Member.Step(server => server.Receive(1, new TimeoutNow(term, 1))));
        TimeSpan began = cluster.Now;
        cluster.RunUntil(() => cluster[2].IsLeader);

        Assert.That((cluster.Now - began).TotalMilliseconds, Is.InRange(200, 300));
    }

    [Test]
    public void ALeaderWhoseDiskHangs_StepsDownInEachOfItsTerms()
    {
        using SimulatedNodes<byte[]> cluster = Start();
        for (int round = 0; round < 2; round++)
        {
            cluster[1].SyncTime = Timeout.InfiniteTimeSpan;
            cluster[2].Propose(1);
            cluster.RunFor(4000);
            Assert.That(cluster[1].IsLeader);
            cluster.RunUntil(() => !cluster[1].IsLeader, TimeSpan.FromSeconds(2));

            cluster[1].SyncTime = TimeSpan.Zero;
            cluster.RunFor(5000);
            cluster[1].Call(node => node.HandOverToAsync(node.NodeId));
            cluster.RunFor(1000);
        }
    }

    [Test]
    public void ALeaderWhoseDiskHangs_Stays_IfOnlyALearnerCompletesTheOthersMajority()
    {
        using SimulatedNodes<byte[]> cluster = SimulatedNodes.Start(3, _ => new ScriptedMachine(), options =>
            options with
            {
                Members = [.. options.Members.Take(2)],
                Role = options.Address == options.Members[2] ? MemberRole.Learner : MemberRole.Voter,
            });
        cluster[1].SyncTime = Timeout.InfiniteTimeSpan;
        Task write = cluster[2].Begin(node => node.ProposeAsync(new byte[1]));
        cluster.RunFor(7000);

        Assert.That((cluster[1].IsLeader, write.IsCompleted), Is.EqualTo((true, false)));
    }

    [Test]
    public void AFollowerWithASlowDisk_ServesQuicklyInEachTermOfALeader()
    {
        using SimulatedNodes<byte[]> cluster = Start();
        cluster[3].SyncTime = TimeSpan.FromMilliseconds(400);
        foreach (int leader in (int[])[1, 2, 1])
        {
            cluster[leader].Call(node => node.HandOverToAsync(node.NodeId));
            cluster[leader].Propose(1);
            cluster.RunFor(3000);
            TimeSpan began = cluster.Now;
            for (int write = 0; write < 10; write++)
                cluster[3].Propose(1);

            Assert.That((cluster.Now - began).TotalMilliseconds, Is.LessThan(150), $"under node {leader}");
        }
    }

    [Test]
    public void ADiskThatIsSlowAgain_IsLoggedAgain()
    {
        using SimulatedNodes<byte[]> cluster = SimulatedNodes.Start(1, _ => new ScriptedMachine());
        for (int round = 1; round <= 2; round++)
        {
            cluster[1].SyncTime = TimeSpan.FromSeconds(3);
            cluster[1].Propose(1);
            cluster[1].SyncTime = TimeSpan.Zero;
            cluster.RunFor(30_000);

            Assert.That(cluster[1].Messages, Has.Exactly(round).StartsWith("Slow disk"));
        }
    }

    [Test]
    public void SlowSyncs_AreForgotten_AfterQuickOnesOrAnIdleTime([Values] bool isIdle) => SimulatedProgram.Run(() =>
    {
        SyncStatistics statistics = new();
        TimeSpan quick = TimeSpan.FromMilliseconds(1);
        for (int round = 0; round < 2; round++)
        {
            statistics.Count(TimeSpan.FromSeconds(5));
            Assert.That(statistics.FindSlowSync(running: TimeSpan.Zero), Is.Not.Null);
            for (int second = 0; second < 11; second++)
            {
                Platform.Sleep(1000);
                if (!isIdle)
                    statistics.Count(quick);
            }

            Assert.That(statistics.FindSlowSync(running: TimeSpan.Zero), Is.Null);
            statistics.Count(quick);
            Assert.That(statistics.Recent, Is.EqualTo(quick));
        }
    });

    private static SimulatedNodes<byte[]> Start() => SimulatedNodes.Start(3, _ => new ScriptedMachine());
}
