using NUnit.Framework;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>
/// Nodes with both a TLS and a plain-text port: a client is redirected to the kind of port that it uses, and a running
/// cluster can switch to TLS.
/// </summary>
[Category("Long")]
internal sealed class TlsPortTests() : FreshCluster(0)
{
    [Test]
    public async Task Clients_AreRedirectedToTheKindOfPortThatTheyUse()
    {
        using TestAuthority authority = new("ours");
        Cluster = await TestCluster.FormAsync(
            2,
            ["--tls-port", TestNode.SecondPortPlaceholder, "--raft.follower-proxy", "no",
                .. authority.ServerOptions("node")]);
        TestNode leader = await Cluster.LeaderAsync(), follower = await Cluster.FollowerAsync();
        using TestClient plain = await follower.ConnectAsync();
        using TestClient secure = await TestClient.ConnectAsync(
            follower.SecondPort, new ClientProfile(authority, authority.Issue("client")));
        foreach ((TestClient client, int port, int other) in
            new[] { (plain, leader.Port, follower.Port), (secure, leader.SecondPort, follower.SecondPort) })
        {
            Assert.That(await client.AskAsync("SET", "a", "1"), Does.Match($"^-MOVED \\d+ 127.0.0.1:{port}$"));
            Assert.That(await client.AskAsync("CLUSTER", "SLOTS"),
                Does.Contain($"$127.0.0.1, :{port}, ").And.Contain($"$127.0.0.1, :{other}, "));
            Assert.That(await client.AskAsync("CLUSTER", "NODES"),
                Does.Contain($" 127.0.0.1:{port}@").And.Contain($" 127.0.0.1:{other}@"));
            Assert.That(await client.AskAsync("CLUSTER", "SHARDS"),
                Does.Contain($"$port, :{leader.Port}, $tls-port, :{leader.SecondPort}, "));
            Assert.That(await client.AskAsync("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"),
                Is.EqualTo($"[$127.0.0.1, ${port}]"));
            Assert.That(await client.AskAsync("SENTINEL", "REPLICAS", "mymaster"),
                Does.Contain($"$127.0.0.1:{other}, ").And.Contain($"$master-port, ${port}, "));
            await client.AskAsync("SUBSCRIBE", "+switch-master");
        }

        Assert.That(await leader.AskAsync("RAFT.TRANSFER_LEADER"), Is.EqualTo("+OK"));
        Assert.That(ReplyText.Of(await plain.ReadAsync()),
            Does.EndWith($"$mymaster 127.0.0.1 {leader.Port} 127.0.0.1 {follower.Port}]"));
        Assert.That(ReplyText.Of(await secure.ReadAsync()),
            Does.EndWith($"$mymaster 127.0.0.1 {leader.SecondPort} 127.0.0.1 {follower.SecondPort}]"));
    }

    [Test]
    public async Task ANodeWithOnlyATlsPort_ServesAlone_AndNamesTheOptionThatAClusterNeeds()
    {
        using TestAuthority authority = new("ours");
        using TestCluster cluster = await TestCluster.FormAsync(
            1, new ClientProfile(authority, authority.Issue("client")), [.. authority.ServerOptions("node")]);

        Assert.That(await cluster.Nodes[0].AskAsync("SET", "a", "1"), Is.EqualTo("+OK"));
        await Eventually.TrueAsync("the warning", () =>
            Task.FromResult(cluster.Nodes[0].Output.Contains("need tls-cluster yes", StringComparison.Ordinal)));
    }

    /// <summary>The cluster keeps its port, so the clients of the second port must move back.</summary>
    [Test]
    public async Task ARunningCluster_ChangesOverToTls()
    {
        using TestAuthority authority = new("ours");
        ClientProfile secure = new(authority, authority.Issue("client"));
        Cluster = await TestCluster.FormAsync(3, TestCluster.ProductTiming);
        foreach (TestNode node in Cluster.Nodes)
        {
            string[] files = [.. authority.ServerOptions("node").Select(word => word.TrimStart('-'))];
            Assert.That(await node.AskAsync(["CONFIG", "SET", .. files, "tls-port", $"{node.SecondPort}"]),
                Is.EqualTo("+OK"));
        }

        TestNode leader = await Cluster.LeaderAsync();
        using TestClient early = await TestClient.ConnectAsync(leader.SecondPort, secure);
        Assert.That(await early.AskAsync("SET", "a", "1"), Is.EqualTo("+OK"));

        foreach (TestNode node in Cluster.Nodes)
        {
            Assert.That(await node.AskAsync("CONFIG", "SET", "port", "0", "tls-port", $"{node.Port}", "tls-cluster",
                "yes"), Is.EqualTo("+OK"));
            node.Profile = secure;
        }

        foreach (TestNode node in Cluster.Nodes)
        {
            await node.TerminateAsync();
            node.Start([.. authority.ServerOptions("node"), "--tls-cluster", "yes"]);
            await node.ReadyAsync();
            await Cluster.SettledAsync();
        }

        Assert.That(await (await Cluster.LeaderAsync()).AskAsync("GET", "a"), Is.EqualTo("$1"));
    }
}
