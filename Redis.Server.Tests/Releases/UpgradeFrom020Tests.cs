using NUnit.Framework;
using Redis.Server.Engine;

namespace Redis.Server.Tests.Releases;

/// <summary>
/// A cluster of release 0.2.0 is upgraded under load. With either release as the leader, the requests whose entries
/// differ in group version 4 work at every node, and all nodes keep the same data.
/// </summary>
[Category("Long")]
[TestFixture]
internal sealed class UpgradeFrom020Tests() : RollingUpgrade("238df452")
{
    private int _round;

    [Test]
    public async Task NodesAreUpgradedOneByOne_AndBack_UnderLoad()
    {
        TestNode[] nodes = [.. Cluster.Nodes];
        await Eventually.TrueAsync("group version 3",
            async () => await VersionAsync(nodes[2]) == GroupVersion.ProposalIds);
        Assert.That(await nodes[0].AskAsync("ACL", "SETUSER", "ann", "on", ">pw", "~*", "+@all", "-flushall"),
            Is.EqualTo("+OK"));
        await using WriteLoad load = new(Cluster, writers: 2);
        await load.ProgressAsync(100);

        await ReplaceAsync(load, nodes[1], program: null);
        await UseEveryNodeAsync(load, leader: nodes[0]);
        await UseEveryNodeAsync(load, leader: nodes[1]);
        Assert.That(await VersionAsync(nodes[1]), Is.EqualTo(GroupVersion.ProposalIds));

        // The earlier release starts from a snapshot of this one.
        Assert.That(await nodes[1].AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
        await ReplaceAsync(load, nodes[1], Earlier);
        await AssertEqualAsync(load);

        foreach (TestNode node in nodes)
            await ReplaceAsync(load, node, program: null);

        foreach (TestNode node in nodes)
            await Eventually.TrueAsync("the new version", async () => await VersionAsync(node) == GroupVersion.Newest);

        await UseEveryNodeAsync(load, leader: nodes[0]);
        Assert.That(await nodes[2].AskAsync("RAFT.ONCE", "token 1", "INCR", "once 1"), Is.EqualTo(":1"),
            "an answer that was stored before the upgrade");
    }

    private async Task UseEveryNodeAsync(WriteLoad load, TestNode leader)
    {
        await Eventually.TrueAsync($"{leader.Address} to lead", async () =>
        {
            TestNode current = await Cluster.LeaderAsync();
            if (current != leader)
                await current.AskAsync("RAFT.TRANSFER_LEADER", $"{(await leader.InfoAsync()).Number("raft_node_id")}");

            return current == leader;
        });
        foreach (TestNode node in Cluster.Nodes)
            await UseAsync(node, other: Cluster.Nodes.First(other => other != node));

        await AssertEqualAsync(load);
    }

    private async Task UseAsync(TestNode node, TestNode other)
    {
        int round = ++_round;
        Request[] transaction = [new("MULTI"), new("INCR", $"watched {round}"), new("EXEC")];
        using TestClient client = await node.ConnectAsync();
        Assert.That(await client.AskAsync("AUTH", "ann", "pw"), Is.EqualTo("+OK"));
        Assert.That(await client.AskAsync("FLUSHALL"), Does.StartWith("-NOPERM"));

        Assert.That(await client.AskAsync("WATCH", $"watched {round}"), Is.EqualTo("+OK"));
        Assert.That(await other.AskAsync("INCR", $"watched {round}"), Is.EqualTo(":1"));
        Assert.That(ReplyText.Of((await client.PipelineAsync(transaction))[^1]), Is.EqualTo("(nil)"));
        Assert.That(await client.AskAsync("WATCH", $"watched {round}"), Is.EqualTo("+OK"));
        Assert.That(ReplyText.Of((await client.PipelineAsync(transaction))[^1]), Is.EqualTo("[:2]"));

        string[] once = ["RAFT.ONCE", $"token {round}", "INCR", $"once {round}"];
        Assert.That(new[] { await node.AskAsync(once), await other.AskAsync(once) }, Has.All.EqualTo(":1"));

        Task<string> popping = client.AskAsync("BLPOP", $"jobs {round}", "0");
        await Eventually.TrueAsync("BLPOP to wait", async () =>
            (await node.AskAsync("INFO", "clients")).Contains("blocked_clients:1", StringComparison.Ordinal));
        await other.AskAsync("RPUSH", $"jobs {round}", "job");
        Assert.That(await popping, Is.EqualTo($"[$jobs {round}, $job]"));
    }
}
