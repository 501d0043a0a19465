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
