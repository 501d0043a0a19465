using NUnit.Framework;
using Redis.Server.Modules.RedisReplication;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.RedisReplication;

/// <summary>A clean stop waits for a Redis replica, if no other node could feed it afterwards.</summary>
internal sealed class ReplicaDrainTests() : FreshSimulation(Options)
{
    private const string Options = "--shutdown-timeout 6";
    private const string Warning = "a Redis replica is behind";

    [Test]
    public void TheLastNode_WaitsUntilTheReplicaHasAllWrites(
        [Values("alone", "all stop", "others have crashed")] string situation, [Values(1, 2)] int id)
    {
        if (situation == "alone")
            Cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = id, Options = Options });

        SimulatedNode node = Cluster[id];
        using SimulatedClient replica = Follow(node);
        Cluster[1].Call("SET a 1");
        Cluster.Converge();
        long offset = OffsetOf(node);
        Cluster[1].Call("SET a 2");
        long last = OffsetOf(Cluster[1]);
        Assert.That(last, Is.GreaterThan(offset));
        if (situation == "others have crashed")
            Cluster.Converge();

        node.Stop();
        foreach (SimulatedNode other in Cluster.Nodes.Except([node]))
        {
            if (situation == "all stop")
                other.Stop();
            else if (situation == "others have crashed")
                other.Crash();
        }

        Cluster.RunFor(1000);
        replica.Send($"REPLCONF ACK {offset}");
        Cluster.RunFor(3000);
        Assert.That(node.IsUp);

        replica.Send($"REPLCONF ACK {OffsetOf(node)}");
        Assert.That(OffsetOf(node), Is.AtLeast(last));
        Assert.That(TimeUntilStopped(node), Is.LessThan(TimeSpan.FromMilliseconds(500)));
        Assert.That(node.Warnings, Has.None.Contains(Warning));
    }

    [Test]
    public void ADeadReplica_DelaysTheStopUntilTheTimeout_ButNotTheSave()
    {
        Cluster = new SimulatedCluster(new ClusterSettings { Nodes = 0, Options = $"{Options} --raft.standalone yes" });
        SimulatedNode node = Cluster.AddNode();
        node.Start();
        Cluster.RunUntil(() => node.IsLoaded && node.IsLeader);
        using SimulatedClient replica = Follow(node);
        node.Call("SET a latest");

        node.Stop();
        Cluster.RunFor(1000);

        Assert.That(System.Text.Encoding.Latin1.GetString(node.ReadSnapshot()), Does.Contain("latest"));
        Assert.That(TimeUntilStopped(node).TotalSeconds, Is.InRange(4.5, 5.5));
        Assert.That(node.Warnings, Has.One.Contains(Warning));
    }

    [Test]
    public void ANodeWhoseGroupGoesOn_DoesNotWait([Values(1, 2)] int id)
    {
        using SimulatedClient replica = Follow(Cluster[id]);
        Cluster[1].Call("SET a 1");

        Cluster[id].Stop();

        Assert.That(TimeUntilStopped(Cluster[id]), Is.LessThan(TimeSpan.FromMilliseconds(500)));
        Assert.That(Cluster[id].Warnings, Has.None.Contains(Warning));
    }

    [TestCase("SYNC", "SHUTDOWN")]
    [TestCase("PSYNC ? -1", "SHUTDOWN NOW")]
    public void AToolOrAnOperatorInAHurry_CausesNoWait(string sync, string stop)
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1, Options = Options });
        using SimulatedClient replica = Follow(Cluster[1], sync);
        Cluster[1].Call("SET a 1");

        Cluster[1].Connect().Send(stop);

        Assert.That(TimeUntilStopped(Cluster[1]), Is.LessThan(TimeSpan.FromMilliseconds(500)));
    }

    [Test]
    public void ASecondSignal_EndsNoMember_WhileTheGroupFeedsAReplica()
    {
        Assert.That(Cluster.Nodes.Select(node => node.Server.MustFinishStop), Is.All.False);
        using SimulatedClient replica = Follow(Cluster[2]);
        Assert.That(Cluster.Nodes.Select(node => node.Server.MustFinishStop), Is.All.True);
    }

    private static long OffsetOf(SimulatedNode node) => ReplicaFeed.Of(node.Server.Context).Backlog.End;

    /// <summary>A replica that acknowledges only when the test does it.</summary>
    private SimulatedClient Follow(SimulatedNode node, string sync = "PSYNC ? -1")
    {
        SimulatedClient replica = node.Connect();
        replica.PauseReading(); // it gets no RESP
        replica.Send(sync);
        Cluster.RunFor(1000);
        return replica;
    }

    private TimeSpan TimeUntilStopped(SimulatedNode node)
    {
        TimeSpan began = Cluster.Now;
        Cluster.RunUntil(() => node.Process is null);
        return Cluster.Now - began;
    }
}
