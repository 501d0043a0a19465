using System.Text.RegularExpressions;
using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>Multiple databases, as seen by clients of any node.</summary>
internal sealed partial class DatabaseTests() : FreshSimulation("--notify-keyspace-events KEA")
{
    [TestCase(true, TestName = "A pipeline at the leader selects as it goes")]
    [TestCase(false, TestName = "A pipeline at a follower selects as it goes")]
    public void SelectInAPipeline_AppliesToTheFollowingRequests(bool atLeader)
    {
        SimulatedNode node = atLeader ? Cluster.Leader : Cluster.Followers[0];
        using SimulatedClient client = node.Connect();
        Assert.That(Ask(client, "FLUSHALL", "SELECT 1", "SET key one", "SELECT 2", "SET key two"),
            Has.All.EqualTo("+OK"));
        Assert.That(Ask(client, "GET key", "SELECT 16", "GET key", "SELECT 1", "GET key", "DBSIZE"),
            Is.EqualTo(new[] { "$two", "-ERR DB index is out of range", "$two", "+OK", "$one", ":1" }));
        Assert.That(
            Ask(
                client, "MULTI", "SELECT 0", "SET key zero", "SELECT 3", "EXEC", "GET key", "SELECT 0", "GET key"),
            Is.EqualTo(new[]
            {
                "+OK", "+QUEUED", "+QUEUED", "+QUEUED", "[+OK, +OK, +OK]", "(nil)", "+OK", "$zero",
            }));

        Assert.That(client.Ask("SELECT", "7"), Is.EqualTo("+OK"));
        Assert.That(client.Ask("CLIENT", "INFO"), Does.Contain(" db=7 "));
        Assert.That(client.Ask("RESET"), Is.EqualTo("+RESET"));
        Assert.That(client.Ask("GET", "key"), Is.EqualTo("$zero"));
    }

    [Test]
    public void AWatch_IsScopedToItsDatabase()
    {
        using SimulatedClient client = Cluster.Followers[0].Connect();
        using SimulatedClient other = Cluster.Leader.Connect();
        Assert.That(client.Ask("SELECT", "1"), Is.EqualTo("+OK"));
        Assert.That(Transact("SET", "watched", "in database 0"), Is.EqualTo("[+OK]"));
        Assert.That(other.Ask("SELECT", "1"), Is.EqualTo("+OK"));
        Assert.That(Transact("SET", "watched", "in database 1"), Is.EqualTo("(nil)"));
        Assert.That(other.Ask("SELECT", "0"), Is.EqualTo("+OK"));
        Assert.That(Transact("SWAPDB", "0", "1"), Is.EqualTo("(nil)"));

        string Transact(params string[] meanwhile)
        {
            Assert.That(client.Ask("WATCH", "watched"), Is.EqualTo("+OK"));
            Assert.That(other.Ask(meanwhile), Is.EqualTo("+OK"));
            return (Ask(client, "MULTI", "SET watched mine", "EXEC"))[2];
        }
    }

    [Test]
    public void AWaitingClient_IsServedFromItsDatabase()
    {
        SimulatedNode follower = Cluster.Followers[0];
        using SimulatedClient waiting = follower.Connect();
        using SimulatedClient other = Cluster.Leader.Connect();
        string[] lines = ["SELECT 5", "BLPOP queue 0", "SET served 1", "BLPOP queue 0"];
        waiting.Send(lines.Select(Request.Parse));
        Assert.That(ReplyText.Of(waiting.ReadReply()), Is.EqualTo("+OK"));
        WaitForBlocked(follower, 1);
        Assert.That(other.Ask("RPUSH", "queue", "for somebody else"), Is.EqualTo(":1"));
        Assert.That(other.Ask("RPUSH", "copied", "by COPY"), Is.EqualTo(":1"));
        Assert.That(other.Ask("COPY", "copied", "queue", "DB", "5"), Is.EqualTo(":1"));
        Assert.That(waiting.ReadReplies(2).Select(ReplyText.Of),
            Is.EqualTo(new[] { "[$queue, $by COPY]", "+OK" }));
        Assert.That(other.Ask("SWAPDB", "5", "0"), Is.EqualTo("+OK"));
        Assert.That(ReplyText.Of(waiting.ReadReply()), Is.EqualTo("[$queue, $for somebody else]"));
        Assert.That(other.Ask("GET", "served"), Is.EqualTo("$1"));
    }

    [Test]
    public void Notifications_NameTheDatabase()
    {
        using SimulatedClient subscriber = Cluster.Followers[0].Connect();
        using SimulatedClient client = Cluster.Leader.Connect();
        Assert.That(subscriber.Ask("PSUBSCRIBE", "__keyspace@*__:told"), Does.Contain("psubscribe"));
        Assert.That(Ask(client, "SELECT 11", "SET told 1", "MOVE told 3"),
            Is.EqualTo(new[] { "+OK", "+OK", ":1" }));
        Reply[] messages = subscriber.ReadReplies(3);
        Assert.That(messages.Select(message => $"{message.Elements[2].AsString} {message.Elements[3].AsString}"),
            Is.EqualTo(new[]
            {
                "__keyspace@11__:told set", "__keyspace@11__:told move_from", "__keyspace@3__:told move_to",
            }));
    }

    [Test]
    public void Databases_SurviveSnapshotsRestartsAndFailovers_OnEveryNode()
    {
        SimulatedNode leader = Cluster.Leader;
        using (SimulatedClient client = leader.Connect())
        {
            Ask(client, "FLUSHALL", "SET key 0", "SELECT 15", "RPUSH list 15", "SELECT 2", "SET key 2",
                "SET due soon PX 50");
            Assert.That(client.Ask("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
            Ask(client, "APPEND key +", "SELECT 4", "SET key 4");
        }

        Poll("the key to expire", () =>
            (Keyspace(leader)).Contains("db2:keys=1", StringComparison.Ordinal));
        AssertAlike();
        leader.Crash();
        Cluster.Converge();
        leader.Start();
        AssertAlike();
        using SimulatedClient reader = leader.Connect();
        Assert.That(
            Ask(
                reader, "GET key", "SELECT 2", "GET key", "SELECT 4", "GET key", "SELECT 15", "LRANGE list 0 -1"),
            Is.EqualTo(new[] { "$0", "+OK", "$2+", "+OK", "$4", "+OK", "[$15]" }));
        Assert.That(Keyspace(leader), Is.EqualTo("db0:keys=1 db2:keys=1 db4:keys=1 db15:keys=1"));
    }

    /// <summary>Sends these lines as one pipeline.</summary>
    private static string[] Ask(SimulatedClient client, params string[] lines) =>
        [.. client.Exchange([.. lines.Select(Request.Parse)]).Select(ReplyText.Of)];

    private static string Keyspace(SimulatedNode node) =>
        string.Join(' ', Database().Matches(node.Ask("INFO", "keyspace")).Select(line => line.Value));

    [GeneratedRegex(@"db\d+:keys=\d+")]
    private static partial Regex Database();
}
