using NUnit.Framework;

namespace Redis.Server.Tests.Simulation;

/// <summary>Faults that generated schedules have found, each as a short script.</summary>
public sealed class SimulatorFindingTests
{
    [Test]
    public void ANodeThatLoadsItsDataAcceptsTracking()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster.Converge();
        cluster[2].Compact();
        cluster[2].HeldThreads.Add("restore");
        cluster[2].Restart();
        SimulatedClient client = cluster[2].Connect();
        client.Call("HELLO 3");

        Assert.That(client.Call("CLIENT TRACKING ON"), Is.EqualTo("OK"));

        cluster[2].HeldThreads.Clear();
        cluster.RunFor(1000);
        Assert.That(client.Call("GET k"), Is.EqualTo("nil"));
        cluster[1].Call("SET k v");
        Assert.That(client.Read(), Is.EqualTo("[invalidate, [k]]"));
    }
}
