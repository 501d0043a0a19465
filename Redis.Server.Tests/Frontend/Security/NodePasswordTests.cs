using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Security;

internal sealed class NodePasswordTests
{
    [TestCase("CONFIG GET raft.cluster-password")]
    [TestCase("CONFIG GET *")]
    [TestCase("RAFT.CONFIG GET cluster-password")]
    public void TheNodesPassword_IsShownOnlyAfterALoginWithAPassword(string request)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings
        {
            Options = "--raft.cluster-password of-nodes --user admin on >of-admin +@all",
        });
        using SimulatedClient client = cluster[1].Connect();

        Assert.That(client.Call(request), Does.StartWith("[").And.Not.Contain("of-nodes"));
        Assert.That(client.Call("AUTH admin of-admin"), Is.EqualTo("OK"));
        Assert.That(client.Call(request), Does.Contain("of-nodes"));
    }
}
