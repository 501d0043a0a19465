using NUnit.Framework;

namespace Redis.Server.Tests.Cluster.Membership;

/// <summary>RAFT.CLUSTER INIT and JOIN with real threads and the system's name resolver.</summary>
[Category("Long")]
internal sealed class FormationProcessTests() : FreshCluster(0, TestCluster.ProductTiming)
{
    [Test]
    public async Task AJoinByANameThatDoesNotExist_FailsAtOnce()
    {
        TestNode node = await Cluster.AddAsync();
        long began = Environment.TickCount64;
        Assert.That(
            await node.AskAsync("RAFT.CLUSTER", "JOIN", "no-such-node.invalid:6379"),
            Does.StartWith("-ERR failed to connect to cluster for join").And.Contain("the name cannot be resolved"));
        Assert.That(Environment.TickCount64 - began, Is.LessThan(20_000), "raft.join-timeout is 120 s");
        Assert.That(await node.AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK "));
    }

    /// <summary>For example from a script that did not wait for the first reply.</summary>
    [Test]
    public async Task OfConcurrentInits_OnlyOneSucceeds()
    {
        TestNode node = await Cluster.AddAsync();
        TestClient[] clients = await Task.WhenAll(Enumerable.Range(0, 6).Select(_ => node.ConnectAsync()));
        string[] replies = await Task.WhenAll(clients.Select(client => client.AskAsync("RAFT.CLUSTER", "INIT")));
        foreach (TestClient client in clients)
            client.Dispose();
        string[] begun = [.. replies.Where(reply => reply.StartsWith("+OK ", StringComparison.Ordinal))];
        Assert.That(begun, Has.Length.EqualTo(1), string.Join('\n', replies));
        Assert.That(replies.Except(begun), Is.SubsetOf(new[]
        {
            "-NOCLUSTER No Raft Cluster (joining now)", "-ERR Already cluster member",
        }));
        node.Process.Kill();
        node.Start();
        await Cluster.LeaderAsync();
        Assert.That((await node.InfoAsync()).Field("raft_dbid"), Is.EqualTo(begun[0]["+OK ".Length..]));
    }
}
