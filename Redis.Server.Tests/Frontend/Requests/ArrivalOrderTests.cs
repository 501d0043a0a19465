using NUnit.Framework;
using Redis.Server.Tests.Harness;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>What reaches a node first takes effect first, also on different connections.</summary>
internal sealed class ArrivalOrderTests
{
    // The default of raft.proxy-response-timeout.
    private const int PauseMilliseconds = 10_000;

    private static readonly string[] Circumstances = ["healthy", "pause", "election", "lost leader", "slow link"];

    private SimulatedCluster _cluster = null!;

    [TearDown]
    public void Stop() => _cluster.Dispose();

    [Test]
    [LongInGate(DefaultCases = 5)]
    public void AWrite_FollowsAnEarlierChangeOfWhatAClientObserves(
        [ValueSource(nameof(Circumstances))] string circumstance, [Values(1, 2)] int node, [Values] bool hasUser)
    {
        (string Observe, string Write, string Message)[] pairs =
        [
            ("SUBSCRIBE a", "PUBLISH a m", "[message, a, m]"),
            ("PSUBSCRIBE b*", "EVAL \"return redis.call('publish', 'b', 'm')\" 0", "[pmessage, b*, b, m]"),
            ("SSUBSCRIBE c", "RAFT.ONCE token SPUBLISH c m", "[smessage, c, m]"),
            ("SUBSCRIBE __keyspace@0__:d", "INCR d", "[message, __keyspace@0__:d, incrby]"),
            ("CLIENT TRACKING ON BCAST PREFIX e", "INCR e", "[invalidate, [e]]"),
        ];
        Start();
        SimulatedClient[] observers = [.. pairs.Select(_ => Connect(node, hasUser))];
        SimulatedClient[] writers = [.. pairs.Select(_ => Connect(node, hasUser))];
        Arrange(circumstance, node);
        for (int i = 0; i < pairs.Length; i++)
            SendInOrder((observers[i], pairs[i].Observe), (writers[i], pairs[i].Write));

        Recover(circumstance);
        for (int i = 0; i < pairs.Length; i++)
        {
            observers[i].Read();
            string message = observers[i].Read();
            if (message == "[invalidate, nil]")
                message = observers[i].Read(); // a node that loses its leader first has caches flushed

            Assert.That((writers[i].Read(), message), Is.EqualTo(("1", pairs[i].Message)));
        }
    }

    [Test]
    public void ASubscriber_GetsExactlyTheMessagesBetweenItsRequests(
        [ValueSource(nameof(Circumstances))] string circumstance, [Values(1, 2)] int node)
    {
        Start();
        SimulatedClient leaving = Connect(node), joining = Connect(node);
        SimulatedClient[] publishers = [Connect(node), Connect(node), Connect(node)];
        leaving.Call("SUBSCRIBE news");
        Arrange(circumstance, node);
        SendInOrder((publishers[0], "PUBLISH news 0"), (leaving, "UNSUBSCRIBE"), (publishers[1], "PUBLISH news 1"),
            (joining, "SUBSCRIBE news"), (publishers[2], "PUBLISH news 2"));
        Recover(circumstance);

        Assert.That(publishers.Select(publisher => publisher.Read()).ToArray(), Is.EqualTo(["1", "0", "1"]));
        Assert.That(new[] { leaving.Read(), leaving.Read(), joining.Read(), joining.Read() }, Is.EqualTo(
            ["[message, news, 0]", "[unsubscribe, news, 0]", "[subscribe, news, 1]", "[message, news, 2]"]));
    }

    /// <summary>The node would refuse the subscription, so it first catches up, which takes a round trip.</summary>
    [Test]
    public void AWrite_FollowsAnEarlierSubscription_ThatALaggingNodeWouldRefuse([Values(1, 3)] int subscriberCount)
    {
        Start();
        _cluster[1].Call("ACL SETUSER app resetchannels");
        SimulatedClient[] subscribers = [.. Enumerable.Range(0, subscriberCount).Select(_ => Connect(2, true))];
        SimulatedClient first = Connect(2), publisher = Connect(2);
        _cluster[2].Call("CLIENT PAUSE 100 ALL");
        _cluster.Network.Delay(1, 2, TimeSpan.FromMilliseconds(150));
        _cluster[1].Call("ACL SETUSER app allchannels");
        SendInOrder([(first, "SET k v"), .. subscribers.Select(one => (one, "SUBSCRIBE news")),
            (publisher, "PUBLISH news m")]);

        Assert.That(publisher.Read(), Is.EqualTo($"{subscriberCount}"));
        foreach (SimulatedClient subscriber in subscribers)
        {
            Assert.That(subscriber.Read(), Is.EqualTo("[subscribe, news, 1]"));
            Assert.That(subscriber.Read(), Is.EqualTo("[message, news, m]"));
        }
    }

    [Test]
    public void AWriteThatWaitsThroughAnOutage_FollowsAnEarlierSubscription(
        [Values("MULTI; PUBLISH news m; EXEC", "EVAL \"return redis.call('publish', 'news', 'm')\" 0")] string write,
        [Values] bool isPauseOver)
    {
        Start();
        SimulatedClient subscriber = Connect(2), publisher = Connect(2);
        Arrange("election", 2);
        _cluster.RunFor(isPauseOver ? PauseMilliseconds + 100 : PauseMilliseconds - 100);
        subscriber.Send("SUBSCRIBE news");
        _cluster.RunFor(TimeSpan.FromMicroseconds(1));
        publisher.Send(write.Split("; "));
        Recover("election");

        Assert.That((subscriber.Read(), subscriber.Read()), Is.EqualTo(("[subscribe, news, 1]", "[message, news, m]")));
    }

    [Test]
    public void SubscriptionsThatWaitThroughAnOutage_DelayNoError()
    {
        Start();
        SimulatedClient[] subscribers = [.. Enumerable.Range(0, 40).Select(_ => Connect(2))];
        SimulatedClient[] writers = [.. subscribers.Select(_ => Connect(2))];
        Arrange("election", 2);
        _cluster.RunFor(PauseMilliseconds + 100);
        foreach ((SimulatedClient subscriber, SimulatedClient writer) in subscribers.Zip(writers))
        {
            subscriber.Send("SUBSCRIBE first");
            _cluster.RunFor(1);
            SendInOrder((subscriber, "SUBSCRIBE second"), (writer, "SET k v"));

            Assert.That(writer.Read(TimeSpan.FromMilliseconds(5)), Does.StartWith("-CLUSTERDOWN"));
        }
    }

    /// <summary>A client may share one connection between its writes and its reads, which a full disk allows.</summary>
    [Test]
    public void ASubscriptionThatAFullDiskRefuses_HoldsUpNoWrite_AndIsMadeOnceThereIsSpace([Values(1, 2)] int node)
    {
        Start();
        SimulatedClient subscriber = Connect(node), writer = Connect(node);
        foreach (SimulatedNode member in _cluster.Nodes)
            member.FillDisk(190_000); // too little even for entries that add no data

        _cluster.RunFor(2000);
        subscriber.Send("SUBSCRIBE news");
        _cluster.RunFor(130);
        TimeSpan sentAt = _cluster.Now;
        Assert.That(writer.Call("DEL k"), Does.StartWith("-MISCONF"));
        Assert.That(_cluster.Now - sentAt, Is.LessThan(TimeSpan.FromMilliseconds(10)));
        foreach (SimulatedNode member in _cluster.Nodes)
            member.FreeDisk();

        Assert.That(subscriber.Read(), Is.EqualTo("[subscribe, news, 1]"));
        Assert.That((writer.Call("PUBLISH news m"), subscriber.Read()), Is.EqualTo(("1", "[message, news, m]")));
    }

    [Test]
    public void ASubscriptionAtANodeThatLoadsItsData_KeepsItsPlace()
    {
        // With these timers the node has caught up before its clients' first periodic check.
        _cluster = SimulatedCluster.Start(new ClusterSettings
        {
            ElectionTimeout = TimeSpan.FromMilliseconds(100),
            NetworkLatency = TimeSpan.Zero,
            Options = "--raft.reconnect-interval 10",
        });
        _cluster[2].Compact();
        _cluster[2].HeldThreads.Add("restore");
        _cluster[2].Restart();
        SimulatedClient subscriber = _cluster[2].Connect(), publisher = _cluster[2].Connect();
        subscriber.Send("SUBSCRIBE news");
        _cluster.RunFor(1);
        Assert.That(_cluster[2].IsLoaded, Is.False);
        _cluster[2].HeldThreads.Clear();
        _cluster.RunUntil(() => _cluster[2].IsLoaded);
        publisher.Send("PUBLISH news m");

        Assert.That(publisher.Read(), Is.EqualTo("1"));
        Assert.That((subscriber.Read(), subscriber.Read()), Is.EqualTo(("[subscribe, news, 1]", "[message, news, m]")));
    }

    [Test]
    public void ARequestBehindAHandshake_KeepsItsPlace(
        [Values("healthy", "pause", "election", "slow link")] string circumstance, [Values(1, 2)] int node)
    {
        const string login = "HELLO 3 AUTH app secret";
        Start();
        SimulatedClient early = _cluster[node].Connect(), late = _cluster[node].Connect();
        SimulatedClient first = _cluster[node].Connect(), second = Connect(node), once = Connect(node);
        _cluster.RunFor(1);
        Arrange(circumstance, node);
        early.Send(login, "CLIENT SETNAME early", "SUBSCRIBE news");
        first.Send(login, "RPUSH list 1");
        SendInOrder((late, login), (late, "SUBSCRIBE news"), (once, "RAFT.ONCE token SUBSCRIBE news"),
            (second, "EVAL \"return {redis.call('publish', 'news', 'm'), redis.call('rpush', 'list', 2)}\" 0"));
        Recover(circumstance);

        Assert.That(second.Read(), Is.EqualTo("[3, 2]"));
    }

    [Test]
    public void ASubscriptionAfterAHandshakeThatTracks_KeepsItsPlace(
        [Values("healthy", "pause", "election", "slow link")] string circumstance, [Values(1, 2)] int node)
    {
        Start();
        SimulatedClient subscriber = _cluster[node].Connect(), publisher = Connect(node);
        _cluster.RunFor(1);
        Arrange(circumstance, node);
        subscriber.Send("HELLO 3 AUTH app secret", "CLIENT TRACKING ON", "INFO", "SUBSCRIBE other", "SUBSCRIBE news");
        _cluster.RunFor(TimeSpan.FromMicroseconds(1));
        publisher.Send("PUBLISH news m");
        Recover(circumstance);

        Assert.That(publisher.Read(), Is.EqualTo("1"));
    }

    /// <summary>The subscription waits for one round trip that had begun when the message arrived.</summary>
    [Test]
    public void ASubscriptionBehindOneRoundTrip_KeepsItsPlace(
        [Values("GET k", "PING", "SUBSCRIBE second")] string earlier, [Values] bool isOtherQueued)
    {
        Start();
        SimulatedClient subscriber = Connect(2), publisher = Connect(2), other = _cluster[2].Connect();
        subscriber.Call("SUBSCRIBE first");
        Arrange("slow link", 2);
        subscriber.Send(earlier);
        _cluster.RunFor(10);
        if (isOtherQueued)
            other.Send("HELLO 3 AUTH app secret", "SET k v");

        _cluster.RunFor(10);
        SendInOrder((subscriber, "SUBSCRIBE news"), (publisher, "PUBLISH news m"));

        Assert.That(publisher.Read(), Is.EqualTo("1"));
    }

    /// <summary>Clients such as redis-py do not wait for the confirmation of a change of subscriptions.</summary>
    [Test]
    public void ASubscriptionBehindAQueuedChange_GetsALaterMessage(
        [Values("pause", "election", "slow link")] string circumstance,
        [Values("SUBSCRIBE second", "UNSUBSCRIBE first")] string earlier)
    {
        Start();
        SimulatedClient subscriber = Connect(2), writer = Connect(2), publisher = Connect(2), other = Connect(2);
        subscriber.Call("SUBSCRIBE first");
        Arrange(circumstance, 2);
        other.Send("HELLO 3 AUTH app secret", "SUBSCRIBE other");
        _cluster.RunFor(1);
        SendInOrder((subscriber, earlier), (writer, "SET k v"), (subscriber, "SUBSCRIBE news"),
            (publisher, "PUBLISH news m"));
        Recover(circumstance);

        Assert.That(publisher.Read(), Is.EqualTo("1"));
    }

    [Test]
    public void AnUnsubscriptionBehindAQueuedChange_GetsAnEarlierMessage(
        [Values("pause", "election", "slow link")] string circumstance,
        [Values("SUBSCRIBE second", "UNSUBSCRIBE first")] string earlier)
    {
        Start();
        SimulatedClient subscriber = Connect(2), publisher = Connect(2), other = Connect(2);
        subscriber.Pipeline("SUBSCRIBE first", "SUBSCRIBE news");
        Arrange(circumstance, 2);
        other.Send("HELLO 3 AUTH app secret", "SUBSCRIBE other");
        _cluster.RunFor(1);
        SendInOrder((subscriber, earlier), (publisher, "PUBLISH news m"), (subscriber, "UNSUBSCRIBE news"));
        Recover(circumstance);

        subscriber.Read();
        Assert.That((publisher.Read(), subscriber.Read()), Is.EqualTo(("1", "[message, news, m]")));
    }

    [Test]
    public void AmongBusyNeighbours_NoSubscriptionAtTheFrontIsOvertaken([Values(1, 2)] int node)
    {
        const int pairs = 20;
        Start();
        (SimulatedClient Neighbour, SimulatedClient Subscriber, SimulatedClient Publisher)[] clients =
            [.. Enumerable.Range(0, pairs).Select(_ => (_cluster[node].Connect(), Connect(node), Connect(node)))];
        _cluster.Network.Delay(node, node == 1 ? 2 : 1, TimeSpan.FromMilliseconds(20));
        _cluster.Network.Delay(node, 3, TimeSpan.FromMilliseconds(20));
        for (int i = 0; i < pairs; i++)
        {
            clients[i].Neighbour.Send("HELLO 3 AUTH app secret", "SET k v", "SUBSCRIBE c", "PING", "UNSUBSCRIBE c");
            _cluster.RunFor(7);
            SendInOrder((clients[i].Subscriber, $"SUBSCRIBE c{i}"), (clients[i].Publisher, $"PUBLISH c{i} m"));
        }

        Assert.That(clients.Select(pair => pair.Publisher.Read()).ToArray(), Is.All.EqualTo("1"));
    }

    [Test]
    public void EveryEndOfASubscription_IsOrderedAmongMessages(
        [Values("RESET", "RAFT.ONCE token UNSUBSCRIBE", "MULTI; UNSUBSCRIBE; EXEC")] string end,
        [Values("healthy", "election")] string circumstance)
    {
        Start();
        SimulatedClient leaving = Connect(2), before = Connect(2), after = Connect(2);
        leaving.Call("SUBSCRIBE news");
        Arrange(circumstance, 2);
        SendInOrder([(before, "PUBLISH news 0"), .. end.Split("; ").Select(line => (leaving, line)),
            (after, "PUBLISH news 1")]);
        Recover(circumstance);

        Assert.That((before.Read(), after.Read()), Is.EqualTo(("1", "0")));
        Assert.That(Enumerable.Range(0, leaving.Available).Select(_ => leaving.Read()).ToArray(),
            Has.One.Contains("[message, news, 0]").And.None.Contains("news, 1]"));
    }

    [Test]
    public void WhatAWaitingConnectionSendsLater_HasItsOwnPlace([Values("pause", "election")] string circumstance)
    {
        Start();
        SimulatedClient publisher = Connect(2), subscriber = Connect(2);
        Arrange(circumstance, 2);
        SendInOrder((publisher, "PUBLISH news 0"), (subscriber, "SUBSCRIBE news"), (publisher, "PUBLISH news 1"));
        Recover(circumstance);

        Assert.That((publisher.Read(), publisher.Read()), Is.EqualTo(("0", "1")));
    }

    [Test]
    public void ALongPipelineOfWaits_HoldsUpOthersOnlyBriefly()
    {
        Start();
        SimulatedClient busy = Connect(2), writer = Connect(2);
        _cluster.Network.Delay(1, 2, TimeSpan.FromMilliseconds(10));
        busy.Send(Enumerable.Range(0, 200).SelectMany(i => (string[])[$"SUBSCRIBE c{i}", "SET k v"]));
        _cluster.RunFor(1);
        writer.Send("SET other v");

        Assert.That(writer.Read(TimeSpan.FromMilliseconds(400)), Is.EqualTo("OK"));
    }

    [Test]
    public void AHandshakeThatWaitsForAFrozenNode_HoldsUpNoWrite()
    {
        Start();
        SimulatedClient waiting = _cluster[2].Connect(), writer = Connect(2);
        string target = Connect(3).Call("CLIENT ID");
        _cluster[3].Pause();
        waiting.Send("HELLO 3 AUTH app secret", $"CLIENT TRACKING ON REDIRECT {target}", "SET a 1");
        _cluster.RunFor(20);
        writer.Send("SET other v");

        Assert.That(writer.Read(TimeSpan.FromMilliseconds(400)), Is.EqualTo("OK"));
    }

    [Test]
    public void PausedWrites_RunInOrder_AndHoldUpNoSubscription()
    {
        Start();
        SimulatedClient[] writers = [.. Enumerable.Range(0, 20).Select(_ => Connect(2))];
        _cluster[2].Call("CLIENT PAUSE 500 WRITE");
        SendInOrder([.. writers.Reverse().Select((writer, i) => (writer, $"RPUSH list {i}"))]);
        SimulatedClient subscriber = Connect(2);
        subscriber.Send("SUBSCRIBE news");

        Assert.That(subscriber.Read(TimeSpan.FromMilliseconds(50)), Is.EqualTo("[subscribe, news, 1]"));
        Assert.That(writers.Reverse().Select(writer => writer.Read()).ToArray(),
            Is.EqualTo(Enumerable.Range(1, 20).Select(length => $"{length}")));
    }

    [Test]
    public void ASubscriptionBehindAWaitOrUnreadReplies_HoldsUpNoWrite([Values] bool isBlocked)
    {
        Start();
        SimulatedClient slow = Connect(2), writer = Connect(2);
        slow.Call("SETRANGE big 900000 v");
        slow.PauseReading();
        slow.Send([.. isBlocked ? ["BLPOP idle 0"] : Enumerable.Repeat("GET big", 42), "SUBSCRIBE news"]);
        _cluster.RunFor(50);
        writer.Send("SET k v");

        Assert.That(writer.Read(TimeSpan.FromMilliseconds(150)), Is.EqualTo("OK"));
    }

    [TestCase(12, "[subscribe, news, 1]")]
    [TestCase(60, "closed")]
    public void ASubscriptionBehindALargeValue_Waits_AndIsNotRedirected(int seconds, string reply)
    {
        const int size = 1_200_000;
        Start();
        _cluster.Network.Throttle(1, 2, size / seconds);
        _cluster[1].Connect().Send(new Request("SET", "large", new string('v', size)));
        _cluster.RunFor(100);

        SimulatedClient client = _cluster[2].Connect();
        client.Send("SUBSCRIBE news");
        _cluster.RunUntil(() => client.Available > 0 || client.IsClosed);
        Assert.That(client.Available > 0 ? client.Read() : "closed", Is.EqualTo(reply));
    }

    [TestCase("CLIENT TRACKING ON", "SET k v", "[invalidate, [k]]")]
    [TestCase("CLIENT TRACKING ON BCAST", "SET k v", "[invalidate, [k]]")]
    [TestCase("SUBSCRIBE news", "PUBLISH news m", "[message, news, m]")]
    public void APing_FollowsThePushesOfAcknowledgedWrites(string observe, string write, string push)
    {
        Start();
        SimulatedClient observer = Connect(2);
        observer.Pipeline(observe, "GET k");
        _cluster.Network.Delay(1, 2, TimeSpan.FromMilliseconds(50));
        _cluster[1].Call(write);

        Assert.That(observer.Pipeline("PING"), Is.EqualTo([push]));
    }

    [Test]
    public void APing_FollowsTheInvalidationsThatAnotherNodeRedirects(
        [Values("", "BCAST")] string mode, [Values] bool isSenderFrozen)
    {
        Start();
        SimulatedClient target = Connect(2);
        Connect(3).Pipeline($"CLIENT TRACKING ON REDIRECT {target.Call("CLIENT ID")} {mode}", "GET k");
        _cluster.Network.Delay(1, 3, TimeSpan.FromMilliseconds(50));
        _cluster[3].Pause(isSenderFrozen);
        _cluster[1].Call("SET k v");

        Assert.That(target.Call("PING"), Is.EqualTo(isSenderFrozen ? "[invalidate, nil]" : "[invalidate, [k]]"));
        Assert.That(target.Read(), Is.EqualTo("PONG"));
    }

    [Test]
    public void ARevokedUser_LosesLocalCommandsAtOnce(
        [Values("INFO", "CLIENT TRACKING ON", "SUBSCRIBE news", "ROLE", "CLUSTER NODES")] string command)
    {
        Start();
        SimulatedClient client = Connect(2, hasUser: true);
        _cluster.Network.Delay(1, 2, TimeSpan.FromMilliseconds(50));
        _cluster[1].Call("ACL SETUSER app -@all");

        Assert.That(client.Call(command), Does.StartWith("-NOPERM"));
    }

    private void Start()
    {
        _cluster = SimulatedCluster.Start(new ClusterSettings
        {
            NetworkLatency = TimeSpan.Zero,
            LongAppendBytes = 1_000_000,
            Options = "--notify-keyspace-events K$",
        });
        _cluster[1].Call("ACL SETUSER app on >secret ~* &* +@all");
    }

    private SimulatedClient Connect(int node, bool hasUser = false)
    {
        SimulatedClient client = _cluster[node].Connect();
        client.Call(hasUser ? "HELLO 3 AUTH app secret" : "HELLO 3");
        return client;
    }

    private void Arrange(string circumstance, int node)
    {
        if (circumstance == "pause")
        {
            _cluster[node].Call("CLIENT PAUSE 100 ALL");
        }
        else if (circumstance == "slow link")
        {
            _cluster.Network.Delay(node, node == 1 ? 2 : 1, TimeSpan.FromMilliseconds(100));
        }
        else if (circumstance != "healthy")
        {
            _cluster.Network.Partition(1);
            _cluster.Network.Partition(2);
            _cluster.RunUntil(() => circumstance == "lost leader" || !_cluster[node].KnowsLeader);
        }
    }

    private void Recover(string circumstance)
    {
        if (circumstance is "election" or "lost leader")
        {
            _cluster.RunFor(2500);
            _cluster.Network.Heal();
        }
    }

    private void SendInOrder(params (SimulatedClient Client, string Line)[] requests)
    {
        foreach ((SimulatedClient client, string line) in requests)
        {
            client.Send(line);
            _cluster.RunFor(TimeSpan.FromMicroseconds(1));
        }
    }
}
