using NUnit.Framework;

namespace Redis.Server.Tests.Modules.Sentinel;

/// <summary>sentinel-anonymous opens the discovery of the leader, and nothing else.</summary>
[Category("Long")]
internal sealed class AnonymousSentinelTests
{
    [Test]
    public async Task AClientWithoutThePassword_FindsTheLeader_OnlyIfAllowed([Values] bool isAllowed)
    {
        string[] option = isAllowed ? ["--sentinel-anonymous", "yes"] : [];
        using TestCluster cluster =
            await TestCluster.FormAsync(1, ["--sentinel-port", TestNode.SecondPortPlaceholder, .. option]);
        TestNode node = cluster.Nodes[0];
        Assert.That(await node.AskAsync("CONFIG", "SET", "requirepass", "secret"), Is.EqualTo("+OK"));
        using TestClient client = await TestClient.ConnectAsync(node.SecondPort);

        Assert.That(await node.AskAsync("SENTINEL", "MASTERS"), Does.StartWith("-NOAUTH"));
        foreach (string line in (string[])["ACL SETUSER default nopass", "ACL LIST", "CLIENT LIST", "CLIENT KILL ID 1"])
            Assert.That(await client.AskAsync(line.Split(' ')), Does.StartWith("-NOAUTH"), line);

        Assert.That(await client.AskAsync("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"),
            Does.StartWith(isAllowed ? $"[$127.0.0.1, ${node.Port}]" : "-NOAUTH"));
        foreach (string line in (string[])["HELLO 2", "CLIENT SETNAME app", "INFO", "ROLE", "SUBSCRIBE +switch-master"])
            Assert.That(await client.AskAsync(line.Split(' ')), Does.Match(isAllowed ? "^[^-]" : "^-NOAUTH"), line);
    }
}
