using NUnit.Framework;
using Redis.Server.Tests.Frontend.Health;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.Lifecycle;

/// <summary>The checks that a majority remains, while a member answers but its disk takes no entries.</summary>
internal sealed class RemainingMajorityTests : FreshSimulation
{
    private const string Allowed = "can be stopped";
    private const string Refused = "must not be stopped";

    [TestCase(1, 3, 0)]
    [TestCase(2, 3, 0)]
    [TestCase(2, 1, 0)]
    [TestCase(1, 3, 5000)]
    [TestCase(2, 3, 5000)]
    public void BesideAHungDisk_OnlyItsOwnNodeCanStop(int healthy, int hung, int milliseconds)
    {
        Hang(hung, milliseconds);

        Assert.That(CanStop(healthy), Does.StartWith(Refused).And.EndWith($"node {hung}"));
        Assert.That(Cluster[hung].Call("RAFT.HEALTH"), Does.EndWith(" ready"));
        Assert.That(CanStop(hung), Does.StartWith(Allowed));

        Cluster[hung].SyncTime = TimeSpan.Zero;
        Cluster.RunFor(300);
        Assert.That(CanStop(healthy), Does.StartWith(Allowed));
    }

    [Test]
    public void BesideAFullDisk_OnlyItsOwnNodeCanStopOrLeave()
    {
        Fill(3);

        Assert.That(new[] { CanStop(1), CanStop(2) }, Is.All.StartWith(Refused));
        Assert.That(Cluster[1].Call("RAFT.NODE REMOVE 2"), Does.Contain("no majority"));
        Assert.That(CanStop(3), Does.StartWith(Allowed));
        Assert.That(Cluster[1].Call("RAFT.NODE REMOVE 3"), Is.EqualTo("OK"));
    }

    [Test]
    public void IfAllDisksAreFull_EachNodeCanStopForALargerOne()
    {
        Fill(1, 2, 3);

        Assert.That(new[] { CanStop(1), CanStop(2) }, Is.All.StartWith(Allowed));
    }

    [Test]
    public void BesideAFullDisk_ADeadMemberCanBeRemoved()
    {
        Cluster[2].Crash();
        Fill(3);

        Assert.That(Cluster[1].Call("RAFT.NODE REMOVE 2"), Is.EqualTo("OK"));
    }

    [TestCase(0, 3000)]
    [TestCase(3000, 3000)]
    [TestCase(6000, 6000)]
    public void SlowDisks_Count(int others, int third)
    {
        foreach (SimulatedNode node in Cluster.Nodes)
            node.SyncTime = TimeSpan.FromMilliseconds(node.Id == 3 ? third : others);

        for (int asked = 1; asked <= 2; asked++)
        {
            Cluster[1].Connect().Send("INCR c");
            Cluster.RunFor(10);
            Assert.That(CanStop(asked), Does.StartWith(Allowed));
        }
    }

    [Test]
    public void OneHungDiskOfFive_DelaysNoStopAndNoRemoval()
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 5 });
        Hang(3, 0);
        TimeSpan began = Cluster.Now;

        Assert.That(CanStop(2), Does.StartWith(Allowed));
        Assert.That(Cluster[1].Call("RAFT.NODE REMOVE 2"), Is.EqualTo("OK"));
        Assert.That((Cluster.Now - began).TotalSeconds, Is.LessThan(1));
    }

    [TestCase("REMOVE {0}", 2, 3)]
    [TestCase("REMOVE {0}", 1, 3)]
    [TestCase("ROLE {0} LEARNER", 2, 3)]
    [TestCase("ROLE {0} LEARNER", 2, 1)]
    public void BesideAHungDisk_OnlyItsOwnNodeLosesItsVote(string change, int healthy, int hung)
    {
        Hang(hung, 0);

        Assert.That(Change(healthy), Does.Contain("no majority"));
        Assert.That(Change(hung), Is.EqualTo("OK"));

        string Change(int node) =>
            Cluster[1].Call("RAFT.NODE " + change.Replace("{0}", $"{node}", StringComparison.Ordinal));
    }

    [Test]
    public void AReplacement_NeedsAMajorityOfTheNewVoters()
    {
        Assert.That(Cluster[1].Call("RAFT.NODE ROLE 3 LEARNER"), Is.EqualTo("OK"));
        Hang(3, 0);
        Cluster.RunFor(300);

        Assert.That(Cluster[1].Call("RAFT.NODE REPLACE 2 3"), Does.Contain("no majority"));
        Assert.That(Cluster[1].Call("SET k w"), Is.EqualTo("OK"));
    }

    [Test]
    public void ATransferToAHungDisk_IsRefusedWithoutPausingWrites()
    {
        Hang(3, 5000);
        TimeSpan began = Cluster.Now;

        Assert.That(Cluster[1].Call("RAFT.TRANSFER_LEADER 3"), Does.StartWith("-ERR"));
        Assert.That((Cluster.Now - began).TotalMilliseconds, Is.LessThan(50));
        Assert.That(Cluster[1].Call("RAFT.TRANSFER_LEADER"), Is.EqualTo("OK"));
    }

    [Test]
    public void ATransfer_IsRefusedIfNoMajorityCouldSaveItsVotes()
    {
        Cluster[3].Crash();
        Hang(1, 5000);

        Assert.That(Cluster[1].Call("RAFT.TRANSFER_LEADER 2"), Does.Contain("no majority"));
        Assert.That(Cluster[1].IsLeader);
    }

    [Test]
    public void ATransfer_AvoidsAFullDisk()
    {
        Fill(2);

        Assert.That(Cluster[1].Call("RAFT.TRANSFER_LEADER"), Is.EqualTo("OK"));
        Assert.That(Cluster.Leader.Id, Is.EqualTo(3));
    }

    [Test]
    public void SentinelsQuorum_ExcludesAHungDisk([Values(1, 2)] int asked)
    {
        Hang(3, 5000);
        Assert.That(Cluster[asked].Call("SENTINEL CKQUORUM mymaster"), Does.StartWith("OK 2 usable"));

        Hang(2, 0);
        Assert.That(Cluster[asked].Call("SENTINEL CKQUORUM mymaster"), Does.StartWith("-NOQUORUM 1 usable"));
    }

    [Test]
    public void SentinelsQuorum_IsAnsweredInPipelinesAndTransactions()
    {
        SimulatedClient client = Cluster[2].Connect();
        client.Send("SENTINEL CKQUORUM mymaster", "MULTI", "SENTINEL CKQUORUM mymaster", "EXEC");

        Assert.That(client.Read(), Does.StartWith("OK 3 usable"));
        Assert.That((client.Read(), client.Read()), Is.EqualTo(("OK", "QUEUED")));
        Assert.That(client.Read(), Does.Contain("OK 3 usable"));
    }

    [Test]
    [LongInGate]
    public void SentinelsQuorum_ExcludesALearner()
    {
        Assert.That(Cluster[1].Call("RAFT.NODE ROLE 3 LEARNER"), Is.EqualTo("OK"));
        Cluster.Converge();

        Assert.That(Cluster.Nodes.Select(node => node.Call("SENTINEL CKQUORUM mymaster")),
            Is.All.StartWith("OK 2 usable"));
    }

    [TestCase(0, "+raft.node")]
    [TestCase(5000, "-raft.node")]
    public void TheStatusTool_FindsAHungDisk_AlsoWithoutTheNodesVerdict(int milliseconds, string permission)
    {
        using HealthViews views = new(Cluster);
        Assert.That(Cluster[1].Call($"ACL SETUSER tool on >secret +@all {permission}"), Is.EqualTo("OK"));
        string[] options = ["--can-stop", "--user", "tool", "--password", "secret"];
        Hang(3, milliseconds);

        Assert.That(views.Status(Cluster[2], options).Text, Does.Contain(Refused));
        Assert.That(views.Status(Cluster[3], options).Text, Does.Contain(Allowed));
    }

    private string CanStop(int node) => Cluster[node].Call("RAFT.NODE CANSTOP");

    private void Hang(int node, int milliseconds)
    {
        Cluster.RunFor(300);
        Cluster[node].SyncTime = Timeout.InfiniteTimeSpan;
        Cluster[1].Connect().Send("SET k v");
        Cluster.RunFor(10 + milliseconds);
    }

    private void Fill(params int[] nodes)
    {
        foreach (int node in nodes)
            Cluster[node].FillDisk(freeBytes: 800_000);

        Cluster.RunFor(1500);
    }
}
