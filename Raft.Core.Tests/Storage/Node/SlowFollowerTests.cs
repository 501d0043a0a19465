using NUnit.Framework;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>A follower needs a snapshot of 200 KB, over a link of 100 KB a second, while the writes go on.</summary>
public sealed class SlowFollowerTests
{
    private const int StateBytes = 200_000;
    private const int CommandBytes = 2000;

    [TestCase(300_000, 80)]
    [TestCase(8_000, 70)]
    [TestCase(30_000, 150)]
    [LongInGate(DefaultCases = 1)]
    public void AFollowerOnASlowLink_CatchesUp_OrElseTheLogStaysBounded(int snapshotInterval, int loadPercent)
    {
        using SimulatedNodes<byte[]> cluster = SimulatedNodes.Start(
            3, _ => new ScriptedMachine { OnSave = snapshot => snapshot.Write(new byte[StateBytes]) },
            options => options with
            {
                SnapshotInterval = snapshotInterval,
                Raft = options.Raft with { KeptEntries = 10 },
            });
        cluster[3].Crash();
        cluster[1].Propose(1);
        cluster[1].Call(node => node.Member.Replica.Snapshots.TakeAsync(keepsTail: false));
        cluster.Network.Throttle(1, 3, bytesPerSecond: 100_000);
        cluster[3].Start();

        TimeSpan began = cluster.Now, interval = TimeSpan.FromMilliseconds(2150.0 / loadPercent);
        long largestLog = 0;
        for (int i = 1; i <= 1000; i++)
        {
            cluster[1].Propose(new byte[CommandBytes]);
            cluster.RunFor((int)Math.Max(0, (began + (i * interval) - cluster.Now).TotalMilliseconds));
            largestLog = Math.Max(largestLog, cluster[1].OpenFiles!.Log!.FileSize);
        }

        Assert.That(largestLog, Is.LessThan(8 * StateBytes));
        if (loadPercent < 100)
        {
            Assert.That(AppliedBy(1) - AppliedBy(3), Is.LessThan(10));
            Assert.That(cluster[3].Node.Member.Replica.Snapshots.ReceivedCount, Is.InRange(1, 2));
        }

        long AppliedBy(int id) => cluster[id].Node.Member.Replica.Loop.AppliedIndex;
    }

    [Test]
    public void ALeaderWithANearlyFullDisk_RefusesNoWriteForASlowFollower([Values(300_000, 600_000)] int spareBytes)
    {
        const int reserve = 1 << 20;
        using SimulatedNodes<byte[]> cluster = SimulatedNodes.Start(
            3, _ => new ScriptedMachine { OnSave = snapshot => snapshot.Write(new byte[StateBytes]) },
            options => options with { SnapshotInterval = 8000, Raft = options.Raft with { KeptEntries = 10 } });
        cluster[3].Crash();
        cluster[1].Propose(1);
        cluster[1].Call(node => node.Member.Replica.Snapshots.TakeAsync(keepsTail: false));
        cluster[1].FillDisk(freeBytes: reserve + StateBytes + spareBytes);
        cluster.Network.Throttle(1, 3, bytesPerSecond: 100_000);
        cluster[3].Start();

        for (int i = 0; i < 300; i++)
        {
            cluster[1].Propose(new byte[CommandBytes]);
            cluster.RunFor(15);
            Assert.That(cluster[1].Node.Member.Replica.Disk.IsFull, Is.False, $"after write {i}");
        }
    }
}
