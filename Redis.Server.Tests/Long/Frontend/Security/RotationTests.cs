using NUnit.Framework;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>
/// As in the manual, all passwords, certificates and the authority are rotated while clients write. Then the nodes
/// restart one at a time, one joins, and a backup is restored, all with the new options.
/// </summary>
[Category("Long")]
[Category("Nightly")]
internal sealed class RotationTests
{
    private static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(15);

    private readonly TestAuthority _old = new("old");
    private readonly TestAuthority _new = new("new");

    [OneTimeTearDown]
    public void Forget()
    {
        _old.Dispose();
        _new.Dispose();
    }

    [Test]
    public async Task Everything_IsRotatedUnderWrites_AndNoRetryingClientFails()
    {
        ClientProfile profile = new(_old, _old.Issue("client"), "first");
        using TestCluster cluster = new([
            .. TestCluster.ProductTiming,
            .. _old.ServerOptions("node"), "--tls-cluster", "yes", "--requirepass", "first",
            "--user", "nodes", "on", ">first", "-@all", "+raft.peer", "+raft.node", "+raft.nodeshutdown",
            "--raft.cluster-user", "nodes", "--raft.cluster-password", "first"])
        { Profile = profile };
        try
        {
            await cluster.AddAsync(3);
            await cluster.FormAsync();
            TestNode[] three = [.. cluster.Nodes];
            string[] renewed = [.. _new.ServerOptions("node"), "--requirepass", "second", "--raft.cluster-password",
                "second"];
            await using RetryingWriters clients = new(three, 4);
            await clients.ProgressAsync();

            profile = await RenewPasswordsAsync(cluster, profile);
            await clients.ProgressAsync();
            profile = await RenewAuthorityAsync(cluster, profile);
            await clients.ProgressAsync();

            foreach (TestNode node in three)
            {
                await OkAsync(node, "RAFT.DEBUG", "COMPACT");
                await node.TerminateAsync();
                node.Start(renewed);
                await node.ReadyAsync();
                await cluster.SettledAsync();
            }

            TestNode fourth = (await cluster.AddAsync(1, profile, renewed))[0];
            await OkAsync(fourth, "RAFT.CLUSTER", "JOIN", three[0].Address);
            await cluster.SettledAsync();
            await clients.ProgressAsync();
            await clients.StopAsync();
            Assert.That(clients.Longest, Is.LessThan(MaxWait));

            await cluster.SettledAsync();
            await OkAsync(fourth, "RAFT.DEBUG", "COMPACT");
            await RestoreAsync(cluster, Path.Combine(fourth.Directory, "dump.rdb"), profile, renewed, clients.Written);
        }
        finally
        {
            cluster.ReportIfFailed();
        }
    }

    /// <summary>Each new password is added, then put in use, and then the old one is removed.</summary>
    private static async Task<ClientProfile> RenewPasswordsAsync(TestCluster cluster, ClientProfile profile)
    {
        await OkAsync(await cluster.LeaderAsync(), "ACL", "SETUSER", "default", ">second");
        await OkAsync(await cluster.LeaderAsync(), "ACL", "SETUSER", "nodes", ">second");
        await cluster.SettledAsync();
        ClientProfile renewed = Enter(cluster, profile with { Login = ["second"] });
        foreach (TestNode node in cluster.Nodes)
            await OkAsync(node, "CONFIG", "SET", "raft.cluster-password", "second");
        await OkAsync(await cluster.LeaderAsync(), "ACL", "SETUSER", "default", "<first");
        await OkAsync(await cluster.LeaderAsync(), "ACL", "SETUSER", "nodes", "<first");
        return renewed;
    }

    /// <summary>Trust both authorities, switch all certificates to the new one, then trust only the new one.</summary>
    private async Task<ClientProfile> RenewAuthorityAsync(TestCluster cluster, ClientProfile profile)
    {
        string both = Path.Combine(cluster.Nodes[0].Directory, "both.crt");
        await File.WriteAllTextAsync(both,
            await File.ReadAllTextAsync(_old.CaFile) + await File.ReadAllTextAsync(_new.CaFile));
        foreach (TestNode node in cluster.Nodes)
            await OkAsync(node, "CONFIG", "SET", "tls-ca-cert-file", both);
        Enter(cluster, profile with { NextAuthority = _new });
        (string cert, string key) = _new.IssueFiles("renewed");
        foreach (TestNode node in cluster.Nodes)
            await OkAsync(node, "CONFIG", "SET", "tls-cert-file", cert, "tls-key-file", key);
        ClientProfile renewed = Enter(cluster, new ClientProfile(_new, _new.Issue("client"), profile.Login));
        foreach (TestNode node in cluster.Nodes)
            await OkAsync(node, "CONFIG", "SET", "tls-ca-cert-file", _new.CaFile);
        return renewed;
    }

    private static async Task RestoreAsync(TestCluster cluster, string backup, ClientProfile profile, string[] options,
        IEnumerable<(string Key, string Value)> written)
    {
        IReadOnlyList<TestNode> two = await cluster.AddAsync(2, profile, options);
        await two[0].TerminateAsync();
        File.Copy(backup, Path.Combine(two[0].Directory, "dump.rdb"));
        two[0].Start();
        await two[0].ReadyAsync();
        await OkAsync(two[0], "RAFT.CLUSTER", "INIT");
        await OkAsync(two[1], "RAFT.CLUSTER", "JOIN", two[0].Address);
        foreach ((string key, string value) in written)
        {
            await Eventually.TrueAsync($"{key} to be restored as {value}",
                async () => await two[0].AskAsync("GET", key) == $"${value}");
        }
    }

    private static ClientProfile Enter(TestCluster cluster, ClientProfile profile)
    {
        foreach (TestNode node in cluster.Nodes)
            node.Profile = profile;
        return profile;
    }

    private static async Task OkAsync(TestNode node, params string[] words) =>
        Assert.That(await node.AskAsync(words), Does.StartWith("+OK"), string.Join(' ', words));
}
