using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Engine.Commands;
using Redis.Server.Frontend.Requests;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>A follower answers a write before the leader knows of its commit, and no client can tell.</summary>
public sealed class FollowerCommitTests
{
    private const int OneWay = 20;

    [TestCase(3, "yes", 1)]
    [TestCase(3, "no", 2)]
    [TestCase(3, "lease", 2)]
    [TestCase(5, "yes", 2)]
    public void AWriteAtAFollower_TakesItsRoundTrips(int nodes, string quorumReads, int roundTrips)
    {
        using SimulatedCluster cluster = StartApart(nodes, quorumReads);
        SimulatedClient client = cluster.Followers[0].Connect();
        TimeSpan began = cluster.Now;

        Assert.That(client.Call("INCR c"), Is.EqualTo("1"));

        Assert.That((cluster.Now - began).TotalMilliseconds / (2 * OneWay), Is.InRange(roundTrips, roundTrips + 0.25));
    }

    [Test]
    public void AReadAtAnyNode_SeesTheWriteAfterOneRoundTrip([Range(1, 3)] int reader)
    {
        using SimulatedCluster cluster = StartApart();
        CommitAtFollower(cluster, "SET k v");
        TimeSpan began = cluster.Now;

        Assert.That(cluster[reader].Call("GET k"), Is.EqualTo("v"));

        Assert.That((cluster.Now - began).TotalMilliseconds, Is.LessThan(2.5 * OneWay));
    }

    [Test]
    public void AReadAtTheOtherFollower_SeesTheWriteWhileTheAcknowledgementIsLate()
    {
        using SimulatedCluster cluster = StartApart();
        (SimulatedNode leader, SimulatedNode other) = (cluster.Leader, cluster.Followers[1]);
        cluster.Network.Delay(cluster.Followers[0].Id, leader.Id, TimeSpan.FromMilliseconds(10 * OneWay));
        other.SyncDelay = TimeSpan.FromMilliseconds(20 * OneWay);
        CommitAtFollower(cluster, "SET k v");

        Assert.That(other.Call("GET k"), Is.EqualTo("v"));
    }

    [Test]
    public void AWriteThatNoFollowerHasSynced_DelaysNoRead([Range(1, 3)] int reader, [Values] bool isLinkNarrow)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(
            new ClusterSettings { LinkDelay = TimeSpan.FromMilliseconds(OneWay), LongAppendBytes = 100_000 });
        cluster[1].Call("SET small 1");
        for (int follower = 2; follower <= 3; follower++)
        {
            cluster.Network.Throttle(1, follower, isLinkNarrow ? 500_000 : 0);
            cluster[follower].SyncDelay = TimeSpan.FromMilliseconds(isLinkNarrow ? 0 : 900);
        }

        SimulatedClient writer = cluster[2].Connect();
        writer.Send(new Request("SET", "large", new string('v', isLinkNarrow ? 1_500_000 : 1)));
        cluster.RunUntil(() => cluster[1].Server.Host.Group.MayTrailFollower);
        TimeSpan began = cluster.Now;

        Assert.That(cluster[reader].Call("MGET small large"), Is.EqualTo("[1, nil]"));
        Assert.That((cluster.Now - began).TotalMilliseconds, Is.LessThan((reader == 1 ? 2.5 : 4.5) * OneWay));
        Assert.That(writer.Read(), Is.EqualTo("OK"));
    }

    [TestCase("--raft.election-timeout 1000")]
    [TestCase("--raft.quorum-reads yes")]
    public void ALeadersLease_EndsBeforeFollowersWithOtherOptionsElect(string ofFollowers)
    {
        using SimulatedCluster cluster = new(new ClusterSettings { Options = "--raft.quorum-reads lease" });
        cluster[1].Options = "--raft.election-timeout 15000";
        cluster[2].Options = cluster[3].Options = ofFollowers;
        cluster.Form();
        cluster[1].Call("SET k old");
        cluster.Network.Partition(1);
        cluster.RunUntil(() => cluster.CurrentLeader != cluster[1]);
        Assert.That(cluster.Leader.Call("SET k new"), Is.EqualTo("OK"));

        Assert.That(cluster[1].Call("GET k"), Does.StartWith("-"));
    }

    [Test]
    public void ALeaderThatJustGaveUpQuorumReads_SeesTheWrite()
    {
        using SimulatedCluster cluster = StartApart();
        CommitAtFollower(cluster, "SET k v");
        cluster.Leader.Configure("raft.quorum-reads", "no");
        cluster.RunFor(1);

        Assert.That(cluster.Leader.Call("GET k"), Is.EqualTo("v"));
    }

    [TestCase("SAVE")]
    [TestCase("RAFT.DEBUG COMPACT")]
    public void ASaveAtTheLeader_ContainsTheWrite(string save)
    {
        using SimulatedCluster cluster = StartApart();
        CommitAtFollower(cluster, "SET k acknowledged");

        Assert.That(cluster.Leader.Call(save), Is.EqualTo("OK"));

        Assert.That(cluster.Leader.ReadSnapshot().AsSpan().IndexOf("acknowledged"u8), Is.Positive);
    }

    [Test]
    public void AShutdownOfTheLeader_SavesTheWrite()
    {
        using SimulatedCluster cluster = StartApart();
        SimulatedNode leader = cluster.Leader;
        CommitAtFollower(cluster, "SET k acknowledged");

        leader.Connect().Send("SHUTDOWN SAVE");
        cluster.RunFor(2000);

        Assert.That(leader.ReadSnapshot().AsSpan().IndexOf("acknowledged"u8), Is.Positive);
    }

    [TestCase("WAIT 2 100", "1")]
    [TestCase("WAITAOF 1 2 100", "[1, 1]")]
    public void AWaitAtTheLeader_CountsOnlyNodesWithTheWrite(string wait, string expected)
    {
        using SimulatedCluster cluster = StartApart();
        cluster.Network.Hold(cluster.Leader.Id, cluster.Followers[1].Id);
        CommitAtFollower(cluster, "SET k v");

        Assert.That(cluster.Leader.Call(wait), Is.EqualTo(expected));
    }

    [TestCase("WAIT 2 300", "1")]
    [TestCase("WAITAOF 1 2 300", "[1, 1]")]
    public void AWaitAtAFollower_DoesNotCountALeaderThatHasNotSynced(string wait, string expected)
    {
        using SimulatedCluster cluster = StartApart();
        SimulatedClient client = cluster.Followers[0].Connect();
        cluster.Leader.SyncDelay = TimeSpan.FromMilliseconds(900);
        client.Call("SET k v");

        Assert.That(client.Call(wait), Is.EqualTo(expected));
    }

    [Test]
    public void AWait_CountsAFollowerWithASlowLog_OnceItsSnapshotHasTheWrite()
    {
        using SimulatedCluster cluster = StartApart();
        SimulatedClient client = cluster.Followers[0].Connect();
        SimulatedNode slow = cluster.Followers[1];
        slow.SyncDelay = TimeSpan.FromSeconds(5);
        client.Call("SET k v");
        long index = cluster.Followers[0].AppliedIndex;
        cluster.RunUntil(() => slow.AppliedIndex >= index);

        slow.StallSnapshotWriting();
        slow.Call("BGSAVE");
        Assert.That(client.Call("WAITAOF 1 2 200"), Is.EqualTo("[1, 1]"));

        slow.StallSnapshotWriting(false);
        Assert.That(client.Call("WAITAOF 1 2 200"), Is.EqualTo("[1, 2]"));
        Assert.That(slow.OpenFiles!.Log!.Durable.Index, Is.LessThan(index));

        // Without its peers, the node can have the write only from its own disk.
        foreach (SimulatedNode node in cluster.Nodes)
            node.Crash(CrashKind.Lost);

        slow.Start();
        cluster.RunUntil(() => slow.IsLoaded);
        Assert.That(slow.AppliedIndex, Is.AtLeast(index));
    }

    [Test]
    public void TheLeadersKeyspaceSection_CountsTheWrite()
    {
        using SimulatedCluster cluster = StartApart();
        CommitAtFollower(cluster, "SET k v");

        Assert.That(cluster.Leader.Call("INFO keyspace"), Does.Contain("db0:keys=1"));
    }

    [Test]
    public void ALaggingFollower_CountsTheKeysOfASlot_WithTheWrite()
    {
        using SimulatedCluster cluster = StartApart();
        SimulatedClient client = cluster.Followers[1].Connect();
        Assert.That(client.Call("CLUSTER COUNTKEYSINSLOT 7629"), Is.EqualTo("0"));
        CommitAtFollower(cluster, "SET k v");

        Assert.That(client.Call("CLUSTER COUNTKEYSINSLOT 7629"), Is.EqualTo("1"));
    }

    [Test]
    public void TheCommandsThatSetUpAConnection_OrRunTheCluster_WaitForNoWrite()
    {
        string[] names = ["ping", "echo", "select", "auth", "hello", "quit", "role", "time", "command", "replconf"];
        Assert.That(
            Node.Commands.OfType<LocalCommand>()
                .Where(row => names.Contains(row.Name) || row.Name.StartsWith("raft.", StringComparison.Ordinal))
                .Where(row => !row.Has(CommandFlags.NoBarrier)).Select(row => row.Name),
            Is.EquivalentTo(["raft.debug", "raft.shardgroup"]));
    }

    [Test]
    public void AGroupThatAFollowerMadeWritable_AcceptsWritesAtAnyNode([Range(1, 3)] int node, [Values] bool inMulti)
    {
        using SimulatedCluster cluster = StartApart();
        Assert.That(cluster.Leader.Call("REPLICAOF 127.0.0.1 1"), Is.EqualTo("OK"));
        cluster.RunFor(500);
        Assert.That(cluster[node].Call("SET k v"), Does.Contain("READONLY"));
        CommitAtFollower(cluster, "REPLICAOF NO ONE");

        string[] requests = inMulti ? ["MULTI", "SET k v", "EXEC"] : ["SET k v"];

        Assert.That(cluster[node].Connect().Pipeline(requests)[^1], Is.EqualTo(inMulti ? "[OK]" : "OK"));
    }

    [TestCase("ACL SETUSER u on >secret", "AUTH u secret", "OK")]
    [TestCase("ACL SETUSER u", "ACL USERS", "[default, u]")]
    [TestCase("CONFIG SET hash-max-listpack-entries 7", "CONFIG GET hash-max-listpack-entries",
        "[hash-max-listpack-entries, 7]")]
    [TestCase("SCRIPT LOAD 'return 1'", "EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0", "1")]
    [TestCase("SUBSCRIBE news", "PUBSUB NUMSUB news", "[news, 1]")]
    [TestCase("SET k v", "DBSIZE", "1")]
    [TestCase("SET k v", "CLUSTER COUNTKEYSINSLOT 7629", "1")]
    [TestCase("SET k v", "CLUSTER GETKEYSINSLOT 7629 1", "[k]")]
    [TestCase("SCRIPT LOAD 'return 1'", "SCRIPT EXISTS e0e1f9fabfc9d4800c877a703b823ac0578ff8db", "[1]")]
    [TestCase("FUNCTION LOAD \"#!lua name=l\\nredis.register_function('f', function() return 1 end)\"",
        "FCALL f 0", "1")]
    [LongInGate(DefaultCases = 5)]
    public void TheLeader_KnowsWhatAFollowerHasAcknowledged(string write, string query, string expected)
    {
        using SimulatedCluster cluster = StartApart();

        // CONFIG SET takes two entries, and the other follower could acknowledge the second one first.
        cluster.Network.Delay(cluster.Leader.Id, cluster.Followers[1].Id, TimeSpan.FromMilliseconds(4 * OneWay));
        CommitAtFollower(cluster, write);

        Assert.That(cluster.Leader.Call(query), Is.EqualTo(expected));
    }

    [TestCase(true, "nil")]
    [TestCase(false, "[2]")]
    public void AWatchAtTheLeader_IsBrokenOnlyByALaterWrite(bool watchesFirst, string expected)
    {
        using SimulatedCluster cluster = StartApart();
        SimulatedClient client = cluster.Leader.Connect();
        if (watchesFirst)
            client.Call("WATCH k");

        CommitAtFollower(cluster, "SET k 1");
        client.Call("WATCH k");

        Assert.That(client.Pipeline("MULTI", "INCR k", "EXEC")[^1], Is.EqualTo(expected));
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void TheWrite_SurvivesAPowerCutAndTheLossOfAnyNode([Range(1, 3)] int lost)
    {
        using SimulatedCluster cluster = StartApart();
        cluster.Network.Hold(cluster.Leader.Id, cluster.Followers[1].Id);
        CommitAtFollower(cluster, "SET k v");

        foreach (SimulatedNode node in cluster.Nodes)
            node.Crash(CrashKind.Lost);

        foreach (SimulatedNode node in cluster.Nodes.Where(node => node.Id != lost))
            node.Start();

        Assert.That(cluster.Leader.Call("GET k"), Is.EqualTo("v"));
    }

    private static SimulatedCluster StartApart(int nodes = 3, string quorumReads = "yes")
    {
        SimulatedCluster cluster = SimulatedCluster.Start(
            new ClusterSettings { Nodes = nodes, Options = $"--raft.quorum-reads {quorumReads}" });
        cluster.RunFor(500);
        foreach (SimulatedNode from in cluster.Nodes)
        {
            foreach (SimulatedNode to in cluster.Nodes)
                cluster.Network.Delay(from.Id, to.Id, TimeSpan.FromMilliseconds(OneWay));
        }

        return cluster;
    }

    private static void CommitAtFollower(SimulatedCluster cluster, string write)
    {
        SimulatedNode follower = cluster.Followers[0];
        follower.Connect().Call(write);
        Assert.That(follower.AppliedIndex, Is.GreaterThan(cluster.Leader.AppliedIndex));
    }
}
