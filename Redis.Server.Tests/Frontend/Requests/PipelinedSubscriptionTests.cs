using NUnit.Framework;
using Redis.Server.Frontend.Requests;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>Many callers share one subscriber connection, and none waits for its confirmation.</summary>
internal sealed class PipelinedSubscriptionTests : FreshSimulation
{
    private static readonly TimeSpan RoundTrip = TimeSpan.FromMilliseconds(100);

    private SimulatedClient _subscriber = null!, _publisher = null!;

    [SetUp]
    public void Start()
    {
        Cluster = SimulatedCluster.Start(
            new ClusterSettings { NetworkLatency = TimeSpan.Zero, LinkDelay = RoundTrip / 2 });
        Cluster[1].Call("ACL SETUSER app on >secret &c* &other &news +@all");
        _subscriber = Cluster[2].Connect();
        _publisher = Cluster[2].Connect();
        _subscriber.Pipeline("AUTH app secret", "SUBSCRIBE news");
        _publisher.Call("SET warm up");
    }

    [TearDown]
    public void Disconnect()
    {
        _subscriber.Dispose();
        _publisher.Dispose();
    }

    [Test]
    public void EachCall_KeepsItsPlace_AndWaitsForNoOther([Values(20, 3 * RequestWindow.InitialSize)] int calls)
    {
        for (int i = 0; i < calls; i++)
            SendInOrder($"SUBSCRIBE c{i}", $"PUBLISH c{i} m", $"UNSUBSCRIBE c{i}");

        Cluster.RunFor(1.5 * RoundTrip * (calls <= RequestWindow.InitialSize ? 1 : 3));
        string[] pushes = Pushes();

        // The publisher's own window may move its later messages behind their UNSUBSCRIBE.
        Assert.That(pushes.Count(push => push.Contains("subscribe", StringComparison.Ordinal)), Is.EqualTo(2 * calls));
        Assert.That(pushes.Take(60), Is.EqualTo(Enumerable.Range(0, 20).SelectMany(i =>
            (string[])[$"[subscribe, c{i}, 2]", $"[message, c{i}, m]", $"[unsubscribe, c{i}, 1]"])));
    }

    /// <summary>The long names make the connection pass the limit of bytes in flight several times.</summary>
    [TestCase(400, 10, 1)]
    [TestCase(250, 40_000, 40_000)]
    public void AStreamOfSubscriptions_IsNeverOvertaken(int calls, int nameLength, int microsecondsApart)
    {
        string name = new('c', nameLength);
        SimulatedClient[] publishers = [.. Enumerable.Range(0, calls).Select(_ => Cluster[2].Connect())];
        for (int i = 0; i < calls; i++)
        {
            _subscriber.Send($"SUBSCRIBE {name}{i}");
            Cluster.RunFor(TimeSpan.FromMicroseconds(microsecondsApart));
            publishers[i].Send($"PUBLISH {name}{i} m");
            Cluster.RunFor(TimeSpan.FromMicroseconds(1));
        }

        Assert.That(publishers.Select(publisher => publisher.Read()).ToArray(), Is.All.EqualTo("1"));
    }

    [Test]
    public void AMessageBetweenTwoChanges_SeesOnlyTheFirst(
        [Values("healthy", "pause", "election", "lost leader")] string circumstance,
        [Values("UNSUBSCRIBE news", "UNSUBSCRIBE")] string end)
    {
        Arrange(circumstance);
        SendInOrder("SUBSCRIBE other", "PUBLISH news 0", "PUBLISH c 1", "SUBSCRIBE c", "PUBLISH c 2", end,
            "PUBLISH news 3", "SUBSCRIBE news", "PUBLISH news 4");
        Cluster.RunFor(circumstance == "healthy" ? 0 : 2500);
        Cluster.Network.Heal();

        Assert.That(Enumerable.Range(0, 5).Select(_ => _publisher.Read()), Is.EqualTo(["1", "0", "1", "0", "1"]));
        Cluster.RunFor(1);
        Assert.That(Pushes().Where(push => push.StartsWith("[message", StringComparison.Ordinal)),
            Is.EqualTo(["[message, news, 0]", "[message, c, 2]", "[message, news, 4]"]));
    }

    [Test]
    public void UnsubscribingFromAll_CoversASubscriptionThatStillWaits()
    {
        SendInOrder("SUBSCRIBE c", "PUBLISH c 0", "UNSUBSCRIBE", "PUBLISH c 1", "PSUBSCRIBE other", "PUBLISH other 2");

        Assert.That((_publisher.Read(), _publisher.Read(), _publisher.Read()), Is.EqualTo(("1", "0", "1")));
        Assert.That(Cluster[1].Call("PUBSUB NUMSUB c news"), Is.EqualTo("[c, 0, news, 0]"));
    }

    [Test]
    public void ARefusedSubscription_HoldsUpNoLaterOne()
    {
        SendInOrder("SUBSCRIBE c0", "SUBSCRIBE", "SUBSCRIBE c1", "PUBLISH c1 m");

        Assert.That(_publisher.Read(1.5 * RoundTrip), Is.EqualTo("1"));
        Cluster.RunFor(1);
        Assert.That(Pushes().Select(push => push[..4]), Is.EqualTo(["[sub", "-ERR", "[sub", "[mes"]));
    }

    /// <summary>Alone, the UNSUBSCRIBE would succeed without a leader.</summary>
    [Test]
    public void InAnOutage_NoChangeIsConfirmedBeforeAnEarlierOne([Values(15, 25)] int seconds)
    {
        Arrange("lost leader");
        SendInOrder("SUBSCRIBE c", "PUBLISH c 0", "UNSUBSCRIBE news", "PUBLISH c 1", "SUBSCRIBE other");
        Cluster.RunFor(seconds * 1000);
        Assert.That((_subscriber.Available, _subscriber.IsClosed), Is.EqualTo((0, seconds > 20)));
        Cluster.Network.Heal();
        Cluster.RunUntil(() => _subscriber.IsClosed || _subscriber.Available >= 3);

        string counts = seconds > 20 ? "[c, 0, news, 0, other, 0]" : "[c, 1, news, 0, other, 1]";
        Poll(counts, () => Cluster[2].Call("PUBSUB NUMSUB c news other") == counts);
    }

    private void Arrange(string circumstance)
    {
        if (circumstance == "pause")
        {
            Cluster[2].Call("CLIENT PAUSE 500 ALL");
        }
        else if (circumstance != "healthy")
        {
            Cluster.Network.Partition(1);
            Cluster.Network.Partition(2);
            Cluster.RunUntil(() => circumstance == "lost leader" || !Cluster[2].KnowsLeader);
        }
    }

    private string[] Pushes() => [.. Enumerable.Range(0, _subscriber.Available).Select(_ => _subscriber.Read())];

    private void SendInOrder(params string[] lines)
    {
        foreach (string line in lines)
        {
            (line.StartsWith("PUBLISH", StringComparison.Ordinal) ? _publisher : _subscriber).Send(line);
            Cluster.RunFor(TimeSpan.FromMicroseconds(1));
        }
    }
}
