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

    [Test]
    public void ANode_NeedNotWait_OnceTheNamesOfAllVotersAreGone([Values(1, 2)] int asked)
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { UsesNames = true });
        Cluster[3].Crash();
        Cluster[3].Name = Cluster[asked].Name = "renamed.test";
        Assert.That(Cluster[asked].Call("RAFT.NODE CANSTOP"), Is.EqualTo(Needed));

        Cluster[3 - asked].Name = "renamed.test";
        Assert.That(Cluster[asked].Call("RAFT.NODE CANSTOP"), Is.EqualTo("can be stopped: no voter's name exists"));
    }

    [Test]
    public void ANode_MustWait_WhileTheNameServersFail([Values(1, 2)] int asked, [Values(0, 20)] int seconds)
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { UsesNames = true });
        Cluster.NameServers.AreDown = true;
        Cluster.NameServers.Latency = TimeSpan.FromSeconds(seconds);
        Cluster[3].Crash();
        Cluster.RunFor(3000);

        TimeSpan start = Cluster.Now;
        Assert.That(Cluster[asked].Call("RAFT.NODE CANSTOP WAITING"), Is.EqualTo(Needed));
        Assert.That(Cluster.Now - start, Is.LessThan(TimeSpan.FromSeconds(5)), "health-check.sh gives up after 10 s");
    }

    [Test]
    public void AWaitingNode_IsFree_OnlyWhileAllRunningVotersWaitToo()
    {
        const string waiting = "RAFT.NODE CANSTOP WAITING";
        Cluster[3].Crash();
        Assert.That(Cluster[2].Call(waiting), Is.EqualTo(Needed));
        for (int i = 0; i < 2; i++)
        {
            Assert.That(Cluster[1].Call(waiting), Is.EqualTo(Needed), "the other node has ceased to wait");
            Assert.That(Cluster[2].Call("RAFT.NODE CANSTOP"), Is.EqualTo(Needed), "a mere question");
        }

        Assert.That(Cluster[2].Call(waiting), Is.EqualTo("can be stopped: all running voters are waiting to stop"));
    }

    [Test]
    [LongInGate]
    public void TwoWaitingNodes_KeepWaiting_WhileAThirdStays()
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 5 });
        Cluster[4].Crash();
        Cluster[5].Crash();

        foreach (int node in (int[])[1, 2, 1, 2, 1])
            Assert.That(Cluster[node].Call("RAFT.NODE CANSTOP WAITING"), Does.StartWith("must not be stopped"));
    }

    private void Expect(int node, string verdict) =>
        Poll(verdict, () => Cluster[node].Call("RAFT.NODE CANSTOP") == verdict);
}
