using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.RedisReplication;

/// <summary>What the Sentinels of a Redis see of a cluster that has stopped following that Redis.</summary>
internal sealed class LeftSourceTests : FollowingSimulation
{
    private const string Ineligible = "slave 0 0", Eligible = "slave 100 1", Master = "master";

    private string _host = "";

    [SetUp]
    public void Leave()
    {
        _host = Follow().Host;
        Assert.That(Cluster.Leader.Call("REPLICAOF NO ONE"), Is.EqualTo("OK"));
        Cluster.Converge();
    }

    [Test]
    public void ASentinelThatWantsAReplica_MayNeitherPromoteANodeNorReadFromIt([Values(1, 2)] int node)
    {
        SimulatedClient sentinel = Demote(node);

        Assert.That(Describe(sentinel), Is.EqualTo(Ineligible));
        Assert.That(sentinel.Call("INFO"),
            Does.Contain($"master_host:{_host}\r\n").And.Contain("master_link_status:down"));
        Assert.That(Describe(Sentinel(1)), Is.EqualTo(Master));
        Assert.That(Describe(Cluster[1].Connect()), Is.EqualTo(Master));
    }

    [Test]
    public void AfterAWrite_OnlyTheLeaderIsRuledOut()
    {
        Assert.That(Cluster[1].Call("FLUSHALL"), Is.EqualTo("OK"));
        Cluster.Converge();

        Assert.That(Describe(Demote(1)), Is.EqualTo(Ineligible));
        Assert.That(Describe(Demote(2)), Is.EqualTo(Master));
    }

    [TestCase("SLAVEOF NO ONE")]
    [TestCase("SLAVEOF 10.0.0.2 6379")]
    [TestCase("PUBLISH __sentinel__:hello 10.9.9.1,26379,aa,2,mymaster,10.0.0.1,6379,2")]
    public void ASentinelThatChoosesAMember_SeesTheLeaderAsAMasterAgain(string line)
    {
        SimulatedClient sentinel = Demote(1);

        sentinel.Call(line);

        Assert.That(Describe(sentinel), Is.EqualTo(Master));
    }

    [Test]
    public void AClusterThatFollowsAgain_IsEligibleAgain()
    {
        SimulatedClient sentinel = Demote(1);

        Follow();

        Assert.That(Describe(sentinel), Is.EqualTo(Eligible));
    }

    /// <summary>The role, the priority, and whether the node is announced.</summary>
    private static string Describe(SimulatedClient client) => string.Join(' ',
        from line in client.Call("INFO replication").Split("\r\n")
        where line.Split(':')[0] is "role" or "slave_priority" or "replica_announced"
        select line.Split(':')[1]);

    private SimulatedClient Sentinel(int node)
    {
        SimulatedClient sentinel = Cluster[node].Connect();
        sentinel.Call("CLIENT SETNAME sentinel-0a1b2c3d-cmd");
        return sentinel;
    }

    private SimulatedClient Demote(int node)
    {
        SimulatedClient sentinel = Sentinel(node);
        Assert.That(sentinel.Call($"SLAVEOF {_host} {SimulatedNode.Port}"),
            Does.StartWith("-ERR only an operator"));
        return sentinel;
    }
}
