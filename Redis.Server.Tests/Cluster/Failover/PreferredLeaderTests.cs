using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.Failover;

/// <summary>raft.preferred-leader, on simulated nodes.</summary>
public sealed class PreferredLeaderTests
{
    private static readonly ClusterSettings PrefersThird = new() { Options = "--raft.preferred-leader 10.0.0.3:6379" };

    [Test]
    public void ThePreferredNodeTakesLeadershipAndKeepsIt()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        foreach (SimulatedNode node in cluster.Nodes)
            node.Configure("raft.preferred-leader", "10.0.0.3:6379");

        MillisecondsUntilLeader(cluster, 3);
        long term = TermOf(cluster[3]);
        cluster.RunFor(30_000);

        Assert.That(TermOf(cluster[3]), Is.EqualTo(term));
        Assert.That(cluster[1].Call("SET k v"), Is.EqualTo("OK"));
    }

    [Test]
    public void ANodeThatKeepsCrashingWaitsLongerEachTime()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(PrefersThird);
        MillisecondsUntilLeader(cluster, 3);
        List<int> waits = [];
        for (int i = 0; i < 3; i++)
        {
            cluster.RunFor(1000);
            cluster[3].Crash();
            cluster.RunFor(3000);
            cluster[3].Start();
            waits.Add(MillisecondsUntilLeader(cluster, 3));
        }

        Assert.That(waits[1], Is.GreaterThan(waits[0] * 1.5));
        Assert.That(waits[2], Is.GreaterThan(waits[1] * 1.5));
    }

    [TestCase("lags")]
    [TestCase("has a wrong clock")]
    [TestCase("is a learner")]
    public void LeadershipStaysIfThePreferredNode(string problem)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        if (problem == "lags")
            cluster[3].SyncDelay = TimeSpan.FromMinutes(1);
        else if (problem == "has a wrong clock")
            cluster[3].ClockSkew = TimeSpan.FromHours(1);
        else
            Assert.That(cluster[1].Call("RAFT.NODE ROLE 3 LEARNER"), Is.EqualTo("OK"));

        cluster[1].Call("SET k v");
        cluster[1].Configure("raft.preferred-leader", "10.0.0.3:6379");
        long term = TermOf(cluster[1]);
        cluster.RunFor(20_000);

        Assert.That(TermOf(cluster[1]), Is.EqualTo(term));
    }

    private static long TermOf(SimulatedNode node) => node.Server.Host.Replica.State.Term;

    private static int MillisecondsUntilLeader(SimulatedCluster cluster, int id)
    {
        int waited = 0;
        for (; cluster[id].Server.Host.Replica.State.Role != Raft.Core.RaftRole.Leader; waited += 100)
        {
            Assert.That(waited, Is.LessThan(60_000), $"node {id} does not become leader");
            cluster.RunFor(100);
        }

        return waited;
    }
}
