using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Modules.Backups;
using Redis.Server.Modules.Sharding;
using Redis.Server.Tools;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>Backups of two groups while a slot is on its way from one to the other.</summary>
[Category("Long")]
[TestFixture]
internal sealed class MovingSlotsBackupTests
{
    // Of "key".
    private const string Slot = "12539";

    private TestGroups _groups = null!;
    private TestCluster _fresh = null!;

    private string Backups => _fresh.Root;

    [SetUp]
    public async Task FormAsync()
    {
        _groups = await TestGroups.FormAsync(2, 1, [.. TestCluster.ProductTiming, "--raft.scan-size", "10"]);
        _fresh = new TestCluster([.. TestCluster.ProductTiming, "--raft.sharding", "yes"]);
        await _groups.AssignAsync("100 16383 1 0", "0 99 1 0");
    }

    [TearDown]
    public void Stop()
    {
        _groups.ReportIfFailed();
        _fresh.ReportIfFailed();
        _groups.Dispose();
        _fresh.Dispose();
    }

    [TestCase(false, TestName = "AMoveThatWasLeft_IsEndedByARestore_ToNewNodes")]
    [TestCase(true, TestName = "AMoveThatWasLeft_IsEndedByARestore_ToTheSameNodes")]
    public async Task AMoveThatWasLeft_IsEndedByARestore(bool replaces)
    {
        await _groups[0].AskAsync("MSET", "{key}moved", "1", "{key}here", "1", "{key}changed", "1", "{key}deleted", "1");
        await BeginMoveAsync();
        Assert.That(await MigrateAsync("{key}moved"), Is.EqualTo("+OK"));

        // The other group gets copies of two keys that stay, and never hears what becomes of them.
        await _groups[0].AskAsync("CONFIG", "SET", "raft.migration-debug", "fail-unlock");
        Assert.That(await MigrateAsync("{key}changed", "{key}deleted"), Does.StartWith("-ERR"));
        await _groups[0].AskAsync("CONFIG", "SET", "raft.migration-debug", "none");
        Assert.That(await _groups[0].AskAsync("INCR", "{key}changed"), Is.EqualTo(":2"));
        Assert.That(await _groups[0].AskAsync("DEL", "{key}deleted"), Is.EqualTo(":1"));
        Assert.That(await _groups[1].AskAsync("DBSIZE"), Is.EqualTo(":3"));

        Assert.That(await BackUpAsync(), Does.Contain($"slots 0-99, taking over {Slot}, "));
        TestNode owner = _groups[1];
        if (replaces)
        {
            Assert.That(await ReshardAsync("--back"), Is.Zero);
            Assert.That(await Tool.RunAsync(ExitCode.Success, "restore", owner.Address, "--from", Backups, "--replace"),
                Does.Contain("1 slots have finished migrating"));
        }
        else
        {
            owner = await RestoreAsync();
        }

        Assert.That(await owner.AskAsync("MGET", "{key}moved", "{key}here", "{key}changed", "{key}deleted"),
            Is.EqualTo("[$1, $1, $2, (nil)]"));
        Assert.That(await owner.AskAsync("DBSIZE"), Is.EqualTo(":3"));
    }

    [Test]
    [Category("Nightly")]
    public async Task AMoveUnderWay_WaitsForTheFiles_AndGoesOn()
    {
        const int keys = 600;
        using (TestClient client = await _groups[0].ConnectAsync())
            await client.PipelineAsync([.. Enumerable.Range(0, keys).Select(key => new Request("SET", $"{{key}}{key}", "v"))]);

        // The group that gives keys away makes its file seconds later than the other: longer than one hold lasts.
        await _groups[0].AskAsync("CONFIG", "SET", "raft.snapshot-delay", "3");
        await _groups[0].AskAsync("BGSAVE");
        Task<int> moving = ReshardAsync("--slots", Slot, "--to", TestGroups.IdOf(1), "--keys-a-second", "100");
        await Eventually.TrueAsync("keys to arrive", async () => await _groups[1].AskAsync("DBSIZE") != ":0");
        Assert.That(await BackUpAsync(), Does.Contain($"taking over {Slot}, "));
        Assert.That(await moving, Is.Zero);
        Assert.That(await _groups[1].AskAsync("DBSIZE"), Is.EqualTo($":{keys}"));

        Assert.That(await (await RestoreAsync()).AskAsync("DBSIZE"), Is.EqualTo($":{keys}"));
    }

    [Test]
    public async Task AHold_EndsByItselfAndItsMarkTellsWhetherKeysHaveLeft()
    {
        await _groups[0].AskAsync("SET", "key", "1");
        await BeginMoveAsync();
        using SlotHold hold = NewHold();
        Assert.That(hold.TryBegin(), Is.Not.Null);
        Assert.That(hold.VerifyNothingMoved(), Is.True);

        await Eventually.TrueAsync("the hold to end", async () => await MigrateAsync("key") == "+OK");
        Assert.That(hold.VerifyNothingMoved(), Is.False);
    }

    [Test]
    public async Task KeysAtAGroupThatDoesNotAnswer_AreNotLeftOutInSilence()
    {
        await _groups.AssignAsync($"0 12538 1 0, {Slot} {Slot} 3 7, 12540 16383 1 0", $"{Slot} {Slot} 2 7");
        _groups[1].Process.Kill();
        using SlotHold hold = NewHold();
        Assert.That(hold.TryBegin(), Is.Null);
        Assert.That(hold.FailureReason, Does.Contain("does not reply").And.Contain("reshard --back"));
    }

    private SlotHold NewHold() => new(NodeAccess.Plain, ClusterMap.Discover(NodeAccess.Plain, [[_groups[0].Address]]));

    private Task BeginMoveAsync() =>
        _groups.AssignAsync($"100 12538 1 0, {Slot} {Slot} 3 7, 12540 16383 1 0", $"0 99 1 0, {Slot} {Slot} 2 7");

    private Task<string> MigrateAsync(params string[] keys) =>
        _groups[0].AskAsync(["MIGRATE", "", "", "", "", "", "KEYS", .. keys]);

    private Task<int> ReshardAsync(params string[] arguments) =>
        Task.Run(() => Tool.Run("reshard", [_groups[0].Address, .. arguments], TestContext.Out));

    private Task<string> BackUpAsync() => Tool.RunAsync(ExitCode.Success, "backup", _groups[0].Address, "--to", Backups);

    /// <summary>Restores to new nodes; answers the one that has taken the slot over.</summary>
    private async Task<TestNode> RestoreAsync()
    {
        IReadOnlyList<TestNode> nodes = await _fresh.AddAsync(2);
        Assert.That(await Tool.RunAsync(ExitCode.Success, "restore", nodes[0].Address, nodes[1].Address, "--from", Backups),
            Does.Contain("1 slots have finished migrating"));
        string[] groups = await Task.WhenAll(nodes.Select(node => node.AskAsync("RAFT.SHARDGROUP", "GET")));
        int owner = Array.FindIndex(groups, group => group.Contains($"[[:0, :99, :1], [:{Slot}, :{Slot}, :1]]", StringComparison.Ordinal));
        Assert.That(owner, Is.Not.Negative, string.Join('\n', groups));
        Assert.That(await nodes[1 - owner].AskAsync("DBSIZE"), Is.EqualTo(":0"));
        return nodes[owner];
    }
}
