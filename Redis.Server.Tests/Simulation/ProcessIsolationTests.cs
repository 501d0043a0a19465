using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Memory;

namespace Redis.Server.Tests.Simulation;

/// <summary>A simulated node does not see the process that runs it, so a seed has one course on all machines.</summary>
internal sealed class ProcessIsolationTests
{
    [Test]
    public void TheLimitOfClients_IsTheSameEverywhere()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });
        Assert.That(cluster[1].Call("CONFIG SET maxclients 65000"), Is.EqualTo("OK"));
        Assert.That(cluster[1].Call("CONFIG SET maxclients 65536"), Does.Contain("not able to handle"));
    }

    [Test]
    public void TheHeap_HasAFixedSize_AndIsEmpty()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });
        long size = 0;
        bool hasSpace = false;
        cluster[1].Post(() =>
        {
            size = NodeHeap.OfProcess.Bytes;
            hasSpace = HeapPressure.TryCompactToFit(size - (128 << 20));
        });
        cluster.RunFor(10);

        Assert.That(size, Is.EqualTo(16L << 30));
        Assert.That(hasSpace, "for all but the headroom");
    }

    [Test]
    public void ReportedUsage_DependsOnlyOnTheSeed()
    {
        string[] first = Reports();
        Assert.That(Reports(), Is.EqualTo(first));

        static string[] Reports()
        {
            using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });
            return cluster[1].Connect().Pipeline("INFO memory", "INFO cpu", "INFO stats", "MEMORY STATS");
        }
    }
}
