using NUnit.Framework;
using Redis.Server.Tests.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Peers;

/// <summary>A bit that flips between two nodes ends their link, and nothing else.</summary>
internal sealed class DamagedFrameTests
{
    private const string Complaint = "wrong checksum";

    [Test]
    public void AWrite_IsStoredIntactAndOnce_WithoutAnElection(
        [Values(100, 2_000_000)] int size, [Values(1, 2)] int from)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        using SimulatedClient client = cluster[2].Connect();
        string value = new('v', size);
        long term = cluster[1].Term;
        for (int after = 0; after < 200; after += size > 1000 ? 150 : 7)
        {
            Assert.That(client.Call($"SET key {value}"), Is.EqualTo("OK")); // opens the lanes
            cluster.Network.Damage(from, 3 - from, after);

            Assert.That(client.Call($"APPEND key {value}"), Is.EqualTo($"{2 * size}"));

            Assert.That(client.Call("GET key") == value + value, $"damage after {after} bytes");
            cluster.RunFor(300);
        }

        Assert.That(cluster[3 - from].Warnings, Has.Some.Contains(Complaint));
        Assert.That(cluster[1].Term, Is.EqualTo(term));
    }

    [Test]
    public void ARelayedRequestOrItsReply_FailsInsteadOfChanging([Values] bool isReply, [Values(2, 6, 150)] int after)
    {
        using SimulatedShards shards = new(new ClusterSettings { Nodes = 1 }, "0:4999", "5000:16383");
        shards.LinkAll();
        SimulatedNode near = shards[0].Nodes[0], far = shards[1].Nodes[0];
        near.Configure("raft.follower-proxy", "yes");
        string value = new('v', 300);
        using SimulatedClient client = near.Connect();
        Assert.That(client.Call($"SET foo {value}"), Is.EqualTo("OK"));
        (SimulatedNode sender, SimulatedNode receiver) = isReply ? (far, near) : (near, far);
        shards.Cluster.Network.Damage(sender.Id, receiver.Id, after);

        client.Send($"GETSET foo {value}");
        shards.Cluster.RunFor(500);

        Assert.That(receiver.Warnings, Has.Some.Contains(Complaint));
        Assert.That(near.Call("GET foo"), Is.EqualTo(value));
    }
}
