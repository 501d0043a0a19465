using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Modules.Sharding;

namespace Redis.Server.Tests.Releases;

/// <summary>
/// Two groups of release 0.2.0 are stopped, and started with this build. They keep their users, choose a coordinator
/// and move slots.
/// </summary>
[Category("Long")]
[Category("Nightly")]
internal sealed class GroupUpgradeTests
{
    private TestGroups _groups = null!;

    [SetUp]
    public async Task FormAsync() => _groups = await TestGroups.FormAsync(await ReleaseBuild.ServerAsync(Released.V020),
        2, 3, [.. TestCluster.ProductTiming, "--raft.shardgroup-update-interval", "500"]);

    [TearDown]
    public void Stop()
    {
        _groups?.ReportIfFailed();
        _groups?.Dispose();
    }

    [Test]
    public async Task GroupsThatAreUpgradedTogether_ChooseACoordinator()
    {
        await RebalanceAsync(weight: 1);
        await CheckAsync("before");
        await TestGroups.DoAsync(_groups.Groups[0], "ACL", "SETUSER", "deleted", "on");
        Assert.That(await (await TestGroups.LeaderAsync(_groups.Groups[1])).AskAsync("ACL", "DELUSER", "deleted"),
            Is.EqualTo(":1"));
        TestNode[] nodes = [.. _groups.Groups.SelectMany(group => group.Nodes)];
        foreach (TestNode node in nodes)
        {
            node.Process.Kill();
            node.Program = null;
        }

        Array.ForEach(nodes, node => node.Start());
        await Task.WhenAll(nodes.Select(node => node.ReadyAsync()));
        foreach (TestCluster group in _groups.Groups)
        {
            TestNode leader = await TestGroups.LeaderAsync(group);
            await Eventually.TrueAsync("a coordinator", async () =>
                await leader.AskAsync("RAFT.SHARDGROUP", "COORDINATOR") is ['[', '$', ..]);
            Assert.That(await leader.AskAsync("ACL", "USERS"),
                Does.Contain("before-0").And.Contain("before-1").And.Not.Contain("deleted"));
        }

        await CheckAsync("after");
        await RebalanceAsync(weight: 2);
    }

    /// <summary>Each group gets what the other is told, and sends clients to a node that leads.</summary>
    private async Task CheckAsync(string name)
    {
        for (int i = 0; i < 2; i++)
        {
            (TestCluster group, TestCluster other) = (_groups.Groups[i], _groups.Groups[1 - i]);
            await TestGroups.DoAsync(group, "ACL", "SETUSER", $"{name}-{i}", "on");
            await Eventually.TrueAsync($"{name}: the other group to have the user", async () =>
                (await (await TestGroups.LeaderAsync(other)).AskAsync("ACL", "GETUSER", $"{name}-{i}"))
                    .StartsWith('['));
            string key = i == 0 ? "key" : "key3";
            TestNode leader = await TestGroups.LeaderAsync(other);
            await Eventually.TrueAsync($"{name}: clients to be sent to the leader", async () =>
                (await (await TestGroups.LeaderAsync(group)).AskAsync("GET", key))
                    .EndsWith(leader.Address, StringComparison.Ordinal));
        }
    }

    private async Task RebalanceAsync(int weight)
    {
        using StringWriter output = new();
        int code = await Task.Run(() => Tool.Run("rebalance", [_groups[0].Address, _groups[1].Address, "--weight",
            $"{TestGroups.IdOf(0)[..8]}={weight}"], output));
        Assert.That(code, Is.EqualTo(ExitCode.Success), $"{output}");
    }
}
