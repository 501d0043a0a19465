using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.RedisReplication;

/// <summary>The pause that applications see when they switch over from a Redis.</summary>
internal sealed class PromotionTests() : FreshSimulation(SimulatedSource.Options)
{
    [Test]
    public void AGroupThatFollowedARedis_TakesWritesAtOnce([Values(1, 2)] int node)
    {
        using SimulatedSource source = new(Cluster, new RunHistory());
        Cluster[1].Call($"REPLICAOF {source.Host} {SimulatedNode.Port}");
        Cluster.RunUntil(() => source.IsAcknowledged);
        TimeSpan began = Cluster.Now;

        Assert.That(Cluster[1].Call("REPLICAOF NO ONE"), Is.EqualTo("OK"));
        Assert.That(Cluster[node].Call("SET k v"), Is.EqualTo("OK"));
        Assert.That(Cluster.Now - began, Is.LessThan(TimeSpan.FromMilliseconds(300)));
    }
}
