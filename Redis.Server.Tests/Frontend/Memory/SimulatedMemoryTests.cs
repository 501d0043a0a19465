using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Memory;
using Redis.Server.Frontend.Memory;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Memory;

internal sealed class SimulatedMemoryTests
{
    private const long Small = 8 << 20;
    private const string Cache = "--maxmemory 1gb --maxmemory-policy allkeys-lru";

    [Test]
    public void EachWriteOfAPipeline_IsJudgedInLogOrder([Values(1, 2)] int node)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Options = "--maxmemory 250000" });
        cluster.RunFor(300);

        string[] replies = cluster[node].Connect().Pipeline(
            [.. Enumerable.Range(1, 5).Select(key => $"SETRANGE {key} 99999 x"), "DEL 1", "SET a 1"]);

        Assert.That(replies.Select(reply => reply.Split(' ')[0]),
            Is.EqualTo(new[] { "100000", "100000", "100000", "-OOM", "-OOM", "1", "OK" }));
    }

    [Test]
    public void AWriteAfterAnAcknowledgedDelete_IsAccepted_WhileTheLeaderLags()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Options = "--maxmemory 250000" });
        using SimulatedClient client = cluster[2].Connect();
        client.Call("SETRANGE large 300000 x");
        Assert.That(client.Call("SET small 1"), Does.StartWith("-OOM"));
        cluster.Converge();

        cluster[1].StallApply();
        Assert.That(client.Call("DEL large"), Is.EqualTo("1"));
        Assert.That(client.Call("SET small 1"), Is.EqualTo("OK"));
        Assert.That(client.Pipeline("SETRANGE large 300000 x", "DEL large", "SET small 2")[^1], Is.EqualTo("OK"));
    }

    [Test]
    public void AFullNode_AcceptsAWriteThatIsPipelinedAfterADelete([Values(1, 2)] int node)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Options = "--maxmemory 250000" });
        using SimulatedClient client = cluster[node].Connect();
        client.Call("SETRANGE large 300000 x");

        Assert.That(client.Pipeline("DEL large", "SET small 1"), Is.EqualTo(new[] { "1", "OK" }));
        client.Call("SETRANGE large 300000 x");
        Assert.That(client.Pipeline("DEL large", "MULTI", "SET small 2", "EXEC")[^1], Is.EqualTo("[OK]"));
    }

    [TestCase(1, "[OK, 1, 1")]
    [TestCase(2, "-EXECABORT")]
    public void ATransaction_IsChargedOnlyForTheTablesThatItCreates(int database, string reply)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Memory = Small });
        using SimulatedClient client = cluster[1].Connect();
        string[] Writes(char fill) => [.. Enumerable.Range(0, 400).Select(i => $"ZADD {i} 1 {new string(fill, 70)}")];
        client.Pipeline(["SELECT 1", .. Writes('a'), "SELECT 0"]);

        Assert.That(client.Pipeline(["MULTI", $"SELECT {database}", .. Writes('b'), "EXEC"])[^1],
            Does.StartWith(reply).And.Not.Contain(", -OOM"));
    }

    [Test]
    public void OneSmallMember_CostsNoKeyAndNoWrite_AlsoAsTheLeader(
        [Values("", "--maxmemory 1gb", Cache)] string options)
    {
        using SimulatedCluster cluster = StartWithData(3, options);
        Shrink(cluster, cluster[3]);
        Assert.That(cluster[1].Call("RAFT.TRANSFER_LEADER 3"), Is.EqualTo("OK"));
        AssertUnharmed(cluster);

        cluster[3].Crash();
        cluster[1].Compact();
        cluster[1].Restart();
        cluster.RunUntil(() => cluster[1].IsLoaded && cluster.CurrentLeader is not null);
        AssertUnharmed(cluster);
        Assert.That(cluster[1].Call("INFO raft"),
            Does.Contain("raft_memory_warning:node 3 has memory for 1 MB").And.Not.Contain("lowered"));
    }

    [Test]
    public void ASmallLeader_CostsNoKey_WhenItRaisesTheVersion()
    {
        using SimulatedCluster cluster = new(new ClusterSettings { Options = Cache });
        (cluster.VersionLimit, cluster[1].Memory) = (GroupVersion.Newest - 1, Small);
        cluster.Form();
        cluster[1].Call("SETRANGE data 2000000 x");

        cluster.VersionLimit = GroupVersion.Newest;
        AssertUnharmed(cluster);
        Assert.That(cluster[1].Server.Context.Budget.Members.Effective, Is.EqualTo(cluster.Settings.Memory));
    }

    [Test]
    public void AChangedLimit_IsInForceWhenConfigSetReplies([Values(1, 3)] int nodes)
    {
        const string script = "EVAL \"#!lua\\nreturn 1\" 0";
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = nodes });
        using SimulatedClient client = cluster[nodes].Connect();
        client.Call("SETRANGE large 300000 x");
        foreach ((int limit, string reply) in ((int, string)[])[(1, "-OOM"), (0, "1"), (1, "-OOM"), (900_000, "1")])
        {
            Assert.That(client.Call($"CONFIG SET maxmemory {limit}"), Is.EqualTo("OK"));
            Assert.That(cluster[nodes].Server.Context.Options.MaxMemory, Is.EqualTo(limit));
            Assert.That(client.Pipeline(script, "SETRANGE small 0 x"), Is.All.StartsWith(reply));
        }
    }

    [Test]
    public void ASnapshot_InventsNoMemory_ForMembersThatHaveNotAnnouncedTheirs([Values(1, 2)] int announced)
    {
        using LocalExecutor engine = new();
        GroupMemory running = new(engine.Context), loaded = new(engine.Context);
        int[] voters = [1, 2, 3];
        running.SetMembers(voters, voters);
        for (int node = 1; node <= announced; node++)
            running.Apply(GroupMemory.Encode(node, node * Small));

        RdbExtras snapshot = new();
        running.Save(snapshot);
        loaded.Restore(snapshot);
        loaded.SetMembers(voters, voters);

        Assert.That(loaded.ByNode, Is.EqualTo(running.ByNode));
    }

    [Test]
    public void ASmallMajority_LowersTheLimit_AndStatusSaysWhy()
    {
        using SimulatedCluster cluster = StartWithData(3, "--maxmemory 1gb");
        Shrink(cluster, cluster[2]);
        Shrink(cluster, cluster[3]);
        Assert.That(cluster[1].Call("SET a 1"), Does.StartWith("-OOM"));
        Assert.That(cluster[1].Call("INFO raft"), Does.Not.Contain("raft_memory_warning")
            .And.Contain("lowered from 1024 MB to 1 MB, because no majority of the voters has more than 8 MB"));

        // Learners do not count, and a change that does not lower the limit further is accepted.
        Assert.That(cluster[1].Call("RAFT.NODE ROLE 2 LEARNER"), Is.EqualTo("OK"));
        Assert.That(cluster[1].Call("RAFT.NODE ROLE 3 LEARNER"), Is.EqualTo("OK"));
        AssertUnharmed(cluster);
    }

    [TestCase("REMOVE 2", 0)]
    [TestCase("ROLE 2 LEARNER", 0)]
    [TestCase("ROLE 3 VOTER", 2)]
    [TestCase("REPLACE 2 3", 1)]
    public void AChangeOfVoters_IsRefused_OnlyWhileTheDataWouldNotFit(string change, int learners)
    {
        using SimulatedCluster cluster = StartWithData(3, Cache);
        Shrink(cluster, cluster[3]);
        for (int i = 0; i < learners; i++)
            Assert.That(cluster[1].Call($"RAFT.NODE ROLE {3 - i} LEARNER"), Is.EqualTo("OK"));

        Assert.That(cluster[1].Call($"RAFT.NODE {change}"), Does.Contain("would then have memory for only 1.00M"));
        AssertUnharmed(cluster);
        cluster[1].Call("DEL data");
        cluster.Converge();
        Assert.That(cluster[1].Call($"RAFT.NODE {change}"), Is.EqualTo("OK"));
    }

    [TestCase(1, Small, "would then have memory for only")]
    [TestCase(1, 4 * Small, "OK")]
    [TestCase(2, Small, "OK")]
    public void ASmallNode_Joins_UnlessTheLimitWouldFallBelowTheData(int nodes, long memory, string reply)
    {
        using SimulatedCluster cluster = StartWithData(nodes, Cache + " --raft.join-timeout 3000");
        SimulatedNode added = cluster.AddNode();
        (added.Memory, added.Arguments) = (memory, ["--raft.bootstrap", ""]);
        added.Start();
        cluster.RunUntil(() => added.IsUninitialized);

        Assert.That(added.Call($"RAFT.CLUSTER JOIN {cluster[1].Address}"), Does.Contain(reply));
        AssertUnharmed(cluster);
    }

    [Test]
    public void ASmallNode_IsReported_BeforeItHasCaughtUp()
    {
        using SimulatedCluster cluster = StartWithData(3, Cache);
        SimulatedNode added = cluster.AddNode();
        (added.Memory, added.Options) = (Small, "--raft.log-disable-apply yes");
        added.Start();
        cluster.RunFor(3000);

        Assert.That(added.AppliedIndex, Is.Zero);
        Assert.That(cluster[2].Call("INFO raft"), Does.Contain("raft_memory_warning:node 4 has memory for 1 MB"));
        AssertUnharmed(cluster);
    }

    [Test]
    public void AnEntryThatTheMembersCannotHold_DoesNotEnterTheLog()
    {
        using SimulatedCluster cluster = new(new ClusterSettings());
        foreach (SimulatedNode node in cluster.Nodes)
            node.Memory = Small;
        cluster.Form();
        cluster.RunFor(300);
        long last = cluster[1].LastIndex;

        Assert.That(cluster[2].Call($"SET a {new string('x', 3 << 20)}"), Does.StartWith("-OOM"));
        Assert.That(cluster[1].LastIndex, Is.EqualTo(last));
    }

    /// <summary>The data is twice what a small node holds.</summary>
    private static SimulatedCluster StartWithData(int nodes, string options)
    {
        SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = nodes, Options = options });
        cluster[1].Call("SETRANGE data 2000000 x");
        return cluster;
    }

    private static void Shrink(SimulatedCluster cluster, SimulatedNode node)
    {
        node.Memory = node.HeapLimit = Small;
        node.Restart();
        cluster.RunUntil(() => cluster[1].Server.Context.Budget.Members.ByNode[node.Id] == Small);
        cluster.RunFor(300);
    }

    private static void AssertUnharmed(SimulatedCluster cluster)
    {
        cluster.RunFor(1000);
        Assert.That(cluster.Leader.Connect().Pipeline("SET a 1", "EXISTS data"), Is.EqualTo(["OK", "1"]));
    }
}
