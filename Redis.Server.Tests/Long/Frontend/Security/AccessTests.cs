using NUnit.Framework;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>
/// Access rules that are configured on only one node also apply to clients that are proxied by other nodes, and the
/// difference is reported to operators.
/// </summary>
[Category("Long")]
internal sealed class AccessTests() : FreshCluster(3, "--raft.cluster-password", "secret")
{
    [Test]
    [Category("Nightly")]
    public async Task APasswordOnTheLeaderAlone_IsRequiredOfFollowersClients_AndIsReported()
    {
        TestNode leader = await Cluster.LeaderAsync();
        TestNode follower = await Cluster.FollowerAsync();
        using TestClient before = await follower.ConnectAsync();
        Assert.That(await before.AskAsync("SET", "a", "1"), Is.EqualTo("+OK"));
        Assert.That(await leader.AskAsync("CONFIG", "SET", "requirepass", "secret"), Is.EqualTo("+OK"));
        Assert.That(await before.AskAsync("GET", "a"), Is.EqualTo("$1"), "who is in stays in, as on the leader itself");

        using TestClient client = await follower.ConnectAsync();
        const string refusal =
            "-NOAUTH the leader asks for a password that the node you are connected to does not ask for: AUTH default PASSWORD";
        await Eventually.TrueAsync("the follower to know", async () => await client.AskAsync("GET", "a") == refusal);
        Assert.That(await client.AskAsync("SET", "a", "2"), Is.EqualTo(refusal));
        Assert.That(await client.AskAsync("ACL", "SETUSER", "default", "nopass"), Is.EqualTo(refusal));
        Assert.That(await client.AskAsync("MULTI"), Is.EqualTo("+OK"));
        Assert.That(await client.AskAsync("GET", "a"), Is.EqualTo("+QUEUED"));
        Assert.That(await client.AskAsync("EXEC"), Is.EqualTo(refusal));
        Assert.That(await client.AskAsync("AUTH", "default", "wrong"), Is.EqualTo("+OK"));
        Assert.That(await client.AskAsync("GET", "a"),
            Does.StartWith("-NOAUTH the leader has another password for 'default'"));
        Assert.That(await client.AskAsync("AUTH", "default", "secret"), Is.EqualTo("+OK"));
        Assert.That(await client.AskAsync("GET", "a"), Is.EqualTo("$1"));

        int id = (int)(await follower.InfoAsync()).NodeId;
        string said = $"Node {id} at {follower.Address} asks clients for no password, but this node does: the data is open to everybody there";
        await leader.PrintedAsync(said);
        await follower.PrintedAsync("This node asks clients for no password, but node ");
        using StringWriter output = new();
        Assert.That(Tool.Run("status", [follower.Address], output), Is.EqualTo(ExitCode.Success));
        Assert.That(output.ToString(),
            Does.Contain("WARNING of node ").And.Contain("This node asks clients for no password"));

        // The second node makes a majority, so the last one demands the password before it is given it.
        string[] set = ["CONFIG", "SET", "requirepass", "secret"];
        TestNode last = Cluster.Nodes.Single(node => node != leader && node != follower);
        Assert.That(await follower.AskAsync(set), Is.EqualTo("+OK"));
        Assert.That(await last.AskAsync(set), Does.StartWith("-NOAUTH"));
        last.Profile = new ClientProfile(null, null, "secret");
        Assert.That(await last.AskAsync(set), Is.EqualTo("+OK"));
        await leader.PrintedAsync("All nodes have the same users and passwords for clients again");
    }

    [Test]
    public async Task AUsersRightsOnTheLeader_Apply_AndClusterUsersAreTheSameEverywhere()
    {
        TestNode leader = await Cluster.LeaderAsync();
        TestNode follower = await Cluster.FollowerAsync();
        Assert.That(await leader.AskAsync("ACL", "SETUSER", "app", "on", ">one", "~app:*", "+@string"),
            Is.EqualTo("+OK"));
        await Cluster.SettledAsync();
        ClientProfile app = new(null, null, "app", "one");
        using TestClient client = await follower.ConnectAsync(app);
        Assert.That(await client.AskAsync("SET", "app:1", "1"), Is.EqualTo("+OK"));
        Assert.That(await client.AskAsync("SET", "b", "1"), Does.StartWith("-NOPERM"));

        // A client that authenticated with the old password stays authenticated, also under the next leader.
        Assert.That(await leader.AskAsync("ACL", "SETUSER", "app", "resetpass", ">two"), Is.EqualTo("+OK"));
        await Cluster.SettledAsync();
        Assert.That(await client.AskAsync("GET", "app:1"), Is.EqualTo("$1"));
        leader.Process.Kill();
        TestNode next = await Cluster.LeaderAsync();
        if (next != follower)
            Assert.That(await client.AskAsync("GET", "app:1"), Is.EqualTo("$1"));
    }
}
