using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Proxy;

/// <summary>A subscriber gets each message once and in order, or its connection is closed.</summary>
internal sealed class SubscriberTests : ProxySimulation
{
    [Test]
    public void InfoMemory_ShowsTheJournalAndTheRecentMessages()
    {
        Assert.That(Cluster[1].Call("INFO memory"),
            Does.Match(@"mem_change_journal:0\D").And.Match(@"mem_recent_messages:0\D"));

        Connect("SET k v", "PUBLISH news hello");

        Assert.That(Cluster[1].Call("INFO memory"),
            Does.Match("mem_change_journal:[1-9]").And.Match("mem_recent_messages:[1-9]"));
    }

    [Test]
    public void ASubscriber_MissesNothing([Values(2, 3)] int protocol, [Values("crash", "freeze", "stop")] string fault)
    {
        Cluster.Leader.Call("CONFIG SET notify-keyspace-events E$");
        SimulatedClient client = Connect($"HELLO {protocol}", "SUBSCRIBE a", "SUBSCRIBE gone", "UNSUBSCRIBE gone",
            "PSUBSCRIBE __keyevent*", "SSUBSCRIBE s");
        SimulatedNode old = Node;
        List<string> expected = [];
        for (int i = 0; i < 30; i++)
        {
            if (i == 5 && fault != "stop")
                Proxy.LoseReplies(old);
            if (i == 10)
                (fault switch { "crash" => () => old.Crash(), "stop" => old.Stop, _ => (Action)(() => old.Pause()) })();

            Cluster.Leader.Call($"EVAL \"redis.call('PUBLISH', 'a', {i}) redis.call('SET', 'k{i}', 1)\" 0");
            Cluster.Leader.Call("PUBLISH gone x");
            Cluster.Leader.Call($"SPUBLISH s {i}");
            expected.AddRange(
                [$"[message, a, {i}]", $"[pmessage, __keyevent*, __keyevent@0__:set, k{i}]", $"[smessage, s, {i}]"]);
            Cluster.RunFor(150);
        }

        Assert.That(Read(client, expected.Count), Is.EqualTo(expected));
        Assert.That(client.Call("UNSUBSCRIBE"), Is.EqualTo("[unsubscribe, a, 1]"));
        Assert.That(Node, Is.Not.SameAs(old));
    }

    [Test]
    public void ASubscriptionThatWasNotConfirmed_GetsTheMessagesSinceItWasMade([Values] bool isFirst)
    {
        SimulatedClient client = Connect(isFirst ? "PING" : "SUBSCRIBE other");
        Connect("SUBSCRIBE third");
        Cluster.Leader.Call("PUBLISH a early");
        Cluster.RunFor(100);
        SendUnanswered(client, "SUBSCRIBE a b");
        Cluster.Leader.Call("PUBLISH a result");
        Node.Crash();
        int others = isFirst ? 0 : 1;
        Assert.That(Read(client, 3),
            Is.EqualTo([$"[subscribe, a, {others + 1}]", $"[subscribe, b, {others + 2}]", "[message, a, result]"]));
    }

    [Test]
    public void ASubscriptionThatWasMadeDuringAMove_SurvivesTheNext([Values(2, 3)] int protocol, [Values] bool isFirst)
    {
        string text = new('x', 600_000);
        SimulatedClient client = Connect($"HELLO {protocol}", isFirst ? "PING" : "SUBSCRIBE other");
        Connect("SUBSCRIBE third");
        SendUnanswered(client, "SUBSCRIBE a");
        Cluster.Leader.Call($"PUBLISH a {text}");
        SimulatedNode old = Node;
        old.Crash();

        // The new node has confirmed the subscription, and is in the middle of the message.
        Cluster.RunUntil(() => Node != old && Cluster.Network.BytesSent(Node.Id, Proxy.Machine.Id) > 400_000);
        Proxy.ResetLinks(Node);

        Assert.That(Read(client, 2), Is.EqualTo([$"[subscribe, a, {(isFirst ? 1 : 2)}]", $"[message, a, {text}]"]));
        Cluster.Leader.Call("PUBLISH a next");
        Assert.That(client.Read(), Is.EqualTo("[message, a, next]"));
    }

    [Test]
    public void ASubscriptionThatWasMadeDuringAMove_SurvivesABusyNode()
    {
        Restart("--busy-reply-threshold 1");
        SimulatedClient client = Connect();
        SimulatedNode leader = Cluster.Leader;
        SimulatedClient caller = leader.Connect();
        Proxy.Cut(Node);
        client.Send("SUBSCRIBE a");
        Cluster.RunFor(10);
        long index = leader.LastIndex;
        Proxy.ResetLinks(Node);
        Proxy.Heal();

        // The node applies the subscription's entry and the script together, so BUSY answers the last RAFT.RESUME.
        Cluster.RunUntil(() => leader.LastIndex > index);
        Cluster.Network.Cut(leader.Id, Node.Id);
        caller.Send("EVAL \"redis.call('INCR', 'n') for i = 1, 50 do redis.call('INFO', 'keyspace') end\" 0");
        Cluster.RunFor(10);
        Cluster.Network.Heal();

        Assert.That((caller.Read(), client.Read()), Is.EqualTo(("nil", "[subscribe, a, 1]")));
        Assert.That(Node.BusyAt, Is.Not.Null);
        caller.Call("PUBLISH a 1");
        Assert.That(client.Read(), Is.EqualTo("[message, a, 1]"));
    }

    [Test]
    public void ASubscriber_Moves_WhileTheClusterRefusesNewOnesForMemory()
    {
        SimulatedClient client = Connect("SUBSCRIBE a", "PSUBSCRIBE b*");
        Cluster.Leader.Call("SET k v");
        Cluster.Leader.Call("CONFIG SET maxmemory 1");
        Cluster.RunFor(1500);
        Node.Stop();
        Cluster.RunFor(3000);
        Cluster.Leader.Call("PUBLISH a 1");
        Cluster.Leader.Call("PUBLISH b 2");

        Assert.That(Read(client, 2), Is.EqualTo(["[message, a, 1]", "[pmessage, b*, b, 2]"]));
        Assert.That(client.Call("SUBSCRIBE c"), Does.StartWith("-OOM"));
    }

    [Test]
    public void ASubscribersOtherCalls_RunOnce_AndItGetsNothingAfterItHasUnsubscribed()
    {
        SimulatedClient client = Connect("HELLO 3", "SUBSCRIBE a");
        SendAndCrash(client, "INCR n", "UNSUBSCRIBE a", "PUBLISH a late");
        Assert.That(Read(client, 3), Is.EqualTo(["1", "[unsubscribe, a, 0]", "0"]));
    }

    [TestCase("GET k,INCR n", "old,1")]
    [TestCase("SET n 1 GET", "nil")]
    [TestCase("MULTI,GET k,INCR n,EXEC", "OK,QUEUED,QUEUED,[old, 1]")]
    [TestCase("MULTI,GET k,EXEC,INCR n,GET k,INCR n", "OK,QUEUED,[old],1,old,2")]
    public void Messages_KeepTheirPlaceAmongTheReplies(string calls, string replies)
    {
        SimulatedClient client = Connect("HELLO 3", "SET k old", "SUBSCRIBE a");
        Proxy.LoseReplies(Node);
        Cluster.Leader.Call("PUBLISH a before");
        SendUnanswered(client, calls.Split(','));
        Cluster.Leader.Connect().Pipeline("SET k new", "PUBLISH a after");
        Node.Crash();

        string[] frames = Read(client, calls.Split(',').Length + 2);
        Assert.That(string.Join(',', frames), Is.EqualTo($"[message, a, before],{replies},[message, a, after]"));
    }

    [Test]
    public void AMessageBetweenTwoWrites_ArrivesBetweenTheirReplies_AlsoAfterASecondMove([Range(0, 3)] int received)
    {
        SimulatedClient client = Connect("HELLO 3", "SUBSCRIBE a", "WATCH other");
        SendUnanswered(client, "INCR n");
        Cluster.Leader.Call("PUBLISH a 1");
        SendUnanswered(client, "GET n", "INCR n");
        Cluster.Leader.Call("PUBLISH a 2");
        Node.Crash();
        string[] first = Read(client, received);
        Proxy.ResetLinks(Node);

        Assert.That(first.Concat(Read(client, 5 - received)),
            Is.EqualTo(["1", "[message, a, 1]", "1", "2", "[message, a, 2]"]));
    }

    [Test]
    public void AMessage_DoesNotOvertakeTheReplyToAWriteWithItsOwnToken()
    {
        SimulatedClient client = Connect("HELLO 3", "SET k old", "SUBSCRIBE a");
        SendUnanswered(client, "RAFT.ONCE t GETSET k mine");
        Cluster.Leader.Call("PUBLISH a after");
        Node.Crash();
        Assert.That(Read(client, 2), Is.EqualTo(["old", "[message, a, after]"]));
    }

    [Test]
    public void Messages_DoNotWaitForABlockedCall([Values("BLPOP jobs 0", "RAFT.ONCE t BLPOP jobs 0")] string pop)
    {
        SimulatedClient client = Connect("HELLO 3", "SUBSCRIBE a");
        SendUnanswered(client, pop);
        Cluster.Leader.Call("PUBLISH a 1");
        Node.Crash();
        Assert.That(client.Read(), Is.EqualTo("[message, a, 1]"));
    }

    [Test]
    public void ASubscriber_IsClosed_IfTheNewNodeLacksMessages()
    {
        Proxy = new SimulatedProxy(Cluster, null, 2, 3);
        SimulatedClient client = Connect("SUBSCRIBE a");
        Cluster.RunFor(1500);
        Proxy.Cut(Cluster[3]);
        Proxy.LoseReplies(Cluster[2]);
        Cluster.Leader.Call("PUBLISH a lost");
        Cluster.Converge();
        Cluster[3].Compact();
        Cluster[3].Restart();
        Cluster.Converge();
        Cluster[2].Crash();
        Proxy.Heal();
        Cluster.RunFor(3000);
        AssertClosed(client);
    }

    [Test]
    public void ASubscriber_IsClosed_OnlyIfTheMessagesOfItsPauseExceedTheRing([Values(150, 300)] int kilobytes)
    {
        Restart(new ClusterSettings { HasSmallestHistory = true });
        SimulatedClient client = Connect("SUBSCRIBE a");
        Node.Pause();
        Cluster.Leader.Call("PUBLISH a 1");
        Cluster.Leader.Call($"EVAL \"for i = 1, {kilobytes} do redis.call('PUBLISH', 'b', ('x'):rep(1000)) end\" 0");

        if (kilobytes < 256)
            Assert.That(client.Read(), Is.EqualTo("[message, a, 1]"));
        else
            AssertClosed(client);
    }

    [Test]
    public void WhatObservesOneNode_IsClosed()
    {
        SimulatedClient monitor = Connect("MONITOR");
        monitor.Received = _ => { };
        SimulatedClient invalidations = Connect("SUBSCRIBE __redis__:invalidate");
        SimulatedClient former = Connect("SUBSCRIBE __redis__:invalidate", "UNSUBSCRIBE");
        Node.Crash();
        Array.ForEach([monitor, invalidations], AssertClosed);
        Assert.That(former.Call("INCR n"), Is.EqualTo("1"));
    }
}
