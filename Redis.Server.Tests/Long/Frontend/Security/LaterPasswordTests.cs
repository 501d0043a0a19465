using NUnit.Framework;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>A cluster that was formed without a password gets one while it runs, as a Redis does.</summary>
[Category("Long")]
internal sealed class LaterPasswordTests() : FreshCluster(0)
{
    [Test]
    public async Task RestartedNodes_ReconnectToTheOthers()
    {
        Cluster = await TestCluster.FormAsync(2, TestCluster.ProductTiming);
        foreach (TestNode node in Cluster.Nodes)
        {
            Assert.That(await node.AskAsync("CONFIG", "SET", "requirepass", "secret"), Is.EqualTo("+OK"));
            node.Profile = new ClientProfile(null, null, "secret");
        }

        foreach (TestNode node in Cluster.Nodes)
        {
            await node.TerminateAsync();
            node.Start("--requirepass", "secret");
            await Cluster.SettledAsync();
        }

        Assert.That(await (await Cluster.LeaderAsync()).AskAsync("SET", "a", "1"), Is.EqualTo("+OK"));
        Assert.That(await (await Cluster.LeaderAsync()).AskAsync("ACL", "SETUSER", "default", "resetpass", ">new"),
            Does.StartWith("-ERR the nodes of this cluster log in as 'default' and would be locked out"));
    }

    [Test]
    public async Task AJoiningNodeWithAPassword_IsToldToSetTheClusterPassword()
    {
        using TestCluster cluster = await TestCluster.FormAsync(1);
        TestNode other =
            (await cluster.AddAsync(1, new ClientProfile(null, null, "secret"), "--requirepass", "secret"))[0];
        Assert.That(await other.AskAsync("RAFT.CLUSTER", "JOIN", cluster.Nodes[0].Address),
            Does.Contain("NOAUTH").And.Contain("set raft.cluster-password"));
    }
}
