using System.Net.Sockets;
using System.Text.RegularExpressions;
using NUnit.Framework;

namespace Redis.Server.Tests.Deployment;

/// <summary>docs/deploy/haproxy.cfg in front of three nodes.</summary>
[TestFixture]
[Category("Long")]
internal sealed class BalancerTests
{
    private const string Name = "haproxy";

    [Test]
    public async Task Clients_StayConnectedThroughASlowCommand_AndALeadersDeath()
    {
        using TestCluster cluster = await TestCluster.FormAsync(3);
        using HaProxy balancer = await HaProxy.StartAsync(cluster);
        int port = balancer.Port;

        // HAProxy initially sends connections to all nodes, round-robin.
        await Eventually.TrueAsync("all nodes to be ready", async () =>
            await WritesAsync(port) && await WritesAsync(port) && await WritesAsync(port));
        using TestClient waiting = await TestClient.ConnectAsync(port);
        await waiting.SendAsync(TestClient.Encode(new Request("BLPOP", "queue", "0")));
        using TestClient slow = await TestClient.ConnectAsync(port);
        Assert.That(await slow.AskAsync("RAFT.DEBUG", "EXEC", "DEBUG", "SLEEP", "1.5"), Is.EqualTo("+OK"));
        Assert.That(await slow.AskAsync("RPUSH", "queue", "job"), Is.EqualTo(":1"));
        Assert.That(ReplyText.Of(await waiting.ReadAsync()), Is.EqualTo("[$queue, $job]"));

        TestClient[] clients =
            await Task.WhenAll(Enumerable.Range(0, 9).Select(_ => TestClient.ConnectAsync(port)));
        (await cluster.LeaderAsync()).Process.Kill();
        int lost = (await Task.WhenAll(clients.Select(TryAsync))).Count(isServed => !isServed);
        Assert.That(lost, Is.LessThanOrEqualTo(4), "those of the node that died: a third");
        await Eventually.TrueAsync("no client to be sent to the dead", async () =>
            await WritesAsync(port) && await WritesAsync(port) && await WritesAsync(port));
    }

    [Category("Long")]
    [Test]
    public async Task ANodeThatIsCutOff_FailsTheCheck_OnceItsClientsWouldGetErrors()
    {
        string text = await File.ReadAllTextAsync(SourceTree.PathOf("docs", "deploy", $"{Name}.cfg"));
        string check = Regex.Match(text, "tcp-check expect .*rstring \"(.*)\"").Groups[1].Value;
        using TestCluster cluster =
            await TestCluster.FormAsync(2, [.. TestCluster.ProductTiming, "--raft.proxy-response-timeout", "600000"]);
        TestNode follower = await cluster.FollowerAsync();
        Task SaysAsync(string health) =>
            Eventually.TrueAsync(health, async () => await follower.AskAsync("RAFT.HEALTH") == health);
        await SaysAsync("+follower ready");
        (await cluster.LeaderAsync()).Process.Kill();
        await SaysAsync("+follower unready electing");
        Assert.That(await follower.AskAsync("RAFT.HEALTH"), Does.Match(check), "an election ends no connection");

        Assert.That(await follower.AskAsync("CONFIG", "SET", "raft.proxy-response-timeout", "100"), Is.EqualTo("+OK"));
        await SaysAsync("+follower starting electing");
        Assert.That(await follower.AskAsync("RAFT.HEALTH"), Does.Not.Match(check));
    }

    private static async Task<bool> WritesAsync(int port)
    {
        try
        {
            return await TryAsync(await TestClient.ConnectAsync(port));
        }
        catch (SocketException)
        {
            return false;
        }
    }

    private static async Task<bool> TryAsync(TestClient client)
    {
        try
        {
            return await client.AskAsync("SET", "a", "1") == "+OK";
        }
        catch (Exception exception) when (exception is IOException or SocketException)
        {
            return false;
        }
        finally
        {
            client.Dispose();
        }
    }
}
