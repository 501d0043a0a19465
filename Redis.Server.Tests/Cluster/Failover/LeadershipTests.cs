using NUnit.Framework;
using Redis.Server.Frontend.Requests;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Cluster.Failover;

/// <summary>Leadership, its transfer, and the replies of nodes that redirect clients to the leader.</summary>
[TestFixture]
[Category("Long")]
internal sealed class LeadershipTests() : SharedCluster(3, [.. TestCluster.Steady, "--raft.follower-proxy", "no"])
{
    private const string Silent = "-ERR the node is no voter or does not answer";

    [Test]
    public async Task AFollower_RedirectsToTheLeader()
    {
        TestNode leader = await Cluster.LeaderAsync();
        using TestClient follower = await (await Cluster.FollowerAsync()).ConnectAsync();
        string moved = $"-MOVED 15495 {leader.Address}";
        Assert.That(await follower.AskAsync("GET", "a"), Is.EqualTo(moved));
        Assert.That(await follower.AskAsync("SET", "a", "1"), Is.EqualTo(moved));
        Assert.That(await follower.AskAsync("MGET", "foo", "{foo}2"), Is.EqualTo($"-MOVED 12182 {leader.Address}"));
        Assert.That(await follower.AskAsync("EVAL", "return 1", "1", "foo"),
            Is.EqualTo($"-MOVED 12182 {leader.Address}"));
        Assert.That(await follower.AskAsync("DBSIZE"), Is.EqualTo($"-MOVED 0 {leader.Address}"));
        Assert.That(await follower.AskAsync("PING"), Is.EqualTo("+PONG"));
        Assert.That(await follower.AskAsync("MULTI"), Is.EqualTo("+OK"));
        Assert.That(await follower.AskAsync("SET", "a", "1"), Is.AnyOf("+QUEUED", moved));
        Assert.That(await follower.AskAsync("EXEC"), Does.StartWith("-MOVED 15495 ").Or.StartWith("-EXECABORT"));
    }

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
    public async Task Transfer_ToANamedNode()
    {
        TestNode leader = await Cluster.LeaderAsync();
        TestNode target = await Cluster.FollowerAsync();
        Assert.That(await leader.AskAsync("RAFT.TRANSFER_LEADER", $"{(await target.InfoAsync()).NodeId}"),
            Is.EqualTo("+OK"));
        Assert.That((await leader.InfoAsync()).Role, Is.EqualTo("follower"), "it had stepped down when it answered");
        Assert.That(await Cluster.LeaderAsync(), Is.SameAs(target));
    }

    [Test]
    public async Task Transfer_ToAnyNode()
    {
        TestNode leader = await Cluster.LeaderAsync();
        Assert.That(await leader.AskAsync("RAFT.TRANSFER_LEADER"), Is.EqualTo("+OK"));
        Assert.That(await Cluster.LeaderAsync(), Is.Not.SameAs(leader));
    }

    [Test]
    public async Task Transfer_ToADeadNode_IsRefused_AndLeadershipStays()
    {
        TestNode leader = await Cluster.LeaderAsync();
        TestNode dead = await Cluster.FollowerAsync();
        long id = (await dead.InfoAsync()).NodeId;
        dead.Process.Kill();

        // The leader attempts the transfer until it has noticed that the node is down.
        string[] answers = await Task.WhenAll(leader.AskAsync("RAFT.TRANSFER_LEADER", $"{id}"),
            leader.AskAsync("RAFT.TRANSFER_LEADER", $"{id}"));
        Assert.That(answers,
            Has.All.AnyOf(Silent, "-ERR transfer timed out", "-ERR transfer already in progress"));
        await Eventually.TrueAsync("the leader to miss the node",
            async () => await leader.AskAsync("RAFT.TRANSFER_LEADER", $"{id}") == Silent);
        Assert.That(await Cluster.LeaderAsync(), Is.SameAs(leader));
        Assert.That(await leader.AskAsync("SET", "a", "1"), Is.EqualTo("+OK"));
    }

    [Test]
    public async Task TimeoutNow_MakesAFollowerCampaign()
    {
        TestNode follower = await Cluster.FollowerAsync();
        long term = (await follower.InfoAsync()).Term;
        Assert.That(await follower.AskAsync("RAFT.TIMEOUT_NOW"), Is.EqualTo("+OK"));
        await Eventually.TrueAsync("a new term", async () => (await follower.InfoAsync()).Term > term);
        await Cluster.SettledAsync();
    }

    [Test]
    public async Task WithoutAMajority_ThereIsNoLeader_AndWritesAreUnknownOrRefused()
    {
        TestNode leader = await Cluster.LeaderAsync();
        TestNode[] others = [.. Cluster.Nodes.Where(node => node != leader)];
        foreach (TestNode other in others)
            other.Process.Kill();

        using TestClient client = await leader.ConnectAsync();
        Assert.That(await client.AskAsync("SET", "a", "lonely"),
            Is.EqualTo("-TIMEOUT not committed yet").Or.EqualTo("-CLUSTERDOWN No raft leader"));
        await Eventually.TrueAsync("the leader to step down", async () => (await leader.InfoAsync()).Role != "leader");
        Assert.That(await client.AskAsync("GET", "a"), Is.EqualTo("-CLUSTERDOWN No raft leader"));
        Assert.That(await client.AskAsync("SET", "a", "2"), Is.EqualTo("-CLUSTERDOWN No raft leader"));
        Assert.That(await client.AskAsync("PING"), Is.EqualTo("+PONG"));
        Assert.That((await leader.InfoAsync()).LeaderId, Is.EqualTo(-1));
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
        foreach (TestNode node in Cluster.Nodes)
            Assert.That(await node.AskAsync("CONFIG", "SET", "raft.election-timeout", "20000"), Is.EqualTo("+OK"));
        long began = Environment.TickCount64;
        foreach (TestNode node in Cluster.Nodes)
            node.Process.Terminate();
        foreach (TestNode node in Cluster.Nodes)
            Assert.That(await node.Process.ExitAsync(), Is.Zero, node.Output);
        Assert.That(Environment.TickCount64 - began, Is.LessThan(5000), "the limit of shutdown-timeout is 10 s");
    }
}
