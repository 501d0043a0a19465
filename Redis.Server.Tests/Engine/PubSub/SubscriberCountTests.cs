using NUnit.Framework;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.PubSub;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Engine.PubSub;

/// <summary>Every node counts the subscribers of the whole group.</summary>
internal sealed class SubscriberCountTests
{
    private const string CountInScript = "EVAL \"return redis.call('PUBLISH', 'news', 'm')\" 0";
    private const string StoreUnlessHeard = "EVAL \"if redis.call('PUBLISH', 'news', 'm') > 0 then return 'delivered' "
        + "end redis.call('RPUSH', 'inbox', 'm') return 'stored'\" 0";

    private SimulatedCluster _cluster = null!;

    [SetUp]
    public void Start() => _cluster = SimulatedCluster.Start(
        new ClusterSettings { Options = "--raft.digest-interval 0 --raft.proxy-response-timeout 6000" });

    [TearDown]
    public void Stop() => _cluster.Dispose();

    [Test]
    public void AllCommands_CountTheGroup([Values(1, 2, 3)] int node)
    {
        foreach (SimulatedNode other in _cluster.Nodes.Take(2))
            other.Connect().Pipeline("SUBSCRIBE news", "PSUBSCRIBE n*", "SSUBSCRIBE news", $"SUBSCRIBE at{other.Id}");

        SimulatedClient client = _cluster[node].Connect();
        Assert.That(client.Pipeline("PUBSUB NUMSUB news at2", "PUBSUB NUMPAT", "PUBSUB CHANNELS *[s3]",
                "PUBSUB SHARDCHANNELS", "PUBSUB SHARDNUMSUB news", "PUBLISH news m", "SPUBLISH news m", CountInScript,
                "RAFT.ONCE t PUBLISH news m", "EVAL \"return redis.call('PUBSUB', 'NUMSUB', 'at2')\" 0"),
            Is.EqualTo((string[])
                ["[news, 2, at2, 1]", "1", "[news]", "[news]", "[news, 2]", "4", "2", "4", "4", "[at2, 1]"]));
        Assert.That(client.Pipeline("MULTI", "PUBLISH at1 m", "PUBSUB NUMPAT", "EXEC")[^1], Is.EqualTo("[1, 1]"));
        AssertEqualStates();
    }

    [Test]
    public void ALaggingNode_CountsAConfirmedSubscription()
    {
        _cluster.Network.Delay(1, 3, TimeSpan.FromMilliseconds(100));
        Subscribe(2);
        Assert.That(_cluster[3].Call("PUBSUB NUMSUB news"), Is.EqualTo("[news, 1]"));
    }

    [Test]
    public void AConfirmedEnd_IsCountedEverywhere([Values("UNSUBSCRIBE", "UNSUBSCRIBE news", "RESET")] string end)
    {
        SimulatedClient subscriber = Subscribe(2);
        _cluster.Network.Delay(2, 1, TimeSpan.FromMilliseconds(100));
        subscriber.Call(end);
        AssertCount(0);
    }

    [Test]
    public void ASubscriber_ReceivesExactlyTheMessagesThatCountIt()
    {
        SimulatedClient subscriber = _cluster[2].Connect(), publisher = _cluster[3].Connect();
        List<Reply> pushes = [];
        subscriber.Received = pushes.Add;
        for (int i = 0; i < 300; i++)
        {
            publisher.Send($"RAFT.ONCE t{i} PUBLISH news {i}");
            if (i % 30 == 0)
                subscriber.Send(i % 60 == 0 ? "SUBSCRIBE news" : "UNSUBSCRIBE");

            _cluster.RunFor(TimeSpan.FromMicroseconds(200));
        }

        _cluster.RunFor(100);
        string[] counted = [.. Enumerable.Range(0, 300).Where(_ => publisher.Read() == "1").Select(i => $"{i}")];
        Assert.That(counted, Has.Length.InRange(50, 250));
        Assert.That(from push in pushes where push.Elements[0].AsString == "message" select push.Elements[2].AsString,
            Is.EqualTo(counted));
    }

    [Test]
    public void PipelinedChanges_ShareEntries_AndAScriptThatPublishes_TakesOne()
    {
        long before = _cluster[1].LastIndex;
        string[] replies = _cluster[2].Connect().Pipeline(
            [.. Enumerable.Range(0, 1000).Select(i => $"SUBSCRIBE c{i}"), "UNSUBSCRIBE c7", "GET k", "SUBSCRIBE news"]);
        Assert.That(replies[^3], Is.EqualTo("[unsubscribe, c7, 999]"));
        Assert.That(replies[^2], Does.StartWith("-ERR Can't execute 'get'"));
        Assert.That(_cluster[1].LastIndex - before, Is.LessThan(30));
        Assert.That(_cluster[3].Call("PUBSUB NUMSUB c7 c999"), Is.EqualTo("[c7, 0, c999, 1]"));

        before = _cluster[1].LastIndex;
        Assert.That(_cluster[3].Call(CountInScript), Is.EqualTo("1"));
        _cluster.RunFor(3000);
        Assert.That(_cluster[1].LastIndex, Is.EqualTo(before + 1));
    }

    [Test]
    public void SubscribersThatAreGone_DropOut(
        [Values(1, 2)] int node, [Values("close", "crash", "restart", "isolate")] string how)
    {
        SimulatedClient gone = Subscribe(node);
        Subscribe(3);
        Action end = how switch
        {
            "close" => gone.Dispose,
            "crash" => () => _cluster[node].Crash(),
            "restart" => () => _cluster[node].Restart(),
            _ => () => _cluster.Network.Partition(node),
        };
        end();
        _cluster.RunFor(4000);
        Assert.That(_cluster[3].Call(CountInScript), Is.EqualTo("1"));
    }

    [Test]
    public void ANodeThatWasPresumedDead_IsCountedAgain()
    {
        SimulatedClient subscriber = Subscribe(2);
        _cluster[2].Pause();
        _cluster.RunFor(1500);
        Assert.That(_cluster[3].Call(CountInScript), Is.EqualTo("0"));
        _cluster[2].Pause(false);
        _cluster.RunFor(1000);
        AssertCount(1);
        Assert.That(subscriber.IsClosed, Is.False);
    }

    [Test]
    public void ChangesDuringAnElection_AreCounted()
    {
        SimulatedClient leaving = Subscribe(2), coming = _cluster[2].Connect();
        Subscribe(3);
        _cluster.Network.Partition(1);
        leaving.Send("UNSUBSCRIBE");
        Assert.That(coming.Call("PSUBSCRIBE n*"), Is.EqualTo("[psubscribe, n*, 1]"));
        Assert.That(leaving.Read(), Is.EqualTo("[unsubscribe, news, 0]"));
        Assert.That(_cluster[3].Call(CountInScript), Is.EqualTo("2"));
    }

    [Test]
    public void ARestartedNode_ReplaysScriptsWithTheSameCounts([Values] bool fromSnapshot)
    {
        SimulatedClient subscriber = Subscribe(2);
        _cluster.Converge();
        if (fromSnapshot)
            _cluster[2].Compact();

        Assert.That(_cluster[3].Call(StoreUnlessHeard), Is.EqualTo("delivered"));
        subscriber.Dispose();
        _cluster.RunFor(50);
        Assert.That(_cluster[3].Call(StoreUnlessHeard), Is.EqualTo("stored"));
        _cluster[2].Restart();
        _cluster.RunFor(1000);
        Assert.That(_cluster[2].Call("LLEN inbox"), Is.EqualTo("1"));
        AssertEqualStates();
    }

    [Test]
    public void ANodeThatIsCutOff_DisconnectsItsSubscribers([Values(1, 2)] int node)
    {
        SimulatedClient cutOff = Subscribe(node), other = Subscribe(3), plain = _cluster[node].Connect();
        _cluster.Network.Partition(node);
        _cluster.RunFor(11_000);
        Assert.That(cutOff.IsClosed, Is.False);
        _cluster.RunFor(5000);
        Assert.That((cutOff.IsClosed, other.IsClosed, plain.IsClosed), Is.EqualTo((true, false, false)));
    }

    [Test]
    public void ReportsOutOfOrder_AreIgnored_AndADamagedFieldIsRefused()
    {
        SubscriberCounts counts = new();
        Assert.That(Report(ReportKind.Complete, number: 2, count: 5), Is.EqualTo(5));
        Assert.That(Report(ReportKind.Complete, number: 1, count: 6), Is.EqualTo(5));
        Assert.That(Report(ReportKind.Changes, number: 4, count: 7), Is.EqualTo(5));
        Assert.That(Report(ReportKind.Changes, number: 3, count: 8), Is.EqualTo(8));
        Assert.That(Report(ReportKind.Dropped, number: 2, count: 0), Is.EqualTo(8));

        RdbExtras saved = [];
        counts.Save(saved);
        (byte[] name, byte[] value) = saved.Single();
        Assert.That(() => counts.Restore([new(name, value[..^1])]), Throws.TypeOf<FormatException>());

        int Report(ReportKind kind, long number, int count)
        {
            Topic topic = new(SubscriptionKind.Channel, [.. "news"u8]);
            counts.Apply(SubscribersPayload.Build(kind, new ReportId(1, 1, number), [(topic, count)]));
            return counts.SubscribersOf(topic.Kind, topic.Name);
        }
    }

    private SimulatedClient Subscribe(int node)
    {
        SimulatedClient client = _cluster[node].Connect();
        Assert.That(client.Call("SUBSCRIBE news"), Is.EqualTo("[subscribe, news, 1]"));
        return client;
    }

    private void AssertCount(int count) =>
        Assert.That(_cluster.Nodes.Select(node => node.Call(CountInScript)).ToList(), Has.All.EqualTo($"{count}"));

    private void AssertEqualStates() => Assert.That(
        _cluster[1].Call("RAFT.COMPARE"), Does.StartWith("[outcome, equal").And.Contain("agreeing, [1, 2, 3]"));
}
