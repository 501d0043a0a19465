using NUnit.Framework;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>
/// The password that nodes use to authenticate to each other is rotated as in the manual, while the user line in
/// the files keeps the old one. Nodes that are started, restored or joined afterwards must still connect.
/// </summary>
[Category("Long")]
internal sealed class NodePasswordTests() : FreshCluster(0)
{
    private const string Admin = "admin's secret";

    private static readonly string[] Rotated = ["--raft.cluster-password", "new"];

    [SetUp]
    public async Task StartAsync()
    {
        Cluster = await TestCluster.FormAsync(
            3,
            new ClientProfile(null, null, Admin),
            [.. TestCluster.ProductTiming, "--requirepass", Admin,
            "--user", "nodes", "on", ">old", "-@all", "+raft.peer", "+raft.node", "+raft.nodeshutdown",
            "--raft.cluster-user", "nodes", "--raft.cluster-password", "old"]);
    }

    [TestCase(false, TestName = "{m}FromTheLog")]
    [TestCase(true, TestName = "{m}FromASnapshot")]
    public async Task AllNodes_StartAgain(bool compacts)
    {
        await RotateAsync(withSnapshot: compacts);
        await Task.WhenAll(Cluster.Nodes.Select(node => node.TerminateAsync()));
        foreach (TestNode node in Cluster.Nodes)
            node.Start(Rotated);
        await Cluster.SettledAsync();
        Assert.That(await (await Cluster.LeaderAsync()).AskAsync("GET", "kept"), Is.EqualTo("$yes"));

        TestNode fourth = await Cluster.AddAsync(Rotated);
        Assert.That(await fourth.AskAsync("RAFT.CLUSTER", "JOIN", Cluster.Nodes[0].Address), Is.EqualTo("+OK"));
        await Cluster.SettledAsync();
    }

    [Test]
    public async Task ABackupFromBefore_IsRestored_AndTheOthersJoin()
    {
        TestNode leader = await Cluster.LeaderAsync();
        // the cluster's own, with the old password
        Assert.That(await leader.AskAsync("ACL", "SETUSER", "nodes", "on"), Is.EqualTo("+OK"));
        Assert.That(await leader.AskAsync("SET", "kept", "yes"), Is.EqualTo("+OK"));
        Assert.That(await leader.AskAsync("RAFT.DEBUG", "COMPACT"), Does.StartWith("+OK"));
        byte[] backup = await File.ReadAllBytesAsync(Path.Combine(leader.Directory, "dump.rdb"));
        await RotateAsync(withSnapshot: false);
        await Task.WhenAll(Cluster.Nodes.Select(node => node.TerminateAsync()));
        foreach (TestNode node in Cluster.Nodes)
        {
            Directory.Delete(node.Directory, recursive: true);
            Directory.CreateDirectory(node.Directory);
        }

        await File.WriteAllBytesAsync(Path.Combine(Cluster.Nodes[0].Directory, "dump.rdb"), backup);
        foreach (TestNode node in Cluster.Nodes)
        {
            node.Start(Rotated);
            await node.ReadyAsync();
        }

        await Cluster.FormAsync();
        Assert.That(await (await Cluster.LeaderAsync()).AskAsync("GET", "kept"), Is.EqualTo("$yes"));
    }

    [Test]
    public async Task ANodeWithAnOldFile_ReportsIt_AndConnectsWithTheNewPassword()
    {
        await RotateAsync(withSnapshot: false);
        TestNode fourth = await Cluster.AddAsync();
        string leader = (await Cluster.LeaderAsync()).Address;
        Assert.That(await fourth.AskAsync("RAFT.CLUSTER", "JOIN", leader), Does.Contain("WRONGPASS"));
        Assert.That(await fourth.AskAsync("CONFIG", "SET", "raft.cluster-password", "new"), Is.EqualTo("+OK"));
        Assert.That(await fourth.AskAsync("RAFT.CLUSTER", "JOIN", leader), Is.EqualTo("+OK"));
        await Cluster.SettledAsync();
    }

    [Test]
    public async Task TheNodesPassword_GrantsOnlyPeerAccess()
    {
        await RotateAsync(withSnapshot: false);
        await Task.WhenAll(Cluster.Nodes.Select(node => node.TerminateAsync()));
        TestNode alone = Cluster.Nodes[0];
        alone.Start(Rotated);
        await alone.ReadyAsync();
        using TestClient client = await TestClient.ConnectAsync(alone.Port);
        Assert.That(await client.AskAsync("AUTH", "nodes", ""), Does.StartWith("-WRONGPASS"));
        Assert.That(await client.AskAsync("AUTH", "default", "new"),
            Does.StartWith("-LOADING This node does not know that login"));
        Assert.That(await client.AskAsync("AUTH", "nodes", "new"), Is.EqualTo("+OK"));
        Assert.That(await client.AskAsync("GET", "kept"), Does.StartWith("-NOPERM"));
        Assert.That(await client.AskAsync("ACL", "LIST"), Does.StartWith("-NOPERM"));
        Assert.That(await client.AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("-NOPERM"));
    }

    /// <summary>Adds the new password, switches every node to it, then removes the old one.</summary>
    private async Task RotateAsync(bool withSnapshot)
    {
        TestNode leader = await Cluster.LeaderAsync();
        Assert.That(await leader.AskAsync("SET", "kept", "yes"), Is.EqualTo("+OK"));
        Assert.That(await leader.AskAsync("ACL", "SETUSER", "nodes", ">new"), Is.EqualTo("+OK"));
        foreach (TestNode node in Cluster.Nodes)
            Assert.That(await node.AskAsync("CONFIG", "SET", "raft.cluster-password", "new"), Is.EqualTo("+OK"));
        Assert.That(await leader.AskAsync("ACL", "SETUSER", "nodes", "<old"), Is.EqualTo("+OK"));
        await Cluster.SettledAsync();
        foreach (TestNode node in withSnapshot ? Cluster.Nodes : [])
            Assert.That(await node.AskAsync("RAFT.DEBUG", "COMPACT"), Does.StartWith("+OK"));
    }
}
