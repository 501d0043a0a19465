using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Tests.Releases;

/// <summary>
/// All nodes are upgraded, and all return to the earlier release, one at a time and under writes. A release with a
/// lower group version needs raft.max-group-version for that. Each node restarts from a snapshot that the other release
/// has written while clients were blocked.
/// </summary>
[Category("Long")]
[TestFixture(Released.Previous, Released.PreviousGroupVersion, 1)]
[TestFixture(Released.Previous, Released.PreviousGroupVersion, 2, Category = "Nightly")]
internal sealed class RollbackTests(string release, int version, int groupCount)
{
    // A hash tag of each group's slots.
    private static readonly string[] Tags = ["{b}", "{a}"];
    private static readonly string[] Options = ["--enable-debug-command", "yes", "--once-retention", "86400"];

    private readonly Dictionary<TestCluster, WriteLoad> _loads = [];
    private readonly Dictionary<TestCluster, StreamWorkers> _workers = [];
    private string _backups = null!;
    private TestGroups _groups = null!;
    private string _earlier = null!;

    private string[] Limit => version < GroupVersion.Newest ? ["--raft.max-group-version", $"{version}"] : [];

    [SetUp]
    public async Task FormAsync()
    {
        _earlier = await ReleaseBuild.ServerAsync(release);
        _backups = Directory.CreateTempSubdirectory("rollback-").FullName;
        _groups = await TestGroups.FormAsync(_earlier, groupCount, 3,
        [
            .. TestCluster.ProductTiming, .. Options, "--raft.follower-proxy", "yes",
            "--backup-to", _backups, "--backup-archive-every", "1",
        ]);
        if (groupCount == 2)
            await _groups.AssignAsync("0 8191 1 0", "8192 16383 1 0");

        await StreamWorkers.AddUsersAsync(_groups);
        foreach ((TestCluster group, string tag) in _groups.Groups.Zip(Tags))
        {
            _loads[group] = new WriteLoad(group, writers: 1, keyPrefix: tag, RollingUpgrade.PaceMilliseconds);
            _workers[group] = new StreamWorkers(group, tag);
            await _workers[group].FillAsync();
        }
    }

    [TearDown]
    public async Task StopAsync()
    {
        _groups?.ReportIfFailed();
        foreach (WriteLoad load in _loads.Values)
            await load.DisposeAsync();

        _groups?.Dispose();
        if (Directory.Exists(_backups))
            Directory.Delete(_backups, recursive: true);
    }

    [Test]
    public async Task AnUpgradedCluster_ReturnsToTheEarlierRelease_AndIsUpgradedAgain()
    {
        await ReplaceAllAsync(program: null, Limit);
        foreach (TestCluster group in _groups.Groups)
        {
            await KillLeaderAndSendItASnapshotAsync(group, program: null, Limit);
            await AssertIntactAsync(group, version);
        }

        await _workers[_groups.Groups[0]].KeepBlockedAsync(stopping: null, AssertEarlierReleaseRestoresBackupsAsync);
        foreach (TestCluster group in _groups.Groups)
            await KillLeaderAndSendItASnapshotAsync(group, _earlier, []);

        await ReplaceAllAsync(_earlier, []);
        await ReplaceAllAsync(program: null, Limit);

        foreach (TestCluster group in _groups.Groups)
        {
            await AssertIntactAsync(group, version); // each group finalizes by itself
            await _workers[group].KeepBlockedAsync(stopping: null, () => FinalizeAsync(group));
            await AssertIntactAsync(group, GroupVersion.Newest);
        }
    }

    private async Task FinalizeAsync(TestCluster group)
    {
        foreach (TestNode node in group.Nodes)
            Assert.That(await node.AskAsync("CONFIG", "SET", "raft.max-group-version", "0"), Is.EqualTo("+OK"));

        await AssertIntactAsync(group, GroupVersion.Newest);
    }

    private async Task ReplaceAllAsync(string? program, string[] options)
    {
        foreach (TestCluster group in _groups.Groups)
        {
            foreach (TestNode node in group.Nodes)
            {
                await _workers[group].KeepBlockedAsync(node, async () =>
                {
                    await CompactAsync(node);
                    await RollingUpgrade.ReplaceAsync(group, _loads[group], node, program, options);
                });
            }

            await AssertIntactAsync(group, version);
        }
    }

    /// <summary>A node also takes snapshots by itself, and refuses another one meanwhile.</summary>
    private static async Task CompactAsync(TestNode node)
    {
        string reply = await Eventually.GetAsync($"{node.Address} to finish its own snapshot", async () =>
        {
            string attempt = await node.AskAsync("RAFT.DEBUG", "COMPACT");
            return attempt == "-ERR a snapshot is in progress already" ? null : attempt;
        });

        Assert.That(reply, Is.EqualTo("+OK"));
    }

    private async Task KillLeaderAndSendItASnapshotAsync(TestCluster group, string? program, string[] options)
    {
        TestNode killed = await group.LeaderAsync();
        await _workers[group].KeepBlockedAsync(killed, async () =>
        {
            killed.Process.Kill();
            await ArchiveFurtherWritesAsync(group); // a compaction keeps the entries that are not archived
            foreach (TestNode node in group.Running)
                await CompactAsync(node);

            killed.Program = program;
            killed.Start(options);
            await killed.ReadyAsync();
            await group.SettledAsync();
            Assert.That((await killed.InfoAsync()).Number("raft_snapshots_received"), Is.Positive);
        });
    }

    private async Task ArchiveFurtherWritesAsync(TestCluster group)
    {
        await _loads[group].ProgressAsync(50);
        TestNode leader = await group.LeaderAsync();
        long index = (await leader.InfoAsync()).Number("raft_commit_index");
        await Eventually.TrueAsync($"the archive to reach entry {index}",
            async () => (await leader.InfoAsync()).Number("raft_archived_index") >= index);
        await _loads[group].ProgressAsync(20);
    }

    private async Task AssertEarlierReleaseRestoresBackupsAsync()
    {
        using TestCluster target = new(Options) { Program = _earlier };
        IReadOnlyList<TestNode> nodes = await target.AddAsync(groupCount, "--raft.sharding", "yes");
        WriteLoad.Acknowledgements[] acknowledged = [.. _loads.Values.Select(load => load.Snapshot())];
        await Tool.RunAsync(ExitCode.Success, "backup", _groups[0].Address, "--to", _backups);
        await AssertRestoredAsync();

        // Only the archive of the log has these writes.
        await Task.WhenAll(_loads.Values.Select(load => load.ProgressAsync(20)));
        acknowledged = [.. _loads.Values.Select(load => load.Snapshot())];
        await Task.WhenAll(_groups.Groups.Select(ArchiveFurtherWritesAsync));
        nodes = await OrderByGroupIdAsync(nodes);
        await AssertRestoredAsync("--until", "latest", "--replace");

        async Task AssertRestoredAsync(params string[] options)
        {
            (int code, string output) = await ExternalProcess.RunAsync(
                new(_earlier, ["restore", .. nodes.Select(node => node.Address), "--from", _backups, .. options]),
                TimeSpan.FromMinutes(2));

            Assert.That(code, Is.Zero, output);
            for (int group = 0; group < groupCount; group++)
            {
                await acknowledged[group].AssertHeldByAsync(nodes[group]);
                await _workers[_groups.Groups[group]].AssertHeldByAsync(nodes[group]);
            }
        }
    }

    /// <summary>A restore fills new groups in the order of its arguments, and existing ones by id.</summary>
    private static async Task<TestNode[]> OrderByGroupIdAsync(IReadOnlyList<TestNode> nodes)
    {
        SortedList<string, TestNode> byId = new(StringComparer.Ordinal);
        foreach (TestNode node in nodes)
            byId.Add((await node.InfoAsync()).Field("raft_dbid"), node);

        return [.. byId.Values];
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
