using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Tests.Releases;

/// <summary>
/// An earlier cluster is upgraded under load. With either release as the leader, the requests whose entries
/// differ between group versions work at every node, and all nodes keep the same data.
/// </summary>
[Category("Long")]
[TestFixture(Released.Previous, Released.PreviousGroupVersion)]
internal sealed class RollingUpgradeTests(string release, int version) : RollingUpgrade(release)
{
    private int _round;

    [Test]
    public async Task NodesAreUpgradedOneByOne_AndBack_UnderLoad()
    {
        TestNode[] nodes = [.. Cluster.Nodes];
        await Eventually.TrueAsync("the old version", async () => await VersionAsync(nodes[2]) == version);
        Assert.That(await nodes[0].AskAsync("ACL", "SETUSER", "ann", "on", ">pw", "~*", "+@all", "-flushall"),
            Is.EqualTo("+OK"));
        await using WriteLoad load = new(Cluster, writers: 2, paceMilliseconds: PaceMilliseconds);
        await using ApplicationLoad application = new(Cluster);
        await load.ProgressAsync(100);
        await application.ProgressAsync();

        await ReplaceAsync(Cluster, load, nodes[1], program: null);
        foreach (TestNode leader in nodes[..2])
        {
            await UseEveryNodeAsync(load, leader);
            await application.ProgressAsync();
            await RunGeneratedCommandsAsync(upgraded: nodes[1], earlier: nodes[2]);
            await AssertEqualAsync(Cluster, load);
        }

        Assert.That(await VersionAsync(nodes[1]), Is.EqualTo(version));

        // The earlier release starts from a snapshot of this one.
        Assert.That(await nodes[1].AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
        await ReplaceAsync(Cluster, load, nodes[1], Earlier);
        await AssertEqualAsync(Cluster, load);

        foreach (TestNode node in nodes)
        {
            await ReplaceAsync(Cluster, load, node, program: null);
            await application.ProgressAsync();
        }

        foreach (TestNode node in nodes)
            await Eventually.TrueAsync("the new version", async () => await VersionAsync(node) == GroupVersion.Newest);

        await UseEveryNodeAsync(load, leader: nodes[0]);
        Assert.That(await nodes[2].AskAsync("RAFT.ONCE", "token 1", "INCR", "once 1"), Is.EqualTo(":1"),
            "an answer that was stored before the upgrade");
        await application.ProgressAsync();
        await application.StopAsync();
        Assert.That(await nodes[0].AskAsync("EXISTS", "count"), Is.EqualTo(":0"), "no script ran in database 0");
    }

    /// <summary>An upgraded node may refuse only what a node of the earlier release refuses too.</summary>
    private async Task RunGeneratedCommandsAsync(TestNode upgraded, TestNode earlier)
    {
        using TestClient client = await upgraded.ConnectAsync(), reference = await earlier.ConnectAsync();
        Assert.That(await client.AskAsync("SELECT", "9"), Is.EqualTo("+OK"));
        Assert.That(await reference.AskAsync("SELECT", "9"), Is.EqualTo("+OK"));
        CommandTable table = new(Node.Commands);
        // Left out are commands that would wait, or touch the databases of the load.
        foreach (Request request in GeneratedCommands.Sequence(1000, (ulong)_round).Where(request =>
            request.Name is not ("flushall" or "swapdb" or "select")
            && table.Find(request.Args[0])?.Has(CommandFlags.Blocking) != true))
        {
            if (await client.PipelineAsync([request]) is [{ Kind: '-' } refusal])
                Assert.That((await reference.PipelineAsync([request]))[0].Kind, Is.EqualTo('-'), $"{request}: {refusal}");
        }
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

        await AssertEqualAsync(Cluster, load);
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
