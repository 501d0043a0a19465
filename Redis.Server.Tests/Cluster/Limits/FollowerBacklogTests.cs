using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.Limits;

/// <summary>The writes that a follower has yet to apply wait on its disk, and not in its memory.</summary>
public sealed class FollowerBacklogTests
{
    private const int CacheBytes = 50_000;

    private static readonly ClusterSettings Settings = new()
    {
        Options = $"--raft.log-max-cache-size {CacheBytes}",
        QueueBytes = 50_000,
    };

    public enum History
    {
        StayedUp,
        Restarted,
        ReceivedSnapshot,
    }

    [Test]
    public void AFollowerWithASlowStateMachine_KeepsItsCacheWithinTheLimit([Values] History history)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(Settings);
        SimulatedNode leader = cluster[1], follower = cluster[3];
        Append(leader, count: 5);
        if (history != History.StayedUp)
        {
            follower.Crash();
            Append(leader, count: 5);
            if (history == History.ReceivedSnapshot)
                leader.Compact();

            follower.Start();
        }

        if (history == History.ReceivedSnapshot)
            cluster.RunUntil(() => follower.ReceivedSnapshots == 1 && !follower.IsInstallingSnapshot);

        cluster.RunUntil(() => follower.IsLoaded);
        follower.StallApply();
        Append(leader, count: 50);
        cluster.RunFor(500);

        Assert.That(follower.LastIndex - follower.AppliedIndex, Is.AtLeast(50));
        Assert.That(follower.Server.Host.Consensus.Read(static (_, log) => log.CacheBytes, -1L),
            Is.InRange(1, CacheBytes));

        follower.StallApply(false);
        cluster.RunUntil(() => follower.AppliedIndex == leader.LastIndex);
        Assert.That(follower.Digest, Is.EqualTo(leader.Digest));
    }

    [Test]
    public void NodesThatKeepUp_ReadNoEntryBack_EvenIfItExceedsTheCache()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(Settings with { QueueBytes = null });

        Append(cluster[1], count: 3, bytes: 300_000);
        cluster.RunUntil(() => cluster[3].AppliedIndex == cluster[1].LastIndex);

        Assert.That(cluster[1].LongestForegroundRead, Is.LessThan(300_000));
        Assert.That(cluster[3].LongestForegroundRead, Is.LessThan(300_000));
    }

    private static void Append(SimulatedNode node, int count, int bytes = 10_000)
    {
        for (int i = 0; i < count; i++)
            Assert.That(node.Call($"APPEND key {i}{new string('v', bytes)}"), Does.Match("[0-9]+$"));
    }
}
