using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Tests.Releases;

/// <summary>
/// All nodes are upgraded, and all return to the earlier release, one at a time and under writes. A release with a
/// lower group version needs raft.max-group-version for that.
/// </summary>
[Category("Long")]
[TestFixture("52c898eb", 9, 1)]
[TestFixture("52c898eb", 9, 2, Category = "Nightly")]
[TestFixture("8ba5686f", 9, 1, Category = "Nightly")]
[TestFixture("d11294ae", 8, 1, Category = "Nightly")]
[TestFixture("d11294ae", 8, 2, Category = "Nightly")]
internal sealed class RollbackTests(string release, int version, int groupCount)
{
    // A hash tag of each group's slots.
    private static readonly string[] Tags = ["{b}", "{a}"];

    private readonly Dictionary<TestCluster, WriteLoad> _loads = [];
    private TestGroups _groups = null!;
    private string _earlier = null!;

    private string[] Limit => version < GroupVersion.Newest ? ["--raft.max-group-version", $"{version}"] : [];

    [SetUp]
    public async Task FormAsync()
    {
        _earlier = await ReleaseBuild.ServerAsync(release);
        _groups = await TestGroups.FormAsync(_earlier, groupCount, 3,
            [.. TestCluster.ProductTiming, "--enable-debug-command", "yes", "--raft.follower-proxy", "yes"]);
        if (groupCount == 2)
            await _groups.AssignAsync("0 8191 1 0", "8192 16383 1 0");

        foreach ((TestCluster group, string tag) in _groups.Groups.Zip(Tags))
            _loads[group] = new WriteLoad(group, writers: 1, keyPrefix: tag, RollingUpgrade.PaceMilliseconds);
    }

    [TearDown]
    public async Task StopAsync()
    {
        _groups?.ReportIfFailed();
        foreach (WriteLoad load in _loads.Values)
            await load.DisposeAsync();

        _groups?.Dispose();
    }

    [Test]
    public async Task AnUpgradedCluster_ReturnsToTheEarlierRelease_AndIsUpgradedAgain()
    {
        await ReplaceAllAsync(program: null, Limit);
        foreach (TestCluster group in _groups.Groups)
        {
            await KillLeaderAndSendItASnapshotAsync(group);
            await AssertIntactAsync(group, version);
        }

        await AssertEarlierReleaseRestoresABackupAsync();
        await ReplaceAllAsync(_earlier, []);
        await ReplaceAllAsync(program: null, Limit);

        foreach (TestCluster group in _groups.Groups)
        {
            await AssertIntactAsync(group, version); // each group finalizes by itself
            foreach (TestNode node in group.Nodes)
                Assert.That(await node.AskAsync("CONFIG", "SET", "raft.max-group-version", "0"), Is.EqualTo("+OK"));

            await AssertIntactAsync(group, GroupVersion.Newest);
        }
    }

    private async Task ReplaceAllAsync(string? program, string[] options)
    {
        foreach (TestCluster group in _groups.Groups)
        {
            foreach (TestNode node in group.Nodes)
                await RollingUpgrade.ReplaceAsync(group, _loads[group], node, program, options);

            await AssertIntactAsync(group, version);
        }
    }

    private async Task KillLeaderAndSendItASnapshotAsync(TestCluster group)
    {
        TestNode killed = await group.LeaderAsync();
        killed.Process.Kill();
        await _loads[group].ProgressAsync(50);
        foreach (TestNode node in group.Nodes.Except([killed]))
            Assert.That(await node.AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));

        killed.Start(Limit);
        await killed.ReadyAsync();
    }

    private async Task AssertEarlierReleaseRestoresABackupAsync()
    {
        using TestCluster target = new("--enable-debug-command", "yes") { Program = _earlier };
        IReadOnlyList<TestNode> nodes = await target.AddAsync(groupCount, "--raft.sharding", "yes");
        string[] addresses = [.. nodes.Select(node => node.Address)];
        string backups = Directory.CreateDirectory(Path.Combine(target.Root, "backups")).FullName;
        WriteLoad.Acknowledgements[] acknowledged = [.. _loads.Values.Select(load => load.Snapshot())];
        await Tool.RunAsync(ExitCode.Success, "backup", _groups[0].Address, "--to", backups);

        (int code, string output) = await ExternalProcess.RunAsync(
            new(_earlier, ["restore", .. addresses, "--from", backups]), TimeSpan.FromMinutes(2));

        Assert.That(code, Is.Zero, output);
        foreach ((WriteLoad.Acknowledgements writes, TestNode node) in acknowledged.Zip(nodes))
            await writes.AssertHeldByAsync(node);
    }

    private async Task AssertIntactAsync(TestCluster group, int expectedVersion)
    {
        await _loads[group].ProgressAsync(100);
        await RollingUpgrade.AssertEqualAsync(group, _loads[group]);
        foreach (TestNode node in group.Nodes)
        {
            await Eventually.TrueAsync($"group version {expectedVersion} at {node.Address}",
                async () => await RollingUpgrade.VersionAsync(node) == expectedVersion);
        }
    }
}
