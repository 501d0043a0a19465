using NUnit.Framework;
using Redis.Server.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>A group that was restored from an old snapshot serves only once it has what it has missed.</summary>
internal sealed class RestoredGroupTests
{
    [Test]
    public void AGroupThatHearsOfNewerMetadata_ServesOnlyOnceItHasThem()
    {
        using SimulatedShards shards = new(new ClusterSettings { Nodes = 1 }, "0:4999", "5000:16383");
        (SimulatedShard coordinator, SimulatedShard restored) = (shards[0], shards[1]);
        shards.LinkAll();
        Assert.That(coordinator.Call("ACL SETUSER bob on >secret +@all ~*"), Is.EqualTo("OK"));
        byte[] snapshot = restored.TakeSnapshot()!;
        Assert.That(coordinator.Call("ACL DELUSER bob"), Is.EqualTo("1"));
        shards.Cut(0, 1);
        shards.Restore(1, snapshot);
        shards.Cluster.Network.Heal();
        shards.Cluster.RunUntil(
            () => SimulatedShards.StateOf(coordinator.Leader)!.Table!.Find(restored.Id) is not null);

        // From now on it can ask the coordinator, which knows it, but it accepts nothing from there.
        RestartWith("--user default on nopass ~* &* +@all -raft.shardgroup");
        shards.Cluster.RunFor(3000);
        Assert.That(restored.Call("ACL USERS"), Does.Contain("bob"));
        Assert.That(restored.Call("SET k v"), Is.EqualTo($"-{ShardState.RestoredError}"));

        RestartWith("");
        shards.Settle();
        Assert.That((restored.Call("ACL USERS"), restored.Call("SET k v")), Is.EqualTo(("[default]", "OK")));

        void RestartWith(string options)
        {
            restored.Nodes[0].Options = options;
            restored.Nodes[0].Restart();
        }
    }
}
