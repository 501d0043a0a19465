using NUnit.Framework;

namespace Redis.Server.Tests.Simulation;

/// <summary>The faults of <see cref="SimulatedProxy"/> do what they say.</summary>
public sealed class SimulatedProxyTests
{
    [Test]
    public void AWriteWhoseReplyIsLost_IsCommitted_AndAnsweredByTheNextNode()
    {
        using var cluster = SimulatedCluster.Start();
        SimulatedProxy proxy = new(cluster, outageTimeout: null, 2, 3, 1);
        using SimulatedClient client = proxy.Connect();
        Assert.That(client.Call("INCR n"), Is.EqualTo("1"));
        Assert.That(proxy.CurrentNode, Is.SameAs(cluster[2]));

        proxy.LoseReplies(cluster[2]);
        client.Send("INCR n");
        cluster.RunFor(100);

        Assert.That(cluster[1].Call("GET n"), Is.EqualTo("2"));
        Assert.That(client.Available, Is.Zero);
        Assert.That(client.Read(), Is.EqualTo("2"));
        Assert.That(proxy.CurrentNode, Is.SameAs(cluster[3]));
        Assert.That(proxy.Log, Has.Some.StartsWith("Moving"));
    }

    [Test]
    public void EndedLinks_AreReplaced([Values] bool isOrderly)
    {
        using var cluster = SimulatedCluster.Start();
        SimulatedProxy proxy = new(cluster);
        using SimulatedClient client = proxy.Connect();
        string id = client.Call("CLIENT ID");

        if (isOrderly)
            proxy.CloseLinks(cluster[1]);
        else
            proxy.ResetLinks(cluster[1]);

        Assert.That(client.Call("CLIENT ID"), Is.Not.EqualTo(id));
    }

    [Test]
    public void ACutNode_IsLeft([Values(SimulatedNameServers.AllNodes, SimulatedProxy.Balancer)] string host)
    {
        using var cluster = SimulatedCluster.Start();
        SimulatedProxy proxy = new(cluster, outageTimeout: null, host);
        using SimulatedClient client = proxy.Connect();
        int id = int.Parse(client.Call("INFO raft").Split("node_id:")[1].AsSpan(0, 1), provider: null);

        proxy.Cut(cluster[id]);

        Assert.That(client.Call("INFO raft"), Does.Contain("node_id:").And.Not.Contain($"node_id:{id}"));
    }

    [Test]
    public void AStalledProxy_AnswersOnceItContinues()
    {
        using var cluster = SimulatedCluster.Start();
        SimulatedProxy proxy = new(cluster);
        using SimulatedClient client = proxy.Connect();
        proxy.Stall();
        client.Send("PING");
        cluster.RunFor(3000);
        Assert.That(client.Available, Is.Zero);

        proxy.Stall(false);

        Assert.That(client.Read(), Is.EqualTo("PONG"));
    }
}
