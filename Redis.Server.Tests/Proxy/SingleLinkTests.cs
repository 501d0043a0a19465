using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Proxy;

/// <summary>Links that fail or are slow although their node is healthy.</summary>
internal sealed class SingleLinkTests : ProxySimulation
{
    /// <summary>The other client is a subscriber, or has connected after the network has lost the old links.</summary>
    [Test]
    public void LinksThatTheNetworkHasDropped_AreReplaced_AlthoughAnotherStillReceives([Values] bool isSubscriber)
    {
        SimulatedClient client = Connect(), subscriber = Connect(isSubscriber ? "SUBSCRIBE a" : "PING");
        Cluster.Network.Hold(Proxy.Machine.Id, Node.Id);
        SimulatedClient publisher = isSubscriber ? Cluster.Leader.Connect() : Connect();
        client.Send("INCR n");
        for (int i = 0; i < 14; i++)
        {
            publisher.Send($"PUBLISH a {i}");
            Cluster.RunFor(200);
        }

        Assert.That(client.Available, Is.EqualTo(1));
        Assert.That(client.Read(), Is.EqualTo("1"));
        Assert.That(subscriber.Available, Is.EqualTo(isSubscriber ? 14 : 0));
    }

    [Test]
    public void RepliesThatCongestALink_CauseNoMove([Values(1, 1000)] int replies)
    {
        string value = new('x', 100_000 / replies);
        SimulatedClient client = Connect($"SET k {value}");
        SimulatedNode node = Node;
        Cluster.Network.Throttle(node.Id, Proxy.Machine.Id, bytesPerSecond: 20_000);
        client.Send([.. Enumerable.Repeat("GET k", replies)]);

        Assert.That(TimeOf(() => Assert.That(Read(client, replies), Is.All.EqualTo(value))).TotalSeconds,
            Is.GreaterThan(4));
        Assert.That(Proxy.MovesOf(client), Is.Empty);
        Assert.That(Node, Is.SameAs(node));
    }

    /// <summary>The probe's request waits in the same growing queue of the network as the large values.</summary>
    [Test]
    public void AQueueOfLargeValues_CausesNoMove([Values] bool isUpload)
    {
        const int calls = 150;
        string value = new('x', 4000);
        SimulatedClient client = Connect($"SET k {value}");
        SimulatedNode node = Node;
        (int from, int to) = isUpload ? (Proxy.Machine.Id, node.Id) : (node.Id, Proxy.Machine.Id);
        for (int i = 0; i < calls; i++)
        {
            Cluster.Network.Delay(from, to, TimeSpan.FromMilliseconds(Math.Min(50 * i, 2500)));
            client.Send(isUpload ? $"SET k {value}" : "GET k");
            Cluster.RunFor(50);
        }

        Assert.That(Proxy.MovesOf(client), Is.Empty);
        Assert.That(Read(client, calls), Is.All.EqualTo(isUpload ? "OK" : value));
    }

    /// <summary>The calls pile up during a pause. Each of their replies fits the limit.</summary>
    [TestCase("SUBSCRIBE a", "UNSUBSCRIBE b", "[unsubscribe, b, 1]")]
    [TestCase("SET k v", "ECHO 0123456789", "0123456789")]
    public void ResentCalls_AreServed_AlthoughTheirRepliesTogetherExceedTheOutputLimit(
        string first, string call, string reply)
    {
        Restart("--client-output-buffer-limit pubsub 1000 0 0 normal 1000 0 0");
        SimulatedClient client = Connect(first);
        Node.Pause();
        client.Send([.. Enumerable.Repeat(call, 100)]);

        Assert.That(Read(client, 100), Is.All.EqualTo(reply));
        Assert.That(Node.Warnings, Has.Some.Contain("exceeds client-output-buffer-limit"));
    }

    /// <summary>Each message has about 40 bytes.</summary>
    [Test]
    public void ASubscriber_IsClosedAtOnce_OnlyIfItsMissedMessagesExceedTheOutputLimit([Values(15, 40, 3000)] int count)
    {
        Restart("--client-output-buffer-limit pubsub 1000 0 0");
        SimulatedClient client = Connect("SUBSCRIBE news");
        Node.Pause();
        Cluster.Leader.Call($"EVAL \"for i = 1, {count} do redis.call('PUBLISH', 'news', 'hello') end\" 0");
        if (count == 15)
        {
            Assert.That(Read(client, count), Is.All.EqualTo("[message, news, hello]"));
            return;
        }

        AssertClosed(client);
        Assert.That(Node.Warnings.Where(line => line.Contains("output-buffer-limit", StringComparison.Ordinal)),
            Has.Exactly(1).Items.And.All.Contain("cannot resume"));
    }

    [Test]
    public void ACallWhoseOwnReplyExceedsTheOutputLimit_ClosesItsClient_AfterTheEarlierCallsAreServed()
    {
        Restart("--client-output-buffer-limit normal 1000 0 0");
        SimulatedClient client = Connect($"SET k {new string('x', 2000)}");
        client.Send("INCR n", "GET k");

        Assert.That(client.Read(), Is.EqualTo("1"));
        AssertClosed(client);
    }
}
