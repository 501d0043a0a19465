using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.Lifecycle;

/// <summary>RAFT.NODE CANSTOP, which the stop hook of a container sends.</summary>
internal sealed class CanStopTests : FreshSimulation
{
    private const string Free = "can be stopped: 2 of the 2 other voters are ready, and a majority is 2";
    private const string Needed = "must not be stopped: 1 of the 2 other voters are ready, and a majority is 2";

    [Test]
    public void ANode_MustWait_WhileAnotherVoterIsMissing(
        [Values(1, 2)] int asked, [Values("crashed", "paused", "replaced")] string fault)
    {
        Expect(asked, Free);
        if (fault == "paused")
            Cluster[3].Pause();
        else
            Cluster[3].Crash();

        if (fault == "replaced")
        {
            Cluster[3].ReplaceDisk();
            Cluster[3].Start();
        }

        Assert.That(Cluster[asked].Call("RAFT.NODE CANSTOP"), Is.EqualTo(Needed));
    }

    [Test]
    public void ANode_IsFree_OnceTheOtherIsBack()
    {
        Cluster[3].Crash();
        Expect(1, Needed);
        Cluster[3].Start();
        Expect(1, Free);
    }

    [Test]
    public void TheLastNode_NeedNotWait()
    {
        Cluster[2].Crash();
        Cluster[3].Crash();
        Expect(1, "can be stopped: the cluster has no majority with it either");
    }

    [Test]
    [LongInGate]
    public void OneOfAtMostTwoVoters_NeedNotWait([Values(1, 2)] int voters)
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = voters });

        Expect(1, "can be stopped: a cluster of one or two voters is unavailable whenever one of them stops");
    }

    [Test]
    public void ANodeWithoutACluster_NeedNotWait()
    {
        Cluster = new SimulatedCluster(new ClusterSettings());
        Cluster[1].Start();
        Cluster.RunFor(500);
        Expect(1, "can be stopped: it does not vote");
    }

    private void Expect(int node, string verdict) =>
        Poll(verdict, () => Cluster[node].Call("RAFT.NODE CANSTOP") == verdict);
}
