using NUnit.Framework;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Tests.Releases;

/// <summary>Releases before 0.3.0 form no cluster with this build, but their nodes can be upgraded together.</summary>
[Category("Long")]
[Category("Nightly")]
[TestFixture(Released.V010)]
[TestFixture(Released.V020)]
internal sealed class UpgradeTests(string release) : RollingUpgrade(release)
{
    [Test]
    public async Task ASingleUpgradedNode_IsRefusedWithAMessage_AndCanGoBack()
    {
        await using WriteLoad load = new(Cluster, writers: 2, paceMilliseconds: PaceMilliseconds);
        await load.ProgressAsync(100);
        TestNode node = await Cluster.FollowerAsync();
        await node.TerminateAsync();
        node.Program = null;
        node.Start();
        await node.PrintedAsync("upgrade one release at a time (up to 0.3.0 first), or stop all nodes");
        await load.ProgressAsync(100);

        await ReplaceAsync(Cluster, load, node, Earlier);
        await AssertEqualAsync(Cluster, load);
    }

    [Test]
    public async Task AMajorityThatIsUpgradedTogether_ServesAtEveryNode_AndTheRestFollows()
    {
        Assert.That(await (await Cluster.LeaderAsync()).AskAsync("SET", "count", "0"), Is.EqualTo("+OK"));
        await Cluster.SettledAsync();
        TestNode[] nodes = [.. Cluster.Nodes];
        foreach (TestNode node in nodes)
        {
            node.Process.Kill();
            node.Program = null;
        }

        nodes[0].Start();
        nodes[1].Start();
        await Task.WhenAll(LoadedAsync(nodes[0]), LoadedAsync(nodes[1]));
        Assert.That(await nodes[0].AskAsync("INCR", "count"), Is.EqualTo(":1"));
        Assert.That(await nodes[1].AskAsync("INCR", "count"), Is.EqualTo(":2"));
        Assert.That(await VersionAsync(nodes[1]), Is.EqualTo(GroupVersion.OldestPeer));

        nodes[2].Start();
        await nodes[2].ReadyAsync();
        await Eventually.TrueAsync("the new version", async () => await VersionAsync(nodes[2]) == GroupVersion.Newest);
        Assert.That(await nodes[2].AskAsync("INCR", "count"), Is.EqualTo(":3"));
    }

    private static async Task LoadedAsync(TestNode node)
    {
        await node.ReadyAsync();
        await Eventually.TrueAsync($"node {node.Address} to load its data",
            async () => !(await node.AskAsync("GET", "count")).StartsWith("-LOADING", StringComparison.Ordinal));
    }
}
