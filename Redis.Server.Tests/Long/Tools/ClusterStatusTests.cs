using NUnit.Framework;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Tests.Tools;

/// <summary>
/// status shows only what each member reports about itself. Its exit code says whether there is a leader.
/// </summary>
[TestFixture]
[Category("Long")]
internal sealed class ClusterStatusTests() : FreshCluster(3)
{
    [Test]
    public async Task AnotherServerAtAMembersAddress_IsNotShownAsTheMember()
    {
        TestNode leader = await Cluster.LeaderAsync(), gone = await Cluster.FollowerAsync();
        gone.Process.Kill();
        using TestNode stranger = new(Path.Combine(gone.Directory, "stranger")) { Port = gone.Port };
        stranger.Start();
        await stranger.ReadyAsync();
        (int code, string text) = Status(leader);
        Assert.That((code, text), Is.EqualTo((0, text)));
        Assert.That(text, Does.Contain($"{gone.Address}        a node without a cluster answers there"));

        string cluster = (await stranger.AskAsync("RAFT.CLUSTER", "INIT"))[4..];
        (code, text) = Status(leader);
        Assert.That(code, Is.Zero);
        Assert.That(text, Does.Contain($"a node of another cluster, {cluster}, answers there"));
        Assert.That(text.Split(" leader     yes "), Has.Length.EqualTo(2), text);
        Assert.That(Status(leader, "--json").Text, Does.Contain("\"trouble\": \"a node of another cluster"));
    }

    [Test]
    public async Task WithoutALeader_ItFails()
    {
        TestNode last = await Cluster.FollowerAsync();
        Assert.That(Status(last).Code, Is.Zero);
        foreach (TestNode node in Cluster.Nodes.Where(node => node != last))
            node.Process.Kill();
        await Eventually.TrueAsync("nobody to lead", () => Task.FromResult(Status(last).Code != ExitCode.Success));
        Assert.That(Status(last).Code, Is.EqualTo(ExitCode.CommandFailed));
        Assert.That(Status(last).Text, Does.Contain("leader none"));

        TestNode alone = await Cluster.AddAsync();
        Assert.That(Status(alone).Code, Is.EqualTo(ExitCode.CommandFailed), "nor does it have a cluster");
    }

    [Test]
    public async Task ANodesReply_IsShown()
    {
        (TestNode asked, TestNode other) = (Cluster.Nodes[0], Cluster.Nodes[1]);
        Assert.That(await other.AskAsync("CONFIG", "SET", "requirepass", "secret"), Is.EqualTo("+OK"));
        Assert.That(Status(other).Text, Does.StartWith($"{other.Address} answers: NOAUTH Authentication required. "));
        Assert.That(Status(other, "--json").Text, Does.Contain("\"error\": \"NOAUTH Authentication required\""));
        Assert.That(Status(asked).Text, Does.Match($"{other.Address} +NOAUTH Authentication required"));
        Assert.That(Status(other, "--password", "wrong").Text, Does.Contain("WRONGPASS"));
        Assert.That(Status(asked, "--password", "secret").Code, Is.Zero,
            "like redis-cli, with a password that one of them does not ask for");

        Dictionary<string, string> environment = new() { ["REDISCLI_AUTH"] = "secret" };
        using ServerProcess program = ServerProcess.Start(environment, ["status", other.Address]);
        Assert.That(await program.ExitAsync(), Is.Zero, program.Output);
    }

    private static (int Code, string Text) Status(TestNode node, params string[] options)
    {
        using StringWriter output = new();
        return (Tool.Run("status", [node.Address, .. options], output), output.ToString());
    }
}
