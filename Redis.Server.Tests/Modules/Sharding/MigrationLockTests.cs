using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Sharding;

internal sealed class MigrationLockTests
{
    [Test]
    public void ALargeValue_IsLockedOnlyWhileItsLastChangesMove()
    {
        const int Fields = 1000, FieldBytes = 500;
        using SimulatedShards shards = SimulatedShards.Start(new() { Nodes = 1, LargeValueBytes = 10_000 });
        SimulatedNode source = shards[2].Nodes[0], target = shards[0].Nodes[0];
        using SimulatedClient client = source.Connect();
        client.Pipeline([.. Enumerable.Range(0, Fields).Select(i => $"HSET key {i} {new string('x', FieldBytes)}")]);
        shards.Cluster.Network.Throttle(source.Id, target.Id, bytesPerSecond: Fields * FieldBytes);
        client.Received = _ => client.Send("HINCRBY key count 1");
        client.Send("HINCRBY key count 1");

        Assert.That(shards.Reshard([KeySlot.Of("key"u8)], to: 0), Is.True, shards.ToolFailure);

        Assert.That(source.Info().Number("raft_migration_lock_max_microseconds"), Is.InRange(1, 1_000_000 / 3),
            "the whole value takes a second");
        Assert.That(target.Call("HLEN key"), Is.EqualTo($"{Fields + 1}"));
    }
}
