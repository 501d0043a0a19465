using System.Runtime.Versioning;
using NUnit.Framework;

namespace Redis.Server.Tests.Deployment;

/// <summary>
/// The program published for Windows, under Wine, which enforces Windows's rules for open files. The Wine target
/// publishes the program and runs this.
/// </summary>
[Category("Long")]
[Platform("Linux")]
[SupportedOSPlatform("linux")]
internal sealed class WineTests
{
    [Test]
    public async Task ACluster_TakesSnapshots_CatchesUpAFollower_RemovesANode_AndRunsAScript()
    {
        await using WinePrefix wine = await WinePrefix.CreateAsync();
        using TestCluster cluster = new(TestCluster.ProductTiming) { Program = wine.Server };
        try
        {
            await cluster.AddAsync(3);
            await cluster.FormAsync();
            Assert.That(await cluster.Nodes[0].AskAsync("INFO", "server"), Does.Contain("Windows"));
            for (int round = 1; round <= 3; round++)
                await IncrementAndSnapshotAsync(cluster, round);

            await CatchUpBySnapshotAsync(cluster);
            await RemoveAFollowerAsync(cluster);
            TestNode leader = await cluster.LeaderAsync();
            const string script = "local ok = pcall(redis.call, 'LPOP', KEYS[1]) "
                + "return {tostring(ok), redis.call('INCR', KEYS[1])}";
            Assert.That(await leader.AskAsync("EVAL", script, "1", "counter"), Is.EqualTo("[$false, :5]"));
            await cluster.AssertAlikeAsync();
        }
        catch
        {
            cluster.Report();
            throw;
        }
    }

    private static async Task IncrementAndSnapshotAsync(TestCluster cluster, int expected)
    {
        Assert.That(await (await cluster.LeaderAsync()).AskAsync("INCR", "counter"), Is.EqualTo($":{expected}"));
        await cluster.SettledAsync();
        foreach (TestNode node in cluster.Running)
            Assert.That(await node.AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
    }

    /// <summary>The follower has a snapshot of its own open, which the leader's replaces.</summary>
    private static async Task CatchUpBySnapshotAsync(TestCluster cluster)
    {
        TestNode follower = await cluster.FollowerAsync();
        follower.Process.Kill();
        await IncrementAndSnapshotAsync(cluster, 4);
        follower.Start();
        await follower.ReadyAsync();
        await cluster.AssertAlikeAsync();
        Assert.That((await follower.InfoAsync()).Number("raft_snapshots_received"), Is.EqualTo(1));
        foreach (TestNode node in cluster.Nodes)
        {
            Assert.That(Directory.GetFiles(node.Directory, "dump.rdb*").Select(Path.GetFileName),
                Is.EqualTo(new[] { "dump.rdb" }), "replaced snapshots are deleted");
        }
    }

    private static async Task RemoveAFollowerAsync(TestCluster cluster)
    {
        TestNode leader = await cluster.LeaderAsync(), removed = await cluster.FollowerAsync();
        long id = (await removed.InfoAsync()).NodeId;
        Assert.That(await leader.AskAsync("RAFT.NODE", "REMOVE", $"{id}"), Is.EqualTo("+OK"));
        Assert.That(await removed.Process.ExitAsync(), Is.Zero);
        Assert.That(Directory.GetFiles(removed.Directory).Select(Path.GetFileName), Is.EqualTo(new[] { "raft.lock" }));
        Assert.That(Directory.GetFiles(Path.Combine(removed.Directory, $"removed-node-{id}")).Select(Path.GetFileName),
            Does.Contain("raft.meta").And.Contain("dump.rdb"));
    }
}
