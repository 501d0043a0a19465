using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Tests.Releases;

/// <summary>Releases 0.13.0 to 0.15.0 can hold a group at a version in which this release does not run.</summary>
[Category("Long")]
internal sealed class HeldGroupTests() : FreshCluster(0)
{
    private const string Limit = "--raft.max-group-version";

    [Test]
    public async Task AnUpgradedFollower_SaysWhatToDo_AndJoinsOnceThatIsDone()
    {
        await FormHeldAsync(Released.V0150, nodes: 3, GroupVersion.OldestPeer - 1);
        TestNode leader = await Cluster.LeaderAsync();
        TestNode node = await Cluster.FollowerAsync();
        await leader.AskAsync("SET", "count", "0");
        await node.TerminateAsync();
        node.Program = null;

        node.Start(Limit, "13");
        Assert.That(await node.Process.ExitAsync(), Is.EqualTo(ExitCode.BadOptions));
        Assert.That(node.Output, Does.Contain("lift the limit on all nodes"));

        node.Start();
        Assert.That(await node.Process.ExitAsync(), Is.EqualTo(ExitCode.DataDamaged));
        Assert.That(node.Output, Does.Contain("The group is at version 13").And.Contain("raft.max-group-version to 0"));
        Assert.That(await RollingUpgrade.VersionAsync(leader), Is.EqualTo(13));

        await RestartAsync(node, Cluster.Program);
        await leader.AskAsync("CONFIG", "SET", "raft.max-group-version", "0");
        await AwaitVersionAsync(node, GroupVersion.OldestPeer);
        await node.TerminateAsync();
        await RestartAsync(node, program: null);
        Assert.That(await node.AskAsync("INCR", "count"), Is.EqualTo(":1"));
    }

    [Test]
    public async Task ANewNode_SaysWhatToDo_AndLeavesTheGroupWithItsMajority()
    {
        await FormHeldAsync(Released.V0150, nodes: 1, GroupVersion.OldestPeer - 1);
        TestNode leader = Cluster.Nodes[0];
        TestNode node = Cluster.Place("new", LoopbackPorts.Next());
        await RestartAsync(node, program: null);

        Assert.That(await node.AskAsync("RAFT.CLUSTER", "JOIN", leader.Address), Is.EqualTo("+OK"));
        await node.Process.ExitAsync();

        Assert.That(node.Output, Does.Contain("The group is at version 13").And.Contain("was removed from cluster"));
        Assert.That(await leader.AskAsync("INCR", "count"), Is.EqualTo(":1"));
        Assert.That(await RollingUpgrade.VersionAsync(leader), Is.EqualTo(13));
    }

    [Test]
    public async Task TheProxy_AwaitsTheRaise_AndItsLogSaysWhy()
    {
        await FormHeldAsync(Released.V0140, nodes: 1, GroupVersion.Fences - 1);
        TestNode node = Cluster.Nodes[0];
        int port = LoopbackPorts.Next();
        using ServerProcess proxy = ServerProcess.Start("proxy", node.Address, "--port", $"{port}");
        await proxy.PrintedAsync("needs group version 13");
        using TestClient client = await TestClient.ConnectAsync(port);
        Task<string> reply = client.AskAsync("INCR", "n");
        Assert.That(await node.AskAsync("INCR", "n"), Is.EqualTo(":1"));

        await node.AskAsync("CONFIG", "SET", "raft.max-group-version", "0");

        Assert.That(await reply, Is.EqualTo(":2"));
    }

    [Test]
    public async Task AGroupThatCannotKeepItsUsers_IsRestoredOnlyWithTheFlag()
    {
        await FormHeldAsync(Released.V0140, nodes: 1, GroupVersion.KeptUsers - 1);
        TestNode node = Cluster.Nodes[0];
        using TemporaryDirectory backups = new();
        string[] restore = [node.Address, "--from", backups.Path, "--replace"];
        await node.AskAsync("ACL", "SETUSER", "former", "on", ">leaked");
        await Tool.RunAsync(ExitCode.Success, "backup", node.Address, "--to", backups.Path);
        await node.AskAsync("ACL", "DELUSER", "former");

        Assert.That(await Tool.RunAsync(ExitCode.CommandFailed, "restore", restore), Does.Contain("--restore-users"));
        Assert.That(await node.AskAsync("SET", "k", "v"), Is.EqualTo("+OK"));
        Assert.That(await node.AskAsync("ACL", "USERS"), Is.EqualTo("[$default]"));
        await Tool.RunAsync(ExitCode.Success, "restore", [.. restore, "--restore-users"]);
        Assert.That(await node.AskAsync("ACL", "USERS"), Is.EqualTo("[$default, $former]"));
    }

    [Test]
    public async Task AnUpgradedFollower_IsRefusedByAnOlderRelease_SaysWhatToDo_AndCanGoBack()
    {
        await FormHeldAsync(Released.V0140, nodes: 3, GroupVersion.OldestPeer - 1);
        TestNode leader = await Cluster.LeaderAsync();
        TestNode node = await Cluster.FollowerAsync();
        await node.TerminateAsync();
        node.Program = null;

        node.Start();
        await Eventually.TrueAsync("the step in the log", () => Task.FromResult(
            node.Output.Contains("upgrade to release 0.15.0 first, or stop all nodes", StringComparison.Ordinal)));
        Assert.That(await leader.AskAsync("INCR", "count"), Is.EqualTo(":1"));

        await node.TerminateAsync();
        await RestartAsync(node, Cluster.Program);
        await Cluster.SettledAsync();
        Assert.That(await node.AskAsync("INCR", "count"), Is.EqualTo(":2"));
    }

    [TestCase(Released.V0130, GroupVersion.ScriptMicroseconds - 1)]
    [TestCase(Released.V0130, GroupVersion.Fences - 1)]
    [TestCase(Released.V0140, GroupVersion.Fences - 1)]
    [TestCase(Released.V0140, GroupVersion.OldestPeer - 1)]
    [TestCase(Released.V0150, GroupVersion.OldestPeer - 1)]
    public async Task AMajorityThatIsUpgradedTogether_ServesAtEveryNode_AndTheRestFollows(string release, int version)
    {
        await FormHeldAsync(release, nodes: 3, version);
        IReadOnlyList<TestNode> nodes = Cluster.Nodes;
        await KillAllAsync();

        await Task.WhenAll(RestartAsync(nodes[0], program: null), RestartAsync(nodes[1], program: null));
        foreach (TestNode node in nodes.Take(2))
        {
            // By the old rules, TIME would end with three zeros.
            string time = await Eventually.GetAsync("the data to be loaded", async () =>
                await node.AskAsync("EVAL", "redis.call('incr', 'n') return redis.call('time')[2] % 1000", "0")
                    is var reply && reply.StartsWith("-LOADING", StringComparison.Ordinal) ? null : reply);
            Assert.That(time, Does.Match("^:[1-9]"));
            Assert.That(await RollingUpgrade.VersionAsync(node), Is.EqualTo(GroupVersion.OldestPeer),
                "the absent member may still run the previous release");
        }

        await RestartAsync(nodes[2], program: null);
        await AwaitVersionAsync(nodes[2], GroupVersion.Newest);
        Assert.That(await nodes[2].AskAsync("INCR", "n"), Is.EqualTo(":3"));
    }

    /// <summary>Below version 7, the nodes have not announced that option. Later, none may withdraw it.</summary>
    [Test]
    public async Task TheRaise_KeepsTheNumberOfDatabases(
        [Values(GroupVersion.StableOptions - 1, GroupVersion.Fences - 1)] int version)
    {
        await FormHeldAsync(Released.V0130, nodes: 3, version, "--databases", "32");
        Assert.That(await Cluster.Nodes[0].AskAsync("COPY", "none", "none", "DB", "31"), Is.EqualTo(":0"));
        await KillAllAsync();

        await Task.WhenAll(Cluster.Nodes.Select(node => RestartAsync(node, program: null, "--databases", "32")));
        await AwaitVersionAsync(Cluster.Nodes[0], GroupVersion.Newest);
        await Cluster.Nodes[0].AskAsync("CONFIG", "SET", "timeout", "600"); // follows the announcements in the log

        foreach (TestNode node in Cluster.Nodes)
            Assert.That(await node.AskAsync("COPY", "none", "none", "DB", "31"), Is.EqualTo(":0"));
    }

    [Test]
    [Category("Nightly")]
    public async Task AStreamOfHalfTheHeap_IsRepairedAtTheRaise()
    {
        const string fill =
            "local v = string.rep('x', 900) for i = 1, 3000 do redis.call('xadd', 's', '*', 'f', v) end";
        string[] hiding =
        [
            "XADD s 1-0 f v", "XADD s 9-0 f v", "XDEL s 9-0", "XSETID s 9-0 MAXDELETEDID 0-1", "XSETID s 1-0",
            "XADD s 2-0 f v",
        ];
        await FormHeldAsync(Released.V0130, nodes: 1, GroupVersion.WholeSnapshots - 1);
        TestNode node = Cluster.Nodes[0];
        foreach (string line in hiding)
            await node.AskAsync(line.Split(' '));
        for (int i = 0; i < 50; i++)
            await node.AskAsync("EVAL", fill, "0");
        await KillAllAsync();

        node.Program = null;
        node.Start(new Dictionary<string, string> { ["DOTNET_GCHeapHardLimit"] = "10000000" }); // 256 MB, in hex
        await node.ReadyAsync();
        await AwaitVersionAsync(node, GroupVersion.Newest);

        Assert.That(await node.AskAsync("XDEL", "s", "2-0"), Is.EqualTo(":1"));
        Assert.That(await node.AskAsync("XLEN", "s"), Is.EqualTo(":150001"));
    }

    private static Task AwaitVersionAsync(TestNode node, int version) =>
        Eventually.TrueAsync($"group version {version}", async () =>
            await node.InfoAsync() is { State: "up" } info && info.Number("raft_group_version") == version);

    private static async Task RestartAsync(TestNode node, string? program, params string[] options)
    {
        node.Program = program;
        node.Start(options);
        await node.ReadyAsync();
    }

    private async Task KillAllAsync()
    {
        await Cluster.SettledAsync();
        foreach (TestNode node in Cluster.Nodes)
            node.Process.Kill();
    }

    /// <summary>The limit and the options apply only to the nodes' first run.</summary>
    private async Task FormHeldAsync(string release, int nodes, int version, params string[] options)
    {
        string earlier = await ReleaseBuild.ServerAsync(release);
        Cluster = new TestCluster(TestCluster.ProductTiming) { Program = earlier };
        for (int id = 1; id <= nodes; id++)
            Cluster.Place($"node{id}", LoopbackPorts.Next());

        string[] arguments = [Limit, $"{version}", .. options];
        await Task.WhenAll(Cluster.Nodes.Select(node => RestartAsync(node, earlier, arguments)));
        await Cluster.FormAsync();
        await AwaitVersionAsync(Cluster.Nodes[^1], version);
    }
}
