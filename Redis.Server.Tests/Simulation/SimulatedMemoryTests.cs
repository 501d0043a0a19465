using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Tests.Simulation;

internal sealed class SimulatedMemoryTests
{
    private const long Small = 8 << 20;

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

    [Test]
    public void TheSmallestMember_SetsTheLimits_UntilItGrowsOrLeaves([Values] bool leaves)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Options = "--maxmemory 1gb" });
        cluster[3].Memory = Small;
        cluster[3].Restart();
        cluster.RunUntil(() => cluster[3].IsLoaded && cluster[1].Server.Context.Budget.Members.Smallest == Small);
        cluster.RunFor(300);

        Assert.That(cluster[1].Call("SETRANGE a 2000000 x"), Does.StartWith("-OOM"));
        Assert.That(cluster[1].Call("INFO memory"), Does.Contain($"maxmemory:{MemoryBudget.MaxMemoryFor(Small)}\r"));
        Assert.That(cluster[1].Warnings, Has.Some.Contains("maxmemory is lowered from 1024 MB to 1 MB"));

        // The limit holds while that member is down, through a snapshot, a restart and a change of leader.
        cluster[3].Crash();
        cluster[1].Compact();
        cluster[1].Restart();
        cluster.RunUntil(() => cluster[1].IsLoaded && cluster.CurrentLeader is not null);
        Assert.That(cluster[1].Call("SETRANGE a 2000000 x"), Does.StartWith("-OOM"));

        if (leaves)
        {
            Assert.That(cluster.Leader.Call("RAFT.NODE REMOVE 3"), Is.EqualTo("OK"));
        }
        else
        {
            cluster[3].Memory = 100 * Small;
            cluster[3].Start();
        }

        cluster.RunUntil(() => cluster[1].Server.Context.Budget.Members.Smallest > Small);
        Assert.That(cluster[1].Call("SETRANGE a 2000000 x"), Is.EqualTo("2000001"));
    }

    [Test]
    public void TheHardLimit_BeginsWithTheEntryThatRaisesTheVersion()
    {
        using SimulatedCluster cluster = new(new ClusterSettings()) { VersionLimit = GroupVersion.MemoryBudget - 1 };
        foreach (SimulatedNode node in cluster.Nodes)
            node.Memory = Small;
        cluster.Form();
        Assert.That(cluster[2].Call("SETRANGE old 2000000 x"), Is.EqualTo("2000001"));

        cluster.VersionLimit = GroupVersion.MemoryBudget;
        cluster.RunUntil(() => cluster[2].Server.Context.Version == GroupVersion.MemoryBudget);
        Assert.That(cluster[2].Server.Context.Budget.Members.Smallest, Is.EqualTo(Small));
        cluster[2].Restart();
        cluster.RunUntil(() => cluster[2].IsLoaded);

        Assert.That(cluster[2].Connect().Pipeline("STRLEN old", "SET a 1", "DEL old")
            .Select(reply => reply.Split(' ')[0]), Is.EqualTo(new[] { "2000001", "-OOM", "1" }));
        Assert.That(cluster[2].Call("SET a 1"), Is.EqualTo("OK"));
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
}
