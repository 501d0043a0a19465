using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Configuration;

/// <summary>CONFIG SET of a group's option answers OK only if the group has the value.</summary>
internal sealed class UncommittedOptionTests : FreshSimulation
{
    [Test]
    public void WithoutAMajority_TheValueAppliesAtTheNode_ButTheReplyIsAnError(
        [Values(1, 2)] int node, [Values(0, 5000)] int outage)
    {
        Cluster.Converge();
        Cluster.Network.Partition(node);
        Cluster.RunFor(outage);
        SimulatedClient client = Cluster[node].Connect();

        Assert.That(client.Call("CONFIG SET maxmemory 100mb"), Does.StartWith("-ERR 'maxmemory' is set at this node"));
        Assert.That(client.Pipeline("CONFIG GET maxmemory", "CONFIG SET maxclients 99"),
            Is.EqualTo(["[maxmemory, 104857600]", "OK"]));
        Cluster.Network.Heal();
        Cluster.RunFor(5000);
        Assert.That(Cluster[node].Call("CONFIG SET maxmemory 100mb"), Is.EqualTo("OK"));
    }

    [Test]
    public void WithAMajority_TheReplyIsOk([Values(1, 3)] int nodes)
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = nodes });
        SimulatedClient client = Cluster[nodes].Connect(), other = Cluster[nodes].Connect();
        other.Send("CONFIG SET maxmemory 300mb");

        Assert.That(client.Pipeline("CONFIG SET maxmemory 100mb", "MULTI", "CONFIG SET maxmemory 200mb", "EXEC"),
            Is.EqualTo(["OK", "OK", "QUEUED", "[OK]"]));
        Assert.That(other.Read(), Is.EqualTo("OK"));
    }
}
