using NUnit.Framework;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>What tests of whole nodes rely on in the simulator.</summary>
internal sealed class SimulatedNodeTests
{
    [Test]
    public void ASeed_DeterminesTheWholeRun()
    {
        List<string> first = TraceOf(seed: 3);

        Assert.That(TraceOf(seed: 3), Is.Not.Empty.And.EqualTo(first));

        static List<string> TraceOf(int seed)
        {
            List<string> trace = [];
            using NodeWorld world = new(NodeWorldSettings.Draw(seed) with { CallInterval = 60, Trace = trace.Add });
            world.RunFor(2000);
            return trace;
        }
    }

    [Test]
    public void StatesThatDiffer_FailTheTestAtItsEnd()
    {
        SimulatedNodes<int> cluster =
            SimulatedNodes.Start(3, id => new TypedMachine<int, int, int>(0, (machine, _) => machine.Current = id));
        cluster[1].Call(_ => ((TypedMachine<int, int, int>)cluster[1].StateMachine).ProposeAsync(0));
        Assert.That(cluster.Dispose, Throws.InstanceOf<SimulationException>().With.Message.Contains("differ"));
    }

    [Test]
    public void ANodeWithDamagedFiles_JoinsAgainUnderANewId()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(3, _ => new TestCounters());
        cluster[3].Propose(TestCounters.Add(1, 7));
        cluster[3].Call(node => node.TakeSnapshotAsync());
        int id = cluster[3].Node.NodeId;
        cluster[3].Stop();
        cluster[3].Disk["/data/raft.snapshot"].Corrupt(40);
        cluster[3].Start();
        cluster.RunUntil(() => cluster[3].Node.NodeId != 0 && cluster[3].Node.IsReady);

        Assert.That(cluster[3].Node.NodeId, Is.Not.EqualTo(id));
        Assert.That(cluster[3].Propose(TestCounters.Add(1, 1)), Is.EqualTo(8));
    }
}
