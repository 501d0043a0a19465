using System.Text;
using NUnit.Framework;
using Raft.Core;
using Redis.Server.Modules.Monitoring;
using Redis.Server.Tools.Metrics;

namespace Redis.Server.Tests.Modules.Monitoring;

/// <summary>GET /ready on metrics-port, by which a load balancer without a certificate judges a node.</summary>
internal sealed class ReadinessPathTests
{
    [TestCase(RaftRole.Leader, null, true, "200 leader ready")]
    [TestCase(RaftRole.Follower, null, true, "200 follower ready")]
    [TestCase(RaftRole.Candidate, "electing", true, "200 follower unready electing")]
    [TestCase(RaftRole.Candidate, "electing", false, "503 follower starting electing")]
    [TestCase(RaftRole.Leader, "held", false, "503 leader starting held")]
    [TestCase(null, "removed", true, "503 none unready removed")]
    [TestCase(null, "uninitialized", false, "503 none starting uninitialized")]
    public void TheStatus_FollowsTheVerdict(RaftRole? role, string? reason, bool wasReady, string expected)
    {
        (string status, HttpResource answer) = MetricsEndpoint.Verdict(new NodeReadiness(role, reason, wasReady));

        Assert.That($"{status[..3]} {Encoding.UTF8.GetString(answer.Body)}", Is.EqualTo(expected + "\n"));
    }

    [Test]
    [Category("Long")]
    public async Task WithoutALogin_ItFollowsANodeIntoItsCluster_AndIntoAnOutage()
    {
        string[] options = ["--metrics-port", TestNode.SecondPortPlaceholder, "--requirepass", "secret",
            "--raft.cluster-password", "secret"];
        using TestCluster cluster =
            new([.. TestCluster.ProductTiming, .. options]) { Profile = new ClientProfile(null, null, "secret") };
        using HttpClient http = new() { Timeout = Eventually.Limit };
        Task SaysAsync(TestNode node, string expected) => Eventually.TrueAsync(expected, async () =>
        {
            using HttpResponseMessage reply = await http.GetAsync(new Uri($"http://127.0.0.1:{node.SecondPort}/ready"));
            return $"{(int)reply.StatusCode} {await reply.Content.ReadAsStringAsync()}" == expected + "\n";
        });

        await cluster.AddAsync(2);
        await cluster.Nodes[0].PrintedAsync("Metrics at");
        await SaysAsync(cluster.Nodes[0], "503 none starting uninitialized");
        await cluster.FormAsync();
        TestNode follower = await cluster.FollowerAsync();
        await SaysAsync(follower, "200 follower ready");

        Assert.That(await follower.AskAsync("CONFIG", "SET", "raft.proxy-response-timeout", "100"), Is.EqualTo("+OK"));
        (await cluster.LeaderAsync()).Process.Kill();
        await SaysAsync(follower, "503 follower starting electing");
    }
}
