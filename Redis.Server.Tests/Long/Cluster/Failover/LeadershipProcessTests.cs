using NUnit.Framework;
using Redis.Server.Frontend.Requests;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Cluster.Failover;

/// <summary>Changes of leadership that involve signals or real sockets.</summary>
[TestFixture]
[Category("Long")]
internal sealed class LeadershipProcessTests() : SharedCluster(3, "--raft.follower-proxy", "no")
{
    [Test]
    public async Task AClientThatQueriedTheRole_IsDisconnectedWhenItChanges()
    {
        TestNode before = await Cluster.LeaderAsync();
        TestNode next = await Cluster.FollowerAsync();
        string id = $"{(await next.InfoAsync()).NodeId}";
        using TestClient knowing = await next.ConnectAsync();
        using TestClient other = await next.ConnectAsync();
        using TestClient writer = await before.ConnectAsync();
        Assert.That(await writer.AskAsync("ROLE"), Does.StartWith("[$master, "));
        Assert.That(await knowing.AskAsync("INFO", "replication"), Does.Contain("role:slave"));
        Assert.That(await other.AskAsync("PING"), Is.EqualTo("+PONG"));
        await Eventually.TrueAsync("it to lead", async () =>
        {
            TestNode leader = await Cluster.LeaderAsync();
            if (leader != next)
                await leader.AskAsync("RAFT.TRANSFER_LEADER", id); // may fail on a busy machine
            return leader == next;
        });
        Assert.That(await knowing.IsClosedAsync());
        Assert.That(await writer.IsClosedAsync());
        Assert.That(await other.AskAsync("ROLE"), Does.StartWith("[$master, "));
    }

    [Test]
    public async Task RequestsSentUnderBackpressure_AreAnswered_WithoutFurtherInput()
    {
        TestNode leader = await Cluster.LeaderAsync();
        TestNode[] others = [.. Cluster.Nodes.Where(node => node != leader)];
        using TestClient client = await leader.ConnectAsync();
        using TestClient watcher = await leader.ConnectAsync();
        string id = (await client.AskAsync("CLIENT", "ID"))[1..];
        const int Many = RequestWindow.InitialSize + 100;
        Array.ForEach(others, node => node.Process.Stop());
        try
        {
            // These two commands never share an entry, so the entries count the requests in flight.
            await client.SendAsync(TestClient.Encode(
                Enumerable.Range(0, Many).Select(i => new Request(i % 2 == 0 ? "INCR" : "DEL", "held-back"))));
            await Eventually.TrueAsync("the client to be held back", async () =>
            {
                RaftInfo info = await leader.InfoAsync();
                return !info.IsLeader || info.Number("raft_client_attached_entries") > RequestWindow.InitialSize;
            });
            await client.SendAsync(TestClient.Encode(new Request("ECHO", "last")));
            await Eventually.TrueAsync("the last request to arrive", async () =>
                !(await watcher.AskAsync("CLIENT", "LIST", "ID", id)).Contains(" qbuf=0 ", StringComparison.Ordinal)
                    || !(await leader.InfoAsync()).IsLeader);
        }
        finally
        {
            Array.ForEach(others, node => node.Process.Continue());
        }

        Assert.That(ReplyText.Of((await client.ReadAsync(Many + 1))[^1]), Is.EqualTo("$last"));
    }

    [Test]
    public async Task Terminate_TransfersLeadershipFirst()
    {
        TestNode leader = await Cluster.LeaderAsync();
        RaftInfo before = await leader.InfoAsync();
        Assert.That(await leader.TerminateAsync(), Is.Zero, leader.Process.Output);
        RaftInfo[] others = await Task.WhenAll(Cluster.Running.Select(node => node.InfoAsync()));
        Assert.That(others.Count(info => info.IsLeader), Is.EqualTo(1),
            "another one leads by the time the process has ended");
        await Cluster.SettledAsync();
        others = await Task.WhenAll(Cluster.Running.Select(node => node.InfoAsync()));
        Assert.That(others.Select(info => info.Term), Is.All.EqualTo(before.Term + 1));
    }

    /// <summary>The last node to stop has no transfer target, and must not wait for one.</summary>
    [Test]
    public async Task AWholeClusterIsStopped_AtOnce()
    {
        // Either would outlast the time that a process gets to exit.
        string[] longWaits = ["raft.election-timeout", "120000", "shutdown-timeout", "120"];
        foreach (TestNode node in Cluster.Nodes)
            Assert.That(await node.AskAsync(["CONFIG", "SET", .. longWaits]), Is.EqualTo("+OK"));
        foreach (TestNode node in Cluster.Nodes)
            node.Process.Terminate();
        foreach (TestNode node in Cluster.Nodes)
            Assert.That(await node.Process.ExitAsync(), Is.Zero, node.Output);
    }
}
