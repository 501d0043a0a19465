using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>The nodes' comparison of their users and passwords.</summary>
internal sealed class AccessComparisonTests : FreshSimulation
{
    [Test]
    public void ANodeWithANewDisk_IsNotTakenForTheMemberAtItsAddress()
    {
        Cluster[3].Crash();
        Cluster[3].ReplaceDisk();
        Cluster[3].Arguments = ["--raft.bootstrap", ""]; // so that it does not join
        Cluster[3].Start();

        Cluster.RunFor(15_000);

        Assert.That(Cluster.Nodes.SelectMany(node => node.Warnings), Has.None.Contains("passwords"));
    }
}
