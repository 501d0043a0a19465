using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Sentinel;

/// <summary>SENTINEL FAILOVER hands the leadership over.</summary>
internal sealed class FailoverTests() : FreshSimulation("--sentinel-name main")
{
    private const string Failover = "SENTINEL FAILOVER main";

    [TestCase(1, "", "")]
    [TestCase(2, " COORDINATED", "")]
    [TestCase(2, "", "--raft.cluster-user nodes --raft.cluster-password secret")]
    public void AnyNode_MovesTheLeader(int asked, string suffix, string options)
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Options = options });

        Assert.That(Cluster[asked].Call(Failover + suffix), Is.EqualTo("OK"));
        Assert.That(Cluster.Leader.Id, Is.Not.EqualTo(1));
    }

    [TestCase("+sentinel", false)]
    [TestCase("+@all -@dangerous +sentinel", false)]
    [TestCase("+@all -raft.transfer_leader", false)]
    [TestCase("+@all -sentinel|failover", false)]
    [TestCase("+raft.transfer_leader", false)]
    [TestCase("+sentinel +raft.transfer_leader", true)]
    [TestCase("+sentinel|failover (+raft.transfer_leader)", true)]
    [LongInGate(DefaultCases = 2)]
    public void AUser_AlsoNeedsThePermissionToTransferLeadership(string rules, bool isAllowed)
    {
        Assert.That(Cluster[1].Call($"ACL SETUSER u on nopass {rules}"), Is.EqualTo("OK"));

        Assert.That(Cluster[2].Connect().Pipeline("AUTH u any", Failover)[1],
            Does.StartWith(isAllowed ? "OK" : "-NOPERM"));
        Assert.That(Cluster[1].IsLeader, Is.EqualTo(!isAllowed));
        Assert.That(Cluster[2].Call("ACL LOG"), isAllowed ? Is.EqualTo("[]") : Does.Contain("username, u"));
    }

    [Test]
    public void ADisabledTransfer_DisablesItToo()
    {
        Cluster = new SimulatedCluster(new ClusterSettings());
        Cluster[1].Arguments = ["--rename-command", "raft.transfer_leader", ""];
        Cluster.Form();

        Assert.That(Cluster[1].Call(Failover), Does.StartWith("-ERR RAFT.TRANSFER_LEADER is disabled"));
    }

    [Test]
    public void WrongArguments_AndASecondRequest_GetSentinelsErrors()
    {
        Assert.That(Cluster[1].Connect().Pipeline("SENTINEL FAILOVER other", $"{Failover} now", $"{Failover} a b"),
            Is.EqualTo([
                "-ERR No such master with that name", "-ERR Unknown failover option specified",
                "-ERR wrong number of arguments for 'sentinel|failover' command",
            ]));

        SimulatedClient first = Cluster[1].Connect(), second = Cluster[1].Connect();
        Cluster.Network.Delay(1, 2, TimeSpan.FromMilliseconds(20));
        Cluster.Network.Delay(1, 3, TimeSpan.FromMilliseconds(20));
        first.Send(Failover);
        Cluster.RunFor(5);

        Assert.That(second.Call(Failover), Does.StartWith("-INPROG"));
        Assert.That(first.Read(), Is.EqualTo("OK"));
    }

    [Test]
    public void WithoutAnotherVoter_ThereIsNoGoodReplica()
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });

        Assert.That(Cluster[1].Call(Failover), Does.StartWith("-NOGOODSLAVE"));
    }

    [Test]
    public void WithAFrozenLeader_TheWaitEnds()
    {
        Cluster[1].Pause();

        Assert.That(Cluster[2].Call(Failover), Does.StartWith("-TIMEOUT"));
        Cluster[1].Pause(false);
    }
}
