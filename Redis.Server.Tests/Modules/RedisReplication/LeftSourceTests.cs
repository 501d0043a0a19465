using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.RedisReplication;

/// <summary>What the Sentinels of a Redis see of a cluster that has stopped following that Redis.</summary>
internal sealed class LeftSourceTests : FollowingSimulation
{
    private const string Ineligible = "slave 0 0", Eligible = "slave 100 1", Master = "master";
    private const string OldReplica = "10.9.9.9";

    [Test]
    public void ANewConnectionOfASentinel_MayNeitherPromoteANodeNorReadFromIt(
        [Values(1, 2)] int node, [Values(0, 100)] int priority)
    {
        string host = Leave(priority);
        SimulatedClient sentinel = Sentinel(node);

        Assert.That(Describe(sentinel), Is.EqualTo(Ineligible));
        Assert.That(sentinel.Call("INFO"),
            Does.Contain($"master_host:{host}\r\n").And.Contain("master_link_status:down"));
        Assert.That(Describe(Sentinel(node, OldReplica)), Is.EqualTo(Ineligible));
        Assert.That(Describe(Cluster[1].Connect()), Is.EqualTo(Master));
    }

    [TestCase(0, Ineligible)]
    [TestCase(100, Master)]
    public void AfterAWrite_AnUnknownAddress_MayBeAMembers_UnlessThePriorityIsZero(int priority, string view)
    {
        string host = Leave(priority);
        Assert.That(Cluster[1].Call("FLUSHALL"), Is.EqualTo("OK"));
        Cluster.Converge();

        foreach (SimulatedNode node in Cluster.Nodes)
        {
            Assert.That(Describe(Sentinel(node.Id, host)), Is.EqualTo(Ineligible));
            Assert.That(Describe(Sentinel(node.Id, OldReplica)), Is.EqualTo(view));
        }
    }

    [TestCase(100, "SLAVEOF NO ONE")]
    [TestCase(100, "SLAVEOF 10.0.0.2 6379")]
    [TestCase(0, "PUBLISH __sentinel__:hello 10.9.9.1,26379,aa,2,mymaster,10.0.0.3,6379,2")]
    [TestCase(0, "PUBLISH __sentinel__:hello 10.9.9.1,26379,aa,2,mymaster,outside.example,7000,2")]
    public void ASentinelThatChoosesAMember_SeesTheLeaderAsAMasterAgain(int priority, string line)
    {
        SimulatedClient sentinel = Sentinel(1, Leave(priority));
        Cluster[1].Call("CONFIG SET replica-announce-ip outside.example replica-announce-port 7000");

        sentinel.Call(line);

        Assert.That(Describe(sentinel), Is.EqualTo(Master));
    }

    [Test]
    public void ASentinelWithAnOutdatedPriority_CannotPromoteANode([Values] bool hasLeft)
    {
        string host = hasLeft ? Leave(priority: 0) : Follow().Host;
        Cluster[1].Call("CONFIG SET replica-priority 0");
        SimulatedClient sentinel = Sentinel(1, host);

        Assert.That(sentinel.Pipeline("MULTI", "SLAVEOF NO ONE", "EXEC")[2], Does.StartWith("-EXECABORT"));

        Assert.That(Describe(sentinel), Does.StartWith("slave 0"));
    }

    [TestCase("SET stray 1")]
    [TestCase("SLAVEOF NO ONE")]
    public void ARestartedNode_ThatHasMissedAFence_DoesNotBreakIt(string line)
    {
        Cluster[2].Crash();
        Cluster[1].Connect().Pipeline("CONFIG SET replica-priority 0", "REPLICAOF migrate-abort 0");
        Cluster.Network.Partition(2);
        Cluster[2].Start();
        Cluster.RunUntil(() => Cluster[2].IsLoaded);
        SimulatedClient client = Cluster[2].Connect();

        client.Pipeline("CLIENT SETNAME sentinel-0a1b2c3d-cmd", "MULTI", line);
        Cluster.Network.Heal();
        Cluster.Converge();

        Assert.That(client.Call("EXEC"), Does.StartWith("-"));
        Assert.That(Cluster[1].Call("EXISTS stray"), Is.EqualTo("0"));
        Assert.That(Cluster[1].Call("SET late 1"), Does.StartWith("-READONLY"));
    }

    [Test]
    public void OnlyTheSentinelsOwnMaster_MakesTheClusterEligible_ByFollowingIt()
    {
        string host = Leave(priority: 100);
        SimulatedClient sentinel = Sentinel(1, host);

        Replicate(OldReplica);
        Assert.That(Describe(sentinel), Is.EqualTo(Ineligible));

        Replicate(host);
        Assert.That(Describe(sentinel), Is.EqualTo(Eligible));

        void Replicate(string from)
        {
            SimulatedClient replica = Cluster[1].Connect();
            replica.Call($"REPLCONF ip-address {from} listening-port {SimulatedNode.Port}");
            replica.PauseReading();
            replica.Send("PSYNC ? -1");
            Poll("the replica", () => Cluster[1].Call("INFO").Contains($"ip={from},", StringComparison.Ordinal));
        }
    }

    [Test]
    public void AClusterThatFollowsAgain_IsEligibleAgain()
    {
        SimulatedClient sentinel = Sentinel(1, Leave(priority: 100));

        Follow();

        Assert.That(Describe(sentinel), Is.EqualTo(Eligible));
    }

    [TestCase(GroupVersion.AbandonedCopies, Ineligible)]
    [TestCase(GroupVersion.AbandonedCopies - 1, Eligible)] // as any follower, because such a group stores nothing
    public void AClusterThatLeavesBeforeItHasACopy_IsIneligibleToo_AlsoAfterASnapshot(int version, string view)
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Options = Options, VersionLimit = version });
        Cluster[1].Connect().Pipeline($"REPLICAOF {OldReplica} 6379", "REPLICAOF NO ONE");
        Cluster.Converge();
        Cluster[2].Compact();
        Cluster[2].Restart();
        Cluster.Converge();

        Assert.That(Describe(Sentinel(2)), Is.EqualTo(view));
        Assert.That(Field(Cluster[2], "raft_promoted_from"), Is.Empty);
    }

    [Test]
    public void AClusterThatHasNeverFollowed_IsAMaster_WhateverItsPriority()
    {
        Cluster[1].Call("CONFIG SET replica-priority 0");
        Assert.That(Describe(Sentinel(1, OldReplica)), Is.EqualTo(Master));
    }

    /// <summary>The role, the priority, and whether the node is announced.</summary>
    private static string Describe(SimulatedClient client) => string.Join(' ',
        from line in client.Call("INFO replication").Split("\r\n")
        where line.Split(':')[0] is "role" or "slave_priority" or "replica_announced"
        select line.Split(':')[1]);

    /// <summary>Returns the host of the Redis.</summary>
    private string Leave(int priority)
    {
        string host = Follow().Host;
        Assert.That(Cluster.Leader.Call($"CONFIG SET replica-priority {priority}"), Is.EqualTo("OK"));
        Assert.That(Cluster.Leader.Call("REPLICAOF NO ONE"), Is.EqualTo("OK"));
        Cluster.Converge();
        return host;
    }

    /// <summary>A Sentinel's connection, on which it has named a master, if one is given.</summary>
    private SimulatedClient Sentinel(int node, string? master = null)
    {
        SimulatedClient sentinel = Cluster[node].Connect();
        sentinel.Call("CLIENT SETNAME sentinel-0a1b2c3d-cmd");
        if (master is not null)
            sentinel.Call($"PUBLISH __sentinel__:hello 10.9.9.1,26379,aa,1,mymaster,{master},{SimulatedNode.Port},1");

        return sentinel;
    }
}
