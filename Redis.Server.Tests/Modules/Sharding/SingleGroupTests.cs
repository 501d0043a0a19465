using NUnit.Framework;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>The stream of changes and raft.standalone, in a group that has raft.sharding yes.</summary>
internal sealed class SingleGroupTests
{
    private const string Stream = "change-stream changes", Standalone = "raft.standalone member";

    [Test]
    public void EveryNode_AppearsAsAStandaloneMaster_AndServesWrites()
    {
        using SimulatedCluster cluster =
            SimulatedCluster.Start(new ClusterSettings { Options = $"--raft.sharding yes --{Standalone}" });
        foreach (SimulatedNode node in cluster.Nodes)
        {
            Assert.That(node.Call("INFO"), Does.Contain("cluster_enabled:0").And.Contain("role:master"));
            Assert.That(node.Call("MSET a 1 b 2"), Is.EqualTo("OK"));
        }
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void ASecondGroup_IsRefusedInEveryWay_UntilTheOptionIsOff([Values(Stream, Standalone)] string option)
    {
        using SimulatedShards shards = new(new ClusterSettings { Nodes = 1 }, "0:16383", "");
        (SimulatedShard first, SimulatedShard second) = (shards[0], shards[1]);
        Restart(shards, first, $"--{option}");
        string reason = $"{option.Split(' ')[0]} is for a single group";
        string other = $"{second.Id} 0 1 {second.Id}00000001 {AddressOf(second)}";
        string table = $"2 {first.Id} 1 1 0 16383 1 0 {first.Id}00000001 {AddressOf(first)} {other}";

        Assert.That(first.Call($"RAFT.SHARDGROUP LINK {AddressOf(second)}"), Does.Contain(reason));
        Assert.That(second.Call($"RAFT.SHARDGROUP LINK {AddressOf(first)}"), Does.Contain(reason));
        Assert.That(first.Call($"RAFT.SHARDGROUP ADD {other}"), Does.Contain(reason));
        Assert.That(first.Call($"RAFT.SHARDGROUP REPLACE {table}"), Does.Contain(reason));
        Assert.That(first.Call($"RAFT.SHARDGROUP REPLACEIF 0 {table}"), Does.Contain(reason));
        Assert.That(shards.Reshard([1], to: 1), Is.False);
        Assert.That(shards.ToolFailure, Does.Contain(reason));
        Assert.That(first.Call("RAFT.SHARDGROUP GET"), Does.Contain(first.Id));
        Assert.That(first.State.Table, Is.Null);
        Assert.That(second.State.Table!.Groups.Single().Ranges, Is.Empty);

        Restart(shards, first, "");
        Assert.That(shards.Reshard([1], to: 1), Is.True, shards.ToolFailure);
    }

    [TestCase(9, true)]
    [TestCase(10, false)]
    public void AnEntryThatAddsAGroup_AfterTheStreamHasBegun_IsRefusedFromVersion10(int version, bool isAdded)
    {
        using SimulatedCluster cluster = new(new ClusterSettings { Nodes = 1, Options = $"--{Stream}" });
        cluster.Form();
        cluster.ApplyAsOf(version);
        cluster[1].Call("SET a 1");
        ShardWriter entry = new ShardWriter(ShardAction.Add).Text(cluster[1].Server.Parts.Group.Self.ClusterId)
            .Group(new ShardGroup(new string('b', ShardGroup.IdLength), [], []));

        cluster[1].Process!.Schedule(
            "propose", () => cluster[1].Server.Parts.Proposer.Append(entry.ToArray(), static (_, _) => { }));
        cluster.RunFor(500);

        Assert.That(SimulatedShards.StateOf(cluster[1])!.HasOthers, Is.EqualTo(isAdded));
    }

    [Test]
    [LongInGate]
    public void AmongSeveralGroups_TheOption_GivesAWarning_AndSlotsStillMove([Values(Stream, Standalone)] string option)
    {
        using SimulatedShards shards = new(new ClusterSettings { Nodes = 1 }, "0:16383", "");
        Assert.That(shards.Reshard([1], to: 1), Is.True, shards.ToolFailure);

        Restart(shards, shards[0], $"--{option}");

        Assert.That(shards[0].Nodes[0].Warnings, Has.One.Contains($"{option.Split(' ')[0]} has no effect"));
        Assert.That(shards.Reshard([2], to: 1), Is.True, shards.ToolFailure);
    }

    [Test]
    [LongInGate]
    public void AGroupThatBeganWithoutSlots_Records_OnceItIsAloneWithAllOfThem()
    {
        using SimulatedShards shards = new(new ClusterSettings { Nodes = 1 }, "");
        SimulatedShard group = shards[0];
        Assert.That(group.Call($"CONFIG SET {Stream}"), Does.Contain("is for a single group"));

        Assert.That(
            group.Call($"RAFT.SHARDGROUP REPLACE 1 {group.Id} 1 1 0 16383 1 0 {group.Id}00000001 {AddressOf(group)}"),
            Is.EqualTo("OK"));

        Assert.That(group.Call($"CONFIG SET {Stream}"), Is.EqualTo("OK"));
        Assert.That(group.Call("XLEN changes"), Is.EqualTo("1"));
    }

    private static string AddressOf(SimulatedShard group) => SimulatedShard.AddressOf(group.Nodes[0]);

    private static void Restart(SimulatedShards shards, SimulatedShard group, string options)
    {
        group.Nodes[0].Arguments = options.Split(' ', StringSplitOptions.RemoveEmptyEntries);
        group.Nodes[0].Restart();
        shards.Cluster.RunFor(3000);
    }
}
