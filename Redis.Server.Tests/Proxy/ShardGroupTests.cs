using NUnit.Framework;
using Redis.Server.Tests.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Proxy;

/// <summary>The proxy uses the nodes of the first of two groups, which has the keys {b} and {f} but not {a}.</summary>
internal sealed class ShardGroupTests
{
    private const int SlotOfB = 3300;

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
    public void TheMoveOfASlot_FailsNoCall_AndKeepsTheirOrder()
    {
        using SimulatedClient client = _proxy.Connect();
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

        for (int move = 1; move <= 4; move++)
            Assert.That(_shards.Reshard([SlotOfB], to: move % 2), _shards.ToolFailure);

        isMoving = false;
        _shards.Cluster.RunUntil(() => expected.Count == 0);
        Assert.That(wrong, Is.Empty);

        void SendNext()
        {
            string key = $"{{{"abf"[random.Next(3)]}}}{random.Next(30)}";
            bool isWrite = !counters.ContainsKey(key) || random.Next(2) == 0;
            counters[key] = counters.GetValueOrDefault(key) + (isWrite ? 1 : 0);
            string call = $"{(isWrite ? "INCR" : "GET")} {key}";
            expected.Enqueue((call, $"{counters[key]}"));
            client.Send(call);
        }
    }
}
