using NUnit.Framework;

namespace Redis.Server.Tests.Simulation;

/// <summary>A new simulated cluster for each test. It starts at its first use, and node 1 leads.</summary>
/// <param name="options">Options for every node.</param>
internal abstract class FreshSimulation(string options = "")
{
    private SimulatedCluster? _cluster;

    /// <summary>A test that needs other settings assigns its own cluster first.</summary>
    protected SimulatedCluster Cluster
    {
        get => _cluster ??= SimulatedCluster.Start(new ClusterSettings { Options = options });
        set => _cluster = value;
    }

    [TearDown]
    public void Stop()
    {
        _cluster?.Dispose();
        _cluster = null;
    }

    /// <summary>The leader's last log index, once all nodes have applied it.</summary>
    protected long SettledIndex()
    {
        Cluster.Converge();
        return Cluster.Leader.LastIndex;
    }

    protected void AssertAlike()
    {
        Cluster.Converge();
        Assert.That(Cluster.Nodes.Select(node => node.Digest), Is.All.EqualTo(Cluster.Leader.Digest));
    }

    /// <summary>Lets time pass until a condition holds. Unlike that of RunUntil, it may send requests.</summary>
    protected void Poll(string what, Func<bool> condition)
    {
        for (TimeSpan end = Cluster.Now + SimulatedCluster.DefaultLimit; !condition(); Cluster.RunFor(15))
            Assert.That(Cluster.Now, Is.LessThan(end), $"waiting for {what}");
    }

    protected void WaitForBlocked(SimulatedNode node, int clients) => Poll($"{clients} clients to be blocked",
        () => node.Call("INFO clients").Contains($"blocked_clients:{clients}\r\n", StringComparison.Ordinal));
}
