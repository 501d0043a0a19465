using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.Membership;

/// <summary>raft.remove-dead-after.</summary>
[TestFixture]
internal sealed class DeadMemberTests
{
    private static readonly TimeSpan OneWay = TimeSpan.FromMilliseconds(200);

    [Test]
    public void ADeadMember_Stays_WhileNobodyReplacesIt()
    {
        using SimulatedCluster cluster =
            SimulatedCluster.Start(new ClusterSettings { Options = "--raft.remove-dead-after 600" });
        cluster[3].Crash();

        cluster.RunFor(20_000);

        Assert.That(cluster.Leader.Voters, Is.EqualTo(3));
    }

    /// <summary>The first run shows when the check ends. The second repeats it exactly.</summary>
    [Test]
    public void AMemberThatReturnsDuringTheCheckOfTheQuorum_Stays()
    {
        TimeSpan removedAt;
        using (SimulatedCluster first = ReplaceThirdNode())
        {
            first.RunUntil(() => first[1].Voters == 3);
            removedAt = first.Now;
        }

        using SimulatedCluster cluster = ReplaceThirdNode();
        cluster.RunFor(removedAt - cluster.Now - (1.5 * OneWay));
        cluster[3].Start();
        cluster.RunFor(5000);

        Assert.That(cluster[1].Voters, Is.EqualTo(4));
    }

    /// <summary>The voters that the leader has to ask are far away, so that the check takes a while.</summary>
    private static SimulatedCluster ReplaceThirdNode()
    {
        SimulatedCluster cluster =
            SimulatedCluster.Start(new ClusterSettings { Options = "--raft.remove-dead-after 6000" });
        cluster[3].Crash();
        cluster.RunFor(1000);
        cluster.AddNode().Start();
        cluster.RunUntil(() => cluster[1].Voters == 4);
        cluster.RunFor(500);
        foreach (int voter in (int[])[2, 4])
        {
            cluster.Network.Delay(1, voter, OneWay);
            cluster.Network.Delay(voter, 1, OneWay);
        }

        return cluster;
    }
}
