using NUnit.Framework;
using Redis.Server.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary><see cref="SimulatedMove"/> stands for the reshard tool, so both must take the same steps.</summary>
internal sealed class SimulatedMoveTests
{
    private const int Slot = 0;

    [Test]
    public void ItsSteps_AreThoseOfTheReshardTool([Values] bool turnsBack)
    {
        List<string> ofTool = StepsOfTool(turnsBack);

        Assert.That(ofTool, Has.Count.GreaterThan(4));
        Assert.That(StepsOfModel(turnsBack), Is.EqualTo(ofTool));
    }

    /// <summary>Adds the slot's place in both groups, if it has changed.</summary>
    private static void Record(List<string> steps, ShardState first, ShardState second)
    {
        string places = $"{first.Table?.PlaceOf(Slot)} {second.Table?.PlaceOf(Slot)}";
        if (steps.LastOrDefault() != places)
            steps.Add(places);
    }

    private static List<string> StepsOfTool(bool turnsBack)
    {
        using SimulatedShards shards = new(new ClusterSettings { Nodes = 1 }, "0:4999", "5000:16383");
        shards.LinkAll();
        (ShardState source, ShardState target) = (shards[0].State, shards[1].State);
        List<string> steps = [];
        Record(steps, source, target);
        shards.Cluster.Stepped += _ => Record(steps, source, target);
        shards.Reshard(
            [Slot], to: 1, isInterrupted: () => turnsBack && source.Table!.PlaceOf(Slot) == SlotPlace.Migrating);
        if (turnsBack)
            Assert.That(shards.Reshard([], to: 0, reverts: true), shards.ToolFailure);

        return steps;
    }

    private static List<string> StepsOfModel(bool turnsBack)
    {
        using SimulatedGroup source = new(new string('a', 32)), target = new(new string('b', 32));
        List<string> steps = [];
        SimulatedMove move = new(source, target, Slot);
        move.Begin();
        Record(steps, source.State, target.State);
        move.TableChanged += () => Record(steps, source.State, target.State);
        move.Advance();
        move.Advance();
        if (turnsBack)
            move.TurnBack();

        move.Finish();
        return steps;
    }
}
