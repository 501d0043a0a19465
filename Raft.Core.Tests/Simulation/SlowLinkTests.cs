using NUnit.Framework;

namespace Raft.Core.Tests.Simulation;

/// <summary>Limited bandwidth must not be mistaken for message loss or an unresponsive peer.</summary>
public sealed class SlowLinkTests
{
    /// <summary>Bytes per millisecond: 16 KiB take a sixth of an election timeout.</summary>
    private const int Rate = 1000;

    private const int SnapshotBytes = 4_000_000;

    [Test]
    public void SnapshotIsSentOnceAlthoughItsReceiverPauses()
    {
        SimulatedCluster cluster = Begin("cluster seed=1 voters=1 spares=1 keptentries=0 chunkbytes=65536 chunksinflight=32 " +
            $"snapshotbytes={SnapshotBytes}");
        Do(cluster, "run 300", "propose 1 5", "run 50", "snapshot 1", "run 50", $"rate 2 {Rate}", "add 1 2", "run 500",
            "pause 2", "run 60", "resume 2");
        SimulatedNode receiver = cluster.Find(2)!;
        long begun = cluster.Now;
        while (receiver.Disk.Snapshot.Last == EntryId.None && cluster.Now < begun + 20_000)
            cluster.Run(10);

        Assert.That(receiver.Disk.Snapshot.Last, Is.Not.EqualTo(EntryId.None));
        Assert.That(cluster.Now - begun, Is.LessThan(1.3 * SnapshotBytes / Rate), "milliseconds");
        Assert.That(cluster.Network.SentOn(1, 2), Is.LessThan(1.2 * SnapshotBytes), "bytes");
    }

    [Test]
    public void LeaderKeepsLeadershipWhileItsFollowersCatchUpSlowly()
    {
        SimulatedCluster cluster = Begin("cluster seed=1 voters=3 writebytes=5000");
        Do(cluster, "campaign 1", "run 50", "crash 3 0", "propose 1 1000", "run 50", $"rate 2 {Rate}", $"rate 3 {Rate}",
            "restart 3", "propose 1 200");
        long term = cluster.Leader!.Server!.Term;
        for (int i = 0; i < 800; i++)
        {
            cluster.Run(10);
            Assert.That(cluster.Leader?.Server!.Term, Is.EqualTo(term), $"after {cluster.Now} ms");
            Assert.That(cluster.Leader!.Id, Is.EqualTo(1));
        }

        Assert.That(cluster.Find(3)!.Machine.Applied.Index, Is.EqualTo(cluster.Leader.Log.Last.Index));
    }

    private static SimulatedCluster Begin(string settings)
    {
        SimulatedCluster cluster = new(SimulationSettings.Parse(settings.Split(' ').Skip(1)));
        cluster.StartAll();
        return cluster;
    }

    private static void Do(SimulatedCluster cluster, params string[] steps)
    {
        foreach (string step in steps)
            ScheduleStep.Parse(step).Execute(cluster);
    }
}
