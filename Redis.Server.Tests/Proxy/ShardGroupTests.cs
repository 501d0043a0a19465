using NUnit.Framework;
using Redis.Server.Tests.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Proxy;

/// <summary>The proxy uses the first of two groups, which has the keys {b} and {f}, but not {a} and {d}.</summary>
internal sealed class ShardGroupTests
{
    private const int SlotOfA = 15495, SlotOfB = 3300;

    private SimulatedShards _shards = null!;
    private SimulatedProxy _proxy = null!;

    [SetUp]
    public void Start()
    {
        _shards = new SimulatedShards(
            new ClusterSettings { Options = "--raft.follower-proxy yes" }, "0:8191", "8192:16383");
        _shards.LinkAll();
        _proxy = new SimulatedProxy(_shards.Cluster, null, 2, 3, 1);
        _shards.Cluster.RunFor(700);
    }

    [TearDown]
    public void Stop() => _shards.Dispose();

    [Test]
    public void CallsForAnotherGroup_GetTheRepliesOfTheirPlace()
    {
        const string counts = "EVAL \"return redis.call('INCR', KEYS[1])\" 1 a";
        using SimulatedClient client = _proxy.Connect();
        Assert.That(client.Pipeline("SET a 0", "WATCH a"), Is.All.EqualTo("OK"));
        _proxy.LoseReplies(_proxy.CurrentNode!);
        client.Send("MULTI", "INCR a", "EXEC", "GET a", counts, counts, "INCR b", "GET a");
        _shards.Cluster.RunFor(200);

        _proxy.CurrentNode!.Crash();

        Assert.That(Enumerable.Range(0, 8).Select(_ => client.Read()),
            Is.EqualTo(["OK", "QUEUED", "[1]", "1", "2", "3", "1", "3"]));
    }

    [Test]
    public void ASubscriber_KeepsShardChannelsOfSeveralSlots()
    {
        using SimulatedClient client = _proxy.Connect();
        using SimulatedClient publisher = _proxy.Connect();
        client.Pipeline("SSUBSCRIBE b", "SSUBSCRIBE f");

        _proxy.CurrentNode!.Crash();
        publisher.Pipeline("SPUBLISH b 1", "SPUBLISH f 2");

        Assert.That((client.Read(), client.Read()), Is.EqualTo(("[smessage, b, 1]", "[smessage, f, 2]")));
    }

    [Test]
    public void ASlotThatLeavesDuringAFailure_CostsTheOtherKeysNoReadAndNoWatch()
    {
        using SimulatedClient client = _proxy.Connect();
        Assert.That(client.Pipeline("SET b 1", "SET f 1", "WATCH {f}w"), Is.All.EqualTo("OK"));
        SimulatedNode node = _proxy.CurrentNode!;
        _proxy.LoseReplies(node);
        client.Send("GET f", "INCR f");
        _shards.Cluster.RunFor(100);
        _proxy.Stall();
        Assert.That(_shards.Reshard([SlotOfB], to: 1), _shards.ToolFailure);

        node.Crash();
        _proxy.Stall(false);

        Assert.That((client.Read(), client.Read()), Is.EqualTo(("1", "2")));
        Assert.That(client.Pipeline("MULTI", "INCR f", "EXEC")[^1], Is.EqualTo("[3]"));
    }

    [TestCase("f", false)]
    [TestCase("d", false)]
    [TestCase("d", true)]
    public void TheMoveOfAnotherSlot_AbortsNoTransactionThatFollowsAWrite(string tag, bool isDirect)
    {
        List<string> aborted = [];
        int transactions = 0;
        SimulatedClient[] clients =
            [.. Enumerable.Range(0, 10).Select(_ => isDirect ? _shards[0].Nodes[1].Connect() : _proxy.Connect())];
        foreach ((int number, SimulatedClient client) in clients.Index())
        {
            string key = $"{{{tag}}}{number}";
            string[] calls = [$"WATCH {key}", $"INCR {key}:other", "MULTI", $"INCR {key}", "EXEC"];
            int replies = 0;
            client.Received = reply =>
            {
                if (++replies % calls.Length != 0)
                    return;

                transactions++;
                if (reply.Elements.Length != 1)
                    aborted.Add($"{key}: {reply}");

                client.Send(calls);
            };
            client.Send(calls);
            _shards.Cluster.RunFor(1);
        }

        Assert.That(_shards.Reshard([SlotOfB], to: 1), _shards.ToolFailure);
        Assert.That(_shards.Reshard([SlotOfA], to: 0), _shards.ToolFailure);
        _shards.Cluster.RunFor(50);

        Assert.That(aborted, Is.Empty);
        Assert.That(transactions, Is.GreaterThan(100));
    }

    [Test]
    public void TheMoveOfAnotherSlot_FailsNoWrite_ThatPrecedesOneForSeveralSlots()
    {
        string[] calls = ["INCR f", "INCR f", "MSET f 0 a 0"];
        List<string> errors = [];
        for (int number = 0; number < 10; number++)
        {
            SimulatedClient client = _proxy.Connect();
            int replies = 0;
            client.Received = reply =>
            {
                if (reply.Kind == '-')
                    errors.Add(SimulatedClient.Format(reply));
                if (++replies % calls.Length == 0)
                    client.Send(calls);
            };
            client.Send(calls);
            _shards.Cluster.RunFor(1);
        }

        Assert.That(_shards.Reshard([SlotOfB], to: 1), _shards.ToolFailure);
        Assert.That(_shards.Reshard([SlotOfB], to: 0), _shards.ToolFailure);
        _shards.Cluster.RunFor(200);

        Assert.That(errors.Distinct(), Has.Exactly(1).Items.And.All.StartWith("-CROSSSLOT"));
    }

    [TestCase("f", false)]
    [TestCase("d", false)]
    [TestCase("d", true)]
    public void AMoveThatBeginsAndEndsWithinAPipeline_FailsNoCall_AndKeepsTheirOrder(string key, bool isDirect)
    {
        (int slot, int home) = key == "f" ? (SlotOfB, 0) : (SlotOfA, 1);
        SimulatedNode node = _proxy.CurrentNode!;
        using SimulatedClient client = isDirect ? node.Connect() : _proxy.Connect();
        Assert.That(client.Call($"SET {key} 0"), Is.EqualTo("OK"));

        // The node learns of the move, and gets the replies, only after it has passed on all three calls.
        foreach (SimulatedNode other in _shards.Groups.SelectMany(group => group.Nodes))
            _shards.Cluster.Network.Delay(other.Id, node.Id, TimeSpan.FromMilliseconds(400));

        Increment();
        _shards.Reshard([slot], to: 1 - home, isInterrupted: () => _shards[home].State.IsMigrating);
        Increment();
        Assert.That(_shards.Reshard([slot], to: 1 - home), _shards.ToolFailure);
        Increment();
        Assert.That(client.Available, Is.Zero);
        _shards.Cluster.Network.Heal();

        Assert.That(Enumerable.Range(0, 3).Select(_ => client.Read()), Is.EqualTo(["1", "2", "3"]));

        void Increment()
        {
            client.Send($"INCR {key}");
            _shards.Cluster.RunFor(20);
        }
    }

    [Test]
    public void AScriptLoadThatHasNotRun_IsResent_WhileAnotherGroupIsSilent()
    {
        using SimulatedClient client = _proxy.Connect();
        client.Call("PING");
        _shards.Cut(0, 1);
        _shards[0].Leader!.Connect().Send("SCRIPT LOAD \"return 0\""); // the other group lacks a change
        _proxy.Cut(_proxy.CurrentNode!);
        client.Send("SCRIPT LOAD \"return 1\"");
        _shards.Cluster.RunFor(100);

        _proxy.CurrentNode!.Crash();

        Assert.That(client.Read(TimeSpan.FromSeconds(40)), Does.StartWith("-ERR done in this shard group"));
    }

    [Test]
    public void ANewLeaderOfAnotherGroup_AbortsATransaction_OnlyIfAWatchedKeyHasChanged(
        [Values("stop", "crash", "transfer")] string change, [Values] bool isChanged, [Values] bool isScript)
    {
        using SimulatedClient client = _proxy.Connect();
        Assert.That(client.Pipeline("SET a me", "WATCH a"), Is.All.EqualTo("OK"));
        if (isChanged)
            _shards[1].Call("SET a other");

        ReplaceLeader(_shards[1], change);
        string delete = isScript ? "EVAL \"return redis.call('DEL', KEYS[1])\" 1 a" : "DEL a";

        Assert.That(client.Pipeline("INCR b", "MULTI", delete, "EXEC", "GET a"),
            Is.EqualTo(["1", "OK", "QUEUED", isChanged ? "nil" : "[1]", isChanged ? "other" : "nil"]));
    }

    [Test]
    public void WatchesBeforeAndAfterANewLeaderOfAnotherGroup_AllCount([Values("{a}0", "{a}1", "{a}2")] string changed)
    {
        using SimulatedClient client = _proxy.Connect();
        Assert.That(client.Pipeline("SET a 0", "WATCH {a}1"), Is.All.EqualTo("OK"));
        ReplaceLeader(_shards[1], "stop");
        Assert.That(client.Pipeline("GET a", "WATCH {a}2"), Is.EqualTo(["0", "OK"]));

        _shards[1].Call($"SET {changed} 1");

        Assert.That(client.Pipeline("MULTI", "INCR a", "EXEC")[^1], Is.EqualTo(changed == "{a}0" ? "[1]" : "nil"));
    }

    [Test]
    public void WithoutTheProxy_ANewLeaderOfAnotherGroup_AbortsATransaction_AndKeepsItsClient()
    {
        using SimulatedClient client = _shards[0].Nodes[1].Connect();
        Assert.That(client.Pipeline("SET a 0", "WATCH a"), Is.All.EqualTo("OK"));

        ReplaceLeader(_shards[1], "stop");

        Assert.That(client.Pipeline("MULTI", "INCR a", "EXEC", "GET a"), Is.EqualTo(["OK", "QUEUED", "nil", "0"]));
    }

    [Test]
    public void AFrozenLeader_CostsNoMessageOfAnotherGroup()
    {
        using SimulatedClient subscriber = Subscribe("SUBSCRIBE news");
        _shards[0].Leader!.Pause();

        for (int number = 0; number < 36; number++)
        {
            _shards[1].Call($"PUBLISH news {number}");
            _shards.Cluster.RunFor(500);
        }

        for (int number = 0; number < 36; number++)
            Assert.That(subscriber.Read(), Is.EqualTo($"[message, news, {number}]"));
    }

    /// <param name="isFirst">Whether the lost message is the first that the other group has published.</param>
    /// <param name="isLast">Whether no message follows it.</param>
    [Test]
    public void ALostMessageOfAnotherGroup_DisconnectsTheSubscribers_Once([Values] bool isFirst, [Values] bool isLast)
    {
        if (!isFirst)
            _shards[1].Call("PUBLISH other first");

        using SimulatedClient proxied = Subscribe("SUBSCRIBE news");
        using SimulatedClient direct = _shards[0].Nodes[2].Connect();
        direct.Call("SUBSCRIBE news");
        _shards.Cluster.RunFor(500);
        _shards.Cut(0, 1);
        _shards.Cluster.RunFor(20_000); // the sender gives up its connection, which would deliver the message later
        _shards[1].Call("PUBLISH news lost");
        _shards.Cluster.RunFor(61_000);
        _shards[1].Call(isLast ? "SET a 1" : "PUBLISH news kept");
        _shards.Cluster.RunFor(1000);

        _shards.Cluster.Network.Heal();

        _shards.Cluster.RunUntil(() => proxied.IsClosed && direct.IsClosed);
        Assert.That(proxied.Available + direct.Available, Is.Zero);
        using SimulatedClient next = Subscribe("SUBSCRIBE news");
        _shards[1].Call("PUBLISH news next");
        Assert.That(next.Read(), Is.EqualTo("[message, news, next]"));
    }

    [TestCase("Ex", "SUBSCRIBE __keyevent@0__:expired", ExpectedResult = false)]
    [TestCase("Ex", "SUBSCRIBE news __keyevent@0__:expired", ExpectedResult = false)]
    [TestCase("Ex", "PSUBSCRIBE __keyevent@*__:expired", ExpectedResult = false)]
    [TestCase("Ex", "PSUBSCRIBE __key*__:*", ExpectedResult = false)]
    [TestCase("Ex", "PSUBSCRIBE *keyevent*", ExpectedResult = false)]
    [TestCase("KA", "SUBSCRIBE __keyspace@0__:a", ExpectedResult = false)]
    [TestCase("KA", "PSUBSCRIBE __keyspace@0__:b*", ExpectedResult = false)]
    [TestCase("KA", "PSUBSCRIBE __keyspace@0__:{a}*", ExpectedResult = false)]
    [TestCase("Th", "SUBSCRIBE __subkeyevent@0__:hset", ExpectedResult = false)]
    [TestCase("Vh", "SUBSCRIBE __subkeyspaceevent@0__:hset|a", ExpectedResult = false)]
    [TestCase("Vh", "SUBSCRIBE __subkeyspaceevent@0__:hset|b", ExpectedResult = true)]
    [TestCase("KA", "SUBSCRIBE __keyspace@0__:b", ExpectedResult = true)]
    [TestCase("KA", "PSUBSCRIBE __keyspace@0__:b", ExpectedResult = true)]
    [TestCase("KA", "PSUBSCRIBE __keyspace@0__:{b}*", ExpectedResult = true)]
    [TestCase("KEA", "PSUBSCRIBE *", ExpectedResult = true)]
    [TestCase("KEA", "SUBSCRIBE __Booksleeve_MasterChanged", ExpectedResult = true)]
    [TestCase("KEA", "SUBSCRIBE __keyevent@1__:expired", ExpectedResult = true)]
    [TestCase("KA", "SUBSCRIBE __keyevent@0__:expired", ExpectedResult = true)]
    [TestCase("Eg", "SUBSCRIBE __keyevent@0__:expired", ExpectedResult = true)]
    [TestCase("\"\"", "PSUBSCRIBE __key*__:*", ExpectedResult = true)]
    public bool ASubscription_IsAccepted_UnlessItWouldMissTheNotificationsOfAnotherGroup(string events, string request)
    {
        EnableNotifications(events);
        using SimulatedClient proxied = _proxy.Connect();
        using SimulatedClient direct = _shards[0].Nodes[1].Connect();

        string reply = proxied.Call(request);

        Assert.That(reply, Does.Match(@"^\[p?subscribe|only one of several shard groups"));
        Assert.That(direct.Call(request), Does.Match(@"^\[p?subscribe"));
        return reply[0] != '-';
    }

    [Test]
    public void ASubscriber_IsDisconnected_OnceItWouldMissNotifications()
    {
        using SimulatedClient ofEvent = Subscribe("SUBSCRIBE __keyevent@0__:expired");
        using SimulatedClient ofMovingKey = Subscribe("SUBSCRIBE __keyspace@0__:b");
        using SimulatedClient ofStayingKey = Subscribe("SUBSCRIBE __keyspace@0__:f");

        EnableNotifications("KEA");
        Assert.That((ofEvent.IsClosed, ofMovingKey.IsClosed), Is.EqualTo((true, false)));
        Assert.That(_shards.Reshard([SlotOfB], to: 1), _shards.ToolFailure);

        _shards.Cluster.RunUntil(() => ofMovingKey.IsClosed);
        _shards[0].Call("SET f 1");
        Assert.That(ofStayingKey.Read(), Is.EqualTo("[message, __keyspace@0__:f, set]"));
    }

    /// <param name="tags">The keys' hash tags. Calls are pipelined only while they go to one group.</param>
    /// <param name="keys">For each tag. An absent key is redirected from the first moment of a move.</param>
    /// <param name="isDirect">Whether the client connects to a node, which then relays all its calls at first.</param>
    [TestCase("abf", 30, false)]
    [TestCase("bf", 3000, false)]
    [TestCase("ad", 3000, false)]
    [TestCase("ad", 2, false)]
    [TestCase("ad", 2, true)]
    public void TheMoveOfASlot_FailsNoCall_AndKeepsTheirOrder(string tags, int keys, bool isDirect)
    {
        using SimulatedClient client = isDirect ? _shards[0].Nodes[1].Connect() : _proxy.Connect();
        Random random = new(1);
        Dictionary<string, int> counters = [];
        Queue<(string Call, string Reply)> expected = [];
        List<string> wrong = [];
        bool isMoving = true;
        client.Received = reply =>
        {
            if (expected.Dequeue() is var (call, text) && SimulatedClient.Format(reply) != text)
                wrong.Add($"{call}: {reply}");
            if (isMoving)
                SendNext();
        };
        for (int caller = 0; caller < 20; caller++)
            SendNext();

        (int slot, int home) = tags.Contains('b', StringComparison.Ordinal) ? (SlotOfB, 0) : (SlotOfA, 1);
        for (int move = 1; move <= 4; move++)
        {
            _shards.Cluster.RunFor(200);
            Assert.That(_shards.Reshard([slot], to: (home + move) % 2), _shards.ToolFailure);
        }

        isMoving = false;
        _shards.Cluster.RunUntil(() => expected.Count == 0);
        Assert.That(wrong, Is.Empty);

        void SendNext()
        {
            string key = $"{{{tags[random.Next(tags.Length)]}}}{random.Next(keys)}";
            bool isWrite = !counters.ContainsKey(key) || random.Next(2) == 0;
            counters[key] = counters.GetValueOrDefault(key) + (isWrite ? 1 : 0);
            string call = $"{(isWrite ? "INCR" : "GET")} {key}";
            expected.Enqueue((call, $"{counters[key]}"));
            client.Send(call);
        }
    }

    private SimulatedClient Subscribe(string request)
    {
        SimulatedClient client = _proxy.Connect();
        Assert.That(client.Call(request), Does.StartWith("[subscribe"));
        return client;
    }

    private void EnableNotifications(string events)
    {
        Assert.That(_shards[0].Call($"CONFIG SET notify-keyspace-events {events}"), Is.EqualTo("OK"));
        _shards.Cluster.RunFor(1000);
    }

    private void ReplaceLeader(SimulatedShard group, string change)
    {
        SimulatedNode old = group.Leader!;
        _shards.Cluster.RunFor(100);
        if (change == "stop")
            old.Stop();
        else if (change == "crash")
            old.Crash();
        else
            old.Call("RAFT.TRANSFER_LEADER");

        _shards.Cluster.RunUntil(() => group.Leader is { } leader && leader != old);
        _shards.Cluster.RunFor(500);
    }
}
