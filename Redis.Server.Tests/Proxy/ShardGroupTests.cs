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
}
