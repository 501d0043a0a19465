using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.DataFiles;

/// <summary>A node has the same state whether it has imported it, loaded a snapshot or replayed the log.</summary>
public sealed class InitialStateTests
{
    private const string Join = "RAFT.CLUSTER JOIN 10.0.0.1:6379";

    private static readonly ClusterSettings ByHand = new() { Nodes = 0, Options = "--raft.digest-interval 0" };

    [Test]
    public void AnImport_ReachesNewMembers_AlthoughTheLogIsRetained()
    {
        byte[] file = CreateFile();
        using SimulatedCluster cluster = new(ByHand);
        SimulatedNode first = StartNode(cluster, file);
        first.Server.Host.Snapshots.RetainAfter = static () => 0;
        first.Call("RAFT.CLUSTER INIT");

        AddTwoMembers(cluster);

        AssertAllHaveTheData(cluster);
        Assert.That(cluster.Nodes.Select(node => node.Server.Host.Replica.Digests.DivergedAt), Has.All.Null);
    }

    [Test]
    public void AnImport_ThatIsInterruptedBeforeItsSnapshot_IsRepeated()
    {
        byte[] file = CreateFile();
        using SimulatedCluster cluster = new(ByHand);
        SimulatedNode first = StartNode(cluster, file);
        first.Configure("raft.snapshot-fail", "yes");
        Assert.That(first.Call("RAFT.CLUSTER INIT"), Does.Contain("could not be saved"));

        first.Restart(CrashKind.Lost);
        AddTwoMembers(cluster);

        AssertAllHaveTheData(cluster);
    }

    [Test]
    public void ASnapshotWithDataThatTheLogLacks_ReachesNewMembers_AfterARestart()
    {
        using SimulatedCluster cluster = StartWithUnloggedData();

        cluster[1].Restart();
        AddTwoMembers(cluster);

        AssertAllHaveTheData(cluster);
        Assert.That(cluster.Nodes.Select(node => node.Server.Host.Replica.Digests.DivergedAt), Has.All.Null);
    }

    [Test]
    public void NewMembersThatLackTheData_DoNotOutvoteTheFirst_ButReloadIt([Values] bool isLedByNewMember)
    {
        using SimulatedCluster cluster = StartWithUnloggedData();
        cluster[1].Configure("raft.snapshot-disable", "yes");
        AddTwoMembers(cluster);
        Assert.That(cluster.Nodes.Select(node => node.Server.Context.Databases.Count), Is.EqualTo((long[])[1, 0, 0]));

        cluster[1].Configure("raft.snapshot-disable", "no");
        if (isLedByNewMember)
        {
            cluster[1].Crash();
            Assert.That(cluster.Leader.Id, Is.Not.EqualTo(1));
            cluster[1].Start();
        }

        cluster.RunFor(20_000);

        AssertAllHaveTheData(cluster);
        Assert.That(cluster[1].Warnings, Has.None.Contains("differs from the majority's"));
    }

    [Test]
    public void TheFirstMember_UpgradedLast_RepairsThoseThatJoinedWithoutItsData()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(ByHand with { Nodes = 3 });
        cluster[1].Call("RAFT.DEBUG EXEC SET imported 1");
        cluster[1].Server.Host.Snapshots.RetainAfter = static () => 0;
        cluster[1].Compact();
        cluster[1].Crash();
        foreach (SimulatedNode node in cluster.Nodes.Reverse())
        {
            RestartUnconfirmed(node);
            cluster.RunFor(15_000);
        }

        AssertAllHaveTheData(cluster);
    }

    [Test]
    public void MembersOfAnEarlierRelease_OutvoteNobody_UntilAllHaveAgreed()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster[1].Call("RAFT.DEBUG EXEC SET imported 1");
        cluster[1].Compact();
        cluster.RunFor(100); // until the log no longer shows which member came first
        foreach (SimulatedNode node in cluster.Nodes)
            RestartUnconfirmed(node);

        cluster.RunFor(15_000);
        Assert.That(cluster[1].Call("RAFT.COMPARE"), Does.StartWith("[outcome, no-majority"));
        Assert.That(cluster[1].Call("GET imported"), Is.EqualTo("1"));

        cluster[1].Call("SET imported 1");
        AssertAllHaveTheData(cluster);
        cluster[1].Call("RAFT.DEBUG EXEC SET imported 2");
        Assert.That(cluster[2].Call("RAFT.COMPARE"), Does.StartWith("[outcome, minority-differs"));
        cluster.ComparesStatesAtEnd = false; // node 1 was made to differ, and has not reloaded yet
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void ValuesKeepTheirEncoding_InASnapshot_AcrossChangesOfOptions(
        [Values("restart", "install", "reload")] string path)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new() { Options = "--enable-debug-command yes" });
        string[] writes =
            ["RPUSH list{0} {1}", "HSET hash{0} {1} v", "SADD set{0} m{1}", "SADD ints{0} {1}", "ZADD zset{0} 1 {1}",
                "XADD stream{0} * f {1}"];
        int[] limits = [2, 300, 5];
        if (path == "install")
            cluster[3].Crash();

        foreach (int limit in limits)
        {
            Assert.That(cluster[1].Call($"CONFIG SET list-max-listpack-size {limit} hash-max-listpack-entries {limit} "
                + $"set-max-listpack-entries {limit} set-max-intset-entries {limit} zset-max-listpack-entries {limit} "
                + $"stream-node-max-entries {limit}"), Is.EqualTo("OK"));
            Write(limit, first: 0);
        }

        cluster.Converge();
        if (path == "reload")
        {
            Assert.That(cluster[3].Call("DEBUG RELOAD"), Is.EqualTo("OK"));
        }
        else
        {
            cluster[path == "install" ? 1 : 3].Compact();
            cluster[3].Restart();
            cluster.Converge();
        }

        Array.ForEach(limits, limit => Write(limit, first: 4));
        cluster[1].Call("EVAL \"for _, k in ipairs(redis.call('KEYS', '*')) do redis.call('SET', k, "
            + "redis.call('OBJECT', 'ENCODING', k) .. redis.call('DUMP', k)) end\" 0");

        Assert.That(cluster[3].Call("TYPE list2"), Is.EqualTo("string"));
        Assert.That(cluster[1].Call("RAFT.COMPARE"), Does.Contain("agreeing, [1, 2, 3]"));

        void Write(int limit, int first)
        {
            foreach (string write in writes)
            {
                for (int i = first; i < first + 4; i++)
                    cluster[1].Call(string.Format(System.Globalization.CultureInfo.InvariantCulture, write, limit, i));
            }
        }
    }

    private static void RestartUnconfirmed(SimulatedNode node)
    {
        node.Disk.Delete(node.Disk.Paths.Single(path => Path.GetFileName(path) == "raft.confirmed"));
        node.Restart();
    }

    private static byte[] CreateFile()
    {
        using SimulatedCluster cluster = StartWithUnloggedData();
        return cluster[1].ReadSnapshot();
    }

    /// <summary>What an import left in release 0.3.0: data in the snapshot, and the log from its first entry.</summary>
    private static SimulatedCluster StartWithUnloggedData()
    {
        SimulatedCluster cluster = new(ByHand);
        SimulatedNode first = StartNode(cluster);
        first.Call("RAFT.CLUSTER INIT");
        first.Call("RAFT.DEBUG EXEC SET imported 1");
        first.Server.Host.Snapshots.RetainAfter = static () => 0;
        first.Compact();
        return cluster;
    }

    private static SimulatedNode StartNode(SimulatedCluster cluster, byte[]? file = null)
    {
        SimulatedNode node = cluster.AddNode();
        node.ReplaceDisk(file);
        node.Start();
        cluster.RunFor(100);
        return node;
    }

    private static void AddTwoMembers(SimulatedCluster cluster)
    {
        cluster.RunFor(3000);
        StartNode(cluster).Call(Join);
        StartNode(cluster).Call(Join);
        cluster.RunUntil(() => cluster.Nodes.All(node => node.Voters == 3));
        cluster.RunFor(3000);
    }

    private static void AssertAllHaveTheData(SimulatedCluster cluster)
    {
        Assert.That(cluster.Nodes.Select(node => node.Call("GET imported")), Has.All.EqualTo("1"));
        Assert.That(cluster[1].Call("RAFT.COMPARE"), Does.StartWith("[outcome, equal"));
    }
}
