using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.Failover;

/// <summary>One wrong clock ends a lock at most half a second early.</summary>
internal sealed class WrongClockTests
{
    private const int LockMilliseconds = 8000;

    public enum Change
    {
        Transfer,
        LeaderDies,
        AllRestart,
    }

    [Test]
    public void ALock_KeepsItsTime_WhenTheLeaderChanges([Values(-3_600_000, -4500, 700, 4500, 3_600_000)] int skew,
        [Values(1, 2, 3)] int wrong, [Values] Change change)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster[wrong].ClockSkew = TimeSpan.FromMilliseconds(skew);
        cluster.RunFor(5000);
        SimulatedNode first = cluster.Leader;
        TimeSpan takenAt = Take(cluster);

        if (change == Change.Transfer)
        {
            Assert.That(first.Call($"RAFT.TRANSFER_LEADER {(first.Id % 3) + 1}"), Is.EqualTo("OK"));
        }
        else if (change == Change.LeaderDies)
        {
            first.Crash();
        }
        else
        {
            cluster.Nodes.ToList().ForEach(node => node.Crash());
            cluster.Nodes.ToList().ForEach(node => node.Start());
        }

        AssertHeldForItsTime(cluster, takenAt);
    }

    [Test]
    public void ALock_KeepsItsTime_WhenAClockIsSet_AndTheLeaderStays(
        [Values(-4500, -900, 900, 4500)] int skew, [Values(1, 2)] int wrong, [Values(2, 3)] int nodes)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = nodes });
        cluster.RunFor(500);
        long term = cluster[1].Term;
        TimeSpan takenAt = Take(cluster);

        cluster[wrong].ClockSkew = TimeSpan.FromMilliseconds(skew);

        AssertHeldForItsTime(cluster, takenAt);
        Assert.That(cluster[1].Term, Is.EqualTo(term));
    }

    [Test]
    public void SlowLinks_DoNotMoveTheTime()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster.Network.Delay(2, 1, TimeSpan.FromMilliseconds(600));
        cluster.Network.Delay(3, 1, TimeSpan.FromMilliseconds(600));
        for (int i = 0; i < 50; i++)
        {
            cluster.RunFor(100);
            Assert.That(cluster[1].Info().Field("raft_clock_ahead_milliseconds"), Is.EqualTo("0"));
        }
    }

    /// <summary>Waits until the lock is free, and returns when it was requested.</summary>
    private static TimeSpan Take(SimulatedCluster cluster)
    {
        while (true)
        {
            cluster.RunUntil(() => cluster.CurrentLeader is { IsLoaded: true });
            TimeSpan requestedAt = cluster.Now;
            if (cluster.Leader.Call($"SET lock owner NX PX {LockMilliseconds}") == "OK")
                return requestedAt;

            Assert.That(cluster.Now, Is.LessThan(TimeSpan.FromMinutes(1)), "the lock ends");
            cluster.RunFor(200);
        }
    }

    private static void AssertHeldForItsTime(SimulatedCluster cluster, TimeSpan takenAt) =>
        Assert.That((Take(cluster) - takenAt).TotalMilliseconds, Is.EqualTo(LockMilliseconds).Within(500));
}
