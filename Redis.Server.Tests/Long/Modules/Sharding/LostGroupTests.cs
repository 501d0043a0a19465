using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Modules.Sharding;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>What becomes of a group that was lost, moved or stopped, on groups of one node.</summary>
[Category("Long")]
internal sealed class LostGroupTests
{
    private TestGroups _groups = null!;

    private TestNode One => _groups[0];

    private TestNode Other => _groups[1];

    private string Backups => Directory.CreateDirectory(Path.Combine(One.Directory, "backups")).FullName;

    [SetUp]
    public async Task FormAsync()
    {
        _groups = await TestGroups.FormAsync(2, 1,
            [.. TestCluster.ProductTiming, "--raft.shardgroup-update-interval", "500"]);
        await RunAsync("rebalance", One.Address, Other.Address);
    }

    [TearDown]
    public void Stop()
    {
        _groups.ReportIfFailed();
        _groups.Dispose();
    }

    /// <summary>It has another id, and learns what has changed since the backup. Elsewhere it has to be named once.</summary>
    [Test]
    public async Task ARestoredGroup_TakesItsPlaceAgain([Values] bool isElsewhere)
    {
        Assert.That(await Other.AskAsync("SET", "key", "v"), Is.EqualTo("+OK"));
        Assert.That(await Other.AskAsync("ACL", "SETUSER", "bob", "on"), Is.EqualTo("+OK"));
        byte[] backup = await BackUpAsync(Other);
        await RunAsync("reshard", One.Address, "--slots", "16000-16383", "--to", One.Address);
        Assert.That(await One.AskAsync("ACL", "DELUSER", "bob"), Is.EqualTo(":1"));
        Assert.That(await Other.TerminateAsync(), Is.Zero);

        TestNode restored = await RestoreAsync(1, backup, isElsewhere ? Other.SecondPort : Other.Port);
        if (isElsewhere)
        {
            Assert.That(await restored.AskAsync("GET", "key"), Does.StartWith("-CLUSTERDOWN This shard group was restored"));
            Assert.That(await RunAsync("reshard", One.Address, restored.Address, "--slots", "0-0", "--to", One.Address),
                Does.Contain("8192 slots").Or.Contain("7808 slots"));
        }

        await Eventually.TrueAsync("it to know what has changed", async () =>
            (await restored.AskAsync("RAFT.SHARDGROUP", "GET")).Contains("[[:8192, :15999, :1]]", StringComparison.Ordinal)
                && await restored.AskAsync("ACL", "GETUSER", "bob") == "(nil)"
                && await restored.AskAsync("GET", "key") == "$v");
        Assert.That(await One.AskAsync("GET", "key"), Is.EqualTo($"-MOVED 12539 {restored.Address}"));
        Assert.That(await One.AskAsync("ACL", "SETUSER", "ann", "on"), Is.EqualTo("+OK"));
        Assert.That(await restored.AskAsync("ACL", "GETUSER", "ann"), Does.StartWith("["));
        Assert.That(await RunAsync("rebalance", restored.Address), Does.Contain("384 slots go from aaaaaaaa"));
    }

    /// <summary>Until it has heard, no group names the slots that came after its snapshot as its own.</summary>
    [Test]
    [Category("Nightly")]
    public async Task Programs_WaitUntilARestoredGroupHasHeardOfItsNewSlots()
    {
        byte[] backup = await BackUpAsync(Other);
        await RunAsync("reshard", One.Address, "--slots", "0-99", "--to", Other.Address);
        Assert.That(await Other.TerminateAsync(), Is.Zero);

        TestNode restored = await RestoreAsync(1, backup, Other.SecondPort);
        Assert.That(await restored.AskAsync("RAFT.SHARDGROUP", "HOLD"), Is.EqualTo($"-{ShardState.RestoredError}"));
        Assert.That(await RunAsync("reshard", One.Address, restored.Address, "--back"),
            Does.Contain("8092 slots").And.Contain("8292 slots"));
        Assert.That(await Tool.RunAsync(ExitCode.Success, "backup", One.Address, "--to", Backups),
            Does.Contain("slots 0-99 8192-16383"));
    }

    [Test]
    [Category("Nightly")]
    public async Task KeysThatHadLeftALostGroup_ComeBackAsTheyWereLast([Values] bool isSavedAmidMove)
    {
        Assert.That(await Other.AskAsync("MSET", "{key}gone", "old", "{key}here", "old"), Is.EqualTo("+OK"));
        byte[] before = await BackUpAsync(Other);
        await _groups.AssignAsync("0 8191 1 0, 12539 12539 2 7", "8192 12538 1 0, 12539 12539 3 7, 12540 16383 1 0");
        byte[] amid = await BackUpAsync(Other);
        Assert.That(await Other.AskAsync("MIGRATE", "", "", "", "", "", "KEYS", "{key}gone"), Is.EqualTo("+OK"));
        using (TestClient client = await One.ConnectAsync())
        {
            await client.CallAsync("ASKING");
            await client.CallAsync("SET", "{key}gone", "new");
        }

        Assert.That(await Other.TerminateAsync(), Is.Zero);
        TestNode restored = await RestoreAsync(1, isSavedAmidMove ? amid : before, Other.SecondPort);
        await RunAsync("reshard", One.Address, restored.Address, "--back");
        Assert.That(await restored.AskAsync("MGET", "{key}gone", "{key}here"), Is.EqualTo("[$new, $old]"));
    }

    [Test]
    [Category("Nightly")]
    public async Task KeysThatARestoreHasLeftBehind_DoNotComeBackWithTheNextOne()
    {
        Assert.That(await Other.AskAsync("SET", "key", "old"), Is.EqualTo("+OK"));
        byte[] first = await BackUpAsync(Other);
        await RunAsync("reshard", One.Address, "--slots", "12539-12539", "--to", One.Address);
        Assert.That(await One.AskAsync("DEL", "key"), Is.EqualTo(":1"));
        Assert.That(await Other.TerminateAsync(), Is.Zero);
        TestNode restored = await RestoreAsync(1, first, Other.Port);
        await Eventually.TrueAsync("it to know that the slot has gone",
            async () => await restored.AskAsync("GET", "key") == $"-MOVED 12539 {One.Address}");

        byte[] second = await BackUpAsync(restored);
        await RunAsync("reshard", One.Address, "--slots", "12539-12539", "--to", restored.Address);
        Assert.That(await restored.TerminateAsync(), Is.Zero);
        restored = await RestoreAsync(1, second, Other.Port);
        Assert.That(await Eventually.GetAsync("it to know that the slot is back",
            async () => await restored.AskAsync("GET", "key") is [not '-', ..] value ? value : null), Is.EqualTo("(nil)"));
    }

    [Test]
    public async Task AllGroups_CanBeRestored()
    {
        Assert.That(await One.AskAsync("SET", "key3", "v"), Is.EqualTo("+OK"));
        Assert.That(await Other.AskAsync("SET", "key", "v"), Is.EqualTo("+OK"));
        byte[][] backups = [await BackUpAsync(One), await BackUpAsync(Other)];
        Assert.That((await One.TerminateAsync(), await Other.TerminateAsync()), Is.EqualTo((0, 0)));
        TestNode one = await RestoreAsync(0, backups[0], One.Port);
        TestNode other = await RestoreAsync(1, backups[1], Other.Port);
        await Eventually.TrueAsync("both to serve their keys", async () =>
            await one.AskAsync("GET", "key3") == "$v" && await other.AskAsync("GET", "key") == "$v");
        Assert.That(await one.AskAsync("GET", "key"), Is.EqualTo($"-MOVED 12539 {other.Address}"));
    }

    [Test]
    [Category("Nightly")]
    public async Task ARestoreThatFails_LeavesTheSlotsWithTheirKeys()
    {
        Assert.That(await Other.AskAsync("SET", "key", "a value to be found"), Is.EqualTo("+OK"));
        await Tool.RunAsync(ExitCode.Success, "backup", One.Address, "--to", Backups);
        await RunAsync("reshard", One.Address, "--slots", "12539-12539", "--to", One.Address);
        string file = Directory.GetFiles(Backups).Single();
        byte[] archive = await File.ReadAllBytesAsync(file);
        archive[archive.AsSpan().IndexOf("a value to be found"u8)] ^= 1;
        await File.WriteAllBytesAsync(file, archive);

        await Tool.RunAsync(ExitCode.CommandFailed, "restore", One.Address, "--from", Backups, "--replace");
        Assert.That(await One.AskAsync("GET", "key"), Is.EqualTo("$a value to be found"));
    }

    [Test]
    [Category("Nightly")]
    public async Task AUserWhomARestoreHasRemoved_DoesNotComeBackWithAnOlderSnapshot()
    {
        await Tool.RunAsync(ExitCode.Success, "backup", One.Address, "--to", Backups);
        Assert.That(await One.AskAsync("ACL", "SETUSER", "bob", "on"), Is.EqualTo("+OK"));
        byte[] snapshot = await BackUpAsync(Other);
        await Tool.RunAsync(
            ExitCode.Success, "restore", One.Address, "--from", Backups, "--replace", "--restore-users");
        Assert.That(await Other.TerminateAsync(), Is.Zero);

        TestNode restored = await RestoreAsync(1, snapshot, Other.Port);
        await Eventually.TrueAsync("him to be gone", async () => await restored.AskAsync("GET", "key") == "(nil)"
            && await restored.AskAsync("ACL", "GETUSER", "bob") == "(nil)");
        Assert.That(await One.AskAsync("ACL", "GETUSER", "bob"), Is.EqualTo("(nil)"));
    }

    [Test]
    public async Task AGroup_IsFoundAtItsNewAddress()
    {
        Assert.That(await Other.TerminateAsync(), Is.Zero);
        TestNode moved = _groups.Groups[1].Open(Path.GetFileName(Other.Directory), Other.SecondPort);
        await Eventually.TrueAsync("the others to know it",
            async () => await One.AskAsync("GET", "key") == $"-MOVED 12539 {moved.Address}");
    }

    [Test]
    [Category("Nightly")]
    public async Task AGroupThatWasEmptiedAndStopped_IsForgotten()
    {
        await RunAsync("rebalance", One.Address, "--weight", $"{TestGroups.IdOf(1)[..8]}=0");
        Assert.That(await Other.TerminateAsync(), Is.Zero);
        Assert.That(await One.AskAsync("ACL", "SETUSER", "ann", "on"), Is.EqualTo("+OK"));
        Assert.That(await Tool.RunAsync(ExitCode.Success, "backup", One.Address, "--to", Backups),
            Does.Contain("slots 0-16383"));
        Assert.That(await RunAsync("rebalance", One.Address), Does.Contain("does not answer and has no slots"));
        Assert.That(await One.AskAsync("CLUSTER", "INFO"), Does.Contain("cluster_known_nodes:1"));
    }

    [Test]
    [Category("Nightly")]
    public async Task RebalanceJoinsDivergedGroupsOnlyOnceTheOperatorHasChosenOne()
    {
        Assert.That(await One.AskAsync("ACL", "SETUSER", "bob", "on"), Is.EqualTo("+OK"));
        foreach ((int group, string first, string last) in new[] { (0, "0", "8191"), (1, "8192", "16383") })
        {
            Assert.That(await _groups[group].AskAsync("RAFT.SHARDGROUP", "REPLACE", "1", TestGroups.IdOf(group),
                "1", "0", first, last, "1", "0"), Is.EqualTo("+OK"));
        }

        Assert.That(await One.AskAsync("ACL", "DELUSER", "bob"), Is.EqualTo(":1"));
        Assert.That(await Other.AskAsync("ACL", "SETUSER", "ann", "on"), Is.EqualTo("+OK"));
        Assert.That(await Tool.RunAsync(ExitCode.CommandFailed, "rebalance", One.Address, Other.Address),
            Does.Contain(Coordination.DivergedReason));

        Assert.That(await One.AskAsync("RAFT.SHARDGROUP", "TAKEOVER", Other.Address), Is.EqualTo("+OK"));
        await RunAsync("rebalance", One.Address, Other.Address);
        await Eventually.TrueAsync("the deletion to arrive",
            async () => await Other.AskAsync("ACL", "GETUSER", "bob") == "(nil)");
    }

    /// <summary>When it comes back it hears that the slots are not its own.</summary>
    [Test]
    public async Task Slots_ComeBackFromAGroupThatDied()
    {
        await _groups.AssignAsync("0 12538 1 0, 12539 12539 3 7, 12540 16383 1 0", "12539 12539 2 7");
        Assert.That(await One.AskAsync("SET", "key", "v"), Is.EqualTo($"-ASK 12539 {Other.Address}"));
        Other.Process.Kill();
        await Other.Process.ExitAsync();
        Assert.That(await RunAsync("reshard", One.Address, "--back"), Does.Contain("does not answer"));
        Assert.That(await One.AskAsync("SET", "key", "v"), Is.EqualTo("+OK"));

        Other.Start();
        await Other.ReadyAsync();
        await Eventually.TrueAsync("it to know", async () =>
            (await Other.AskAsync("RAFT.SHARDGROUP", "GET")).StartsWith($"[${TestGroups.IdOf(1)}, [], ", StringComparison.Ordinal));
    }

    private static async Task<byte[]> BackUpAsync(TestNode node)
    {
        Assert.That(await node.AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
        return await File.ReadAllBytesAsync(Path.Combine(node.Directory, "dump.rdb"));
    }

    private async Task<TestNode> RestoreAsync(int group, byte[] backup, int port)
    {
        TestNode restored = _groups.Groups[group].Place($"restored{_groups.Groups[group].Nodes.Count}", port);
        Directory.CreateDirectory(restored.Directory);
        await File.WriteAllBytesAsync(Path.Combine(restored.Directory, "dump.rdb"), backup);
        restored.Start();
        await restored.ReadyAsync();
        Assert.That(await restored.AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK "));
        return restored;
    }

    private static Task<string> RunAsync(string command, params string[] arguments) =>
        Tool.RunAsync(ExitCode.Success, command, arguments);
}
