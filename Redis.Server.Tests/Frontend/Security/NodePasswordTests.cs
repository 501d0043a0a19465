using NUnit.Framework;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>
/// The password that nodes use to authenticate to each other is rotated as in docs/security.md, while the user line in
/// the files keeps the old one. Nodes that are started, restored or joined afterwards must still connect.
/// </summary>
[Category("Long")]
internal sealed class NodePasswordTests
{
    private const string Admin = "admin's secret";

    private static readonly string[] Rotated = ["--raft.cluster-password", "new"];

    private TestCluster _cluster = null!;

    [SetUp]
    public async Task StartAsync()
    {
        _cluster = await TestCluster.FormAsync(
            3,
            new ClientProfile(null, null, Admin),
            "--requirepass", Admin, "--user", "nodes", "on", ">old", "-@all", "+raft.peer", "+raft.node",
            "+raft.nodeshutdown",
            "--raft.cluster-user", "nodes", "--raft.cluster-password", "old");
    }

    [TearDown]
    public void Stop()
    {
        _cluster.ReportIfFailed();
        _cluster.Dispose();
    }

    [TestCase(false, TestName = "{m}FromTheLog")]
    [TestCase(true, TestName = "{m}FromASnapshot")]
    public async Task AllNodes_StartAgain(bool compacts)
    {
        await RotateAsync(withSnapshot: compacts);
        await Task.WhenAll(_cluster.Nodes.Select(node => node.TerminateAsync()));
        foreach (TestNode node in _cluster.Nodes)
            node.Start(Rotated);
        await _cluster.SettledAsync();
        Assert.That(await (await _cluster.LeaderAsync()).AskAsync("GET", "kept"), Is.EqualTo("$yes"));

        TestNode fourth = await _cluster.AddAsync(Rotated);
        Assert.That(await fourth.AskAsync("RAFT.CLUSTER", "JOIN", _cluster.Nodes[0].Address), Is.EqualTo("+OK"));
        await _cluster.SettledAsync();
    }

    [Test]
    public async Task ABackupFromBefore_IsRestored_AndTheOthersJoin()
    {
        TestNode leader = await _cluster.LeaderAsync();
        // the cluster's own, with the old password
        Assert.That(await leader.AskAsync("ACL", "SETUSER", "nodes", "on"), Is.EqualTo("+OK"));
        Assert.That(await leader.AskAsync("SET", "kept", "yes"), Is.EqualTo("+OK"));
        Assert.That(await leader.AskAsync("RAFT.DEBUG", "COMPACT"), Does.StartWith("+OK"));
        byte[] backup = await File.ReadAllBytesAsync(Path.Combine(leader.Directory, "dump.rdb"));
        await RotateAsync(withSnapshot: false);
        await Task.WhenAll(_cluster.Nodes.Select(node => node.TerminateAsync()));
        foreach (TestNode node in _cluster.Nodes)
        {
            Directory.Delete(node.Directory, recursive: true);
            Directory.CreateDirectory(node.Directory);
        }

        await File.WriteAllBytesAsync(Path.Combine(_cluster.Nodes[0].Directory, "dump.rdb"), backup);
        foreach (TestNode node in _cluster.Nodes)
        {
            node.Start(Rotated);
            await node.ReadyAsync();
        }

        await _cluster.FormAsync();
        Assert.That(await (await _cluster.LeaderAsync()).AskAsync("GET", "kept"), Is.EqualTo("$yes"));
    }

    [Test]
    public async Task ANodeWithAnOldFile_ReportsIt_AndConnectsWithTheNewPassword()
    {
        await RotateAsync(withSnapshot: false);
        TestNode fourth = await _cluster.AddAsync();
        string leader = (await _cluster.LeaderAsync()).Address;
        Assert.That(await fourth.AskAsync("RAFT.CLUSTER", "JOIN", leader), Does.Contain("WRONGPASS"));
        Assert.That(await fourth.AskAsync("CONFIG", "SET", "raft.cluster-password", "new"), Is.EqualTo("+OK"));
        Assert.That(await fourth.AskAsync("RAFT.CLUSTER", "JOIN", leader), Is.EqualTo("+OK"));
        await _cluster.SettledAsync();
    }

    [Test]
    public async Task TheNodesPassword_GrantsOnlyPeerAccess()
    {
        await RotateAsync(withSnapshot: false);
        await Task.WhenAll(_cluster.Nodes.Select(node => node.TerminateAsync()));
        TestNode alone = _cluster.Nodes[0];
        alone.Start(Rotated);
        await alone.ReadyAsync();
        using TestClient client = await TestClient.ConnectAsync(alone.Port);
        Assert.That(await client.AskAsync("AUTH", "nodes", ""), Does.StartWith("-WRONGPASS"));
        Assert.That(await client.AskAsync("AUTH", "default", "new"), Does.StartWith("-WRONGPASS"));
        Assert.That(await client.AskAsync("AUTH", "nodes", "new"), Is.EqualTo("+OK"));
        Assert.That(await client.AskAsync("GET", "kept"), Does.StartWith("-NOPERM"));
        Assert.That(await client.AskAsync("ACL", "LIST"), Does.StartWith("-NOPERM"));
        Assert.That(await client.AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("-NOPERM"));
    }

    /// <summary>Adds the new password, switches every node to it, then removes the old one.</summary>
    private async Task RotateAsync(bool withSnapshot)
    {
        TestNode leader = await _cluster.LeaderAsync();
        Assert.That(await leader.AskAsync("SET", "kept", "yes"), Is.EqualTo("+OK"));
        Assert.That(await leader.AskAsync("ACL", "SETUSER", "nodes", ">new"), Is.EqualTo("+OK"));
        foreach (TestNode node in _cluster.Nodes)
            Assert.That(await node.AskAsync("CONFIG", "SET", "raft.cluster-password", "new"), Is.EqualTo("+OK"));
        Assert.That(await leader.AskAsync("ACL", "SETUSER", "nodes", "<old"), Is.EqualTo("+OK"));
        await _cluster.SettledAsync();
        foreach (TestNode node in withSnapshot ? _cluster.Nodes : [])
            Assert.That(await node.AskAsync("RAFT.DEBUG", "COMPACT"), Does.StartWith("+OK"));
    }
}
