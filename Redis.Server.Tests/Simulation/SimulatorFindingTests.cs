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
        Assert.That(client.Read(), Is.EqualTo("[invalidate, nil]"), "the loaded data replaces all");
        cluster.RunFor(1000);
        Assert.That(client.Call("GET k"), Is.EqualTo("nil"));
        cluster[1].Call("SET k v");
        Assert.That(client.Read(), Is.EqualTo("[invalidate, [k]]"));
    }

    [Test]
    public void ANodeThatIsCutOffSinceItsStartAcceptsTracking()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster.Network.Partition(2);
        cluster[2].Restart();
        cluster.RunFor(15_000);

        Assert.That(cluster[2].Call("CLIENT TRACKING ON"), Is.EqualTo("OK"));
    }

    [Test]
    public void TheRestOfADeletedUsersPipelineDoesNotRunAsTheDefaultUser()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster[1].Call("ACL SETUSER worker on >pw ~jobs +@all");
        SimulatedClient worker = cluster[1].Connect();
        worker.Call("AUTH worker pw");

        worker.Send("ACL DELUSER worker", "SET forbidden 1");
        cluster.RunFor(3000);

        Assert.That(worker.IsClosed);
        Assert.That(cluster[1].Call("GET forbidden"), Is.EqualTo("nil"));
    }
}
