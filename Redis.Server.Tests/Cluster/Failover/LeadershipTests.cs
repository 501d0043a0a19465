using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.Failover;

/// <summary>Leadership, its transfer, and the replies of nodes that redirect clients to the leader.</summary>
internal sealed class LeadershipTests() : FreshSimulation("--raft.follower-proxy no")
{
    private const string Silent = "-ERR the node is no voter or does not answer";

    [Test]
    public void AFollower_RedirectsToTheLeader()
    {
        SimulatedNode leader = Cluster.Leader;
        using SimulatedClient follower = Cluster.Followers[0].Connect();
        string moved = $"-MOVED 15495 {leader.Address}";
        Assert.That(follower.Ask("GET", "a"), Is.EqualTo(moved));
        Assert.That(follower.Ask("SET", "a", "1"), Is.EqualTo(moved));
        Assert.That(follower.Ask("MGET", "foo", "{foo}2"), Is.EqualTo($"-MOVED 12182 {leader.Address}"));
        Assert.That(follower.Ask("EVAL", "return 1", "1", "foo"),
            Is.EqualTo($"-MOVED 12182 {leader.Address}"));
        Assert.That(follower.Ask("DBSIZE"), Is.EqualTo($"-MOVED 0 {leader.Address}"));
        Assert.That(follower.Ask("PING"), Is.EqualTo("+PONG"));
        Assert.That(follower.Ask("MULTI"), Is.EqualTo("+OK"));
        Assert.That(follower.Ask("SET", "a", "1"), Is.AnyOf("+QUEUED", moved));
        Assert.That(follower.Ask("EXEC"), Does.StartWith("-MOVED 15495 ").Or.StartWith("-EXECABORT"));
    }

    [Test]
    public void Transfer_ToANamedNode()
    {
        SimulatedNode leader = Cluster.Leader;
        SimulatedNode target = Cluster.Followers[0];
        Assert.That(leader.Ask("RAFT.TRANSFER_LEADER", $"{target.Id}"),
            Is.EqualTo("+OK"));
        Assert.That(leader.Info().Role, Is.EqualTo("follower"), "it had stepped down when it answered");
        Assert.That(Cluster.Leader, Is.SameAs(target));
    }

    [Test]
    public void Transfer_ToAnyNode()
    {
        SimulatedNode leader = Cluster.Leader;
        Assert.That(leader.Ask("RAFT.TRANSFER_LEADER"), Is.EqualTo("+OK"));
        Assert.That(Cluster.Leader, Is.Not.SameAs(leader));
    }

    [Test]
    public void Transfer_ToADeadNode_IsRefused_AndLeadershipStays()
    {
        SimulatedNode leader = Cluster.Leader;
        SimulatedNode dead = Cluster.Followers[0];
        long id = dead.Id;
        dead.Crash();

        // The leader attempts the transfer until it has noticed that the node is down.
        SimulatedClient[] clients = [leader.Connect(), leader.Connect()];
        Array.ForEach(clients, client => client.Send($"RAFT.TRANSFER_LEADER {id}"));
        string[] answers = [.. clients.Select(client => client.Read())];
        Assert.That(answers,
            Has.All.AnyOf(Silent, "-ERR transfer timed out", "-ERR transfer already in progress"));
        Poll("the leader to miss the node",
            () => leader.Ask("RAFT.TRANSFER_LEADER", $"{id}") == Silent);
        Assert.That(Cluster.Leader, Is.SameAs(leader));
        Assert.That(leader.Ask("SET", "a", "1"), Is.EqualTo("+OK"));
    }

    [Test]
    public void TimeoutNow_MakesAFollowerCampaign()
    {
        SimulatedNode follower = Cluster.Followers[0];
        long term = follower.Info().Term;
        Assert.That(follower.Ask("RAFT.TIMEOUT_NOW"), Is.EqualTo("+OK"));
        Poll("a new term", () => follower.Info().Term > term);
        Cluster.Converge();
    }

    [Test]
    public void WithoutAMajority_ThereIsNoLeader_AndWritesAreUnknownOrRefused()
    {
        SimulatedNode leader = Cluster.Leader;
        SimulatedNode[] others = [.. Cluster.Nodes.Where(node => node != leader)];
        foreach (SimulatedNode other in others)
            other.Crash();

        using SimulatedClient client = leader.Connect();
        Assert.That(client.Ask("SET", "a", "lonely"),
            Is.EqualTo("-TIMEOUT not committed yet").Or.EqualTo("-CLUSTERDOWN No raft leader"));
        Poll("the leader to step down", () => leader.Info().Role != "leader");
        Assert.That(client.Ask("GET", "a"), Is.EqualTo("-CLUSTERDOWN No raft leader"));
        Assert.That(client.Ask("SET", "a", "2"), Is.EqualTo("-CLUSTERDOWN No raft leader"));
        Assert.That(client.Ask("PING"), Is.EqualTo("+PONG"));
        Assert.That(leader.Info().LeaderId, Is.EqualTo(-1));
    }
}
