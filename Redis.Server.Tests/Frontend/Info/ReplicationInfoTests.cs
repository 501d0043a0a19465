using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Info;

internal sealed class ReplicationInfoTests
{
    [Test]
    public void AMemberThatDoesNotAnswer_IsNotListed_UntilItIsBack([Values] bool isKilled)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        if (isKilled)
            cluster[3].Crash();
        else
            cluster[3].Pause();

        cluster.RunFor(2500);
        Assert.That(cluster[1].Call("INFO replication"), Does.Contain("connected_slaves:1"));
        Assert.That(cluster[1].Call("ROLE"), Does.Contain(cluster[2].Host).And.Not.Contain(cluster[3].Host));

        cluster[3].Pause(false);
        cluster[3].Start();
        cluster.RunFor(5000);
        Assert.That(cluster[1].Call("INFO replication"), Does.Contain("connected_slaves:2"));
    }
}
