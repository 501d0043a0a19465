using NUnit.Framework;
using Redis.Server.Engine;

namespace Redis.Server.Tests.Releases;

/// <summary>Requests with a token do nothing until every node can keep their answers.</summary>
[Category("Long")]
[TestFixture]
internal sealed class OnceUpgradeTests
{
    private TestCluster _cluster = null!;

    [SetUp]
    public async Task FormAsync()
    {
        string earlier = await ReleaseBuild.ServerAsync("9b962ff");
        _cluster = new TestCluster("--enable-debug-command", "yes") { Program = earlier };
        await _cluster.AddAsync(3);
        await _cluster.FormAsync();
    }

    [TearDown]
    public void Stop()
    {
        _cluster?.ReportIfFailed();
        _cluster?.Dispose();
    }

    [Test]
    public async Task AreRefused_UntilAllNodesAreUpgraded()
    {
        foreach (TestNode node in _cluster.Nodes)
        {
            await AssertRefusedAsync();
            await node.TerminateAsync();
            node.Program = null;
            node.Start();
            await node.ReadyAsync();
            await _cluster.SettledAsync();
        }

        await Eventually.TrueAsync("what only the new release knows", async () =>
            (await (await _cluster.LeaderAsync()).InfoAsync()).Number("raft_group_version") >= GroupVersion.Once);
        TestNode leader = await _cluster.LeaderAsync();
        for (int i = 0; i < 2; i++)
        {
            Assert.That(await leader.AskAsync("RAFT.ONCE", "one", "INCR", "count"), Is.EqualTo(":1"));
            Assert.That(await TransactAsync(leader), Is.EqualTo("[+OK, :2]"));
        }

        await _cluster.AssertAlikeAsync();
    }

    /// <summary>By a leader of either release, in both versions of RESP.</summary>
    private async Task AssertRefusedAsync()
    {
        for (int i = 0; i < 2; i++)
        {
            TestNode leader = await _cluster.LeaderAsync();
            using TestClient client = await leader.ConnectAsync();
            Assert.That(await client.AskAsync("RAFT.ONCE", "one", "INCR", "count"), Does.StartWith("-ERR "));
            Assert.That(await TransactAsync(leader), Does.StartWith("-E"));
            await client.AskAsync("HELLO", "3");
            Assert.That(await client.AskAsync("RAFT.ONCE", "one", "INCR", "count"), Does.StartWith("-ERR "));
            Assert.That(await client.AskAsync("EXISTS", "count"), Is.EqualTo(":0"));
            await client.AskAsync("RAFT.TRANSFER_LEADER");
            await _cluster.SettledAsync();
        }

        string[] digests = await Task.WhenAll(_cluster.Nodes.Select(node => node.DigestAsync()));
        Assert.That(digests.Distinct().Count(), Is.EqualTo(1));
    }

    private static async Task<string> TransactAsync(TestNode node)
    {
        using TestClient client = await node.ConnectAsync();
        await client.AskAsync("MULTI");
        await client.AskAsync("RAFT.ONCE", "two");
        await client.AskAsync("INCR", "count");
        return await client.AskAsync("EXEC");
    }
}
