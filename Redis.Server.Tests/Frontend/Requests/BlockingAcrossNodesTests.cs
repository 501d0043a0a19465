using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>Blocking commands and WATCH, when nodes are restored from snapshots and leadership changes.</summary>
[TestFixture]
internal sealed class BlockingAcrossNodesTests() : FreshSimulation("--enable-debug-command yes")
{
    [Test]
    public void ANewNode_LearnsTheBlockedClientsFromTheSnapshot()
    {
        SimulatedNode leader = Cluster.Leader;
        using SimulatedClient first = leader.Connect(), second = leader.Connect(),
            mover = leader.Connect(), other = leader.Connect(),
            barred = leader.Connect();
        first.Ask("HELLO", "3");
        other.Ask("ACL", "SETUSER", "barred", "on", "nopass", "~*", "+@all");
        barred.Ask("AUTH", "barred", "");
        Block(1, barred, "BLPOP", "queue", "0");
        Block(2, first, "BZPOPMIN", "scores", "queue", "0");
        Block(3, mover, "BLMOVE", "queue", "taken", "LEFT", "RIGHT", "0");
        Block(4, second, "BLPOP", "queue", "0");
        other.Ask("ACL", "SETUSER", "barred", "-blpop");
        Assert.That(leader.Ask("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
        SimulatedNode late = Cluster.AddNode();
        late.Start();
        Cluster.RunUntil(() => late.Voters == 4);
        Cluster.Converge();
        Assert.That(late.Info().Number("raft_snapshots_received"), Is.EqualTo(1),
            "it has seen no entry of those that wait");

        Assert.That(other.Ask("RPUSH", "queue", "a", "b", "c"), Is.EqualTo(":3"));
        Assert.That(ReplyText.Of(barred.ReadReply()), Does.StartWith("-NOPERM User barred has no permissions"));
        Assert.That(ReplyText.Of(mover.ReadReply()), Is.EqualTo("$a"));
        Assert.That(ReplyText.Of(second.ReadReply()), Is.EqualTo("[$queue, $b]"));
        Assert.That(other.Ask("ZADD", "scores", "1.5", "m"), Is.EqualTo(":1"));
        Assert.That(ReplyText.Of(first.ReadReply()), Is.EqualTo("[$scores, $m, ,1.5]"));
        Assert.That(other.Ask("LRANGE", "taken", "0", "-1"), Is.EqualTo("[$a]"));
        AssertAlike();
    }

    /// <summary>All nodes run the script, and each would otherwise get a different count.</summary>
    [Test]
    public void WAIT_InAScript_CountsTheMajority()
    {
        SimulatedNode leader = Cluster.Leader;
        Assert.That(leader.Ask("EVAL", "return redis.call('SET', KEYS[1], redis.call('WAIT', 9, 0))", "1",
            "others"), Is.EqualTo("+OK"));
        Assert.That(leader.Ask("GET", "others"), Is.EqualTo($"${Cluster.Nodes.Count / 2}"));
        AssertAlike();
    }

    [Test]
    public void ANewLeader_KeepsClientsBlocked_AndServesNoneTwice()
    {
        SimulatedNode leader = Cluster.Leader;
        using SimulatedClient waiting = leader.Connect(), other = leader.Connect();
        Block(1, waiting, "BLPOP", "moved", "0");
        Assert.That(other.Ask("RAFT.TRANSFER_LEADER"), Is.EqualTo("+OK"));
        Cluster.Converge();
        using SimulatedClient next = Cluster.Leader.Connect();
        Assert.That(next.Ask("RPUSH", "moved", "taken", "kept"), Is.EqualTo(":2"));
        Assert.That(ReplyText.Of(waiting.ReadReply()), Is.EqualTo("[$moved, $taken]"));
        Assert.That(next.Ask("LRANGE", "moved", "0", "-1"), Is.EqualTo("[$kept]"));
        AssertAlike();
    }

    [Test]
    public void AWatch_SurvivesALeaderChange([Values] bool isTouched)
    {
        SimulatedNode leader = Cluster.Leader;
        using SimulatedClient client = leader.Connect();
        Assert.That(client.Ask("SET", "watched", "1"), Is.EqualTo("+OK"));
        Assert.That(client.Ask("WATCH", "watched"), Is.EqualTo("+OK"));
        Assert.That(client.Ask("RAFT.TRANSFER_LEADER"), Is.EqualTo("+OK"));
        Cluster.Converge();
        if (isTouched)
            Assert.That(Cluster.Leader.Ask("SET", "watched", "other"), Is.EqualTo("+OK"));

        Assert.That(client.Ask("MULTI"), Is.EqualTo("+OK"));
        Assert.That(client.Ask("SET", "watched", "2"), Is.EqualTo("+QUEUED"));
        Assert.That(client.Ask("EXEC"), Is.EqualTo(isTouched ? "(nil)" : "[+OK]"));
        Assert.That(client.Ask("GET", "watched"), Is.EqualTo(isTouched ? "$other" : "$2"));
    }

    private void Block(int blocked, SimulatedClient client, params string[] words)
    {
        client.Send(new Request(words));
        WaitForBlocked(client.Node, blocked);
    }
}
