using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Engine.PubSub;

/// <summary>Subscribers of any node receive every published message once and in order, whichever node leads.</summary>
[TestFixture]
internal sealed class SubscribersOfAnyNodeTests() : FreshSimulation("--notify-keyspace-events KEA")
{
    private static readonly string[][] Kinds = [["SUBSCRIBE", "news"], ["PSUBSCRIBE", "n*"], ["SSUBSCRIBE", "news"]];

    [Test]
    public void TheLastFieldsOfAHash_AreNamed_IfAWriteFindsThemExpired(
        [Values("HSET h g v", "DEL h", "SET h v", "RENAME other h")] string write)
    {
        using SimulatedClient subscriber = Cluster[2].Connect(), writer = Cluster[1].Connect();
        subscriber.Pipeline("CONFIG SET notify-keyspace-events Th", "SUBSCRIBE __subkeyevent@0__:hexpired");

        // Most of these writes arrive before the tick that would remove the fields.
        for (int round = 0; round < 3; round++)
        {
            writer.Pipeline("DEL h", "SET other v", "HSETEX h PX 1 FIELDS 2 17 v seat v");
            Cluster.RunFor(2);
            writer.Call(write);

            Assert.That(subscriber.ReadReply().Elements[^1].AsString, Is.EqualTo("1:h|2:17,4:seat"));
        }
    }

    [Test]
    [LongInGate]
    public void TheLastFieldsOfAHash_AreNamed_AlsoWhileChangesAreRecorded()
    {
        Assert.That(Cluster[2].Call("CONFIG SET change-stream changes"), Is.EqualTo("OK"));

        TheLastFieldsOfAHash_AreNamed_IfAWriteFindsThemExpired("DEL h");
    }

    [Test]
    public void EachNode_DeliversToItsSubscribers_InLogOrder([Values("no", "yes")] string followerProxy)
    {
        List<SimulatedClient> subscribers = [];
        using SimulatedClient publisher = Cluster.Leader.Connect();
        foreach (SimulatedNode node in Cluster.Nodes)
        {
            Assert.That(node.Ask("CONFIG", "SET", "raft.follower-proxy", followerProxy), Is.EqualTo("+OK"));
            foreach (string[] words in Kinds)
            {
                subscribers.Add(node.Connect());
                Assert.That(subscribers[^1].Ask(words), Does.Contain(":1]"));
            }

            Assert.That(node.Ask("PUBSUB", "NUMSUB", "news"),
                Is.EqualTo($"[$news, :{subscribers.Count / Kinds.Length}]"), "those of all nodes");
        }

        Reply[] answers = publisher.Exchange([.. Enumerable.Range(0, 50).SelectMany(
            i => new Request[] { new("PUBLISH", "news", $"{i}"), new("SPUBLISH", "news", $"{i}") })]);
        Assert.That(answers.Select(ReplyText.Of),
            Is.EqualTo(Enumerable.Repeat((string[])[":6", ":3"], 50).SelectMany(pair => pair)));
        foreach (SimulatedClient subscriber in subscribers)
        {
            Assert.That(subscriber.ReadReplies(50).Select(message => message.Elements[^1].AsString),
                Is.EqualTo(Enumerable.Range(0, 50).Select(i => $"{i}")));
            subscriber.Dispose();
        }

        foreach (SimulatedNode node in Cluster.Nodes)
            Assert.That(node.Ask("PUBLISH", "unheard", "m"), Is.EqualTo(":0"), "any node takes messages");
    }

    [Test]
    public void EachNode_DeliversKeyspaceNotifications()
    {
        List<SimulatedClient> subscribers = [];
        foreach (SimulatedNode node in Cluster.Nodes)
        {
            subscribers.Add(node.Connect());
            Assert.That(subscribers[^1].Ask("SUBSCRIBE", "__keyspace@0__:watched"), Does.Contain(":1]"));
        }

        Assert.That(Cluster.Leader.Ask("SET", "watched", "v", "PX", "1"), Is.EqualTo("+OK"));
        foreach (SimulatedClient subscriber in subscribers)
        {
            Assert.That(subscriber.ReadReplies(3).Select(message => message.Elements[^1].AsString),
                Is.EqualTo(new[] { "set", "expire", "expired" }));
            subscriber.Dispose();
        }
    }

    [Test]
    public void Subscribing_IsRefusedWhenQueued_AndUnsubscribingIsNot()
    {
        SimulatedNode leader = Cluster.Leader;
        using SimulatedClient client = leader.Connect();
        foreach (string[] words in Kinds)
        {
            Assert.That(client.Ask("MULTI"), Is.EqualTo("+OK"));
            Assert.That(client.Ask(words), Is.EqualTo("-ERR Command not allowed inside a transaction"));
            Assert.That(client.Ask("EXEC"), Does.StartWith("-EXECABORT"));
        }

        Assert.That(client.Ask("HELLO", "3"), Does.Contain("$proto, :3"));
        Assert.That(client.Ask("SUBSCRIBE", "news"), Is.EqualTo(">[$subscribe, $news, :1]"));
        Reply[] replies = client.Exchange(
            [new("MULTI"), new("UNSUBSCRIBE", "news"), new("SET", "unsubscribed", "1"), new("EXEC")]);
        Assert.That(ReplyText.Of(replies[^1]), Is.EqualTo("[>[$unsubscribe, $news, :0], +OK]"));
        Assert.That(leader.Ask("PUBLISH", "news", "m"), Is.EqualTo(":0"));
    }

    [Test]
    public void AChangeOfLeader_EndsNoSubscription()
    {
        SimulatedNode before = Cluster.Leader;
        List<SimulatedClient> subscribers = [];
        foreach (SimulatedNode node in Cluster.Nodes)
        {
            subscribers.Add(node.Connect());
            Assert.That(subscribers[^1].Ask("SUBSCRIBE", "news"), Does.Contain(":1]"));
        }

        Assert.That(before.Ask("PUBLISH", "news", "before"), Is.EqualTo(":3"));
        Assert.That(before.Ask("RAFT.TRANSFER_LEADER"), Is.EqualTo("+OK"));
        SimulatedNode after = Cluster.Leader;
        Assert.That(after.Ask("PUBLISH", "news", "after"), Is.EqualTo(":3"));
        foreach (SimulatedClient subscriber in subscribers)
        {
            Assert.That(subscriber.ReadReplies(2).Select(ReplyText.Of),
                Is.EqualTo(new[] { "[$message, $news, $before]", "[$message, $news, $after]" }));
            subscriber.Dispose();
        }
    }

    [Test]
    public void SubscribingDuringAnElection_WaitsForItsEnd_AndGetsNoEarlierMessages()
    {
        SimulatedNode leader = Cluster.Leader;
        SimulatedNode follower = Cluster.Followers[0];
        using SimulatedClient subscriber = follower.Connect();
        using SimulatedClient gone = follower.Connect();
        using SimulatedClient publisher = leader.Connect();
        publisher.Exchange(
            [.. Enumerable.Range(0, 200).Select(i => new Request("PUBLISH", "news", "before"))]);
        leader.Crash();
        gone.Send("SUBSCRIBE news");
        gone.Socket!.ShutdownSend();
        Assert.That(subscriber.Ask("SUBSCRIBE", "news"), Is.EqualTo("[$subscribe, $news, :1]"));
        Assert.That(Cluster.Leader.Ask("PUBLISH", "news", "after"), Does.StartWith(":"));
        Assert.That(ReplyText.Of(subscriber.ReadReply()), Is.EqualTo("[$message, $news, $after]"));
        Cluster.RunUntil(() => gone.IsClosed);
    }

    [Test]
    public void ANodeThatSkipsEntries_EndsItsSubscribersConnections()
    {
        SimulatedNode leader = Cluster.Leader;
        SimulatedNode follower = Cluster.Followers[0];
        using SimulatedClient subscriber = follower.Connect();
        using SimulatedClient other = follower.Connect();
        Assert.That(subscriber.Ask("SUBSCRIBE", "news"), Is.EqualTo("[$subscribe, $news, :1]"));
        long installed = follower.Info().Number("raft_snapshots_received");
        Cluster.Network.Partition(follower.Id);
        Cluster.Network.Reset(leader.Id, follower.Id);
        leader.Ask("PUBLISH", "news", "missed");
        foreach (SimulatedNode node in Cluster.Nodes.Where(node => node != follower))
            Assert.That(node.Ask("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
        Cluster.Network.Heal();
        Cluster.RunUntil(() => subscriber.IsClosed);
        Cluster.Converge();
        Assert.That(follower.Info().Number("raft_snapshots_received"), Is.EqualTo(installed + 1));
        Assert.That(other.Ask("PING"), Is.EqualTo("+PONG"), "others stay");
    }
}
