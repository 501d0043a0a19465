using NUnit.Framework;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Cluster.Membership;

/// <summary>Which cluster a new node joins, and as which member.</summary>
[Category("Long")]
[TestFixture]
internal sealed class JoinTests() : FreshCluster(1, TestCluster.ProductTiming)
{
    private TestNode Leader => Cluster.Nodes[0];

    [Test]
    public async Task ALearnerRegisteredUnderAnotherName_JoinsAsThatLearner_AndBecomesReady()
    {
        TestNode node = await Cluster.AddAsync("--raft.id", "7");
        Assert.That(await Leader.AskAsync("RAFT.NODE", "ADD", "0", $"localhost:{node.Port}", "LEARNER"),
            Does.StartWith("[:2, "));
        Assert.That(await node.AskAsync("RAFT.CLUSTER", "JOIN", Leader.Address),
            Does.EndWith("is registered for learner 2: set raft.id to that, or to 0"));

        node.Process.Kill();
        node.Start("--raft.id", "0", "--raft.bootstrap", Leader.Address);
        await node.ReadyAsync();
        await Eventually.TrueAsync("the learner to be ready",
            async () => await node.AskAsync("RAFT.HEALTH") == "+follower ready");
        RaftInfo info = await node.InfoAsync();
        Assert.That((info.NodeId, info.IsLearner, info.Number("raft_num_nodes"), info.Number("raft_num_voting_nodes")),
            Is.EqualTo((2, true, 2, 1)));
    }

    [Test]
    public async Task ANode_JoinsOnlyAClusterWithItsName()
    {
        TestNode node = await Cluster.AddAsync();
        foreach ((string ofCluster, string ofNode) in ((string, string)[])[("", "a"), ("a", ""), ("a", "b")])
        {
            await NameAsync(Leader, ofCluster);
            await NameAsync(node, ofNode);
            Assert.That(await node.AskAsync("RAFT.CLUSTER", "JOIN", Leader.Address),
                Does.StartWith("-ERR").And.Contain("cluster name differs: raft.cluster-name is "));
        }

        Assert.That(await node.AskAsync("CONFIG", "SET", "raft.cluster-name", "a b"), Does.Contain("ASCII letters"));
        Assert.That((await Leader.InfoAsync()).Number("raft_num_nodes"), Is.EqualTo(1));
        await NameAsync(node, "a");
        Assert.That(await node.AskAsync("RAFT.CLUSTER", "JOIN", Leader.Address), Is.EqualTo("+OK"));
        Assert.That(Status(Leader), Does.Match(@"^cluster \w+ \(a\) "));
    }

    [Test]
    public async Task Bootstrap_SkipsAClusterWithAnotherName()
    {
        await NameAsync(Leader, "staging");
        TestNode production = await Cluster.AddAsync("--raft.cluster-name", "production");
        TestNode node = await Cluster.AddAsync(
            "--raft.cluster-name", "production", "--raft.bootstrap", $"{Leader.Address},{production.Address}");
        await node.PrintedAsync($"raft.cluster-name is 'staging' at {Leader.Address}, and 'production' on this node");

        string id = (await production.AskAsync("RAFT.CLUSTER", "INIT"))["+OK ".Length..];
        await Eventually.TrueAsync("it to join its own cluster",
            async () => (await node.InfoAsync()).Field("raft_dbid") == id);
    }

    [Test]
    public async Task AnEmptyClusterAtTheAddressOfAMember_IsReportedByStatus()
    {
        TestNode node = await Cluster.AddAsync();
        Assert.That(await node.AskAsync("RAFT.CLUSTER", "JOIN", Leader.Address), Is.EqualTo("+OK"));
        await Cluster.SettledAsync();
        Assert.That(Status(node), Does.Not.Contain("WARNING"));

        node.Process.Kill();
        Directory.Delete(node.Directory, recursive: true);
        node.Start();
        await node.ReadyAsync();
        Assert.That(await node.AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK"));
        string warning = $"The node at {Leader.Address} belongs to another cluster";
        await node.PrintedAsync(warning);
        Assert.That(Status(node), Does.Contain($"WARNING of node 1: {warning}"));
    }

    private static async Task NameAsync(TestNode node, string name) =>
        Assert.That(await node.AskAsync("CONFIG", "SET", "raft.cluster-name", name), Is.EqualTo("+OK"));

    private static string Status(TestNode node)
    {
        using StringWriter output = new();
        Tool.Run("status", [node.Address], output);
        return $"{output}";
    }
}
