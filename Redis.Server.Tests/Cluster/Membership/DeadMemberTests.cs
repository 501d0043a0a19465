using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.Membership;

/// <summary>raft.remove-dead-after.</summary>
[TestFixture]
internal sealed class DeadMemberTests
{
    [Test]
    public void ADeadMember_Stays_WhileNobodyReplacesIt()
    {
        using SimulatedCluster cluster =
            SimulatedCluster.Start(new ClusterSettings { Options = "--raft.remove-dead-after 600" });
        cluster[3].Crash();

        cluster.RunFor(20_000);

        Assert.That(cluster.Leader.Voters, Is.EqualTo(3));
    }
}
