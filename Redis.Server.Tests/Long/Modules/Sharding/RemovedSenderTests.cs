using NUnit.Framework;
using Redis.Server.Modules.Sharding;
using Redis.Server.Protocol;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>A coordinator acknowledges no change to a group that it has removed, which would never get it.</summary>
[Category("Long")]
internal sealed class RemovedSenderTests
{
    private SimulatedShards _shards = null!;

    private SimulatedShard Coordinator => _shards[0];

    private SimulatedShard Sender => _shards[1];

    [SetUp]
    public void Start()
    {
        _shards = SimulatedShards.Start(new ClusterSettings { Nodes = 1 });
        Assert.That(Sender.Call("ACL SETUSER bob on"), Is.EqualTo("OK"));
    }

    [TearDown]
    public void Stop() => _shards.Dispose();

    [TestCase("0 0", "ACL DELUSER bob")]
    [TestCase("1 0 0 4999 1 0", "FUNCTION FLUSH")]
    [TestCase("1 0 0 16383 1 0", "RAFT.ONCE token ACL DELUSER bob")]
    public void ACoordinatorThatIsLeftAlone_RefusesRelayedChanges(string slots, string change)
    {
        Assert.That(Coordinator.Call($"RAFT.SHARDGROUP REPLACE 1 {Coordinator.Id} {slots}"), Is.EqualTo("OK"));

        Assert.That(Sender.Call(change), Is.EqualTo($"-{Refusal.NoCoordinator.Text}"));
        Assert.That(Coordinator.Call("ACL USERS"), Is.EqualTo("[bob, default]"));
        Assert.That(Coordinator.Call(change), Does.Not.StartWith("-"));
    }

    [Test]
    public void ACoordinator_RefusesTheChangesOfARemovedGroup_AndOrdersThoseOfTheRest()
    {
        RemoveSender();

        Assert.That(Sender.Call("ACL DELUSER bob"), Is.EqualTo($"-{Refusal.NoCoordinator.Text}"));
        Assert.That(_shards[2].Call("ACL DELUSER bob"), Is.EqualTo("1"));
    }

    [Test]
    public void AChangeThatWaitsForItsSender_IsNotAcknowledgedByTheSendersRemoval()
    {
        // Only the connection that the sender has opened is left, so the change cannot reach it.
        Sender.Nodes[0].Host = "10.0.0.99";
        Coordinator.Nodes[0].Restart();
        using SimulatedClient client = Sender.Nodes[0].Connect();
        client.Send("ACL DELUSER bob");
        for (int waited = 0; Coordinator.Call("ACL USERS") != "[default]"; waited += 10)
        {
            Assert.That(waited, Is.LessThan(5000), "the coordinator applies the change");
            _shards.Cluster.RunFor(10);
        }

        Assert.That(Coordinator.Call($"RAFT.SHARDGROUP REPLACE 1 {Coordinator.Id} 1 0 0 16383 1 0"), Is.EqualTo("OK"));

        Assert.That(client.Read(), Is.EqualTo($"-{CrossGroupRequests.RemovedError}"));
        Assert.That(Sender.Call("ACL USERS"), Is.EqualTo("[bob, default]"));
    }

    private void RemoveSender()
    {
        string table = $"{Describe(Coordinator, "0 9999")} {Describe(_shards[2], "10000 16383")}";
        Sender.Stop();
        Assert.That(_shards[2].Call($"RAFT.SHARDGROUP REPLACE 2 {table}"), Is.EqualTo("OK"));
        Assert.That(Coordinator.Call($"RAFT.SHARDGROUP REPLACE 2 {table}"), Is.EqualTo("OK"));
        Sender.Start();

        static string Describe(SimulatedShard group, string range) =>
            $"{group.Id} 1 1 {range} 1 0 {group.Describe().Nodes[0].Id} {group.Describe().Nodes[0].Address}";
    }
}
